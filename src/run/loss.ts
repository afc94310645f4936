import { type CatalogEntry, readCatalog } from '../backup/catalog.ts';
import {
  describeLoss,
  findPrevious,
  holdBeforeLoss,
  limitLossHolds,
  listLossHolds,
  type LossFacts,
  type PreviousBackup,
} from '../backup/loss.ts';
import type { Manifest } from '../backup/manifest.ts';
import type { Repository } from '../backup/validate.ts';
import type { Config } from '../config/config.ts';
import { Failure, isFailure } from '../errors.ts';
import { lacksLockInHistory } from '../etcd/lock/lock.ts';
import type { Store } from '../storage/store.ts';
import type { Run } from './context.ts';
import type { RunRecorder } from './recorder.ts';
import type { SuspectedLoss } from './state.ts';

// Applies src/backup/loss.ts to the two stores of a run. The backup, the copy and the dry run use it.

export interface Comparison {
  /** The store's catalog without the new backup. */
  entries: CatalogEntry[];
  previous: PreviousBackup | undefined;
  /** What suggests a loss since the previous backup. */
  reason: string | undefined;
}

/**
 * Compares the cluster with the previous backup in the first store, and records whether the history must stay. Writes nothing.
 * @throws Failure `backup`
 */
export async function compareInFirstStore(
  repository: Repository,
  current: LossFacts,
  { client, cluster, config, recorder }: Pick<Run, 'client' | 'cluster' | 'config' | 'recorder'>,
): Promise<Comparison> {
  const { lossThreshold } = config.backup;
  const entries = await readCatalog(repository.store);
  const previous = lossThreshold > 0 ? await findPrevious(repository, entries, current, true) : undefined;
  if (previous === undefined || isDismissed(previous.entry)) return { entries, previous, reason: undefined };
  // A wiped cluster keeps its ID, and may have passed the old revision again.
  const { lock, keepsHistory } = previous.manifest;
  const isOtherHistory = lock && cluster.leaderId !== undefined && (await lacksLockInHistory(client, lock));
  const reason = describeLoss(previous.manifest, current, lossThreshold, isOtherHistory);
  if (reason || (keepsHistory && listLossHolds(entries).length > 0)) recorder.record({ keepsHistory: true });
  return { entries, previous, reason };
}

/**
 * Compares a backup with the previous one in the second store. That can be newer than the first store's: it may be from another
 * node's disk, or the first store may have been lost too. Writes nothing.
 * @param originals the catalog of the first store
 * @throws Failure `backup`
 */
export async function compareInSecondStore(
  repository: Repository,
  own: Manifest,
  originals: readonly CatalogEntry[],
  { backup: { lossThreshold } }: Config,
): Promise<Comparison> {
  const entries = await readCatalog(repository.store);
  const others = entries.filter(({ name }) => name !== own.name);
  const previous = lossThreshold > 0 ? await findPrevious(repository, others, own) : undefined;
  if (previous === undefined || isDismissed(previous.entry)) return { entries, previous, reason: undefined };
  // The first store has compared the backups in between. They can be rescues, which show what the guard was allowed to delete.
  const since = originals.filter((entry) => entry.name !== own.name && entry.at >= previous.entry.at);
  const isCleared =
    !own.uncompared &&
    since.length > 1 &&
    since.some(({ name }) => name === previous.entry.name) &&
    listLossHolds(since).length === 0;
  return {
    entries,
    previous,
    reason: isCleared ? undefined : describeLoss(previous.manifest, own, lossThreshold),
  };
}

/** Whether an operator has already released the backup from before this loss. */
const isDismissed = ({ isBeforeLoss, isReleased }: CatalogEntry): boolean =>
  isReleased && isBeforeLoss === true;

/** Holds the previous backup if a loss is suspected, and then settles the store's loss holds. @throws Failure `backup` */
export async function holdIfLost(
  repository: Repository,
  compared: Comparison,
  recorder: RunRecorder,
  isCopy = false,
): Promise<void> {
  const { previous, reason } = compared;
  if (previous && reason)
    await holdBeforeLoss(repository.store, previous.entry, reason).catch((error: unknown) => {
      if (!isFailure(error, 'backup')) throw error;
      const problem = `${previous.entry.name} could not be held, although ${reason} after it: ${error.message}`;
      throw new Failure('backup', error.errorCode, problem, { cause: error });
    });
  await settleLossHolds(repository, compared, recorder, isCopy);
}

/** Ends the surplus loss holds of a store, and records the others. */
export async function settleLossHolds(
  repository: Repository,
  compared: Comparison,
  recorder: RunRecorder,
  isCopy: boolean,
): Promise<void> {
  const { store } = repository;
  for (const name of await limitLossHolds(repository, compared.entries))
    recorder.warnFirst(
      'data-loss-suspected',
      `${name} is no longer held in ${store.location}, because there are too many suspected losses. If you need it, fetch it ` +
        'now. If the cluster shrinks regularly, raise BACKUP_LOSS_THRESHOLD',
    );
  recorder.recordLosses(listLosses(store, compared, isCopy), isCopy);
}

/** Lists a store's loss holds for the report. */
export const listLosses = (
  { location }: Store,
  { entries, previous, reason }: Comparison,
  isCopy = false,
): SuspectedLoss[] =>
  listLossHolds(entries).map(({ name }) => ({
    backup: name,
    store: location,
    isCopy,
    ...(name === previous?.entry.name && reason !== undefined && { reason }),
  }));
