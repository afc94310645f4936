import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildTimeline } from '../../../src/history/html/plot.ts';
import { computeResourceSizes, findLargestResource, toHistoryRuns } from '../../../src/history/runs.ts';
import { fakeManifest } from '../../support/backups/fake-manifests.ts';
import { buildUsage } from '../../support/bolt/usage.ts';
import { fakeDailyRuns, NOW } from './daily-runs.ts';
import { DAY_MS } from '../../support/util/units.ts';

const HOUR = DAY_MS / 24;
const START = NOW - 100 * DAY_MS;

/** A cluster with 2,400 revisions and 2,400 more live bytes a day, whose history is compacted each midnight. */
const toRuns = (times: readonly number[], now: number) =>
  toHistoryRuns(
    times.map((at) => {
      const revision = Math.round(((at - START) / HOUR) * 100);
      return fakeManifest({ at, revision, usage: buildUsage({ pods: [revision, (at % DAY_MS) * 10] }) });
    }),
    now,
  );

/** What retention keeps of hourly backups: 24 hourly, 7 daily, 4 weekly, and the first one if the cluster is younger. */
function listKept(now: number, ageDays: number): number[] {
  const all = Array.from({ length: ageDays * 24 }, (_, back) => now - back * HOUR - (back % 2) * 3000);
  const keepNewest = (count: number, getPeriod: (day: number) => number): number[] => {
    const periods = Map.groupBy(all, (at) => getPeriod(Math.floor(at / DAY_MS)));
    return [...[...periods.values()].map(([at = 0]) => at), ...all.slice(-1)].slice(0, count);
  };
  const weekly = keepNewest(4, (day) => Math.floor((day + 3) / 7));
  return [...new Set([...all.slice(0, 24), ...keepNewest(7, (day) => day), ...weekly])];
}

test('hourly, daily and weekly backups have no gap, and all have their revisions per day', () => {
  for (let weekday = 0; weekday < 7; weekday += 1)
    for (const ageDays of [9, 12, 16, 20, 60]) {
      const now = NOW + weekday * DAY_MS + HOUR / 2;
      const runs = toRuns(listKept(now, ageDays), now);
      assert.deepEqual(
        runs.filter(({ gapDays }) => gapDays !== undefined),
        [],
      );
      for (const { revisionsPerDay = 0, time } of runs.slice(1))
        assert.ok(Math.abs(revisionsPerDay - 2400) < 30, time);
    }
});

test('the switch from nightly to hourly backups is not a gap', () => {
  const midnight = Math.floor(NOW / DAY_MS) * DAY_MS;
  const nightly = [9, 8, 7, 6, 5, 4, 3].map((days) => midnight - days * DAY_MS + 2 * HOUR);
  const hourly = Array.from({ length: 24 }, (_, hour) => midnight - DAY_MS + hour * HOUR);
  const runs = toRuns([...nightly, midnight - DAY_MS - HOUR, ...hourly], midnight);
  assert.deepEqual(
    runs.flatMap(({ gapDays }) => gapDays ?? []),
    [],
  );
});

test('backups every 15 minutes have revisions per day', () => {
  const runs = toRuns(
    Array.from({ length: 8 }, (_, back) => NOW - (back * HOUR) / 4),
    NOW,
  );
  assert.equal(runs.at(-1)?.revisionsPerDay, 2400);
});

test('an outage among mixed backups is a gap, and is drawn wider than a day', () => {
  const kept = listKept(NOW - 5 * DAY_MS, 60);
  const runs = toRuns([...kept, NOW - HOUR, NOW], NOW);
  assert.deepEqual(
    runs.flatMap(({ gapDays }) => gapDays ?? []),
    [5],
  );
  const { positions } = buildTimeline(runs, 0.1);
  const days = (NOW - Math.min(...kept)) / DAY_MS;
  assert.ok((positions.at(-2) ?? 0) - (positions.at(-3) ?? 0) > 3 / days);
});

test('growth between two times of day ignores the history that the nightly run removes', () => {
  const runs = toRuns([NOW - 2 * DAY_MS - 9 * HOUR, NOW - HOUR, NOW], NOW);
  assert.deepEqual(findLargestResource(runs)?.growth, { liveBytes: 5700, seconds: 57 * 3600 });
});

/** A usage with only other keys. */
function withPrefixes(sizes: Record<string, [number, number]>) {
  const { total, resources, ...rest } = buildUsage(sizes);
  const prefixes = resources.map(({ resource, ...figures }) => ({ prefix: resource, ...figures }));
  return { usage: { ...rest, total, resources: [{ resource: '(other keys)', ...total }], prefixes } };
}

test('history shows prefixes, and their growth since the first manifest that has prefixes', () => {
  const runs = fakeDailyRuns(3, {
    0: { usage: buildUsage({ '(other keys)': [50, 0] }) },
    1: withPrefixes({ '/app/a/': [40, 0], '/app/b/': [20, 0] }),
    2: withPrefixes({ '/app/': [100, 0] }),
  });
  assert.deepEqual(findLargestResource(runs)?.growth, { bytes: 40, runs: 1 });
  assert.equal(computeResourceSizes(runs, 7)[0]?.resource, '/app/');
});
