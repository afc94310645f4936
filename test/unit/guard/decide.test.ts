import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Environment } from '../../../src/config/environment.ts';
import type { ClusterStatus, Quota } from '../../../src/etcd/types.ts';
import { estimateFreed, decideRescue, decideOnProbe, type PastBackup } from '../../../src/guard/decide.ts';
import { findFullestMember } from '../../../src/run/plan/quota.ts';
import { findProblems } from '../../../src/run/plan/health.ts';
import {
  fakeCluster,
  toMemberId,
  fakeMember,
  loadPolicy,
  fakeThreeMembers,
} from '../../support/etcd/cluster-status.ts';
import { MIB } from '../../support/util/units.ts';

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

describe('a guard check', () => {
  const rows: [
    name: string,
    view: ClusterStatus & { lock?: string },
    env: Environment,
    kind: string,
    reason: RegExp,
  ][] = [
    [
      'sees another run',
      { ...filled(0.99, nospace), lock: '{"holder":"x"}' },
      {},
      'busy',
      /holds the lock: .*x/,
    ],
    ['sees NOSPACE', filled(0.5, nospace), {}, 'full', /NOSPACE on b/],
    [
      'does nothing below the threshold',
      filled(0.799),
      {},
      'quiet',
      /b .* uses 79.9 % of its quota .*below GUARD_QUOTA_USAGE \(80 %\)/,
    ],
    ['assesses a rescue from the threshold on', filled(0.8), {}, 'assess', /^$/],
    ['has a threshold of its own', filled(0.7), { GUARD_QUOTA_USAGE: '0.7' }, 'assess', /^$/],
    ['says if no quota is known', filled(0.99, assumed), {}, 'unknown-quota', /set QUOTA_BYTES/],
    ['uses QUOTA_BYTES', filled(0.99, assumed), { QUOTA_BYTES: '1000Mi' }, 'assess', /^$/],
    ['does nothing without a quota', filled(0.99, unlimited), {}, 'quiet', /have no quota/],
  ];
  for (const [name, view, env, kind, reason] of rows) {
    test(`a guard check ${name}`, () => {
      const decision = decideOnProbe({ lock: undefined, ...view }, loadPolicy(env));
      assert.equal(decision.kind, kind);
      assert.match('reason' in decision ? decision.reason : '', reason);
    });
  }
});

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

function fullestIn(view: ClusterStatus) {
  const fullest = findFullestMember(view, loadPolicy());
  assert.ok(fullest);
  return fullest;
}

const events = (count: number) => new Map([['events', count]]);

describe('the space that a run can free', () => {
  const fullest = fullestIn(filled(0.8));
  const rows: [name: string, count: number, from: PastBackup | undefined, window: number, mib: number][] = [
    ['is what the current objects do not need', 1000, past, 0, 700],
    ['is zero if the current objects need all of it', 8000, past, 0, 0],
    ['is reduced by the history that the window keeps', 1000, past, 1000, 600],
    ['is the free pages if no backup says more', 1000, undefined, 0, 0],
  ];
  for (const [name, count, from, window, mib] of rows) {
    test(`the space that a run can free ${name}`, () => {
      const { bytes } = estimateFreed(fullest, events(count), from, { window, compacts: true });
      assert.equal(Math.round(bytes / MIB), mib);
    });
  }

  test('the space that a run can free is the free pages if the retention keeps all of the history', () => {
    const estimate = estimateFreed(fullest, events(1000), past, {
      window: 10,
      compacts: true,
      keepsAll: true,
    });
    assert.deepEqual([estimate.bytes, estimate.includesHistory], [0, true]);
  });
});

const whole = (mib: number) => ({ bytes: mib * MIB, includesHistory: true, basis: 'x' });

describe('the guard above the threshold', () => {
  const MINUTE = 60_000;
  const unknown = { bytes: 0, includesHistory: false, basis: 'x' };
  const alone = fakeCluster([fakeMember('b', { status: { dbSize: 0.95 * QUOTA } })], { quotas });
  const silent = filled(0.85, {});
  const sick = {
    ...silent,
    members: silent.members.map((one) => (one.name === 'c' ? { ...one, problem: 'it lags' } : one)),
  };
  const rows: [
    name: string,
    view: ClusterStatus,
    estimate: ReturnType<typeof whole>,
    minutesAgo: number | undefined,
    kind: string,
    reason: RegExp,
  ][] = [
    ['a run starts if it frees enough', filled(0.85), whole(32), undefined, 'run', /can free about 32.0 MiB/],
    [
      'no run starts if it frees too little',
      filled(0.85),
      whole(31),
      undefined,
      'warn',
      /less than DEFRAG_MIN_RECLAIM/,
    ],
    ['no run starts soon after another', filled(0.89), whole(500), 29, 'pause', /GUARD_MIN_PAUSE/],
    ['a run starts after the pause', filled(0.89), whole(500), 30, 'run', /can free/],
    ['from 90 % on there is no pause', filled(0.9), whole(500), 1, 'run', /can free/],
    [
      'a run starts if no backup shows the size of the history',
      filled(0.85),
      unknown,
      undefined,
      'run',
      /no backup shows/,
    ],
    [
      'a run with an unknown gain is not repeated during the pause',
      filled(0.95),
      unknown,
      5,
      'pause',
      /GUARD_MIN_PAUSE/,
    ],
    ['a single member is left alone', alone, whole(500), undefined, 'warn', /the only member/],
    [
      'an unhealthy cluster is left alone',
      sick,
      whole(500),
      undefined,
      'warn',
      /would change nothing: .*it lags/,
    ],
  ];
  for (const [name, view, estimate, minutesAgo, kind, reason] of rows) {
    test(`the guard above the threshold: ${name}`, () => {
      const sinceRescueMs = minutesAgo && minutesAgo * MINUTE;
      const facts = { fullest: fullestIn(view), estimate, sinceRescueMs };
      const decision = decideRescue(view, loadPolicy(), findProblems(view), facts);
      assert.equal(decision.kind, kind);
      assert.match(decision.reason, reason);
    });
  }

  test('no run is repeated above 90 % if nothing was written since the last rescue', () => {
    const view = filled(0.95);
    const facts = { fullest: fullestIn(view), estimate: whole(500), isUnchanged: true };
    assert.deepEqual(decideRescue(view, loadPolicy(), [], facts), {
      kind: 'warn',
      reason: 'no client has written since the last run that the guard started',
    });
  });

  test('no run starts that would refuse to defragment', () => {
    const view = filled(0.95, { downgrade: { kind: 'enabled' } });
    const decision = decideRescue(view, loadPolicy(), [], { fullest: fullestIn(view), estimate: whole(500) });
    assert.equal(decision.kind, 'warn');
    assert.match(decision.reason, /a downgrade is enabled/);
  });
});
