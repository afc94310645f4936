import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { findUsualCause } from '../../src/guard/estimate/top-resource.ts';
import type { Environment } from '../../src/config/environment.ts';
import type { ClusterStatus, Quota } from '../../src/etcd/types.ts';
import type { Action } from '../../src/guard/decide/action.ts';
import { decide as decideAction } from '../../src/guard/decide/decide.ts';
import { estimateSpace, type PastBackup } from '../../src/guard/estimate/space.ts';
import { isAssessmentDue } from '../../src/guard/decide/next.ts';
import { createState, recordCheck } from '../../src/guard/decide/state.ts';
import { decideAssessed, fakeCheck, probeFake } from '../support/etcd/fake-check.ts';
import { findFullestMember } from '../../src/run/plan/quota.ts';
import { decideDefragmentation } from '../../src/run/plan/defragment.ts';
import { findProblems } from '../../src/run/plan/health.ts';
import { formatBackupName } from '../../src/backup/catalog.ts';
import { readLastRescue } from '../../src/guard/observe/assess.ts';
import {
  fakeLaggingMember,
  fakeCluster,
  toMemberId,
  fakeMember,
  loadPolicy,
  fakeThreeMembers,
} from '../support/etcd/cluster-status.ts';
import { MIB } from '../support/util/units.ts';
import { CLUSTER, putBackup } from '../support/backups/sample-manifest.ts';
import { createEmptyStore } from '../support/stores/small-store.ts';

const HOUR = 3_600_000;
const QUOTA = 1000 * MIB;
const known = { kind: 'known', bytes: QUOTA } as const;
const quotas = Object.fromEntries(['a', 'b', 'c'].map((name) => [toMemberId(name), known]));

/** Three members, of which `b` takes this part of its quota. */
const filled = (usage: number, changes: Partial<ClusterStatus> = {}): ClusterStatus =>
  fakeThreeMembers([fakeMember('b', { status: { dbSize: usage * QUOTA, dbSizeInUse: usage * QUOTA } })], {
    quotas,
    ...changes,
  });

const nospace = { alarms: [{ memberId: toMemberId('b'), type: 'NOSPACE' }] } as const;
const assumed = { quotas: {} };
const none: Quota = { kind: 'none' };
const unlimited = { quotas: Object.fromEntries(['a', 'b', 'c'].map((name) => [toMemberId(name), none])) };

const explain = (action: Action) =>
  'reason' in action ? action.reason : 'finding' in action ? action.finding?.reason : undefined;

/** Asserts the name of each action, and compares the reasons with a snapshot. */
function assertKinds(t: TestContext, cases: Record<string, [Action, name: string]>): void {
  const entries = Object.entries(cases);
  for (const [title, [action, name]] of entries) assert.equal(action.name, name, title);
  t.assert.snapshot(Object.fromEntries(entries.map(([title, [action]]) => [title, explain(action)])));
}

const probe = (cluster: ClusterStatus, env: Environment = {}, lock?: string) =>
  decideAction(probeFake(cluster, { config: loadPolicy(env), probe: { ...cluster, lock } }));

test('a guard check acts at NOSPACE and from its threshold on, unless a run is in progress', (t) =>
  assertKinds(t, {
    'another run': [probe(filled(0.99, nospace), {}, '{"holder":"x"}'), 'leave'],
    NOSPACE: [probe(filled(0.5, nospace)), 'run'],
    'below the threshold': [probe(filled(0.799)), 'leave'],
    'at the threshold': [probe(filled(0.8)), 'observe'],
    'at GUARD_QUOTA_USAGE': [probe(filled(0.7), { GUARD_QUOTA_USAGE: '0.7' }), 'observe'],
    'an unknown quota': [probe(filled(0.99, assumed)), 'warn'],
    QUOTA_BYTES: [probe(filled(0.99, assumed), { QUOTA_BYTES: '1000Mi' }), 'observe'],
    'no quota': [probe(filled(0.99, unlimited)), 'leave'],
  }));

