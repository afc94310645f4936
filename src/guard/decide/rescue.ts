import type { Config } from '../../config/config.ts';
import { type Diagnostic, listMessages } from '../../errors.ts';
import { listFullMembers } from '../../etcd/alarms.ts';
import { type ClusterStatus, getVoters } from '../../etcd/types.ts';
import type { Policy } from '../../run/plan/decision.ts';
import { decideDefragmentation, decideMembers, explainUpgrade } from '../../run/plan/defragment.ts';
import { formatMemberById } from '../../run/plan/health.ts';
import {
  type FullestMember,
  findFullestMember,
  formatQuotaUsage,
  getQuota,
  MAX_USAGE,
} from '../../run/plan/quota.ts';
import { formatDuration, formatMebibytes, formatPercent } from '../../util/format.ts';
import type { Sizes } from './pace.ts';
import { decideOnSteadyFile, type SteadyFacts } from './steady.ts';

// Decides whether `guard` starts a run. The first decision rests on the probe alone, the second one also on the store.

type GuardPolicy = Policy & Pick<Config, 'guard'>;

/** The fields of a probe that the first decision needs. */
type ProbeResult = Pick<ClusterStatus, 'members' | 'quotas' | 'alarms'> & { lock: string | undefined };

type Files = Pick<ClusterStatus, 'members' | 'quotas'>;

export type ProbeDecision =
  | { kind: 'busy' | 'quiet' | 'unknown-quota'; reason: string }
  | { kind: 'full'; reason: string }
  | { kind: 'assess'; fullest: FullestMember };

/** Whether there is anything to do at all. */
export function decideOnProbe(
  probe: ProbeResult,
  policy: Pick<GuardPolicy, 'guard' | 'quotaBytes'>,
): ProbeDecision {
  if (probe.lock !== undefined) return { kind: 'busy', reason: `another run holds the lock: ${probe.lock}` };
  const full = listFullMembers(probe);
  if (full.length > 0) {
    const members = full.map((id) => formatMemberById(probe, id));
    return { kind: 'full', reason: `etcd refuses writes: NOSPACE on ${members.join(', ')}` };
  }
  const fullest = findFullestMember(probe, policy);
  if (fullest === undefined) {
    if (hasNoQuota(probe, policy)) return { kind: 'quiet', reason: 'the members have no quota' };
    const reason = 'no member reports its quota: set QUOTA_BYTES to the value of --quota-backend-bytes';
    return { kind: 'unknown-quota', reason };
  }
  const { quotaUsage } = policy.guard;
  if (fullest.usage >= quotaUsage) return { kind: 'assess', fullest };
  return { kind: 'quiet', reason: explainBelowThreshold(fullest, quotaUsage) };
}

export const explainBelowThreshold = (fullest: FullestMember, quotaUsage: number): string =>
  `${formatQuotaUsage(fullest)}, below GUARD_QUOTA_USAGE (${formatPercent(quotaUsage)})`;

export function toSizes(cluster: Files, policy: Pick<Policy, 'quotaBytes'>, at: number): Sizes {
  const fullest = findFullestMember(cluster, policy);
  const inUse = Math.max(0, ...getVoters(cluster).map(({ status }) => status?.dbSizeInUse ?? 0));
  return {
    at,
    usage: fullest?.usage ?? (hasNoQuota(cluster, policy) ? 0 : undefined),
    inUse: inUse / (fullest?.quotaBytes ?? Infinity),
  };
}

const hasNoQuota = (cluster: Files, policy: Pick<Policy, 'quotaBytes'>): boolean =>
  getVoters(cluster).every((member) => member.status && getQuota(member, cluster, policy).kind === 'none');

/** What a run would free at one member. */
export interface Estimate {
  bytes: number;
  /** All history in use, including what a run would keep. */
  historyBytes?: number;
  /** The free pages in `bytes` that a defragmentation would not return. */
  refilledBytes?: number;
  /** What a defragmentation would return in addition to `bytes`, by packing the pages more tightly. */
  packingGain?: number;
  /** False if only a run can show how much is history: there is no backup, and no kube-apiserver compacts. */
  includesHistory: boolean;
  /** The basis of the estimate, for a message. */
  basis: string;
}

