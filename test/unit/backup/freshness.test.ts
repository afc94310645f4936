import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createEntry, formatBackupName } from '../../../src/backup/catalog.ts';
import { findAgeLimitMs } from '../../../src/backup/freshness.ts';
import { HOUR_MS } from '../../support/util/units.ts';

const NEWEST = Date.UTC(2027, 0, 8, 3);

function listBackups(hoursAgo: readonly number[]) {
  return hoursAgo.map((hours) => {
    const name = formatBackupName({
      at: new Date(NEWEST - hours * HOUR_MS),
      revision: 1,
      compression: 'zstd',
    });
    return { ...(createEntry(name) ?? assert.fail(name)), storedSize: 1, hasManifest: true };
  });
}

const days = (...ages: number[]): number[] => ages.map((age) => 24 * age);
const HOURLY = [...Array(24).keys()];

for (const [schedule, hoursAgo, hours] of [
  ['a first backup', [0], 26],
  ['hourly backups', HOURLY, 26],
  [
    'hourly backups, with the default rules',
    [...HOURLY, ...days(1, 2, 3, 4, 5, 12, 19).map((one) => one + 4)],
    28,
  ],
  ['daily backups, with the default rules', days(0, 1, 2, 3, 4, 5, 6, 12, 19, 26), 28],
  ['working days', days(0, 1, 2, 3, 4, 7, 8, 9), 76],
  ['weekly backups', days(0, 7, 14), 172],
  ['weekly backups, and eight manual ones', [...HOURLY.slice(0, 8), ...days(2, 9)], 172],
] as const)
  test(`the limit for ${schedule} is ${hours} hours`, () => {
    assert.equal(findAgeLimitMs({}, listBackups(hoursAgo)) / HOUR_MS, hours);
  });

test('the limit that a run has recorded replaces the rhythm', () => {
  assert.equal(findAgeLimitMs({ overdueAfterMs: 2 * HOUR_MS }, listBackups(days(0, 7))), 2 * HOUR_MS);
});
