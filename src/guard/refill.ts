import type { ClusterStatus, MemberStatus } from '../etcd/types.ts';
import type { Policy } from '../run/plan/decision.ts';
import { computeExpectedSize } from '../run/plan/expected-size.ts';
import type { Census } from './census.ts';
import type { PastBackup, Revisions } from './estimate.ts';

// A run leaves the free pages that a defragmentation would fill again, so they would start a run in every check. The newest
// backup shows how many those are. Once it may be outdated, all free pages count: that costs one run, whose backup is current.

/** The bytes of a member's free pages that a defragmentation would not return; 0 if that is unknown. */
export function estimateRefilledBytes(
  { dbSize, dbSizeInUse }: MemberStatus,
  cluster: Pick<ClusterStatus, 'members' | 'pauses'>,
  past: PastBackup | undefined,
  { defrag }: Pick<Policy, 'defrag'>,
): number {
  const predicted = past?.sizes?.database?.afterDefrag;
  const expected = past?.sizes && computeExpectedSize(past.sizes, cluster);
  if (past === undefined || predicted === undefined || expected === undefined) return 0;
  const isDefragmented = cluster.pauses?.some(({ at }) => new Date(at) > past.at);
  // Only growth leads to NOSPACE, so it must not pass on an old prediction.
  const hasGrown = expected.bytes - predicted >= defrag.minReclaimBytes;
  if (isDefragmented || hasGrown) return 0;
  // The size in use can also have risen by a defragmentation that has no record, so it never raises the prediction.
  return Math.max(0, Math.min(dbSize, predicted, expected.bytes) - dbSizeInUse);
}

/** The loss of a smaller part of the records is ordinary. */
const CLEANUP_SHARE = 0.01;

/**
 * Whether a compaction has removed a noticeable part of the backup's records. Scattered deletions leave half-empty pages, so
 * they can lower the size after a defragmentation, but not the size in use.
 */
export function isCleanedUp(
  { byGroup }: Census,
  { revision, compactRevision }: Revisions,
  past: PastBackup | undefined,
  { defrag }: Pick<Policy, 'defrag'>,
): boolean {
  if (past?.usage === undefined || compactRevision < (past.revision ?? Infinity)) return false;
  const keys = [...byGroup.values()].reduce((sum, count) => sum + count, 0);
  // kube-apiserver keeps one to two intervals of history, and the backup may have had two.
  const history = 2 * (revision - compactRevision);
  // A transaction writes many records in one revision, so ordinary history would look like a cleanup at every compaction.
  const { total } = past.usage;
  const records = total.historyBytes < defrag.minReclaimBytes ? total.keys : total.revisions;
  return keys + history < (1 - CLEANUP_SHARE) * records;
}
