import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Environment } from '../../../../src/config/environment.ts';
import type { ClusterStatus, ClockOffset, RevisionMark } from '../../../../src/etcd/types.ts';
import { formatDiagnostic, listMessages, type Diagnostic } from '../../../../src/errors.ts';
import { loadConfig } from '../../../../src/config/config.ts';
import {
  computeAgeMs,
  findExpiredMark,
  formatRetention,
  orderMarks,
  searchMarks,
} from '../../../../src/run/plan/time-window.ts';
import { fakeMember, fakeThreeMembers, toMemberId } from '../../../support/etcd/cluster-status.ts';
import { MIB } from '../../../support/util/units.ts';
import { assertDecisions, NO_BACKUP, plan, raiseAlarms } from './decisions.ts';
import { assertMentions } from '../../../support/util/mentions.ts';
import { createRandom } from '../../../support/util/random.ts';

const QUOTA = 1000 * MIB;
const [OWN, KUBERNETES, NEARLY_FULL] = ['COMPACTION_RETENTION', 'kube-apiserver', 'DEFRAG_QUOTA_USAGE'];
const OFF = { COMPACTION_ENABLED: 'false' };
const NO_SHRINK = { COMPACTION_SHORTEN_WHEN_FULL: 'false' };
const UNREADABLE = { compactRevKey: { kind: 'unknown', message: 'a (61): timeout' } } as const;
const ASSUMED = { quotas: { [toMemberId('b')]: { kind: 'assumed', bytes: QUOTA } } } as const;

const keep = (revisions: number) => ({ COMPACTION_RETENTION: String(revisions) });
const clusterWith = (changes: Partial<ClusterStatus> = {}) => fakeThreeMembers([], changes);
/** kube-apiserver has kept this many revisions when it last compacted, at revision 45,000. */
const kept = (revisions: number) =>
  ({ compactRevKey: { kind: 'known', value: 45_000 - revisions, modRevision: 45_000 } }) as const;
/** Follower b fills this part of its quota. The quotas of the other members are unknown. */
const filled = (usage: number, changes: Partial<ClusterStatus> = {}) =>
  fakeThreeMembers([fakeMember('b', { status: { dbSize: usage * QUOTA } })], {
    quotas: { [toMemberId('b')]: { kind: 'known', bytes: QUOTA } },
    ...changes,
  });
const full = (changes: Partial<ClusterStatus> = {}, usage = 1) =>
  filled(usage, { ...raiseAlarms('NOSPACE', 'b'), ...changes });
const fullLearner = fakeMember('l', { learner: true, status: { dbSize: 2 ** 40 } });

const WINDOWS: Record<string, [ClusterStatus, Environment, window: number, from: string, warns?: true]> = {
  'without kube-apiserver': [clusterWith(), {}, 10_000, OWN],
  'with a retention of 0': [clusterWith(), keep(0), 0, OWN],
  'if kube-apiserver keeps less': [clusterWith(kept(1_000)), {}, 10_000, OWN],
  'if kube-apiserver keeps the same': [clusterWith(kept(10_000)), {}, 10_000, OWN],
  'if kube-apiserver keeps one more': [clusterWith(kept(10_001)), {}, 10_001, KUBERNETES],
  'with kube-apiserver and a retention of 0': [clusterWith(kept(1_000)), keep(0), 1_000, KUBERNETES, true],
  'if kube-apiserver ran long ago': [
    clusterWith({ ...kept(900), revision: 9e5 }),
    keep(500),
    900,
    KUBERNETES,
    true,
  ],
  'if kube-apiserver has only begun': [clusterWith(kept(45_000)), {}, 45_000, KUBERNETES],
  'below DEFRAG_QUOTA_USAGE': [filled(0.799), {}, 10_000, OWN],
  'at DEFRAG_QUOTA_USAGE': [filled(0.8), {}, 1_000, NEARLY_FULL],
  'at another DEFRAG_QUOTA_USAGE': [filled(0.5), { DEFRAG_QUOTA_USAGE: '0.5' }, 1_000, NEARLY_FULL],
  'near QUOTA_BYTES': [filled(0.5), { QUOTA_BYTES: '600Mi' }, 1_000, NEARLY_FULL],
  'near the quota with a shorter retention': [filled(0.9), keep(999), 999, OWN],
  'near the quota if kube-apiserver keeps more': [filled(0.9, kept(1_500)), {}, 1_500, KUBERNETES],
  'above an assumed quota': [filled(2, ASSUMED), {}, 10_000, OWN],
  'with a full learner': [fakeThreeMembers([fullLearner]), {}, 10_000, OWN],
  'at NOSPACE': [full(), {}, 100, 'NOSPACE', true],
  'at NOSPACE if kube-apiserver keeps more': [full(kept(1_500)), {}, 100, 'NOSPACE', true],
  'at NOSPACE with a shorter retention': [full(kept(1_500)), keep(99), 99, OWN, true],
  'at NOSPACE with a retention of 0': [full(), keep(0), 0, OWN],
  'at NOSPACE with an unknown quota': [full(ASSUMED), {}, 100, 'NOSPACE', true],
  'at NOSPACE with an unreadable compact_rev_key': [full(UNREADABLE), {}, 100, 'NOSPACE', true],
  'at a NOSPACE alarm that only has to be disarmed': [full({}, 0.3), {}, 10_000, OWN],
  'at NOSPACE without shrinking': [full(), NO_SHRINK, 10_000, OWN],
  'without shrinking if kube-apiserver keeps more': [full(kept(15_000)), NO_SHRINK, 15_000, KUBERNETES],
  'at NOSPACE without a backup of the history': [full(), NO_BACKUP, 10_000, OWN],
};

