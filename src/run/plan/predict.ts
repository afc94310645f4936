import {
  type ClusterStatus,
  COMMITS_UNTIL_FREE,
  formatMember,
  getVoters,
  type Member,
} from '../../etcd/types.ts';
import { formatPercent } from '../../util/format.ts';
import { hasRoom, listShorterWindows } from './compact.ts';
import { type Decision, isRefused, type Policy, proceed, refuse, skip } from './decision.ts';
import { decideMembers, joinRefusals, listUndecided, NO_THRESHOLD } from './defragment.ts';
import { computeWorstSize } from './expected-size.ts';
import { listCorruptAlarms } from './health.ts';
import { describePause } from './pause.ts';
import type { Plan } from './plan.ts';
import { getQuota, isTooFullToDisarm, MAX_USAGE } from './quota.ts';
import type { PlannedStep } from './steps.ts';

// The plan says which steps a run may start. Each of them then decides by the sizes at that moment. This file predicts
// those decisions for `status`, `check` and the dry run.

/** What a step is expected to do. It is `conditional` if that depends on a measurement, or on how much space the earlier steps free. */
export type Outcome = Decision & { conditional?: true };

const proceedIf = (reason: string): Outcome => ({ ...proceed(reason), conditional: true });

/** @param undecided the members whose defragmentation depends on the size that the run will measure */
export function predictRun(
  cluster: ClusterStatus,
  plan: Plan,
  policy: Policy,
  undecided = listUndecided(cluster, policy),
): { lock: Outcome; steps: Record<PlannedStep, Outcome> } {
  const compact = predictCompaction(cluster, plan, policy);
  const mayFree = compact.do || hasStaleSizes(cluster);
  const defragment = plan.steps.defragment.do
    ? predictDefragmentation(cluster, policy, mayFree, undecided)
    : plan.steps.defragment;
  const disarm = plan.steps.disarm.do
    ? predictDisarm(plan.steps.disarm, cluster, policy, defragment.do)
    : plan.steps.disarm;
  return { lock: predictLock(cluster), steps: { ...plan.steps, compact, defragment, disarm } };
}

/** Whether the run will compact, defragment or disarm, whatever the compaction frees. The measurement is not expected to change that. */
export function expectsChange(cluster: ClusterStatus, plan: Plan, policy: Policy): boolean {
  const { compact, defragment, disarm } = predictRun(cluster, plan, policy, []).steps;
  return !policy.isBackupOnly && [compact, defragment, disarm].some((step) => step.do && !step.conditional);
}

const predictLock = (cluster: ClusterStatus): Outcome =>
  cluster.leaderId === undefined || listCorruptAlarms(cluster).length > 0
    ? skip('lock-unavailable', 'the cluster refuses writes, so a run continues without a lock')
    : proceed('keeps other runs out');

function predictCompaction(cluster: ClusterStatus, plan: Plan, policy: Policy): Outcome {
  const { compact } = plan.steps;
  if (!policy.compaction.enabled || (!compact.do && compact.status === 'refused')) return compact;
  const { revision, compactRevision = 0 } = cluster;
  const isCompacted = plan.compactTarget !== undefined && plan.compactTarget <= compactRevision;
  if (compact.do && !isCompacted) return compact;
  if (
    listShorterWindows(cluster, policy).length > 0 &&
    !hasRoom(cluster, policy) &&
    revision > compactRevision
  )
    return proceed('NOSPACE is active, so it keeps fewer revisions until half of the quota is free');
  return isCompacted
    ? skip('step-not-needed', `nothing new: revision ${plan.compactTarget} was already compacted`)
    : compact;
}

/** Whether too little was written since the last compaction. The writes of a run's lock then change the sizes. */
const hasStaleSizes = ({ revision, compactRevision = 0 }: ClusterStatus): boolean =>
  compactRevision > 0 && revision - compactRevision < COMMITS_UNTIL_FREE;

/** The member after a compaction that frees everything. etcd does not report how much a compaction would free. */
const toEmptied = (member: Member): Member =>
  member.status ? { ...member, status: { ...member.status, dbSizeInUse: 0 } } : member;

function predictDefragmentation(
  cluster: ClusterStatus,
  policy: Policy,
  mayFree: boolean,
  undecided: readonly Member[],
): Outcome {
  const best = decideMembers(
    mayFree ? { ...cluster, members: cluster.members.map(toEmptied) } : cluster,
    policy,
  );
  const voters = decideMembers(cluster, policy)
    .map(({ member, decision }, index) => ({
      member,
      now: decision,
      atBest: best[index]?.decision ?? decision,
    }))
    .filter(({ member }) => !member.learner);
  const refusal = joinRefusals(
    voters.filter(({ atBest }) => isRefused(atBest)).map(({ member, now }) => ({ member, decision: now })),
  );
  if (refusal) return refusal;
  const decided = voters.filter(({ member }) => !undecided.includes(member));
  const certain = decided.filter(({ now }) => now.do).map(({ member }) => member);
  const possible = decided.filter(({ now, atBest }) => !now.do && atBest.do).map(({ member }) => member);
  const tooLong = voters.find(({ now }) => now.code === 'defrag-pause-too-long')?.now;
  const candidates = [...certain, ...possible, ...undecided];
  if (candidates.length === 0) return tooLong ?? skip('step-not-needed', NO_THRESHOLD);
  const reason = [
    ...(certain.length > 0 ? [formatNames(certain)] : []),
    ...(possible.length > 0 ? [`${formatNames(possible)} only if the compaction frees enough space`] : []),
    ...(undecided.length > 0
      ? [`${formatNames(undecided)} only if the run measures a small enough result`]
      : []),
    ...describeImpact(cluster, [...certain, ...undecided], policy),
    tooLong?.reason ?? describePause(cluster, candidates),
  ].join('; ');
  return certain.length > 0 ? proceed(reason) : proceedIf(reason);
}

const formatNames = (members: readonly Member[]): string => members.map(({ name }) => name).join(', ');

/** What clients notice when these members are defragmented. */
function describeImpact(cluster: ClusterStatus, picked: readonly Member[], { defrag }: Policy): string[] {
  if (picked.length === 0) return [];
  if (getVoters(cluster).length === 1)
    return ['the only voting member is unavailable during defragmentation'];
  if (defrag.moveLeader === false || !picked.some(({ id }) => id === cluster.leaderId)) return [];
  return [`the leadership moves${defrag.moveLeader === 'auto' ? ' only if a renewed lease is at risk' : ''}`];
}

function predictDisarm(
  planned: Decision,
  cluster: ClusterStatus,
  policy: Policy,
  isDefragmented: boolean,
): Outcome {
  const isTooFull = (member: Member, bytes = 0): boolean =>
    isTooFullToDisarm(bytes, getQuota(member, cluster, policy));
  const full = getVoters(cluster).filter((member) => isTooFull(member, member.status?.dbSize));
  if (full[0] && !isDefragmented)
    return refuse(
      'etcd-still-full',
      `${formatMember(full[0])} stays above ${formatPercent(MAX_USAGE)} of its quota, because it would not be defragmented`,
    );
  return full.some((member) => isTooFull(member, computeWorstSize([member])))
    ? proceedIf(planned.reason)
    : planned;
}
