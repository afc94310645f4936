import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { ClusterStatus } from '../../../../src/etcd/types.ts';
import type { Decision } from '../../../../src/run/plan/decision.ts';
import { createPlan } from '../../../../src/run/plan/plan.ts';
import { RunRecorder } from '../../../../src/run/recorder.ts';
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
import { MIB } from '../../../support/util/units.ts';

const ASSUMED = { kind: 'assumed' as const, bytes: 2 ** 31 };
const CORRUPT_AT_C = [{ memberId: toMemberId('c'), type: 'CORRUPT' as const }];
const NOSPACE_AT_B = [{ memberId: toMemberId('b'), type: 'NOSPACE' as const }];

/** `do`, or why not. */
const verdict = (decision: Decision): string => (decision.do ? 'do' : decision.status);

describe('a healthy cluster', () => {
  test('a healthy cluster is backed up, pruned, compacted and defragmented, and there is no alarm to disarm', () => {
    const plan = createPlan(fakeThreeMembers(), loadPolicy());
    assert.deepEqual(plan.problems, []);
    assert.deepEqual(plan.warnings, []);
    assert.ok(
      [plan.steps.backup, plan.steps.prune, plan.steps.compact, plan.steps.defragment].every(
        (decision) => decision.do,
      ),
    );
    assert.deepEqual(plan.steps.disarm, { do: false, status: 'skipped', reason: 'no NOSPACE alarm' });
  });

  test('the plan warns if Kubernetes would end the run before its own timeouts do', () => {
    // 30 min for the backup, for each member 20 min and 10 s, and 20 min for one that takes longer.
    const longest = 1800 + 3 * 1210 + 1200;
    const warnings = [longest, longest - 1].map(
      (deadlineSeconds) => createPlan(fakeThreeMembers(), { ...loadPolicy(), deadlineSeconds }).warnings,
    );
    assert.deepEqual(warnings[0], []);
    assert.match(String(warnings[1]), /after 6629 s, .* 6630 s/);
  });

  test('the plan is deterministic, and does not modify the cluster status', () => {
    const view = fakeThreeMembers();
    const before = structuredClone(view);
    assert.deepEqual(createPlan(view, loadPolicy()), createPlan(view, loadPolicy()));
    assert.deepEqual(view, before);
  });

  test('the plan has a decision for every member, in the order of the member list', () => {
    const { members } = createPlan(fakeThreeMembers(), loadPolicy());
    assert.deepEqual(
      members.map(({ member: { name }, decision }) => [name, verdict(decision)]),
      [
        ['a', 'skipped'],
        ['b', 'skipped'],
        ['c', 'skipped'],
      ],
    );
  });

  test('a healthy cluster of one member is planned like any other', () => {
    const plan = createPlan(fakeCluster([fakeMember('a')]), loadPolicy());
    assert.deepEqual(plan.problems, []);
    assert.ok(
      [plan.steps.backup, plan.steps.prune, plan.steps.compact, plan.steps.defragment].every(
        (decision) => decision.do,
      ),
    );
  });

  test('a new, empty cluster is backed up, and neither compacted nor defragmented', () => {
    const empty = { dbSize: 20_480, dbSizeInUse: 16_384, revision: 1, raftIndex: 4, raftAppliedIndex: 4 };
    const members = ['a', 'b', 'c'].map((name) => fakeMember(name, { status: empty }));
    const plan = createPlan(fakeCluster(members, { revision: 1, compactRevision: 0 }), loadPolicy());
    assert.equal(plan.steps.backup.do, true);
    assert.equal(verdict(plan.steps.compact), 'skipped');
    assert.match(plan.steps.compact.reason, /^nothing to do: revision 1 /);
    assert.deepEqual(
      plan.members.map(({ decision }) => verdict(decision)),
      ['skipped', 'skipped', 'skipped'],
    );
  });
});

