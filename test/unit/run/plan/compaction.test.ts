import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Environment } from '../../../../src/config/environment.ts';
import type { ClusterStatus } from '../../../../src/etcd/types.ts';
import { createPlan } from '../../../../src/run/plan/plan.ts';
import {
  toMemberId,
  fakeMember,
  loadPolicy,
  fakeThreeMembers,
} from '../../../support/etcd/cluster-status.ts';
import { MIB } from '../../../support/util/units.ts';

/** kube-apiserver compacted to `value` at `modRevision`. */
const keyed = (value: number, modRevision: number, revision = 50_000): ClusterStatus =>
  fakeThreeMembers([], { compactRevKey: { kind: 'known', value, modRevision }, revision });

const retention = (revisions: number) => loadPolicy({ COMPACTION_RETENTION: String(revisions) });
const planned = (view: ClusterStatus, revisions: number) =>
  createPlan(view, retention(revisions)).steps.compact;

describe('the compaction window', () => {
  const own = 'COMPACTION_RETENTION';
  const kubernetes = 'kube-apiserver';
  const rows: [name: string, view: ClusterStatus, revisions: number, window: number, from: string][] = [
    ['is COMPACTION_RETENTION where no kube-apiserver compacts', fakeThreeMembers(), 10_000, 10_000, own],
    ['is COMPACTION_RETENTION where kube-apiserver keeps less', keyed(44_000, 45_000), 10_000, 10_000, own],
    [
      'is COMPACTION_RETENTION where kube-apiserver keeps the same',
      keyed(35_000, 45_000),
      10_000,
      10_000,
      own,
    ],
    [
      'is what kube-apiserver keeps where that is one more',
      keyed(34_999, 45_000),
      10_000,
      10_001,
      kubernetes,
    ],
    ['is what kube-apiserver keeps where nothing is to be kept', keyed(44_000, 45_000), 0, 1_000, kubernetes],
    [
      'is what kube-apiserver kept when it last ran, long ago',
      keyed(1_000, 1_900, 90_000),
      500,
      900,
      kubernetes,
    ],
    ['is all there is where kube-apiserver has only begun', keyed(0, 45_000), 10_000, 45_000, kubernetes],
    ['may be nothing at all where no kube-apiserver compacts', fakeThreeMembers(), 0, 0, own],
  ];
  for (const [name, view, revisions, window, windowFrom] of rows) {
    test(`the compaction window ${name}`, () => {
      const plan = createPlan(view, retention(revisions));
      assert.deepEqual(plan.steps.compact, {
        do: true,
        reason: `keeps ${window} revisions (${windowFrom})`,
      });
      assert.deepEqual(plan.window, { window, windowFrom });
    });
  }

  test('the plan has the compaction window even if nothing is compacted', () => {
    const { window, windowFrom } = createPlan(
      keyed(0, 45_000),
      loadPolicy({ COMPACTION_ENABLED: 'false' }),
    ).window;
    assert.deepEqual([window, windowFrom], [45_000, 'kube-apiserver']);
  });
});

/** kube-apiserver keeps that many revisions. */
const kept = (revisions: number) =>
  ({ compactRevKey: { kind: 'known', value: 40_000 - revisions, modRevision: 40_000 } }) as const;

/** The warning about watch clients. */
const warned = (view: ClusterStatus, env: Environment = {}) =>
  createPlan(view, loadPolicy(env)).warnings.filter((text) => text.includes('list everything again'));