/** A backup with a thousand Events of 100 KiB, and as much history. */
const past: PastBackup = {
  name: 'the-backup',
  at: new Date(),
  inUse: 200 * MIB,
  usage: {
    total: { keys: 1000, revisions: 2000, liveBytes: 100 * MIB, historyBytes: 100 * MIB },
    resources: [
      { resource: 'events', keys: 1000, revisions: 2000, liveBytes: 100 * MIB, historyBytes: 100 * MIB },
    ],
  },
};

function getFullest(view: ClusterStatus) {
  const fullest = findFullestMember(view, loadPolicy());
  assert.ok(fullest);
  return fullest;
}

describe('without a sample, the space that a run can free', () => {
  const rows: [name: string, count: number, window: number, mib: number][] = [
    ['is what the current objects do not need', 1000, 0, 700],
    ['is zero if the current objects need all of it', 8000, 0, 0],
    ['is reduced by the history that the window keeps', 1000, 1000, 600],
    ['is zero if the retention keeps all of the history', 1000, 2000, 0],
  ];
  for (const [name, count, window, mib] of rows) {
    test(`the space that a run can free ${name}`, () => {
      const { reclaimable } = estimateSpace({
        status: getFullest(filled(0.8)).status,
        revisions: { revision: 2000, compactRevision: 0, target: 2000 - window },
        isKubernetes: false,
        counts: new Map([['events', count]]),
        past,
        sample: { groups: new Map(), busiest: [], bytesPerRevision: 0 },
      });
      assert.equal(Math.round(reclaimable / MIB), mib);
    });
  }
});

const NOW = new Date('2026-01-01T12:00:00Z');

/** Decides about a run that can free this many MiB, or an unknown amount. */
function rescue(cluster: ClusterStatus, mib?: number, facts = {}) {
  const estimate = { bytes: (mib ?? 0) * MIB, includesHistory: mib !== undefined, basis: 'x' };
  const found = { cluster, estimate, problems: findProblems(cluster), ...facts };
  return decideAssessed(probeFake(cluster, { date: NOW }), found);
}
const minutesAgo = (minutes: number) => ({ lastRescue: new Date(NOW.getTime() - minutes * 60_000) });

test('above the threshold, the guard starts a run only if it is safe, useful and not too soon', (t) => {
  const alone = fakeCluster([fakeMember('b', { status: { dbSize: 0.95 * QUOTA } })], { quotas });
  const { members } = filled(0.85);
  assertKinds(t, {
    'it frees enough': [rescue(filled(0.85), 32), 'run'],
    'it frees too little': [rescue(filled(0.85), 31), 'warn'],
    'during the pause': [rescue(filled(0.89), 500, minutesAgo(29)), 'wait'],
    'after the pause': [rescue(filled(0.89), 500, minutesAgo(30)), 'run'],
    'during the pause at 90 %': [rescue(filled(0.9), 500, minutesAgo(1)), 'run'],
    'an unknown gain': [rescue(filled(0.85)), 'run'],
    'an unknown gain during the pause': [rescue(filled(0.95), undefined, minutesAgo(5)), 'wait'],
    'no write since the last run': [rescue(filled(0.95), 500, { isUnchanged: true }), 'warn'],
    'one member': [rescue(alone, 500), 'warn'],
    unhealthy: [rescue(filled(0.85, { members: members.with(2, fakeLaggingMember('c')) }), 500), 'warn'],
    'a downgrade': [rescue(filled(0.95, { downgrade: { kind: 'enabled' } }), 500), 'warn'],
  });
});