const listAdjustments = (warnings: readonly Diagnostic[]) =>
  listMessages(warnings.filter(({ code }) => code === 'retention-adjusted'));

for (const [name, [cluster, env, window, windowFrom, warns]] of Object.entries(WINDOWS))
  test(`the compaction window ${name} is ${window}`, () => {
    const planned = plan(cluster, env);
    assert.deepEqual([planned.steps.compact.do, planned.window], [true, { window, windowFrom }]);
    assert.equal(listAdjustments(planned.warnings).length, warns ? 1 : 0);
  });

test('the warnings about an adjusted window', (t) =>
  t.assert.snapshot(
    [clusterWith(kept(15_000)), full()].map((cluster) => listAdjustments(plan(cluster, keep(5000)).warnings)),
  ));

test('a disabled compaction has a window, but no warning about it', () => {
  const { window, warnings } = plan(clusterWith(kept(45_000)), OFF);
  assert.deepEqual([window, warnings], [{ window: 45_000, windowFrom: KUBERNETES }, []]);
});

const compact = (changes: Partial<ClusterStatus>, env = {}) => plan(clusterWith(changes), env).steps.compact;

test('only history outside of a known window is compacted', (t) => {
  const upgrading = fakeThreeMembers([fakeMember('b', { status: { version: '3.5.30' } })]);
  assertDecisions(t, {
    'one revision outside of the window': [compact({ revision: 10_001 }), 'do'],
    'during an upgrade': [plan(upgrading).steps.compact, 'do'],
    'within the window': [compact({ revision: 10_000 }), 'skipped step-not-needed'],
    "within kube-apiserver's": [compact({ ...kept(45_000), revision: 45_000 }), 'skipped step-not-needed'],
    'unknown window': [compact(UNREADABLE), 'refused compact-key-unreadable'],
    'unknown window, no history': [compact({ ...UNREADABLE, revision: 1 }), 'refused compact-key-unreadable'],
    disabled: [compact(UNREADABLE, OFF), 'skipped step-disabled'],
  });
});

const HOUR = 3_600_000;
const NOW = Date.parse('2026-03-10T02:00:00Z');

/** A cluster at revision 50,000 with one mark a day and 5,000 writes between two. */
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

const planFor = (cluster: ClusterStatus, COMPACTION_RETENTION: string, more = {}) =>
  plan(cluster, { COMPACTION_RETENTION, ...more });

for (const [retention, target, keptHours] of [
  ['1h', 45_000, 24],
  ['24h', 45_000, 24],
  ['25h', 40_000, 48],
  ['3d', 35_000, 72],
  ['73h', undefined, 72],
] as const) {
  test(`with three daily marks a retention of ${retention} keeps ${keptHours} hours`, () => {
    const { compactTarget, window, warnings } = planFor(withDailyMarks(3), retention);
    assert.deepEqual([compactTarget, window.keptSeconds, warnings], [target, keptHours * 3600, []]);
  });
}

test('a duration that no mark has reached yet names the time at which the oldest one will', () => {
  const { steps, window } = planFor(withDailyMarks(3), '7d');
  assertMentions(steps.compact.reason, '2026-03-14 02:00 UTC');
  assert.equal(window.nextAt, '2026-03-14T02:00:00.000Z');
});

test('a duration never keeps less than kube-apiserver', () => {
  const cluster = withDailyMarks(3, { compactRevKey: { kind: 'known', value: 41_000, modRevision: 49_000 } });
  const { window, warnings } = planFor(cluster, '1h');
  assert.deepEqual([window.window, window.windowFrom], [8000, 'kube-apiserver']);
  assertMentions(listAdjustments(warnings).join(), 5000, 8000);
});

test('a nearly full database shortens a duration, with a warning', () => {
  const { window, warnings } = planFor(withDailyMarks(3), '7d', { DEFRAG_QUOTA_USAGE: '0.01' });
  assert.deepEqual([window.window, window.windowFrom], [1000, 'DEFRAG_QUOTA_USAGE']);
  assertMentions(listAdjustments(warnings).join(), 1000, '7d');
});

test('a duration that keeps everything reports the revisions that exist', () => {
  assert.equal(planFor(withDailyMarks(0, { compactRevision: 49_000 }), '1h').window.window, 1000);
});

