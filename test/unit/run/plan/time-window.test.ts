import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadConfig } from '../../../../src/config/config.ts';
import type { ClockOffset, ClusterStatus } from '../../../../src/etcd/types.ts';
import { createPlan } from '../../../../src/run/plan/plan.ts';
import { computeAgeMs, orderMarks } from '../../../../src/run/plan/time-window.ts';
import { loadPolicy, fakeThreeMembers } from '../../../support/etcd/cluster-status.ts';

const HOUR = 3_600_000;
const NOW = Date.parse('2026-03-10T02:00:00Z');

/** A cluster at revision 50,000 with one backup a day and 5,000 writes between two. */
function withDailyMarks(days: number, more: Partial<ClusterStatus> = {}): ClusterStatus {
  const marks = Array.from({ length: days }, (_, day) => ({
    revision: 45_000 - 5000 * day,
    ageMs: (day + 1) * 24 * HOUR,
  }));
  return fakeThreeMembers([], {
    revision: 50_000,
    compactRevision: 0,
    timeline: { at: NOW, clocks: [], marks: orderMarks(marks) },
    ...more,
  });
}

const plan = (cluster: ClusterStatus, COMPACTION_RETENTION: string, more = {}) =>
  createPlan(cluster, loadPolicy({ COMPACTION_RETENTION, ...more }));

for (const [retention, target, keptHours] of [
  ['1h', 45_000, 24],
  ['24h', 45_000, 24],
  ['25h', 40_000, 48],
  ['3d', 35_000, 72],
  ['73h', undefined, 72],
] as const) {
  test(`with three daily backups a retention of ${retention} keeps ${keptHours} hours`, () => {
    const { compactTarget, window, warnings } = plan(withDailyMarks(3), retention);
    assert.deepEqual([compactTarget, window.keptSeconds, warnings], [target, keptHours * 3600, []]);
  });
}

test('a duration that no backup has reached yet names the time at which the oldest one will', () => {
  const { steps, window } = plan(withDailyMarks(3), '7d');
  assert.match(steps.compact.reason, /The first run after 2026-03-14 02:00 UTC compacts/);
  assert.equal(window.nextAt, '2026-03-14T02:00:00.000Z');
});

test('a duration never keeps less than kube-apiserver', () => {
  const cluster = withDailyMarks(3, { compactRevKey: { kind: 'known', value: 41_000, modRevision: 49_000 } });
  const { window, warnings } = plan(cluster, '1h');
  assert.deepEqual([window.window, window.windowFrom], [8000, 'kube-apiserver']);
  assert.match(warnings.join(), /5000 revisions now\) is less than the 8000/);
});

test('a nearly full database shortens a duration, with a warning', () => {
  const { window, warnings } = plan(withDailyMarks(3), '7d', { DEFRAG_QUOTA_USAGE: '0.01' });
  assert.deepEqual([window.window, window.windowFrom], [1000, 'DEFRAG_QUOTA_USAGE']);
  assert.match(warnings.join(), /keeps 1000 revisions, which may be less than COMPACTION_RETENTION \(7d\)/);
});

test('a duration that keeps everything reports the revisions that exist', () => {
  assert.equal(plan(withDailyMarks(0, { compactRevision: 49_000 }), '1h').window.window, 1000);
});

const warn = (keep: object) => plan(withDailyMarks(3), '7d', keep).warnings.join();

test('rules that delete every backup before it reaches the duration give a warning', () => {
  assert.match(
    warn({ BACKUP_KEEP_LAST: '3' }),
    /deleted after about 3d, but COMPACTION_RETENTION needs one that is 7d old/,
  );
  assert.equal(warn({ BACKUP_KEEP_LAST: '3', BACKUP_KEEP_WEEKLY: '2' }), '');
  assert.equal(warn({ BACKUP_KEEP_LAST: '0' }), '');
});

test('a store that cannot be read keeps the history, with a warning', () => {
  const timeline = { at: NOW, clocks: [], marks: [], problem: 'access denied' };
  const { steps, warnings } = plan(fakeThreeMembers([], { timeline }), '1h');
  assert.equal(steps.compact.do, false);
  assert.match(warnings.join(), /keeps them all: access denied/);
});

test('a mark is no older than one with a lower revision, and one from the future does not count', () => {
  const marks = [
    { revision: 30, ageMs: 900 },
    { revision: 10, ageMs: 50 },
    { revision: 20, ageMs: -5 },
  ];
  assert.deepEqual(orderMarks(marks), [
    { revision: 10, ageMs: 50 },
    { revision: 30, ageMs: 50 },
  ]);
});

const boot = (id: string, hours: number): ClockOffset => ({ kind: 'boot', id, offsetMs: hours * HOUR });
const member = (hours: number): ClockOffset => ({ kind: 'member', id: 'a1', offsetMs: hours * HOUR });

for (const [what, then, now, hours] of [
  ['no other clock is known', [], [], 24],
  [
    'all wall clocks have jumped, but not the uptime',
    [boot('x', -100), member(0)],
    [boot('x', -123), member(0)],
    1,
  ],
  ['the run is on another machine', [boot('x', -100)], [boot('y', -500)], 24],
  ['the run is on another machine whose clock is ahead', [member(0)], [member(-23)], 1],
  ["a member's clock is always wrong", [member(-23)], [member(-23)], 24],
  ["a member's clock has jumped forward", [member(0)], [member(50)], 24],
] as const) {
  test(`a backup that is dated a day ago is ${hours} hours old if ${what}`, () => {
    const backup = { finishedAt: '2026-03-09T02:00:00Z', clocks: then };
    assert.equal(computeAgeMs(backup, { at: NOW, clocks: now }), hours * HOUR);
  });
}

test('a bare retention below 100 counts revisions, with a warning that names the unit', () => {
  const { compaction, warnings } = loadConfig({ COMPACTION_RETENTION: '24' });
  assert.equal(compaction.retention, 24);
  assert.match(warnings.join(), /24 revisions, not hours.*24h/);
});

test('a duration is refused without backups, and if it is zero or has an unknown unit', () => {
  const off = { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true', COMPACTION_RETENTION: '1h' };
  assert.throws(() => loadConfig(off), /only backups show how old a revision is/);
  for (const COMPACTION_RETENTION of ['0s', '10k', '1w', '-1h', '10M', '1.5'])
    assert.throws(() => loadConfig({ COMPACTION_RETENTION }), /number of revisions .* or a duration/);
});
