import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MemberStatus, ClusterStatus } from '../../../../src/etcd/types.ts';
import type { Environment } from '../../../../src/config/environment.ts';
import { RunRecorder } from '../../../../src/run/recorder.ts';
import { recheckStep, type Plan, createPlan } from '../../../../src/run/plan/plan.ts';
import type { ChangingStep } from '../../../../src/run/plan/steps.ts';
import { predictRun } from '../../../../src/run/plan/predict.ts';
import { withCode, listCodes, listMessages } from '../../../../src/errors.ts';
import type { Code } from '../../../../src/codes.ts';
import {
  fakeCluster,
  fakeDownMember,
  fakeHashMismatch,
  fakeLaggingMember,
  fakeMember,
  fakeThreeMembers,
  fakeUnstartedMember,
  loadPolicy,
  removeLeader,
  toMemberId,
} from '../../../support/etcd/cluster-status.ts';
import { MIB } from '../../../support/util/units.ts';
import { assertDecisions, plan, raiseAlarms, toVerdict } from './decisions.ts';
import { assertMentions } from '../../../support/util/mentions.ts';

const three = fakeThreeMembers;
const NOSPACE = raiseAlarms('NOSPACE', 'b');
const CORRUPT = raiseAlarms('CORRUPT', 'c');
const [NOT_NEEDED, DISABLED] = ['skipped step-not-needed', 'skipped step-disabled'] as const;

const listVerdicts = ({ steps }: Plan) => [steps.compact, steps.defragment, steps.disarm].map(toVerdict);
const listMemberVerdicts = ({ members }: Plan) => members.map(({ decision }) => toVerdict(decision));
const withStatus = (status: Partial<MemberStatus>) => three([fakeMember('b', { status })]);

test('a healthy cluster is backed up, pruned, compacted and defragmented without a warning', () => {
  const unchecked = three([], { hashes: { kind: 'not-checked', method: 'none', message: 'disabled' } });
  for (const cluster of [three(), fakeCluster([fakeMember('a')]), unchecked]) {
    const before = structuredClone(cluster);
    const planned = plan(cluster);
    const { problems, warnings, steps, members } = planned;
    assert.deepEqual([problems, warnings, steps.backup.do, steps.prune.do], [[], [], true, true]);
    assert.deepEqual(listVerdicts(planned), ['do', 'do', NOT_NEEDED]);
    assert.deepEqual(
      members.map(({ member }) => member),
      cluster.members,
    );
    assert.deepEqual([plan(cluster), cluster], [planned, before], 'the plan is a pure function');
  }
});

test('the plan warns if Kubernetes would end the run before its own timeouts do', () => {
  // 30 min each for the comparison and the backup, for each member 20 min and 10 s, and 20 min for one that takes longer.
  const longest = 2 * 1800 + 3 * 1210 + 1200;
  const [enough, tooShort = []] = [longest, longest - 1].map(
    (deadlineSeconds) => createPlan(three(), { ...loadPolicy(), deadlineSeconds }).warnings,
  );
  assert.deepEqual([enough, listCodes(tooShort)], [[], ['config-suspicious']]);
  assertMentions(tooShort[0]?.message, longest, longest - 1);
});

test('with one member, the comparison does not count toward the deadline', () => {
  const longest = 1800 + 1210 + 1200;
  const warned = [longest, longest - 1].map((deadlineSeconds) => {
    const { warnings } = createPlan(fakeCluster([fakeMember('a')]), { ...loadPolicy(), deadlineSeconds });
    return listCodes(warnings).includes('config-suspicious');
  });
  assert.deepEqual(warned, [false, true]);
});

test('a new, empty cluster is backed up, and neither compacted nor defragmented', () => {
  const status = { dbSize: 20_480, dbSizeInUse: 16_384, revision: 1, raftIndex: 4, raftAppliedIndex: 4 };
  const planned = plan(fakeCluster([fakeMember('a', { status })], { revision: 1, compactRevision: 0 }));
  assert.deepEqual([planned.steps.backup, planned.steps.compact].map(toVerdict), ['do', NOT_NEEDED]);
  assert.deepEqual(listMemberVerdicts(planned), [NOT_NEEDED]);
});

test('the plan identifies a member that is worth defragmenting, even if defragmentation is disabled', () => {
  const planned = plan(withStatus({ dbSizeInUse: 100 * MIB }), { DEFRAG_ENABLED: 'false' });
  assert.deepEqual(listMemberVerdicts(planned), [NOT_NEEDED, 'do', NOT_NEEDED]);
  assert.equal(toVerdict(planned.steps.defragment), DISABLED);
});

const corruptAt = (memberId: string) => three([], { alarms: [{ memberId, type: 'CORRUPT' }] });