test('a duration needs no backups', () => {
  for (const env of [NO_BACKUP, { BACKUP_KEEP_LAST: '1' }]) {
    const { compactTarget, warnings } = planFor(withDailyMarks(3), '3d', env);
    assert.deepEqual([compactTarget, warnings], [35_000, []]);
  }
});

/** Searches marks, which are sorted by revision, as etcd returns a key's versions. */
async function search(marks: RevisionMark[], from: number, retentionMs: number) {
  let reads = 0;
  const found = await searchMarks({ from, to: marks.at(-1)?.revision ?? 0 }, retentionMs, async (at) => {
    assert.ok(at >= Math.max(1, from));
    reads += 1;
    return marks.findLast(({ revision }) => revision <= at);
  });
  return { reads, ...summarize(found, retentionMs) };
}

function summarize(all: RevisionMark[], retentionMs: number) {
  const marks = orderMarks(all);
  const next = marks.find(({ ageMs }) => ageMs < retentionMs)?.revision;
  return { target: findExpiredMark({ at: NOW, clocks: [], marks }, retentionMs)?.revision, next };
}

/** One mark every five minutes, with bursts of writes. */
function generateMarks(count: number, { below }: ReturnType<typeof createRandom>): RevisionMark[] {
  let revision = 0;
  return Array.from({ length: count }, (_, index) => ({
    revision: (revision += 1 + below(10 ** below(7))),
    ageMs: ((count - index) * HOUR) / 12,
  }));
}

test('the search finds the same marks as reading all, with at most 140 reads for 90 days', async () => {
  const random = createRandom(1);
  for (const count of [0, 1, 2, 3, 40, 300, 90 * 288])
    for (let round = 0; round < 12; round += 1) {
      const marks = generateMarks(count, random);
      const from = round % 2 === 0 ? 0 : (marks[random.below(count)]?.revision ?? 0) + random.below(2);
      const retentionMs = ((1 + random.below(count + 2)) * HOUR) / 12;
      const { reads, ...found } = await search(marks, from, retentionMs);
      const readable = marks.filter(({ revision }) => revision >= from);
      assert.deepEqual(found, summarize(readable, retentionMs));
      assert.ok(reads <= 140, `${reads} reads`);
    }
});

for (const [what, ageMs, isExact] of [
  ['whose clock was a year behind', 8760 * HOUR, false],
  ['from the future', -HOUR, true],
  ['that cannot be parsed', -Infinity, true],
] as const)
  test(`marks ${what} do not make the search remove younger history`, async () => {
    const random = createRandom(2);
    for (let round = 0; round < 200; round += 1) {
      const marks = generateMarks(1000, random);
      const expired = 100 + random.below(500);
      const right = marks[expired - 1]?.revision ?? 0;
      const retentionMs = marks[expired - 1]?.ageMs ?? 0;
      // A few right after the first young mark, or any number further on.
      const [first, count] = round % 2 === 0 ? [1, random.below(48)] : [150, random.below(1000)];
      for (const mark of marks.slice(expired + first, expired + first + count)) mark.ageMs = ageMs;
      const { target = 0 } = await search(marks, 0, retentionMs);
      assert.ok(isExact ? target === right : target > 0 && target <= right, `${target} of ${right}`);
    }
  });

test('a timeline that cannot be read keeps the history, with a warning', () => {
  const timeline = { at: NOW, clocks: [], marks: [], problem: 'access denied' };
  const { steps, warnings } = planFor(fakeThreeMembers([], { timeline }), '1h');
  assert.equal(steps.compact.do, false);
  assertMentions(listAdjustments(warnings).join(), timeline.problem);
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
  test(`a mark that is dated a day ago is ${hours} hours old if ${what}`, () => {
    const mark = { at: '2026-03-09T02:00:00Z', clocks: then };
    assert.equal(computeAgeMs(mark, { at: NOW, clocks: now }), hours * HOUR);
  });
}

test('a bare retention below 100 counts revisions, with a warning that names the unit', () => {
  const { compaction, warnings } = loadConfig({ COMPACTION_RETENTION: '24' });
  assert.equal(compaction.retention, 24);
  assertMentions(warnings.map(formatDiagnostic).join(), '24h', '[config-suspicious]');
});

test('a duration is refused if it is zero or has an unknown unit', () => {
  const invalid = ['0s', '10k', '1w', '-1h', '10M', '1.5'].map((COMPACTION_RETENTION) => ({
    COMPACTION_RETENTION,
  }));
  for (const env of invalid)
    assert.throws(() => loadConfig(env), { errorCode: 'config-invalid', message: /COMPACTION_RETENTION/ });
});

test('a retention is shown without rounding', () => {
  assert.deepEqual(
    [90, 1800, 3600, 5400, 86_400, 216_000, 604_800].map((seconds) => formatRetention(seconds * 1000)),
    ['90s', '30m', '1h', '90m', '24h', '60h', '7d'],
  );
});
