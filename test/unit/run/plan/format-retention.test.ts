import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatRetention } from '../../../../src/run/plan/time-window.ts';

test('a retention is shown without rounding', () => {
  assert.deepEqual(
    [90, 1800, 3600, 5400, 86_400, 216_000, 604_800].map((seconds) => formatRetention(seconds * 1000)),
    ['90s', '30m', '1h', '90m', '24h', '60h', '7d'],
  );
});
