import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { listNotes, toHistoryRuns } from '../../../src/history/runs.ts';
import {
  fakeHundredNights,
  fakeManifest,
  type ManifestChanges,
} from '../../support/backups/fake-manifests.ts';
import { fakeDailyRuns, NOW } from './daily-runs.ts';
import { DAY_MS, MIB } from '../../support/util/units.ts';

const SECOND = 1000;

describe('history runs', () => {
  test('history runs are sorted by time, with the revisions since the previous run', () => {
    const manifests = [3, 1, 2].map((day) =>
      fakeManifest({ at: NOW - day * DAY_MS, revision: 10_000 - day * 100 }),
    );
    const runs = toHistoryRuns(manifests, NOW);
    assert.deepEqual(
      runs.map(({ revision, revisionsSince, revisionsPerDay }) => [
        revision,
        revisionsSince,
        revisionsPerDay,
      ]),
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
    assert.deepEqual(
      runs.flatMap(({ gapDays }) => gapDays ?? []),
      [],
    );
  });

  test('history runs less than an hour apart have no revisions per day', () => {
    const [, second] = fakeDailyRuns(2, { 0: { at: NOW - DAY_MS - 60 * SECOND } });
    assert.ok(second);
    assert.equal(second.revisionsSince, 1000);
    assert.ok(!('revisionsPerDay' in second));
  });

  const restarts: [string, Partial<ManifestChanges>, RegExp][] = [
    [
      'a lower revision',
      { revision: 500 },
      /the revision fell from 3000 to 500: the cluster was restored, or a clock/,
    ],
    ['a lower raft term', { raftTerm: 1 }, /the raft term fell from 3 to 1/],
    ['another ID', { cluster: { name: 'prod', id: 'ff' } }, /the cluster's ID changed from \w+ to ff/],
    ['a revision that was lifted', { revision: 1_790_000_000_000 }, /faster than etcd can write/],
  ];
  for (const [what, change, words] of restarts) {
    test(`history runs restart after ${what}`, () => {
      const run = fakeDailyRuns(4, { 3: change })[3];
      assert.match(run?.restart ?? '', words);
      assert.ok(run && !('revisionsSince' in run) && !('revisionsPerDay' in run));
    });
  }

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
    assert.match(runs[3]?.clock ?? '', /in the future/);
  });

  for (const seconds of [-3600, 300 * 24 * 3600]) {
    test(`a history run has no duration if the clock was changed by ${seconds} s during the backup`, () => {
      const run = fakeDailyRuns(2, { 1: { seconds } })[1];
      assert.ok(run && !('seconds' in run) && !('bytesPerSecond' in run));
      assert.match(run.clock ?? '', /the clock was changed/);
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
