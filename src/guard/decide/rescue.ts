import type { Config } from '../../config/config.ts';
import { listMessages } from '../../errors.ts';
import { type ClusterStatus, getVoters } from '../../etcd/types.ts';
import { formatScope, type Orders, type Policy } from '../../run/plan/decision.ts';
import { decideDefragmentation, decideMembers, explainUpgrade } from '../../run/plan/defragment.ts';
import { type FullestMember, findFullestMember, formatQuotaUsage, getQuota } from '../../run/plan/quota.ts';
import { formatMebibytes, formatPercent } from '../../util/format.ts';
import type { Action, Assessment, Estimate } from './action.ts';
import type { Sizes } from './pace.ts';

// Decides whether a run would help.

/** The settings, and the orders that every rescue gets, so that the guard can predict its plan. */
export type GuardPolicy = Config & { orders: Orders };

/** A rescue defragments from GUARD_QUOTA_USAGE on, within the same limits. */
export const toGuardPolicy = (config: Config): GuardPolicy => ({
  ...config,
  orders: config.guard.quotaUsage < config.defrag.quotaUsage ? { defragUsage: config.guard.quotaUsage } : {},
});

type Files = Pick<ClusterStatus, 'members' | 'quotas'>;

export function toSizes(cluster: Files, policy: Pick<Policy, 'quotaBytes'>, at: number): Sizes {
  const fullest = findFullestMember(cluster, policy);
  const inUse = Math.max(0, ...getVoters(cluster).map(({ status }) => status?.dbSizeInUse ?? 0));
  return {
    at,
    usage: fullest?.usage ?? (hasNoQuota(cluster, policy) ? 0 : undefined),
    inUse: fullest ? inUse / fullest.quotaBytes : 0,
  };
}

const hasNoQuota = (cluster: Files, policy: Pick<Policy, 'quotaBytes'>): boolean =>
  getVoters(cluster).every((member) => member.status && getQuota(member, cluster, policy).kind === 'none');

/** How many of the levels a file has passed. Each one is a new problem, which the guard assesses and posts. */
export const toLevel = (usage: number): number => [0.8, 0.9, 0.97].filter((level) => usage >= level).length;

/** Above this part of the quota a run does not wait for GUARD_MIN_PAUSE. */
export const URGENT_USAGE = 0.9;

/**
 * Whether the usage has passed DEFRAG_QUOTA_USAGE since a lower GUARD_QUOTA_USAGE made the guard act. What it did then must delay
 * nothing, because only now can a run shorten the window, and ignore DEFRAG_MAX_PAUSE.
 */
export const hasPassedDefragUsage = ({ guard, defrag }: Config, before: number, now: number): boolean =>
  guard.quotaUsage < defrag.quotaUsage && before < defrag.quotaUsage && now >= defrag.quotaUsage;

/** Whether a run helps a cluster that is above `GUARD_QUOTA_USAGE`. */
export function decideRescue(assessment: Assessment, estimate: Estimate, policy: GuardPolicy): Action {
  const { cluster, fullest, problems, isUnchanged, disabledDefrag } = assessment;
  if (disabledDefrag !== undefined && problems.length === 0) return { name: 'warn', reason: disabledDefrag };
  if (getVoters(cluster).length === 1) {
    const reason =
      'the only member would not respond during a defragmentation, so this waits for the next scheduled run';
    return { name: 'warn', reason };
  }
  if (problems.length > 0)
    return { name: 'warn', reason: `a run would change nothing: ${listMessages(problems).join('; ')}` };
  const defragmentation = decideDefragmentation(cluster, policy, problems);
  const obstacle = defragmentation.do ? explainUpgrade(cluster) : defragmentation.reason;
  if (obstacle !== undefined) return { name: 'warn', reason: obstacle };
  if (isUnchanged)
    return { name: 'warn', reason: 'no client has written since the last run that the guard started' };
  const { refilledBytes = 0, packingGain = 0, historyBytes: history = 0, includesHistory, basis } = estimate;
  const tooLong = explainLongPause(cluster, policy, fullest, estimate);
  if (tooLong !== undefined) return { name: 'warn', reason: tooLong, nextStep: adviseOnPause(policy) };
  const minBytes = policy.defrag.minReclaimBytes;
  const bytes = estimate.bytes - refilledBytes + packingGain;
  const where = formatScope(policy);
  const packing = packingGain > 0 ? `, and the prediction of the last backup${where}` : '';
  const freed = `a run can free about ${formatMebibytes(bytes)} (estimated from ${basis}${packing})`;
  const run = { name: 'run', orders: policy.orders } as const;
  if (bytes >= minBytes) {
    const gain = { total: bytes, compactable: computeCompactable(fullest, estimate), history, text: freed };
    return { ...run, gain, reason: `${formatQuotaUsage(fullest)}, and ${freed}` };
  }
  if (includesHistory) {
    const tooLittle = `${freed}: less than DEFRAG_MIN_RECLAIM (${formatMebibytes(minBytes)})`;
    const refilled = `By the last backup${where}, a defragmentation would not return ${formatMebibytes(refilledBytes)} of free pages`;
    const reason = refilledBytes > 0 ? `${tooLittle}. ${refilled}` : tooLittle;
    return { name: 'warn', reason, lacksGain: true };
  }
  const unknown = `no backup${where} shows how much of that is history`;
  return { ...run, reason: `${formatQuotaUsage(fullest)}, and ${unknown}` };
}

const computeCompactable = ({ status }: FullestMember, { bytes }: Estimate): number =>
  Math.max(0, bytes - (status.dbSize - status.dbSizeInUse));

/** Why DEFRAG_MAX_PAUSE makes a run useless, by the sizes after its compaction; undefined if it does not. */
function explainLongPause(
  cluster: ClusterStatus,
  policy: Policy,
  fullest: FullestMember,
  estimate: Estimate,
): string | undefined {
  const { dbSize, dbSizeInUse } = fullest.status;
  const { packingGain = 0 } = estimate;
  const free = dbSize - dbSizeInUse;
  const history = computeCompactable(fullest, estimate);
  // Unless kube-apiserver compacts, a compaction alone is worth a run when the free pages run low: the file then stops growing.
  const isWorthCompacting = history > Math.max(free, policy.defrag.minReclaimBytes);
  if (isWorthCompacting && cluster.compactRevKey.kind !== 'known') return undefined;
  const members = cluster.members.map((member) =>
    member.status
      ? {
          ...member,
          status: { ...member.status, dbSizeInUse: Math.max(0, member.status.dbSizeInUse - history) },
        }
      : member,
  );
  const expected = packingGain > 0 ? dbSizeInUse - history - packingGain : undefined;
  const decisions = decideMembers({ ...cluster, members }, policy, expected).map(({ decision }) => decision);
  if (decisions.some((decision) => decision.do)) return undefined;
  return decisions.find(({ code }) => code === 'defrag-pause-too-long')?.reason;
}

const adviseOnPause = ({ defrag }: Policy): string =>
  'To shrink the file now, raise DEFRAG_MAX_PAUSE (in the chart, defrag.maxPause, which also applies to scheduled runs). ' +
  `Otherwise the guard can defragment when the file reaches ${formatPercent(defrag.quotaUsage)} of the quota (DEFRAG_QUOTA_USAGE).`;