/** How many of the levels a file has passed. Each one is a new problem, which the guard assesses and posts. */
export const toLevel = (usage: number): number => [0.8, 0.9, 0.97].filter((level) => usage >= level).length;

/** Above this part of the quota a run does not wait for GUARD_MIN_PAUSE. */
export const URGENT_USAGE = 0.9;

/**
 * Whether the usage has passed DEFRAG_QUOTA_USAGE since a lower GUARD_QUOTA_USAGE made the guard act. What it did then must delay
 * nothing, because only now can a run shorten the window, and ignore DEFRAG_MAX_PAUSE.
 */
export const hasPassedDefragUsage = ({ guard, defrag }: GuardPolicy, before: number, now: number): boolean =>
  guard.quotaUsage < defrag.quotaUsage && before < defrag.quotaUsage && now >= defrag.quotaUsage;

export interface RescueDecision {
  /** `compact`: a run without a defragmentation. */
  kind: 'run' | 'compact' | 'pause' | 'warn';
  reason: string;
  /** Why a defragmentation waits. */
  withheldFor?: Config['defrag']['withheldFor'];
  /** The remedy, if it does not depend on what fills the database. */
  nextStep?: string;
  /** The remedy that replaces the advice to delete objects. */
  fallbackStep?: string;
  /** Whether the reason for a warning is that a run would free less than DEFRAG_MIN_RECLAIM. */
  lacksGain?: boolean;
  /** The usage from which a growing file can change the decision. */
  reassessUsage?: number;
  /** Whether a pause follows a write loop. */
  isAfterLoop?: boolean;
}

interface Assessment extends SteadyFacts {
  estimate: Estimate;
  /** The time since the last run that `guard` started; undefined if none is known. */
  sinceRescueMs?: number | undefined;
  /** Whether no client has written since that run. */
  isUnchanged?: boolean;
  /** What a run would do, if a setting turns the defragmentation off. */
  disabledDefrag?: string | undefined;
}

/** Whether a run helps a cluster that is above `GUARD_QUOTA_USAGE`. */
export function decideRescue(
  cluster: ClusterStatus,
  policy: GuardPolicy,
  problems: readonly Diagnostic[],
  assessment: Assessment,
): RescueDecision {
  const { fullest, estimate, sinceRescueMs = Infinity, isUnchanged = false, disabledDefrag } = assessment;
  const { minPauseMs } = policy.guard;
  if (sinceRescueMs < minPauseMs && fullest.usage < URGENT_USAGE)
    return toPauseDecision(sinceRescueMs, policy);
  if (disabledDefrag !== undefined && problems.length === 0) return { kind: 'warn', reason: disabledDefrag };
  if (getVoters(cluster).length === 1) {
    const reason =
      'the only member would not respond during a defragmentation, so this waits for the next scheduled run';
    return { kind: 'warn', reason };
  }
  if (problems.length > 0)
    return { kind: 'warn', reason: `a run would change nothing: ${listMessages(problems).join('; ')}` };
  const defragmentation = decideDefragmentation(cluster, policy, problems);
  const obstacle = defragmentation.do ? explainUpgrade(cluster) : defragmentation.reason;
  if (obstacle !== undefined) return { kind: 'warn', reason: obstacle };
  if (isUnchanged)
    return { kind: 'warn', reason: 'no client has written since the last run that the guard started' };
  const { refilledBytes = 0, packingGain = 0, historyBytes: history = 0, includesHistory, basis } = estimate;
  const tooLong = explainLongPause(cluster, policy, fullest, estimate);
  if (tooLong !== undefined) return { kind: 'warn', reason: tooLong, nextStep: adviseOnPause(policy) };
  const minBytes = policy.defrag.minReclaimBytes;
  const bytes = estimate.bytes - refilledBytes + packingGain;
  const where = formatScope(policy);
  const packing = packingGain > 0 ? `, and the prediction of the last backup${where}` : '';
  const freed = `a run can free about ${formatMebibytes(bytes)} (estimated from ${basis}${packing})`;
  if (bytes >= minBytes) {
    const gain = { total: bytes, compactable: computeCompactable(fullest, estimate), history };
    const run = { kind: 'run', reason: `${formatQuotaUsage(fullest)}, and ${freed}` } as const;
    return decideOnSteadyFile(cluster, policy, assessment, gain, freed) ?? run;
  }
  if (includesHistory) {
    const tooLittle = `${freed}: less than DEFRAG_MIN_RECLAIM (${formatMebibytes(minBytes)})`;
    const refilled = `By the last backup${where}, a defragmentation would not return ${formatMebibytes(refilledBytes)} of free pages`;
    const reason = refilledBytes > 0 ? `${tooLittle}. ${refilled}` : tooLittle;
    return { kind: 'warn', reason, lacksGain: true };
  }
  // Each run makes a backup, which is of no use if there is no history.
  if (sinceRescueMs < minPauseMs) return toPauseDecision(sinceRescueMs, policy);
  return {
    kind: 'run',
    reason: `${formatQuotaUsage(fullest)}, and no backup${where} shows how much of that is history`,
  };
}

