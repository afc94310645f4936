import type { ClusterStatus } from '../etcd/types.ts';
import type { Manifest } from './manifest.ts';

/** A defragmentation of ordinary data exceeds the size in use by up to 21 %. */
export const USUAL_MAX_GROWTH = 1.25;

/**
 * The size after a defragmentation that a backup has predicted, updated by its member's current size in use. Undefined if either is
 * unknown. A compaction since the backup can make it wrong in both directions.
 */
export function predictSize(
  { member, database }: Pick<Manifest, 'member' | 'database'>,
  { members }: Pick<ClusterStatus, 'members'>,
): number | undefined {
  const inUse = members.find(({ id }) => id === member.id)?.status?.dbSizeInUse;
  if (database?.afterDefrag === undefined || inUse === undefined) return undefined;
  // After a large deletion, most of the predicted growth belongs to records that are gone.
  const limit = inUse * Math.max(USUAL_MAX_GROWTH, database.afterDefrag / Math.max(1, database.inUse));
  return Math.max(0, Math.min(limit, database.afterDefrag + inUse - database.inUse));
}
