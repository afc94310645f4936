import type { Manifest } from '../../backup/manifest.ts';
import type { ClusterStatus, MemberStatus, Quota } from '../../etcd/types.ts';
import { formatMebibytes, formatPercent } from '../../util/format.ts';

// The size of a file after a defragmentation. etcd packs the pages again, so that size can be well above or below the size in
// use. Only a backup predicts it (src/bolt/repack.ts). It is the same for all members, because they have the same records.

export interface ExpectedSize {
  bytes: number;
  /** A compaction after the backup can pack the pages more tightly than a defragmentation, and `bytes` is then too low. */
  atMost: number;
}

/** A defragmentation was measured to exceed the size in use by up to 21 %. */
export const MAX_GROWTH = 1.25;

/**
 * Updates a backup's prediction by the current size in use of its member. Undefined if either is unknown.
 * @param isCompacted whether the run has compacted since the backup
 */
export function computeExpectedSize(
  { member, database, usage }: Pick<Manifest, 'member' | 'database' | 'usage'>,
  { members }: Pick<ClusterStatus, 'members'>,
  isCompacted = false,
): ExpectedSize | undefined {
  const inUse = members.find(({ id }) => id === member.id)?.status?.dbSizeInUse;
  if (database?.afterDefrag === undefined || inUse === undefined) return undefined;
  // After a large deletion, most of the predicted growth belongs to records that are gone.
  const limit = inUse * Math.max(MAX_GROWTH, database.afterDefrag / Math.max(1, database.inUse));
  const bytes = Math.max(0, Math.min(limit, database.afterDefrag + inUse - database.inUse));
  const atMost = Math.max(bytes, Math.min(limit, database.afterDefrag));
  if (!isCompacted || usage === undefined) return { bytes, atMost };
  // History between live records frees no pages, so the size in use does not show its removal. The compaction may have kept
  // some of the history, so this can only lower a growth, and adds no gain beyond the free pages.
  const withoutHistory = Math.max(inUse, database.afterDefrag - usage.total.historyBytes);
  return { bytes: Math.min(bytes, withoutHistory), atMost };
}

/** A gain beyond the free pages counts from this part of the file. A smaller one may be an error of the prediction. */
const MIN_EXTRA_GAIN = 0.05;

/** The bytes that a defragmentation would return. Without an expected size, those are the free pages. */
export function computeGain(
  { dbSize, dbSizeInUse }: MemberStatus,
  expected?: Pick<ExpectedSize, 'bytes'>,
): number {
  const { bytes = dbSizeInUse } = expected ?? {};
  const isSlightlyLess = bytes < dbSizeInUse && dbSizeInUse - bytes < MIN_EXTRA_GAIN * dbSize;
  return Math.max(0, dbSize - (isSlightlyLess ? dbSizeInUse : bytes));
}

/** No defragmentation may grow a file beyond this part of its quota. The rest is for errors, and for writes meanwhile. */
const MAX_USAGE = 0.98;

/** Whether a defragmentation could grow the file to its quota. An assumed quota counts unless the file is already larger. */
export const mayReachQuota = ({ dbSize }: MemberStatus, quota: Quota, { atMost }: ExpectedSize): boolean =>
  (quota.kind === 'known' || (quota.kind === 'assumed' && dbSize < quota.bytes)) &&
  atMost > Math.max(dbSize, MAX_USAGE * quota.bytes);

/** Names the size to which the file would grow or, if only the upper limit exceeds the file, could grow. */
export function describeGrowth({ dbSize }: MemberStatus, quota: Quota, expected: ExpectedSize): string {
  const [verb, size] = expected.bytes > dbSize ? ['would', expected.bytes] : ['could', expected.atMost];
  const usage =
    quota.kind === 'none'
      ? ''
      : ` (${formatPercent(size / quota.bytes)} of the ${quota.kind === 'assumed' ? 'assumed ' : ''}quota)`;
  return `a defragmentation ${verb} grow the file from ${formatMebibytes(dbSize)} to about ${formatMebibytes(size)}${usage}`;
}
