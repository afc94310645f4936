import { type ClusterStatus, RAISE_QUOTA } from '../../etcd/types.ts';
import { isKubeApiserverCompacting } from '../../run/plan/compact.ts';
import type { Policy } from '../../run/plan/decision.ts';
import { formatQuotaUsage, formatUsageCommand, type FullestMember } from '../../run/plan/quota.ts';
import { DAY_MS } from '../../util/async.ts';
import { formatMebibytes } from '../../util/format.ts';

// The 24-hour rule. kube-apiserver's compaction frees pages every five minutes, and new writes reuse them. So a defragmented file
// soon has its old size again, and another pause on the same day must free much more than those pages. The rule withholds only
// the pause: a compaction lets a burst reuse pages too. A defragmentation at NOSPACE has no record, nor normally one with less
// than 32 MiB in use, so those do not count.

/** A steady file varies by less than this part of its quota. */
const GROWTH = 0.02;

/** The usage at which a file has grown noticeably: by 1 % of its quota, or by a quarter of the room if that is less. */
export const addGrowth = (usage: number): number =>
  usage + (usage < 1 ? Math.min(0.01, (1 - usage) / 4) : 0.01);

export interface SteadyFacts {
  fullest: FullestMember;
  /** From this usage, the guard has seen the file grow. If it probes only once, it compacts to be safe. */
  grownUsage?: number | undefined;
  now: Date;
}

/** In bytes. */
interface Gain {
  /** What a compaction and a defragmentation would free together. */
  total: number;
  /** What a compaction would free. */
  compactable: number;
  /** All history in use, including what a compaction would keep. */
  history: number;
}

type SteadyDecision = { reason: string; reassessUsage: number } & (
  | { kind: 'compact'; withheldFor: 'steady-file' }
  | { kind: 'warn'; fallbackStep: string }
);

/**
 * Applies the rule to a run that would free enough otherwise.
 * @param freed describes the gain
 * @returns undefined if the run may defragment
 */
export function decideOnSteadyFile(
  cluster: ClusterStatus,
  policy: Policy,
  { fullest, grownUsage = 0, now }: SteadyFacts,
  { total, compactable, history }: Gain,
  freed: string,
): SteadyDecision | undefined {
  const { member, status, quotaBytes, usage } = fullest;
  // The absolute value keeps a clock that was ahead from prolonging the day.
  const isDefragmented = cluster.pauses?.some(
    ({ memberId, at }) => memberId === member.id && Math.abs(now.getTime() - Date.parse(at)) < DAY_MS,
  );
  const neededBytes = 2 * (quotaBytes - status.dbSize);
  if (total >= neededBytes || !isDefragmented || !isKubeApiserverCompacting(cluster)) return undefined;

  const room = quotaBytes - status.dbSizeInUse;
  // Each byte of new history lowers the needed gain by two, and adds one to the gain. It also takes one from the room.
  const toNextDecision = Math.min(
    (neededBytes - total) / 3,
    history < room ? (room - history) / 2 : Infinity,
  );
  const isWorthCompacting = history >= room && compactable >= policy.defrag.minReclaimBytes;
  const waitsForGrowth = isWorthCompacting && usage < grownUsage;
  const reassessUsage = waitsForGrowth
    ? grownUsage
    : Math.max(addGrowth(usage), usage + Math.min(GROWTH, toNextDecision / quotaBytes));
  if (isWorthCompacting && !waitsForGrowth) {
    const sizes = `about ${formatMebibytes(history)} of history leave ${formatMebibytes(room)} for writes`;
    const reason = `${formatQuotaUsage(fullest)}, and ${sizes}. The run only compacts, because of the 24-hour rule`;
    return { kind: 'compact', withheldFor: 'steady-file', reason, reassessUsage };
  }
  return {
    kind: 'warn',
    reason:
      `${freed}, but a second defragmentation within 24 hours must free ${formatMebibytes(neededBytes)}, twice the room ` +
      'below the quota, because new writes reuse free pages anyway',
    // If a burst has ended, a run frees the space for good.
    fallbackStep:
      'Before you delete objects, start a run. If the file soon regains its size, ' +
      `see what uses the space with ${formatUsageCommand(policy)}, or ${RAISE_QUOTA}.`,
    reassessUsage,
  };
}
