import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { createProgressReporter, type ProgressFields } from '../../../src/util/progress.ts';

const MB = 1_000_000;

/** Feeds `[ms since the last, bytes]` pairs to a reporter, and returns its reports. */
function listReports(
  totalBytes: number,
  steps: readonly (readonly [ms: number, bytes: number])[],
): ProgressFields[] {
  const all: ProgressFields[] = [];
  let clock = 5_000;
  const pass = createProgressReporter(
    totalBytes,
    (fields) => all.push(fields),
    () => clock,
  );
  for (const [ms, bytes] of steps) {
    clock += ms;
    pass(bytes);
  }
  return all;
}

const times = <T>(count: number, value: T): T[] => Array.from({ length: count }, () => value);
const percents = (fields: readonly ProgressFields[]) => fields.map(({ percent }) => percent);

describe('createProgressReporter', () => {
  test('progress is reported at every 10 % of a slow stream', () => {
    const fields = listReports(100 * MB, times(100, [200, MB] as const));
    assert.deepEqual(percents(fields), [10, 20, 30, 40, 50, 60, 70, 80, 90, 100]);
    assert.deepEqual(fields[4], { percent: 50, bytes: 50 * MB, megabytesPerSecond: 5 });
  });

  test('progress is reported at most once a second', () => {
    const fields = listReports(100 * MB, times(100, [30, MB] as const));
    assert.deepEqual(percents(fields), [34, 68]);
  });

  test('progress is not reported for a stream that ends within a second', () => {
    assert.deepEqual(listReports(100 * MB, times(100, [9, MB] as const)), []);
  });

  test('progress is reported at least every ten seconds', () => {
    const fields = listReports(1_000 * MB, times(30, [1_000, MB] as const));
    assert.deepEqual(percents(fields), [1, 2, 3]);
    assert.deepEqual(fields[0], { percent: 1, bytes: 10 * MB, megabytesPerSecond: 1 });
  });

  test('progress is reported when a stream continues after a long pause', () => {
    assert.deepEqual(percents(listReports(100 * MB, [[60_000, 1]])), [0]);
  });

  test('progress never exceeds 100 %, although the trailer was not announced', () => {
    assert.deepEqual(percents(listReports(10, [[1_000, 42]])), [100]);
  });

  test('progress is reported only in bytes if the total is unknown', () => {
    const fields = listReports(0, times(3, [5_000, MB] as const));
    assert.deepEqual(fields, [{ percent: 0, bytes: 2 * MB, megabytesPerSecond: 0.2 }]);
  });
});
