import { type ClusterStatus, type Pause, RAISE_QUOTA } from '../etcd/types.ts';
import type { Policy } from '../run/plan/decision.ts';
import { formatUsageCommand, type FullestMember } from '../run/plan/quota.ts';
import { DAY_MS } from '../util/async.ts';
import { formatMebibytes } from '../util/format.ts';
import type { PastBackup } from './estimate.ts';

// The 24-hour rule. kube-apiserver's compaction frees pages every five minutes, and new writes reuse them. So a defragmented file
// soon has its old size again, and another pause on the same day must free much more than those pages.

/** A steady file varies by less than this part of its quota. */
const GROWTH = 0.02;

export interface SteadyFacts {
  fullest: FullestMember;
  now: Date;
  /** The newest backup. A run takes it before it defragments, so it has the steady size. */
  past?: Pick<PastBackup, 'at' | 'fileBytes'> | undefined;
}

interface SteadyWarning {
  reason: string;
  fallbackStep: string;
  reassessUsage: number;
}

/**
 * Applies the rule to a run that would free these bytes.
 * @returns undefined if the run may start
 */
export function explainSteadyFile(
  cluster: ClusterStatus,
  policy: Policy,
  facts: SteadyFacts,
  bytes: number,
): SteadyWarning | undefined {
  const { member, status, quotaBytes, usage } = facts.fullest;
  // The absolute value keeps a clock that was ahead from prolonging the day.
  const pause = cluster.pauses?.find(
    ({ memberId, at }) => memberId === member.id && Math.abs(facts.now.getTime() - Date.parse(at)) < DAY_MS,
  );
  const neededBytes = 2 * (quotaBytes - status.dbSize);
  if (bytes >= neededBytes || pause === undefined) return undefined;
  if (!isCompactionWorking(cluster) || isGrowing(cluster, facts, pause)) return undefined;
  return {
    reason:
      `a second defragmentation within 24 hours must free ${formatMebibytes(neededBytes)}, twice the room below the quota, ` +
      'because new writes reuse free pages anyway',
    // If a burst has ended, a run frees the space for good.
    fallbackStep:
      'Before you delete objects, start a run. If the file soon regains its size, ' +
      `see what uses the space with ${formatUsageCommand(policy)}, or ${RAISE_QUOTA}.`,
    // Each byte of growth lowers the needed gain by two, and adds one to the gain if it is history.
    reassessUsage: usage + Math.min(GROWTH, (neededBytes - bytes) / 3 / quotaBytes),
  };
}

/** kube-apiserver writes its key even if its compactions fail, and the key stays if it stops compacting. */
const isCompactionWorking = ({ compactRevKey: key, compactRevision = -1 }: ClusterStatus): boolean =>
  key.kind === 'known' && key.value <= compactRevision && compactRevision <= key.modRevision;

/** Whether the file has outgrown its steady size. It can then reach the quota before the next check or compaction. */
function isGrowing(
  { compactRevKey: key, revision }: ClusterStatus,
  { fullest: { status, quotaBytes }, now, past }: SteadyFacts,
  pause: Pause,
): boolean {
  const limit = (past?.fileBytes ?? 0) + GROWTH * quotaBytes;
  // With node disks, a backup can be outdated: it is days old, or its file is smaller than the data that was defragmented since.
  if (past !== undefined && limit > pause.bytes) {
    if (status.dbSize > limit) return true;
    if (now.getTime() - past.at.getTime() < DAY_MS) return false;
  }
  // That leaves the revisions. They show the start of a burst, but also each batch of a periodic job.
  return key.kind === 'known' && revision - key.modRevision > 2 * (key.modRevision - key.value);
}