const UNHEALTHY: Record<string, [ClusterStatus, ...Code[]]> = {
  'a member is down': [three([fakeDownMember('b')]), 'member-unreachable'],
  'a member has no status': [three([fakeMember('b', { status: null })]), 'member-unreachable'],
  'a member lags': [three([fakeLaggingMember('b')]), 'member-lagging'],
  'the only member lags': [fakeCluster([fakeLaggingMember('a')]), 'member-lagging'],
  'a member never started': [three([fakeUnstartedMember('f00d')]), 'member-not-started'],
  'no leader': [removeLeader(three()), 'cluster-no-leader'],
  'CORRUPT on a member': [three([], CORRUPT), 'members-differ'],
  'CORRUPT on no member': [corruptAt('0'), 'members-differ'],
  'CORRUPT on a removed member': [corruptAt('dead'), 'members-differ'],
  'different hashes': [three([], { hashes: fakeHashMismatch('a', 'b') }), 'members-differ'],
  'no majority': [three([], { hashes: fakeHashMismatch() }), 'members-differ'],
  'several problems': [
    removeLeader(three([fakeLaggingMember('b')], CORRUPT)),
    'cluster-no-leader',
    'members-differ',
    'member-lagging',
  ],
};

test('an unhealthy cluster is backed up and otherwise left alone, and the reason has every problem', (t) => {
  const reasons: Record<string, string> = {};
  for (const [name, [cluster, ...codes]] of Object.entries(UNHEALTHY)) {
    const planned = plan({ ...cluster, alarms: [...cluster.alarms, ...NOSPACE.alarms] });
    assert.deepEqual([listCodes(planned.problems), planned.steps.backup.do], [codes, true], name);
    assert.deepEqual(listVerdicts(planned), Array(3).fill('refused cluster-unhealthy'), name);
    assertMentions(planned.steps.compact.reason, ...listMessages(planned.problems));
    reasons[name] = planned.steps.compact.reason;
  }
  t.assert.snapshot(reasons);
});

