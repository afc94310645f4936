import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countFitting, estimateKept } from '../../../src/backup/capacity.ts';
import { MIB } from '../../support/util/units.ts';

test('the estimate counts a backup once if several rules keep it', () => {
  const none = { last: 0, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
  const standard = { last: 7, daily: 7, weekly: 4 };
  const rules = [{}, { last: 14 }, standard, { ...standard, hourly: 24 }, { ...standard, monthly: 12 }];
  assert.deepEqual(
    rules.map((keep) => estimateKept({ ...none, ...keep })),
    [0, 14, 10, 33, 21],
  );
});

test('both the existing backups and the future ones have to fit', () => {
  const rows: [spare: number, sizes: number[], fitting: number][] = [
    [25, [10], 3],
    [-5, [10, 10, 10], 2],
    [-5, [10, 100, 1], 1],
    [-1, [10, 2, 2, 2], 1],
    [-50, [10], 0],
  ];
  for (const [spare, sizes, fitting] of rows)
    assert.equal(
      countFitting(
        spare * MIB,
        sizes.map((size) => size * MIB),
        10 * MIB,
      ),
      fitting,
      sizes.join(),
    );
});
