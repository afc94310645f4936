import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Alarm, ClusterStatus } from '../../../../src/etcd/types.ts';
import { createPlan } from '../../../../src/run/plan/plan.ts';
import {
  fakeCluster,
  toMemberId,
  fakeMember,
  fakeHashMismatch,
  loadPolicy,
  fakeThreeMembers,
  fakeUnstartedMember,
  removeLeader,
} from '../../../support/etcd/cluster-status.ts';

const applied = (raftAppliedIndex: number) => ({ status: { raftAppliedIndex } });
const sick = (name: string, raftAppliedIndex = 1) =>
  fakeMember(name, { problem: 'it lags', ...applied(raftAppliedIndex) });
const down = (name: string) => fakeMember(name, { problem: 'it does not answer', status: null });
const corrupt = (...names: string[]): Alarm[] =>
  names.map((name) => ({ memberId: toMemberId(name), type: 'CORRUPT' }));

const planned = (view: ClusterStatus) => createPlan(view, loadPolicy()).steps.backup;
const order = (view: ClusterStatus) =>
  createPlan(view, loadPolicy()).sources.map(({ member: { name } }) => name);
const source = (view: ClusterStatus) => order(view)[0];

describe('the source of the snapshot', () => {
  const rows: [from: string, name: string, view: ClusterStatus][] = [
    [
      'b',
      'a follower, not the leader, whatever the leader has applied',
      fakeThreeMembers([fakeMember('a', applied(70_009))]),
    ],
    ['c', 'the follower that has applied most', fakeThreeMembers([fakeMember('c', applied(70_001))])],
    ['a', 'the leader when no follower is well', fakeThreeMembers([sick('b'), sick('c')])],
    ['c', 'a follower that is well rather than one that lags', fakeThreeMembers([sick('b', 80_000)])],
    ['a', 'the only member', fakeCluster([fakeMember('a')])],
    [
      'a',
      'the leader rather than a learner',
      fakeCluster([fakeMember('a'), fakeMember('d', { learner: true })]),
    ],
    ['a', 'the leader when the others do not answer', fakeThreeMembers([down('b'), down('c')])],
    [
      'c',
      'whoever answers when the rest is gone',
      removeLeader(fakeThreeMembers([down('a'), down('b'), sick('c')])),
    ],
    [
      'b',
      'the one that has applied most when none is well',
      fakeThreeMembers([sick('a', 5), sick('b', 9), sick('c', 7)]),
    ],
    [
      'a',
      'the leader, if it has applied most and none is well',
      fakeThreeMembers([sick('a', 9), sick('b', 2), sick('c', 7)]),
    ],
    [
      'b',
      'a follower, if none is well and all have applied the same',
      fakeThreeMembers([sick('a'), sick('b'), sick('c')]),
    ],
    ['c', 'a follower that CORRUPT does not accuse', fakeThreeMembers([], { alarms: corrupt('b') })],
    [
      'a',
      'the leader when CORRUPT accuses the followers',
      fakeThreeMembers([], { alarms: corrupt('b', 'c') }),
    ],
    [
      'c',
      'one that lags rather than one that CORRUPT accuses',
      fakeThreeMembers([sick('c')], { alarms: corrupt('a', 'b') }),
    ],
    [
      'b',
      'an accused member when no other answers',
      fakeThreeMembers([down('a'), down('c')], { alarms: corrupt('b') }),
    ],
    ['c', 'a follower of the majority', fakeThreeMembers([], { hashes: fakeHashMismatch('a', 'c') })],
    [
      'a',
      'the leader when it is all of the majority that answers',
      fakeThreeMembers([down('c')], { hashes: fakeHashMismatch('a', 'c') }),
    ],
    ['c', 'one of the majority that lags', fakeThreeMembers([sick('c')], { hashes: fakeHashMismatch('c') })],
    ['b', 'a follower where no majority agrees', fakeThreeMembers([], { hashes: fakeHashMismatch() })],
    [
      'b',
      'a follower where CORRUPT names no member',
      fakeThreeMembers([], { alarms: [{ memberId: '0', type: 'CORRUPT' }] }),
    ],
    [
      'b',
      'a follower in a cluster that is full',
      fakeThreeMembers([], { alarms: [{ memberId: toMemberId('b'), type: 'NOSPACE' }] }),
    ],
  ];
  for (const [from, name, view] of rows) {
    test(`the snapshot comes from ${name}`, () => {
      assert.equal(planned(view).do, true);
      assert.equal(source(view), from);
    });
  }
});

