import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import {
  type HistoryRun,
  listNotes,
  toHistoryRuns,
  computeResourceSizes,
  findLargestResource,
} from '../../../src/history/runs.ts';
import { buildTimeline } from '../../../src/history/html/plot.ts';
import {
  fakeHundredNights,
  fakeManifest,
  type ManifestChanges,
} from '../../support/backups/fake-manifests.ts';
import { fakeDailyRuns, NOW } from './daily-runs.ts';
import { DAY_MS, MIB } from '../../support/util/units.ts';
import { buildUsage } from '../../support/bolt/usage.ts';

const SECOND = 1000;
const listGaps = (runs: readonly HistoryRun[]): number[] => runs.flatMap(({ gapDays }) => gapDays ?? []);

describe('history runs', () => {
  test('history runs are sorted by time, with the revisions since the previous run', () => {
    const manifests = [3, 1, 2].map((day) =>
      fakeManifest({ at: NOW - day * DAY_MS, revision: 10_000 - day * 100 }),
    );
    const runs = toHistoryRuns(manifests, NOW);
    assert.deepEqual(
      runs.map((run) => [run.revision, run.revisionsSince, run.revisionsPerDay]),
      [
        [9700, undefined, undefined],
        [9800, 100, 100],
        [9900, 100, 100],
      ],
    );
    assert.ok(runs.every((run) => listNotes(run).length === 0));
  });

  test('history runs report duration, throughput and quota, and omit what an older manifest lacks', () => {
    const [old, recent] = fakeDailyRuns(2, {
      1: { seconds: 8, rawBytes: 400 * MIB, database: { inUse: 100 * MIB, quota: 800 * MIB } },
    });
    assert.ok(old && recent);
    assert.equal(recent.seconds, 8);
    assert.equal(recent.bytesPerSecond, 50 * MIB);
    assert.deepEqual([recent.inUseBytes, recent.quotaBytes], [100 * MIB, 800 * MIB]);
    assert.ok(!('inUseBytes' in old) && !('quotaBytes' in old));
  });

  test('missing history runs are a gap, whose revisions are averaged', () => {
    const runs = fakeDailyRuns(6, { 0: { at: NOW - 16 * DAY_MS }, 1: { at: NOW - 15 * DAY_MS } });
    assert.deepEqual(
      runs.map(({ gapDays }) => gapDays),
      [undefined, undefined, 11, undefined, undefined, undefined],
    );
    assert.equal(runs[2]?.revisionsSince, 1000);
    assert.equal(runs[2]?.revisionsPerDay, 91);
  });

  test('history runs have no gap if a run was late or manual, or if older backups were pruned', () => {
    const ages = [150, 120, 90, 60, 30, 21, 14, 7, 6, 5, 4, 4 - 5 / 1440, 3 - 3 / 24, 2, 1];
    const runs = toHistoryRuns(
      ages.map((age, run) => fakeManifest({ at: NOW - age * DAY_MS, revision: 1000 + run })),
      NOW,
    );
    assert.deepEqual(listGaps(runs), []);
  });

  test('history runs less than an hour apart have no revisions per day', () => {
    const [, second] = fakeDailyRuns(2, { 0: { at: NOW - DAY_MS - 60 * SECOND } });
    assert.ok(second);
    assert.equal(second.revisionsSince, 1000);
    assert.ok(!('revisionsPerDay' in second));
  });

  test('history runs restart after a restore or with another cluster', (t) => {
    const changes: Partial<ManifestChanges>[] = [
      { revision: 500 },
      { raftTerm: 1 },
      { cluster: { name: 'prod', id: 'ff' } },
      { revision: 1_790_000_000_000 },
    ];
    const runs = changes.map((change) => fakeDailyRuns(4, { 3: change })[3]);
    for (const run of runs)
      assert.ok(run?.restart && !('revisionsSince' in run) && !('revisionsPerDay' in run));
    t.assert.snapshot(runs.map((run) => run?.restart));
  });

  test('history runs dated in the future come last, and are not compared with other runs', () => {
    const runs = fakeDailyRuns(4, { 1: { at: NOW + 300 * DAY_MS } });
    assert.deepEqual(
      runs.map(({ revision, future }) => [revision, future]),
      [
        [1000, undefined],
        [3000, undefined],
        [4000, undefined],
        [2000, true],
      ],
    );
    assert.equal(runs[1]?.revisionsPerDay, 1000, 'two days, 2000 revisions');
    assert.ok(runs[3]?.clock);
  });

  for (const seconds of [-3600, 300 * 24 * 3600]) {
    test(`a history run has no duration if the clock was changed by ${seconds} s during the backup`, () => {
      const run = fakeDailyRuns(2, { 1: { seconds } })[1];
      assert.ok(run && !('seconds' in run) && !('bytesPerSecond' in run));
      assert.ok(run.clock && !run.future);
    });
  }

  test('a hundred mixed history runs have no negative or impossible value', () => {
    const runs = toHistoryRuns(fakeHundredNights(NOW), NOW);
    assert.equal(runs.length, 100);
    const rates = runs.flatMap(({ revisionsPerDay }) => revisionsPerDay ?? []);
    assert.equal(rates.length, 94, 'all but the first, three restarts, one by hand, one in the future');
    assert.ok(
      rates.every((rate) => rate > 0 && rate < 20_000),
      String(rates),
    );
    assert.equal(runs.filter(({ restart }) => restart !== undefined).length, 3);
    assert.equal(runs.filter(({ gapDays }) => gapDays !== undefined).length, 4);
  });
});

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
      assert.deepEqual(listGaps(runs), []);
      for (const { revisionsPerDay = 0, time } of runs.slice(1))
        assert.ok(Math.abs(revisionsPerDay - 2400) < 30, time);
    }
});

test('the switch from nightly to hourly backups is not a gap', () => {
  const midnight = Math.floor(NOW / DAY_MS) * DAY_MS;
  const nightly = [9, 8, 7, 6, 5, 4, 3].map((days) => midnight - days * DAY_MS + 2 * HOUR);
  const hourly = Array.from({ length: 24 }, (_, hour) => midnight - DAY_MS + hour * HOUR);
  const runs = toRuns([...nightly, midnight - DAY_MS - HOUR, ...hourly], midnight);
  assert.deepEqual(listGaps(runs), []);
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
  assert.deepEqual(listGaps(runs), [5]);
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
