import { predictSize } from '../../backup/prediction.ts';
import type { ClusterStatus, MemberStatus } from '../../etcd/types.ts';
import type { Policy } from '../../run/plan/decision.ts';
import { MIN_PACKING_GAIN } from '../../run/plan/expected-size.ts';
import type { Census } from '../observe/census.ts';
import type { PastBackup, Revisions } from './space.ts';

// The free pages of a file do not show what a defragmentation would return: it can fill them again, or pack the other pages more
// tightly. The guard takes no snapshot, so this file corrects its estimate by the newest backup's prediction.

type Cluster = Pick<ClusterStatus, 'members' | 'pauses'>;

const isDefragmentedSince = ({ pauses = [] }: Cluster, past: PastBackup): boolean =>
  pauses.some(({ at }) => new Date(at) > past.at);

/**
 * The bytes of a member's free pages that a defragmentation would not return. A run leaves them, so they must not start a run in
 * every check. The result is 0 if the backup may be outdated: that costs one run, whose backup is current.
 */
export function estimateRefilledBytes(
  { dbSize, dbSizeInUse }: MemberStatus,
  cluster: Cluster,
  past: PastBackup | undefined,
  { defrag }: Pick<Policy, 'defrag'>,
): number {
  const atBackup = past?.sizes?.database?.afterDefrag;
  const updated = past?.sizes && predictSize(past.sizes, cluster);
  if (past === undefined || atBackup === undefined || updated === undefined) return 0;
  // Only growth leads to NOSPACE, so it must not pass on an old prediction.
  const hasGrown = updated - atBackup >= defrag.minReclaimBytes;
  if (isDefragmentedSince(cluster, past) || hasGrown) return 0;
  // The size in use can also have risen by a defragmentation that has no record, so it never raises the prediction.
  return Math.max(0, Math.min(dbSize, atBackup, updated) - dbSizeInUse);
}

/** A backup with less than this part of the present size in use says too little about the present objects. */
const MIN_KNOWN_SHARE = 2 / 3;

/** The bytes that a defragmentation would return beyond the free pages; 0 if that is little or unknown. */
export function estimatePackingGain(
  { dbSize, dbSizeInUse }: MemberStatus,
  cluster: Cluster,
  past: PastBackup | undefined,
): number {
  const { inUse = 0, afterDefrag = Infinity } = past?.sizes?.database ?? {};
  // A rescue has already tried to get the gain of its own backup. So one prediction starts at most one run.
  if (past === undefined || past.rescueRevision !== undefined) return 0;
  // Not every defragmentation has a record, but nothing else makes a file smaller.
  if (isDefragmentedSince(cluster, past) || dbSize < inUse) return 0;
  const gain = Math.min(inUse, dbSizeInUse) - afterDefrag;
  return inUse >= MIN_KNOWN_SHARE * dbSizeInUse && gain >= MIN_PACKING_GAIN * dbSize ? gain : 0;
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