/** kube-apiserver has compacted to revision 100 at revision 200, and a member was defragmented some hours ago. */
function steady(usage: number, { hours = 1, member = 'b', revision = 300, ...changes } = {}): ClusterStatus {
  const at = new Date(NOW.getTime() - hours * HOUR).toISOString();
  return filled(usage, {
    compactRevKey: { kind: 'known', value: 100, modRevision: 200 },
    compactRevision: 100,
    revision,
    pauses: [{ memberId: toMemberId(member), at, ms: 1000, bytes: 890 * MIB }],
    ...changes,
  });
}

test('within a day of a defragmentation under kube-apiserver, a run must free twice the room that is left', (t) => {
  const decide = (changes: object) => rescue(steady(0.93, changes), 40);
  assertKinds(t, {
    'too little at 85 %': [rescue(steady(0.85), 299), 'warn'],
    'enough at 85 %': [rescue(steady(0.85), 300), 'run'],
    'too little at 98 %': [rescue(steady(0.98), 39), 'warn'],
    'enough at 98 %': [rescue(steady(0.98), 40), 'run'],
    'above the quota': [rescue(steady(1.01), 32), 'run'],
    'less than DEFRAG_MIN_RECLAIM': [rescue(steady(0.99), 31), 'warn'],
    'after 23 hours': [decide({ hours: 23.9 }), 'warn'],
    'after 24 hours': [decide({ hours: 24 }), 'run'],
    'a clock that was a little ahead': [decide({ hours: -1 }), 'warn'],
    'a clock that was days ahead': [decide({ hours: -48 }), 'run'],
    'another member': [decide({ member: 'a' }), 'run'],
    'a run has compacted up to the key': [decide({ compactRevision: 200 }), 'warn'],
    'kube-apiserver has stopped compacting': [decide({ compactRevision: 201 }), 'run'],
    'its compactions fail': [decide({ compactRevision: 99 }), 'run'],
    'an unknown compact revision': [decide({ compactRevision: undefined }), 'run'],
    'no kube-apiserver': [decide({ compactRevKey: { kind: 'absent' } }), 'run'],
  });
});

test('the 24-hour rule allows a compaction if the history is at least as large as the room, and enough of it can go', () => {
  const decide = (mib: number, historyMib: number, cluster = steady(0.85)) =>
    rescue(cluster, undefined, {
      estimate: { bytes: mib * MIB, historyBytes: historyMib * MIB, includesHistory: true, basis: 'x' },
    }).name;
  assert.deepEqual(
    [
      decide(32, 150),
      decide(32, 149),
      decide(31, 500),
      decide(300, 500),
      decide(32, 150, steady(0.85, { hours: 24 })),
    ],
    ['compact', 'warn', 'warn', 'run', 'run'],
  );
});

test('a run that only compacts still defragments if it finds NOSPACE', () => {
  const policy = loadPolicy();
  const withheld = { ...policy, orders: { noDefrag: 'x' } };
  const decisions = [filled(0.9), filled(1, nospace)].map(
    (cluster) => decideDefragmentation(cluster, withheld, []).do,
  );
  assert.deepEqual(decisions, [false, true]);
});

test('a warning says that the gain is missing only if that is its reason', () => {
  const alone = fakeCluster([fakeMember('b', { status: { dbSize: 0.88 * QUOTA } })], { quotas });
  const others = [
    rescue(alone, 480),
    rescue(steady(0.93), 40),
    rescue(filled(0.95), 500, { isUnchanged: true }),
    rescue(filled(0.95), 500, { disabledDefrag: 'x' }),
    rescue(filled(0.95, { downgrade: { kind: 'enabled' } }), 500),
  ];
  for (const action of others) assert.ok(action.name === 'warn' && !action.lacksGain, JSON.stringify(action));
  for (const action of [filled(0.93), steady(0.93)].map((cluster) => rescue(cluster, 31)))
    assert.ok(action.name === 'warn' && action.lacksGain);
});