describe('an unhealthy cluster is backed up and otherwise left alone', () => {
  const unreachable = fakeMember('b', { status: null, problem: 'it does not answer' });
  const lagging = fakeMember('b', { problem: 'it lags', status: { raftAppliedIndex: 3 } });
  const unwell: [name: string, view: ClusterStatus, problem: RegExp][] = [
    [
      'a voting member does not answer',
      fakeThreeMembers([unreachable]),
      /^member b \(62\): it does not answer$/,
    ],
    ['a voting member lags', fakeThreeMembers([lagging]), /^member b \(62\): it lags$/],
    [
      'a member was added and never started',
      fakeThreeMembers([fakeUnstartedMember('f00d')]),
      /^member f00d: .*never started/,
    ],
    [
      'a voting member has neither a status nor a reason',
      fakeThreeMembers([fakeMember('b', { status: null })]),
      /^member b /,
    ],
    ['there is no leader', removeLeader(fakeThreeMembers()), /^the cluster has no leader$/],
    [
      'a member is accused of corruption',
      fakeThreeMembers([], { alarms: CORRUPT_AT_C }),
      /^CORRUPT alarm on c \(63\)$/,
    ],
    [
      'the hashes differ',
      fakeThreeMembers([], { hashes: fakeHashMismatch('a', 'b') }),
      /^the members do not have the same data$/,
    ],
    [
      'the hashes differ, with no majority',
      fakeThreeMembers([], { hashes: fakeHashMismatch() }),
      /do not have the same data/,
    ],
    [
      'the only member lags',
      fakeCluster([fakeMember('a', { problem: 'it lags' })]),
      /^member a \(61\): it lags$/,
    ],
  ];
  for (const [name, view, problem] of unwell) {
    test(`a cluster is backed up and otherwise left alone when ${name}`, () => {
      const plan = createPlan({ ...view, alarms: [...view.alarms, ...NOSPACE_AT_B] }, loadPolicy());
      assert.equal(plan.problems.length, 1);
      assert.match(plan.problems[0] ?? '', problem);
      assert.equal(plan.steps.backup.do, true);
      for (const decision of [plan.steps.compact, plan.steps.defragment, plan.steps.disarm]) {
        assert.equal(verdict(decision), 'refused');
        assert.match(decision.reason, /^the cluster is unhealthy: /);
        assert.ok(decision.reason.includes(plan.problems[0] ?? '?'));
      }
    });
  }

  test('the plan lists every problem of an unhealthy cluster', () => {
    const view = removeLeader(
      fakeThreeMembers([unreachable, fakeMember('c', { problem: 'it lags' }), fakeUnstartedMember('f00d')], {
        hashes: fakeHashMismatch(),
      }),
    );
    const { problems, steps } = createPlan({ ...view, alarms: CORRUPT_AT_C }, loadPolicy());
    const { compact } = steps;
    assert.deepEqual(problems, [
      'the cluster has no leader',
      'CORRUPT alarm on c (63)',
      'the members do not have the same data',
      'member b (62): it does not answer',
      'member c (63): it lags',
      'member f00d: it was added and never started: it has no name and no client URLs',
    ]);
    for (const problem of problems) assert.ok(compact.reason.includes(problem));
  });

  test('no reason in the plan says that a backup was taken, because the plan precedes the backup', () => {
    const off = { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' };
    const plan = createPlan(fakeThreeMembers([lagging]), loadPolicy(off));
    assert.doesNotMatch(plan.steps.compact.reason, /back(ed)? ?up/);
    assert.equal(verdict(plan.steps.backup), 'skipped');
  });

  test('a disabled step stays skipped, not refused, in an unhealthy cluster', () => {
    const off = { COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false', ALARM_DISARM: 'false' };
    const plan = createPlan({ ...fakeThreeMembers([lagging]), alarms: NOSPACE_AT_B }, loadPolicy(off));
    assert.deepEqual([plan.steps.compact, plan.steps.defragment, plan.steps.disarm].map(verdict), [
      'skipped',
      'skipped',
      'skipped',
    ]);
    assert.deepEqual(plan.problems, ['member b (62): it lags']);
  });

  test('a learner that does not respond is only reported, because it has no vote', () => {
    const learner = fakeMember('d', { learner: true, status: null, problem: 'it does not answer' });
    const plan = createPlan(fakeThreeMembers([learner]), loadPolicy());
    assert.deepEqual(plan.problems, []);
    assert.deepEqual(plan.warnings, ['learner d (64): it does not answer']);
    assert.ok([plan.steps.compact, plan.steps.defragment].every((decision) => decision.do));
  });

  test('hashes that could not be compared are only a warning', () => {
    const message = 'the hashes could not be compared';
    const plan = createPlan(
      fakeThreeMembers([], { hashes: { kind: 'not-comparable', message }, warnings: [message] }),
      loadPolicy(),
    );
    assert.deepEqual(plan.problems, []);
    assert.deepEqual(plan.warnings, [message]);
    assert.ok([plan.steps.prune, plan.steps.compact, plan.steps.defragment].every((decision) => decision.do));
  });

  test('a disabled hash comparison causes no warning', () => {
    const hashes = { kind: 'not-checked', message: 'CONSISTENCY_CHECK is false' } as const;
    const plan = createPlan(fakeThreeMembers([], { hashes }), loadPolicy());
    assert.deepEqual([plan.problems, plan.warnings], [[], []]);
  });
});

describe('CORRUPT', () => {
  test('a CORRUPT alarm of member 0 is explained: etcd does not know which member is wrong', () => {
    const plan = createPlan(
      fakeThreeMembers([], { alarms: [{ memberId: '0', type: 'CORRUPT' }] }),
      loadPolicy(),
    );
    assert.match(plan.problems[0] ?? '', /^CORRUPT alarm: .* does not report which/);
    assert.equal(verdict(plan.steps.compact), 'refused');
  });

  test('a CORRUPT alarm of a removed member is reported with its ID', () => {
    const plan = createPlan(
      fakeThreeMembers([], { alarms: [{ memberId: 'dead', type: 'CORRUPT' }] }),
      loadPolicy(),
    );
    assert.deepEqual(plan.problems, ['CORRUPT alarm on dead (not in the member list)']);
  });

  test('a CORRUPT alarm is never disarmed', () => {
    assert.equal(
      verdict(createPlan(fakeThreeMembers([], { alarms: CORRUPT_AT_C }), loadPolicy()).steps.disarm),
      'skipped',
    );
  });
});

describe('NOSPACE', () => {
  const full = fakeThreeMembers([], { alarms: NOSPACE_AT_B });

  test('at NOSPACE the plan compacts and defragments, then disarms the alarm', () => {
    const plan = createPlan(full, loadPolicy());
    assert.deepEqual(plan.problems, []);
    assert.ok(
      [
        plan.steps.backup,
        plan.steps.prune,
        plan.steps.compact,
        plan.steps.defragment,
        plan.steps.disarm,
      ].every(({ do: it }) => it),
    );
    assert.match(plan.steps.disarm.reason, /^NOSPACE on b \(62\), .*90 % of its quota$/);
  });

  test('the plan warns of NOSPACE, whether or not it disarms the alarm', () => {
    for (const env of [{}, { ALARM_DISARM: 'false' }]) {
      const { warnings } = createPlan(full, loadPolicy(env));
      assert.equal(warnings.length, 1);
      assert.match(warnings[0] ?? '', /^NOSPACE alarm on b \(62\)/);
    }
  });

  test('NOSPACE stays on with ALARM_DISARM=false, and the reason says what that means', () => {
    const { disarm } = createPlan(full, loadPolicy({ ALARM_DISARM: 'false' })).steps;
    assert.equal(verdict(disarm), 'skipped');
    assert.match(disarm.reason, /^ALARM_DISARM is false: the cluster refuses writes/);
  });

  test('NOSPACE is disarmed even if an upgrade in progress forbids the defragmentation', () => {
    const view = fakeThreeMembers([fakeMember('c', { status: { version: '3.5.30' } })], {
      alarms: NOSPACE_AT_B,
    });
    const plan = createPlan(view, loadPolicy());
    assert.equal(verdict(plan.steps.defragment), 'refused');
    assert.equal(plan.steps.disarm.do, true);
  });
});

test('the plan identifies a member that is worth defragmenting, even if defragmentation is disabled', () => {
  const worth = fakeMember('b', { status: { dbSize: 500 * MIB, dbSizeInUse: 100 * MIB } });
  const plan = createPlan(fakeThreeMembers([worth]), loadPolicy({ DEFRAG_ENABLED: 'false' }));
  assert.deepEqual(
    plan.members.map(({ decision }) => verdict(decision)),
    ['skipped', 'do', 'skipped'],
  );
  assert.equal(verdict(plan.steps.defragment), 'skipped');
});

const withUntoldQuota = (): ClusterStatus => ({
  ...fakeThreeMembers(),
  quotas: { ...fakeThreeMembers().quotas, [toMemberId('b')]: ASSUMED },
});

describe('a quota that no member reports', () => {
  test('an unreported quota causes a warning that names the variable to set', () => {
    const { warnings } = createPlan(withUntoldQuota(), loadPolicy());
    assert.equal(warnings.length, 1);
    assert.match(warnings[0] ?? '', /^the quota of b \(\w+\) could not be read.*QUOTA_BYTES/);
    assert.deepEqual(createPlan(withUntoldQuota(), loadPolicy({ QUOTA_BYTES: '8Gi' })).warnings, []);
  });

  test('an unreported quota does not block disarming NOSPACE, and the plan names the member', () => {
    const { steps } = createPlan({ ...withUntoldQuota(), alarms: NOSPACE_AT_B }, loadPolicy());
    assert.equal(steps.disarm.do, true);
    assert.match(steps.disarm.reason, /\(unknown for b \(\w+\): set QUOTA_BYTES\)$/);
  });
});

test('a second plan replaces the warnings of the first one, and keeps those of the steps', () => {
  const [cluster, policy] = [fakeThreeMembers(), loadPolicy()];
  const recorder = new RunRecorder('1.2.3', new Date(0), undefined);
  recorder.recordPlan(cluster, { ...createPlan(cluster, policy), warnings: ['first'] }, policy);
  recorder.warn('no lock');
  recorder.recordPlan(cluster, { ...createPlan(cluster, policy), warnings: ['second'] }, policy);
  assert.deepEqual(recorder.state.warnings, [...policy.warnings, 'second', 'no lock']);
});
