import type { Code } from '../../codes.ts';
import { type Diagnostic, withCode } from '../../errors.ts';
import { type ClusterStatus, formatMember, getVoters, type Member, type Verdict } from '../../etcd/types.ts';
import {
  listCompactionWarnings,
  type ReportedWindow,
  toReportedWindow,
  computeTarget,
  computeWindow,
} from './compact.ts';
import { listDefragmentationWarnings, decideMembers, explainUpgrade, listUndecided } from './defragment.ts';
import { findDataProblems, findProblems, listHealthWarnings } from './health.ts';
import { listQuotaWarnings } from './quota.ts';
import { type BackupSource, rankBackupSources } from './backup.ts';
import { type Decision, getLockWait, type Policy, refuseUnhealthy, skip } from './decision.ts';
import { type ChangingStep, GATE_RULES, mapPlannedSteps, type PlannedStep } from './steps.ts';

/** What a run will do, what not, and why. */
export interface Plan {
  /** What is wrong with the cluster; with any problem it is only backed up. */
  problems: readonly Diagnostic[];
  warnings: readonly Diagnostic[];
  /** Known bugs of etcd's version. A run warns of them only if it defragments a member. */
  defragRisks: readonly Diagnostic[];
  steps: Readonly<Record<PlannedStep, Decision>>;
  /** The members that can serve the snapshot, the best first; empty if there is nothing to back up, or if no voting member responds. */
  sources: readonly BackupSource[];
  window: ReportedWindow;
  /** The revision that a compaction would go to now; undefined if the window covers the whole history. */
  compactTarget: number | undefined;
  /** Whether each member is worth a defragmentation at its current sizes; decided again after the compaction. */
  members: readonly { member: Member; decision: Decision }[];
}

/** Creates the plan. Pure: the same cluster status and policy always give the same plan. */
export function createPlan(cluster: ClusterStatus, policy: Policy): Plan {
  const problems = findProblems(cluster);
  const steps = mapPlannedSteps((_step, decide, changesCluster) =>
    changesCluster && policy.isBackupOnly
      ? skip('step-disabled', 'the backup command does no maintenance')
      : decide(cluster, policy, problems),
  );
  const window = computeWindow(cluster, policy);
  const compactTarget = computeTarget(cluster.revision, window);
  // A duration's warnings explain why nothing is compacted.
  const hasWindowWarnings = steps.compact.do || (cluster.timeline !== undefined && problems.length === 0);
  const start = Math.max(cluster.compactRevision ?? 0, steps.compact.do ? (compactTarget ?? 0) : 0);
  const undecided = listUndecided(cluster, policy);
  const upgrade = steps.defragment.do ? explainUpgrade(cluster) : undefined;
  return {
    problems,
    warnings: [
      ...cluster.warnings,
      ...listHealthWarnings(cluster),
      ...listQuotaWarnings(cluster, policy),
      ...(hasWindowWarnings ? listCompactionWarnings(cluster, policy) : []),
      ...(upgrade === undefined ? [] : [withCode('etcd-upgrade-unfinished', upgrade)]),
      ...listDeadlineWarnings(cluster, policy),
    ],
    defragRisks: steps.defragment.do ? listDefragmentationWarnings(cluster) : [],
    steps,
    sources: steps.backup.do ? rankBackupSources(cluster) : [],
    window: toReportedWindow(cluster, policy, window, start),
    compactTarget,
    members: decideMembers(cluster, policy).map(({ member, decision }) => ({
      member,
      decision: undecided.includes(member)
        ? {
            ...decision,
            reason: `${decision.reason}; this can change when a run measures the size after a defragmentation`,
          }
        : decision,
    })),
  };
}

/** The warnings for `status`, `check` and a dry run, which also describe later runs. */
export const listAllWarnings = ({ warnings, defragRisks }: Plan): Diagnostic[] => [
  ...warnings,
  ...defragRisks,
];