/**
 * Whether a run can wait for the end of a write loop. If it would only return free pages, it would not delay NOSPACE, and the guard
 * could not stop the loop meanwhile. A file at its quota cannot wait, because it could not show a loop by growing.
 */
export const mayWaitForLoop = (fullest: FullestMember, estimate: Estimate, { defrag }: Policy): boolean =>
  estimate.includesHistory &&
  computeCompactable(fullest, estimate) < defrag.minReclaimBytes &&
  fullest.usage < MAX_USAGE;

export const WAIT_FOR_LOOP: RescueDecision = {
  kind: 'warn',
  withheldFor: 'write-loop',
  reason: 'fast updates are reusing the free pages, so a defragmentation waits until they slow down',
};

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

const toPauseDecision = (sinceRescueMs: number, policy: Policy): RescueDecision => ({
  kind: 'pause',
  reason: `the last rescue${formatScope(policy)} was ${formatDuration(sinceRescueMs / 1000)} ago (GUARD_MIN_PAUSE)`,
});

/** The loop may go on, and then needs the free pages again. */
export const toLoopDecision = (sinceMs: number): RescueDecision => ({
  kind: 'pause',
  isAfterLoop: true,
  reason: `the last rescue, ${formatDuration(sinceMs / 1000)} ago, was for a write loop, which reuses the free pages (GUARD_MIN_PAUSE)`,
});

/** Follows "the last backup" in a message, if the store may have only those of this node. */
export const formatScope = ({ backup }: Pick<Policy, 'backup'>): string =>
  backup.node === undefined ? '' : ' that this node can see';

/**
 * The configuration of a rescue that stops a write loop. The loop reuses the freed pages, so the file keeps its size. Only a file
 * that the next large write would push over its quota is worth the pauses.
 */
export const toLoopConfig = (config: Config, cluster: Files): Config => ({
  ...config,
  compaction: { ...config.compaction, isWriteLoop: true },
  defrag: {
    ...config.defrag,
    withheldFor:
      getVoters(cluster).length === 1 || (findFullestMember(cluster, config)?.usage ?? 0) < MAX_USAGE
        ? 'write-loop'
        : undefined,
  },
});

/** The configuration of a run that `guard` starts: it defragments from GUARD_QUOTA_USAGE on, within the same limits. */
export const toRescueConfig = (config: Config): Config => ({
  ...config,
  defrag: {
    ...config.defrag,
    ...(config.guard.quotaUsage < config.defrag.quotaUsage && { rescueUsage: config.guard.quotaUsage }),
  },
  // A run that is already in progress does what this one would.
  lock: { ...config.lock, waitMs: 0 },
});