describe('the compaction window shrinks near the quota', () => {
  const QUOTA = 1000 * MIB;
  const NOSPACE = { memberId: toMemberId('b'), type: 'NOSPACE' } as const;
  /** The quotas of the other members are unknown. */
  const quotas = (kind: 'known' | 'assumed') => ({ [toMemberId('b')]: { kind, bytes: QUOTA } });
  /** Follower b fills this part of its quota. */
  const filled = (usage: number, changes: Partial<ClusterStatus> = {}) =>
    fakeThreeMembers([fakeMember('b', { status: { dbSize: usage * QUOTA } })], {
      quotas: quotas('known'),
      revision: 50_000,
      ...changes,
    });
  const full = (changes: Partial<ClusterStatus> = {}) => filled(1, { alarms: [NOSPACE], ...changes });
  const unreadable = { compactRevKey: { kind: 'unknown', message: 'a (61): no answer' } } as const;
  const unknownQuota = { quotas: quotas('assumed') };
  const off = { COMPACTION_SHORTEN_WHEN_FULL: 'false' };
  const noBackup = { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' };

  const rows: [name: string, view: ClusterStatus, env: Environment, window: number, from: string][] = [
    ['does not shrink below DEFRAG_QUOTA_USAGE', filled(0.799), {}, 10_000, 'COMPACTION_RETENTION'],
    ['shrinks from DEFRAG_QUOTA_USAGE on', filled(0.8), {}, 1_000, 'DEFRAG_QUOTA_USAGE'],
    [
      'shrinks from another DEFRAG_QUOTA_USAGE on',
      filled(0.5),
      { DEFRAG_QUOTA_USAGE: '0.5' },
      1_000,
      'DEFRAG_QUOTA_USAGE',
    ],
    ['shrinks near QUOTA_BYTES', filled(0.5), { QUOTA_BYTES: '600Mi' }, 1_000, 'DEFRAG_QUOTA_USAGE'],
    [
      'stays at a shorter retention near the quota',
      filled(0.9),
      { COMPACTION_RETENTION: '999' },
      999,
      'COMPACTION_RETENTION',
    ],
    [
      'does not shrink below what kube-apiserver keeps',
      filled(0.9, kept(1_500)),
      {},
      1_500,
      'kube-apiserver',
    ],
    ['does not shrink for an assumed quota', filled(2, unknownQuota), {}, 10_000, 'COMPACTION_RETENTION'],
    [
      "does not shrink for a learner's quota",
      fakeThreeMembers([fakeMember('l', { learner: true, status: { dbSize: 2 ** 40 } })]),
      {},
      10_000,
      'COMPACTION_RETENTION',
    ],
    ['shrinks at NOSPACE', full(), {}, 100, 'NOSPACE'],
    ['shrinks at NOSPACE, even if kube-apiserver keeps more', full(kept(1_500)), {}, 100, 'NOSPACE'],
    [
      'stays at a shorter retention at NOSPACE',
      full(kept(1_500)),
      { COMPACTION_RETENTION: '99' },
      99,
      'COMPACTION_RETENTION',
    ],
    ['shrinks at NOSPACE with an unknown quota', full(unknownQuota), {}, 100, 'NOSPACE'],
    ['shrinks at NOSPACE, even if compact_rev_key could not be read', full(unreadable), {}, 100, 'NOSPACE'],
    [
      'does not shrink at a NOSPACE alarm that only has to be disarmed',
      filled(0.3, { alarms: [NOSPACE] }),
      {},
      10_000,
      'COMPACTION_RETENTION',
    ],
    ['does not shrink if shrinking is disabled', full(), off, 10_000, 'COMPACTION_RETENTION'],
    [
      'does not shrink below what kube-apiserver keeps if shrinking is disabled',
      full(kept(15_000)),
      off,
      15_000,
      'kube-apiserver',
    ],
    [
      'does not shrink without a backup: the history would be lost',
      full(),
      noBackup,
      10_000,
      'COMPACTION_RETENTION',
    ],
  ];
  for (const [name, view, env, window, windowFrom] of rows) {
    test(`the compaction window ${name}`, () => {
      const plan = createPlan(view, loadPolicy(env));
      assert.deepEqual(plan.window, { window, windowFrom });
      assert.deepEqual(plan.steps.compact, { do: true, reason: `keeps ${window} revisions (${windowFrom})` });
    });
  }

  test('only at NOSPACE does a warning say that clients may have to relist', () => {
    for (const view of [full(), full(kept(1_500)), full(unreadable)])
      assert.match(
        warned(view).join(),
        /^a database is full \(NOSPACE\), so the compaction keeps only 100 revisions/,
      );
    assert.match(warned(full(kept(1_500)), { COMPACTION_RETENTION: '0' }).join(), /keeps only 0 revisions/);
    assert.deepEqual(warned(full(), { COMPACTION_RETENTION: '0' }), []);
    assert.deepEqual(warned(filled(0.9, kept(1_500))), []);
    assert.deepEqual(warned(full(), off), []);
  });
});

/** A cluster in which the window of kube-apiserver is unknown. */
const unknown = (revision: number) =>
  fakeThreeMembers([], { compactRevKey: { kind: 'unknown', message: 'a (61): no answer' }, revision });

describe('the window of kube-apiserver is unknown', () => {
  test('nothing is compacted if the window of kube-apiserver is unknown, and the reason says why', () => {
    for (const revision of [1, 50_000]) {
      const decision = planned(unknown(revision), 10);
      assert.deepEqual(decision.do ? 'do' : decision.status, 'refused');
      assert.match(
        decision.reason,
        /^kube-apiserver's compact_rev_key could not be read \(a \(61\): no answer\)/,
      );
    }
  });

  test('if compaction is disabled, the reason says that instead of the unknown window', () => {
    const { compact } = createPlan(unknown(50_000), loadPolicy({ COMPACTION_ENABLED: 'false' })).steps;
    assert.equal(compact.reason, 'COMPACTION_ENABLED is false');
  });
});

describe('there is nothing to compact', () => {
  test('nothing is compacted while all of the history is within the window', () => {
    for (const revision of [1, 9_999, 10_000]) {
      assert.deepEqual(planned(fakeThreeMembers([], { revision }), 10_000), {
        do: false,
        status: 'skipped',
        reason: `nothing to do: revision ${revision} is within the 10000 revisions to keep (COMPACTION_RETENTION)`,
      });
    }
    assert.equal(planned(fakeThreeMembers([], { revision: 10_001 }), 10_000).do, true);
  });

  test('nothing is compacted while all of the history is within what kube-apiserver keeps', () => {
    assert.match(planned(keyed(0, 45_000, 45_000), 10).reason, /^nothing to do: .* \(kube-apiserver\)$/);
  });

  test('nothing is compacted if compaction is disabled', () => {
    const { compact } = createPlan(fakeThreeMembers(), loadPolicy({ COMPACTION_ENABLED: 'false' })).steps;
    assert.equal(compact.do ? 'do' : compact.status, 'skipped');
    assert.equal(compact.reason, 'COMPACTION_ENABLED is false');
  });
});

test('a cluster in the middle of an upgrade is compacted', () => {
  const view = fakeThreeMembers([fakeMember('b', { status: { version: '3.5.30' } })]);
  assert.equal(planned(view, 10_000).do, true);
});

test('a retention shorter than that of kube-apiserver is reported, with both numbers', () => {
  const { warnings } = createPlan(keyed(44_000, 45_000), retention(100));
  assert.equal(warnings.length, 1);
  assert.match(
    warnings[0] ?? '',
    /^COMPACTION_RETENTION \(100\) is less than the 1000 revisions that kube-apiserver/,
  );
  assert.deepEqual(createPlan(keyed(44_000, 45_000), retention(1_000)).warnings, []);
  assert.deepEqual(
    createPlan(keyed(44_000, 45_000), loadPolicy({ COMPACTION_ENABLED: 'false' })).warnings,
    [],
  );
});