/** Adds up the run's own timeouts. Only one member can overrun: its defragmentation is waited for three times as long. */
function listDeadlineWarnings({ members }: ClusterStatus, policy: Policy): Diagnostic[] {
  const { backup, compaction, consistencyCheck, defrag, deadlineSeconds = Infinity } = policy;
  const memberMs =
    (compaction.enabled ? compaction.timeoutMs : 0) + (defrag.enabled ? defrag.timeoutMs + defrag.waitMs : 0);
  const overrunMs = defrag.enabled ? 2 * defrag.timeoutMs : 0;
  const comparisonMs = consistencyCheck && getVoters({ members }).length > 1 ? backup.timeoutMs : 0;
  const backupMs = comparisonMs + backup.timeoutMs + (backup.copy?.timeoutMs ?? 0);
  const longest = Math.ceil((getLockWait(policy) + backupMs + members.length * memberMs + overrunMs) / 1000);
  if (deadlineSeconds >= longest) return [];
  return [
    withCode(
      'config-suspicious',
      `Kubernetes ends this run after ${deadlineSeconds} s, but the run's timeouts add up to ${longest} s: raise ` +
        'activeDeadlineSeconds, or lower the timeouts',
    ),
  ];
}

/** Whether each member would be defragmented, and why. */
export function listMemberDecisions(
  plan: Plan,
): { member: Member; defragment: boolean; code: Code | undefined; reason: string }[] {
  const step = plan.steps.defragment;
  return plan.members.map(({ member, decision }) => {
    // A member's sizes decide only if the step is done at all.
    const { do: defragment, code, reason } = step.do || member.learner ? decision : step;
    return {
      member,
      defragment,
      code: member.problem?.code ?? code,
      reason: member.problem?.message ?? reason,
    };
  });
}

/**
 * Whether a step may change the cluster now, by the same rules as in the plan. A run takes time, and meanwhile operators
 * add members, upgrade and downgrade.
 */
export function recheckStep(
  step: ChangingStep,
  planned: ClusterStatus,
  now: ClusterStatus,
  policy: Policy,
): Verdict {
  const changes = listClusterChanges(planned, now, step);
  if (changes.length > 0)
    return {
      kind: 'never',
      code: 'cluster-changed',
      reason: `the cluster changed during this run: ${changes.join('; ')}. The next run creates a new plan`,
    };
  const problems = findProblems(now);
  if (problems[0]) {
    const { reason } = refuseUnhealthy(problems);
    // An election ends, and a member comes back. But only a person repairs wrong data, so there is no point in waiting.
    const kind = findDataProblems(now).length > 0 ? 'never' : 'not-now';
    return { kind, code: problems[0].code, reason };
  }
  const decision = GATE_RULES[step](now, policy, problems);
  if (!decision.do && decision.status === 'refused')
    return { kind: 'never', code: decision.code, reason: decision.reason };
  return { kind: 'go' };
}

/** Whether the planned voting members are all still there, and healthy. A member that is joining need not respond yet. */
export function areVotersWell(planned: ClusterStatus, now: ClusterStatus): boolean {
  const voters = getVoters(planned);
  const members = now.members.filter(({ id }) => voters.some((voter) => voter.id === id));
  return members.length === voters.length && findProblems({ ...now, members }).length === 0;
}

/** The changes of the member list since the plan was made and, for a defragmentation, of the members' versions. */
function listClusterChanges(planned: ClusterStatus, now: ClusterStatus, step: ChangingStep): string[] {
  const removed = planned.members.filter(({ id }) => !now.members.some((member) => member.id === id));
  return [
    ...removed.map((member) => `${formatMember(member)} was removed`),
    ...now.members.flatMap((member) => {
      const before = planned.members.find(({ id }) => id === member.id);
      if (before === undefined)
        return [`${formatMember(member)} was added${member.learner ? ' as a learner' : ''}`];
      return [
        ...describeRoleChange(before, member),
        ...(step === 'defragment' ? describeVersionChange(before, member) : []),
      ];
    }),
  ];
}

function describeRoleChange(before: Member, member: Member): string[] {
  if (before.learner && !member.learner) return [`${formatMember(member)} became a voting member`];
  if (before.name === '' && member.name !== '') return [`${formatMember(member)} was started`];
  return [];
}

/** Members are upgraded one after another, and a defragmentation would interfere. A compaction does not. */
function describeVersionChange(before: Member, member: Member): string[] {
  const [from, to] = [before.status?.version, member.status?.version];
  if (from === undefined || to === undefined || from === to) return [];
  return [`${formatMember(member)} came back with etcd ${to} instead of ${from}`];
}