test('a disabled step stays skipped, not refused, in an unhealthy cluster', () => {
  const off = { COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false', ALARM_DISARM: 'false' };
  const planned = plan(three([fakeLaggingMember('b')], NOSPACE), off);
  assert.deepEqual(
    [...listVerdicts(planned), ...listCodes(planned.problems)],
    [DISABLED, DISABLED, DISABLED, 'member-lagging'],
  );
});

const ASSUMED_QUOTA = {
  quotas: { ...three().quotas, [toMemberId('b')]: { kind: 'assumed', bytes: 2 ** 31 } },
} as const;

test('a learner that is down, incomparable hashes, an unknown quota and NOSPACE are only warnings', (t) => {
  const cases: [ClusterStatus, Code, Environment?][] = [
    [three([{ ...fakeDownMember('d'), learner: true }]), 'member-unreachable'],
    [
      three([], { hashes: { kind: 'not-comparable', method: 'none', message: 'no hash' } }),
      'members-not-compared',
    ],
    [three([], ASSUMED_QUOTA), 'quota-unknown'],
    [three([], NOSPACE), 'etcd-nospace'],
    [three([], NOSPACE), 'etcd-nospace', { ALARM_DISARM: 'false' }],
  ];
  const messages = cases.flatMap(([cluster, code, env]) => {
    const { problems, warnings, steps } = plan(cluster, env);
    assert.deepEqual([problems, listCodes(warnings)], [[], [code]]);
    assert.ok(steps.backup.do && steps.prune.do && steps.compact.do && steps.defragment.do, code);
    return listMessages(warnings);
  });
  t.assert.snapshot(messages);
  assert.deepEqual(plan(three([], ASSUMED_QUOTA), { QUOTA_BYTES: '8Gi' }).warnings, []);
});

const decideDisarm = (cluster: ClusterStatus, env = {}) => plan(cluster, env).steps.disarm;

test('NOSPACE is disarmed, and CORRUPT never is', (t) =>
  assertDecisions(t, {
    NOSPACE: [decideDisarm(three([], NOSPACE)), 'do'],
    'during an upgrade': [decideDisarm({ ...withStatus({ version: '3.5.30' }), ...NOSPACE }), 'do'],
    'with an unknown quota': [decideDisarm(three([], { ...ASSUMED_QUOTA, ...NOSPACE })), 'do'],
    disabled: [decideDisarm(three([], NOSPACE), { ALARM_DISARM: 'false' }), DISABLED],
    CORRUPT: [decideDisarm(three([], CORRUPT)), NOT_NEEDED],
  }));

test('a second plan replaces the warnings of the first one, and keeps those of the steps', () => {
  const [cluster, policy] = [three(), loadPolicy()];
  const recorder = new RunRecorder('1.2.3', new Date(0), undefined);
  const record = (code: Code) =>
    recorder.recordPlan(cluster, { ...plan(cluster), warnings: [withCode(code, code)] }, policy);
  record('etcd-nospace');
  recorder.warn('lock-unavailable', 'no lock');
  record('quota-unknown');
  assert.deepEqual(listCodes(recorder.state.warnings), [
    ...listCodes(policy.warnings),
    'quota-unknown',
    'lock-unavailable',
  ]);
});

/** Asserts the recheck of each case, which is `go` for the other steps. Returns the reasons. */
function assertRechecks(
  steps: ChangingStep[],
  cases: Record<string, [string, now: ClusterStatus, planned?: ClusterStatus]>,
) {
  const reasons: Record<string, string> = {};
  for (const [name, [expected, now, planned = three()]] of Object.entries(cases))
    for (const step of ['compact', 'defragment', 'disarm'] as const) {
      const verdict = recheckStep(step, planned, now, loadPolicy());
      const actual = verdict.kind === 'go' ? 'go' : `${verdict.kind} ${verdict.code}`;
      assert.equal(actual, steps.includes(step) ? expected : 'go', `${name}, before ${step}`);
      if (verdict.kind !== 'go') reasons[name] = verdict.reason;
    }
  return reasons;
}

test('the recheck before a change refuses a new membership or CORRUPT, and waits for an unhealthy cluster', (t) => {
  const [voter, learner] = [three([fakeMember('d')]), three([fakeMember('d', { learner: true })])];
  const unstarted = three([{ id: toMemberId('d'), name: '', learner: true, clientUrls: [] }]);
  const reasons = assertRechecks(['compact', 'defragment', 'disarm'], {
    'other sizes': ['go', withStatus({ dbSize: 9e9, revision: 60_000 })],
    'another leader': ['go', three([], { leaderId: toMemberId('c') })],
    'an added member': ['never cluster-changed', voter],
    'an added learner': ['never cluster-changed', learner],
    'a removed member': ['never cluster-changed', three(), voter],
    'a promoted learner': ['never cluster-changed', voter, learner],
    'a started member': ['never cluster-changed', learner, unstarted],
    CORRUPT: ['never members-differ', three([], CORRUPT)],
    'an election': ['not-now cluster-no-leader', removeLeader(three())],
    'a lagging member': ['not-now member-lagging', three([fakeLaggingMember('b')])],
  });
  t.assert.snapshot(reasons);
});

test('an upgrade during the run stops only the defragmentation', (t) => {
  const reasons = assertRechecks(['defragment'], {
    'a patch upgrade': ['never cluster-changed', withStatus({ version: '3.6.17' })],
    'a minor upgrade': ['never cluster-changed', withStatus({ version: '3.7.3' })],
  });
  t.assert.snapshot(reasons);
});

const predict = (cluster: ClusterStatus, env: Record<string, string> = {}) =>
  predictRun(cluster, createPlan(cluster, loadPolicy(env)), loadPolicy(env));

const fragmented = (name: string) => fakeMember(name, { status: { dbSizeInUse: 100 * MIB } });
const NO_COMPACTION = { COMPACTION_ENABLED: 'false' };
const defragment = (cluster: ClusterStatus, env = {}) =>
  predict(cluster, { ...NO_COMPACTION, ...env }).steps.defragment;

test('a leader transfer or a pause is announced only if that member is defragmented', (t) =>
  assertDecisions(t, {
    'no member': [defragment(three()), NOT_NEEDED],
    'a follower': [defragment(three([fragmented('b')])), 'do'],
    'a leader that moves': [defragment(three([fragmented('a')]), { DEFRAG_MOVE_LEADER: 'true' }), 'do'],
    'a leader that stays': [defragment(three([fragmented('a')]), { DEFRAG_MOVE_LEADER: 'false' }), 'do'],
    'the only member': [defragment(fakeCluster([fragmented('a')])), 'do'],
  }));

test('a defragmentation is conditional after a compaction, or while the sizes may be stale', () => {
  const compacting = predict(fakeThreeMembers(), { COMPACTION_RETENTION: '1000' });
  assert.equal(compacting.steps.defragment.conditional, true);
  const stale = predict(fakeThreeMembers([], { compactRevision: 50_000 }), NO_COMPACTION);
  assert.equal(stale.steps.defragment.conditional, true);
});

test('a disk without room refuses the defragmentation, unless the compaction may make it fit', () => {
  const disk = { memberId: toMemberId('b'), folder: '/data', device: 1, free: MIB };
  const cluster = fakeThreeMembers([fragmented('b')], { disk });
  assert.equal(toVerdict(defragment(cluster)), 'refused etcd-disk-full');
  assert.equal(predict(cluster, { COMPACTION_RETENTION: '1000' }).steps.defragment.conditional, true);
});

test('at NOSPACE, a history that is shorter than the window is still compacted', () => {
  const full = fakeMember('a', { status: { dbSizeInUse: 500 * MIB } });
  const alarms = [{ type: 'NOSPACE', memberId: full.id }] as const;
  const cluster = fakeCluster([full], { alarms, revision: 50, compactRevision: 0 });
  const { compact, disarm } = predict(cluster, { QUOTA_BYTES: '500Mi' }).steps;
  assert.deepEqual([compact.do, disarm.conditional], [true, true]);
  // Only the defragmentation shows whether the pages can be packed more tightly.
  assert.equal(predict(cluster, { QUOTA_BYTES: '500Mi', ...NO_COMPACTION }).steps.disarm.conditional, true);
  const stuck = predict(cluster, { QUOTA_BYTES: '500Mi', DEFRAG_ENABLED: 'false' });
  assert.equal(toVerdict(stuck.steps.disarm), 'refused etcd-still-full');
});

test('without a leader, no lock is announced', () => {
  assert.equal(predict(removeLeader(fakeThreeMembers())).lock.do, false);
});
