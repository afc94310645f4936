import { type CatalogEntry, isOrphan } from './catalog.ts';
import { copyRelease, throwUnreadable } from './copy.ts';
import { decideLosses, type LossDecision } from './loss/decide.ts';
import { readBothStores, readStoreKnowledge } from './loss/gather.ts';
import { writeHolds } from './loss/holds.ts';
import { findEntry, type Knowledge } from './loss/knowledge.ts';
import { removeBackups } from './prune.ts';
import type { Repository } from './validate.ts';

export interface CopiedHolds {
  decision: LossDecision;
  /** The backups whose surplus holds have ended in the second store. */
  ended: string[];
  /** The catalog of the second store before these changes. */
  copies: CatalogEntry[];
}

/**
 * Brings the holds and releases of the second store up to date. Call it before a backup is copied: from then on, that backup is
 * the store's last one, and hides a loss that only this store can show.
 * @throws UnreadableSource; Failure `backup` of the second store
 */
export async function copyHolds(
  from: Repository,
  to: Repository,
  others: Pick<Knowledge, 'threshold' | 'ignoresApplications' | 'node' | 'records'>,
): Promise<CopiedHolds> {
  const { first, copy } = await readBothStores(
    (wanted) => readStoreKnowledge(from, wanted).catch(throwUnreadable),
    (wanted) => readStoreKnowledge(to, wanted),
  );
  const decision = decideLosses({ ...others, clusterId: from.clusterId, now: new Date(), first, copy });
  const ended = await writeHolds(to.store, copy.listing, decision, 'copy');

  // A release from before a loss must not end the hold of that loss.
  const releases = first.listing.filter(
    (entry) => isRelease(entry) && !decision.copy.held.includes(entry.name),
  );
  for (const release of releases) {
    const existing = findEntry(copy, release.name);
    if (existing?.hasManifest) await copyRelease({ from: from.store, to: to.store }, release, existing);
  }

  // A release outlives its backup until it is copied, and a manifest has recorded it. In a read-only store it stays.
  const unrecorded = first.losses.filter(({ state }) => state === 'open').map(({ backup }) => backup);
  await removeBackups(
    from.store,
    releases.filter((entry) => isOrphan(entry) && !unrecorded.includes(entry.name)),
  );
  return { decision, ended, copies: copy.listing.filter((entry) => !isOrphan(entry)) };
}

const isRelease = ({ isReleased, isDismissed }: CatalogEntry): boolean => isReleased || isDismissed === true;