describe('the fallback sources of the snapshot', () => {
  const rows: [order: string, name: string, view: ClusterStatus][] = [
    ['b,c,a', 'the other follower, then the leader', fakeThreeMembers()],
    ['c,a,b', 'the leader rather than a follower that lags', fakeThreeMembers([sick('b', 80_000)])],
    ['b,a', 'nobody who does not answer', fakeThreeMembers([down('c')])],
    ['a', 'nobody else, of a cluster of one', fakeCluster([fakeMember('a')])],
    ['a', 'no learner', fakeCluster([fakeMember('a'), fakeMember('d', { learner: true })])],
    ['b,a', 'nobody whom CORRUPT accuses', fakeThreeMembers([], { alarms: corrupt('c') })],
    ['c,a', 'nobody outside of the majority', fakeThreeMembers([], { hashes: fakeHashMismatch('a', 'c') })],
    ['b,c,a', 'any of them where no majority agrees', fakeThreeMembers([], { hashes: fakeHashMismatch() })],
    ['b', 'nobody else where CORRUPT accuses all', fakeThreeMembers([], { alarms: corrupt('a', 'b', 'c') })],
  ];
  for (const [expected, name, view] of rows)
    test(`an interrupted snapshot falls back to ${name}`, () => assert.equal(order(view).join(), expected));

  test('the plan has no backup source if the backup is disabled', () => {
    const policy = loadPolicy({ BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' });
    assert.deepEqual(createPlan(fakeThreeMembers(), policy).sources, []);
  });

  test('the plan lists the doubts about each backup source', () => {
    const { sources } = createPlan(fakeThreeMembers([sick('c')]), loadPolicy());
    assert.deepEqual(
      sources.map(({ member: { name }, doubts }) => [name, doubts.join()]),
      [
        ['b', ''],
        ['a', ''],
        ['c', 'it is unhealthy: it lags'],
      ],
    );
  });
});

describe('the reason for the backup source', () => {
  test('the backup reason names the member, its role and its progress', () => {
    assert.equal(planned(fakeThreeMembers()).reason, 'from b (62), a follower, at revision 50000');
    assert.match(
      planned(fakeCluster([fakeMember('a')])).reason,
      /^from a \(61\), the leader, at revision 50000$/,
    );
  });

  test('the backup reason says why the source member is unhealthy', () => {
    assert.match(
      planned(fakeThreeMembers([sick('a'), sick('b'), sick('c')])).reason,
      /; it is unhealthy: it lags$/,
    );
  });

  test('the backup reason says that a CORRUPT alarm names the only member left', () => {
    const { reason } = planned(fakeThreeMembers([down('a'), down('c')], { alarms: corrupt('b') }));
    assert.match(reason, /^from b .*; it has a CORRUPT alarm/);
  });

  test('the backup reason says that the correct copy is unknown', () => {
    assert.match(
      planned(fakeThreeMembers([], { hashes: fakeHashMismatch() })).reason,
      /^from b .*; no majority has the same data/,
    );
    assert.doesNotMatch(
      planned(fakeThreeMembers([], { hashes: fakeHashMismatch('a', 'c') })).reason,
      /majority/,
    );
  });

  test('the backup reason says that the majority cannot be used', () => {
    const view = fakeThreeMembers([], { hashes: fakeHashMismatch('a', 'c'), alarms: corrupt('a', 'c') });
    assert.equal(source(view), 'b');
    assert.match(planned(view).reason, /the majority has different data/);
  });
});

describe('there is no backup', () => {
  test('no backup is planned if no voting member responds, and each is named with its reason', () => {
    const learner = fakeMember('d', { learner: true });
    const backup = planned(removeLeader(fakeCluster([down('a'), fakeUnstartedMember('f00d'), learner])));
    assert.deepEqual(backup, {
      do: false,
      status: 'refused',
      reason:
        'no voting member can serve a snapshot (a (61): it does not answer; f00d: it was added and never started: ' +
        'it has no name and no client URLs)',
    });
  });

  test('no backup is planned and nothing is pruned if the backup is disabled', () => {
    const plan = createPlan(
      fakeThreeMembers(),
      loadPolicy({ BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' }),
    );
    const skipped = { do: false, status: 'skipped', reason: 'BACKUP_ENABLED is false' };
    assert.deepEqual([plan.steps.backup, plan.steps.prune], [skipped, skipped]);
    assert.equal(plan.steps.compact.do, true);
  });
});

const pruning = (view: ClusterStatus, env = {}) => createPlan(view, loadPolicy(env)).steps.prune;

describe('old backups', () => {
  test('old backups are pruned by the configured rules', () => {
    assert.deepEqual(pruning(fakeThreeMembers()), {
      do: true,
      reason: 'keeps BACKUP_KEEP_LAST=7, BACKUP_KEEP_DAILY=7, BACKUP_KEEP_WEEKLY=4',
    });
    assert.equal(
      pruning(fakeThreeMembers(), {
        BACKUP_KEEP_LAST: '0',
        BACKUP_KEEP_DAILY: '1',
        BACKUP_KEEP_MONTHLY: '12',
      }).reason,
      'keeps BACKUP_KEEP_DAILY=1, BACKUP_KEEP_MONTHLY=12',
    );
  });

  test('old backups are pruned even if a member is down or an upgrade is in progress, or the disk would fill', () => {
    assert.equal(pruning(fakeThreeMembers([down('b')])).do, true);
    assert.equal(pruning(fakeThreeMembers([fakeMember('b', { status: { version: '3.5.30' } })])).do, true);
    assert.equal(
      pruning(fakeThreeMembers([], { alarms: [{ memberId: toMemberId('b'), type: 'NOSPACE' }] })).do,
      true,
    );
  });

  test('all backups are kept if every rule is 0', () => {
    const decision = pruning(fakeThreeMembers([], { alarms: corrupt('a') }), { BACKUP_KEEP_LAST: '0' });
    assert.deepEqual(decision, {
      do: false,
      status: 'skipped',
      reason: 'every BACKUP_KEEP_* is 0: all backups are kept',
    });
  });

  const doubtful: [name: string, view: ClusterStatus, reason: RegExp][] = [
    ['there is a CORRUPT alarm', fakeThreeMembers([], { alarms: corrupt('b') }), /there is a CORRUPT alarm/],
    [
      'the hashes differ',
      fakeThreeMembers([], { hashes: fakeHashMismatch('a', 'b') }),
      /the members' hashes differ/,
    ],
    ['there is no leader', removeLeader(fakeThreeMembers()), /the cluster has no leader/],
    [
      'all of that is so',
      removeLeader(fakeThreeMembers([], { alarms: corrupt('b', 'c'), hashes: fakeHashMismatch() })),
      /has no leader and there is a CORRUPT alarm and the members' hashes differ/,
    ],
  ];
  for (const [name, view, reason] of doubtful) {
    test(`all backups are kept while ${name}: an older one may be the only good one`, () => {
      const decision = pruning(view);
      assert.equal(decision.do ? 'do' : decision.status, 'refused');
      assert.match(decision.reason, reason);
      assert.match(decision.reason, /an older one may be the only good one$/);
    });
  }
});