test('the guard names the usual cause only for a resource that often fills a database', (t) => {
  const kyverno = [
    'admissionreports.kyverno.io',
    'ephemeralreports.reports.kyverno.io',
    'policyreports.wgpolicyk8s.io',
  ];
  const others = [
    'events',
    'certificaterequests.cert-manager.io',
    'ciliumidentities.cilium.io',
    'secrets',
    'pods',
  ];
  t.assert.snapshot([...kyverno, ...others].map((name) => findUsualCause(name) ?? assert.fail(name)));
  assert.deepEqual(['configmaps', 'myevents.example.com'].map(findUsualCause), [undefined, undefined]);
});

const nameAt = (time: number): string =>
  formatBackupName({ at: new Date(time), revision: 100, compression: 'zstd' });

test('a backup that is dated in the future is neither the newest one nor the last run of the guard', async () => {
  await using place = await createEmptyStore();
  const now = new Date().getTime();
  const finishedAt = new Date(now + 1000 * HOUR).toISOString();
  await putBackup(place.store, nameAt(now + 1000 * HOUR), { rescue: true, finishedAt });
  await putBackup(place.store, nameAt(now - 2 * HOUR));
  const config = loadPolicy({ BACKUP_STORE: `file://${dirname(place.folder)}`, CLUSTER_NAME: CLUSTER.name });
  const signal = new AbortController().signal;
  const found = await readLastRescue(
    config,
    CLUSTER.id,
    new Date(now - HOUR),
    getFullest(filled(0.85)),
    signal,
  );
  assert.equal(found.newest?.name, nameAt(now - 2 * HOUR));
  assert.equal(found.lastRescue, undefined);
});

/** Checks every 30 s for four minutes. @returns the usages at which it assesses, until it starts a run */
function watch(getSizes: (check: number) => [usage: number, gainMib: number]) {
  let now = 0;
  let state = createState('loop');
  const assessed: number[] = [];
  for (let check = 0; check < 8; check += 1, now += 30_000) {
    const [usage, mib] = getSizes(check);
    const situation = probeFake(filled(usage), { state, now });
    if (!isAssessmentDue(situation)) continue;
    assessed.push(Math.round(100 * usage));
    const action = rescue(steady(usage), mib);
    if (action.name !== 'warn') return { assessed, ran: action.name === 'run' };
    const { reassessUsage } = action;
    state = recordCheck(
      state,
      fakeCheck(usage, { kind: 'assessed', reassessUsage }),
      situation.policy.guard,
      now,
    );
  }
  return { assessed, ran: false };
}

describe('a loop that holds back for more gain', () => {
  test('assesses a steady file no more often', () =>
    assert.deepEqual(
      watch(() => [0.93, 40]),
      { assessed: [93], ran: false },
    ));

  test('starts a run at the first check at which growing history is enough', () =>
    assert.deepEqual(
      watch((check) => [0.91 + 0.0101 * check, 40 + 10 * check]),
      { assessed: [91, 93, 95, 96], ran: true },
    ));

  test('starts a run at the first check at which unused free pages are enough', () =>
    assert.deepEqual(
      watch((check) => [0.91 + 0.0101 * check, 70]),
      { assessed: [91, 93, 95, 96, 97], ran: true },
    ));
});

test('with kube-apiserver, DEFRAG_MAX_PAUSE prevents a rescue only if the data after the compaction would exceed it', () => {
  const config = loadPolicy({ GUARD_QUOTA_USAGE: '0.5', DEFRAG_MAX_PAUSE: '3s' });
  const decide = (cluster: ClusterStatus, mib: number) =>
    decideAssessed(probeFake(cluster, { config }), {
      cluster: { ...cluster, compactRevKey: { kind: 'known', value: 1, modRevision: 2 } },
      estimate: { bytes: mib * MIB, includesHistory: true, basis: 'x' },
    }).name;
  assert.deepEqual(
    [decide(filled(0.57), 200), decide(filled(0.57), 300), decide(filled(0.8), 200)],
    ['warn', 'run', 'run'],
  );
});
