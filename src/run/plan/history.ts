import type { PastManifest } from '../../backup/forecast.ts';
import { getTotalBytes, type Usage } from '../../bolt/usage/usage.ts';
import type { ClusterStatus } from '../../etcd/types.ts';
import { getKubeApiserverWindow } from './compact.ts';
import type { FullestMember } from './quota.ts';

// Estimates from backups how the history changes the size of a nearly full file after a run. All results are bytes of the file.

type Counted = Pick<PastManifest, 'database' | 'usage'>;

const toFileBytes = ({ database, usage }: Counted, valueBytes: number): number =>
  database && usage ? (valueBytes * database.inUse) / Math.max(1, getTotalBytes(usage.total)) : 0;

/** New revisions leave pages partly empty, so they can take this many times their bytes, even if the live data is packed better. */
const HISTORY_OVERHEAD = 1.5;
/** Two full databases can differ by this factor in the bytes of their values. */
const SIZE_TOLERANCE = 1.05;

/**
 * The history that returns after a run at NOSPACE has removed it: two of kube-apiserver's compaction intervals. 0 if it is unknown.
 * @param backups newest first. One that follows such a run has too little history to show the size of a revision
 */
export function estimateReturningHistory(cluster: ClusterStatus, backups: readonly Counted[]): number {
  const interval = getKubeApiserverWindow(cluster);
  const newest = backups[0]?.usage?.total;
  for (const backup of backups) {
    const total = backup.usage?.total;
    if (newest === undefined || total === undefined) continue;
    const { revisions, keys, historyBytes, liveBytes } = total;
    const { deletedBytes = 0 } = backup.usage ?? {};
    // The history of a cleanup does not return.
    if (revisions - keys <= interval / 2 || deletedBytes > historyBytes / 2) continue;
    // Nor does that of a flood. If clients still wrote it, etcd would have been full before it had the present live data.
    const capacity = SIZE_TOLERANCE * Math.max(getTotalBytes(total), getTotalBytes(newest));
    if (historyBytes > liveBytes || newest.liveBytes + historyBytes > capacity) continue;
    const fileBytes = Math.max(toFileBytes(backup, historyBytes), HISTORY_OVERHEAD * historyBytes);
    return 2 * fileBytes * Math.min(1, interval / (revisions - keys));
  }
  return 0;
}

/** Below this part of the quota, deleted objects may be those that expire all the time. */
const MIN_DELETED_USAGE = 0.01;

/**
 * The deleted objects that a run's compaction has kept; 0 if they are few.
 * @param inspected the cluster at the start of that run, and `usage` what its backup has counted
 */
export function estimateKeptDeletions(
  { member, status, quotaBytes }: FullestMember,
  inspected: ClusterStatus,
  usage: Usage | undefined,
): number {
  const inUse = inspected.members.find(({ id }) => id === member.id)?.status?.dbSizeInUse;
  if (inUse === undefined || usage?.deletedBytes === undefined) return 0;
  const freed = Math.max(0, inUse - status.dbSizeInUse);
  const kept = toFileBytes({ database: { inUse }, usage }, usage.deletedBytes) - freed;
  return kept >= MIN_DELETED_USAGE * quotaBytes ? kept : 0;
}
