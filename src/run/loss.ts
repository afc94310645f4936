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
import { Failure, formatError, isFailure } from '../errors.ts';
import { lacksLockInHistory } from '../etcd/lock/lock.ts';
import type { Store } from '../storage/store.ts';
import type { Connection } from '../etcd/client/connection.ts';
import { estimateKeysWithoutLease } from '../etcd/cluster/leases.ts';
import { toEtcdError } from '../etcd/errors.ts';
import { openStore } from '../storage/open.ts';
import { withAbort, withTimeout } from '../util/async.ts';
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

type Findings = Pick<Manifest, 'keysWithoutLease' | 'expendableKeys' | 'uncompared' | 'keepsHistory'>;

/**
 * Compares a verified backup with the previous one, and holds that one if a loss of data is suspected. Call it before the new
 * backup is published: from then on it is the previous one, and a run that dies in between would hide the loss.
 * A failure is a warning, because the backup matters more.
 * @returns what the manifest must record for the next comparison
 */
export async function compareWithPrevious(
  run: Run & { connection: Connection },
  manifest: Manifest,
): Promise<Findings> {
  const { clusterName, config, recorder, signal, store } = run;
  const counts = await countKeys(run, manifest);
  const own = { ...manifest, ...counts };
  try {
    const compared = await withLimit(config.backup.timeoutMs / 4, signal, async (limit) => {
      const repository = { store: store.withSignal(limit), cluster: clusterName };
      const found = await compareInFirstStore(repository, own, run);
      await holdIfLost(repository, found, recorder);
      return found;
    });
    if (!recorder.state.keepsHistory) await compareWithOtherNodes(run, own, compared);
  } catch (error) {
    signal.throwIfAborted();
    if (!isFailure(error, 'backup')) throw error;
    recorder.warnAndLog(
      'loss-check-failed',
      `the check for a loss of data failed: ${error.message}. The next run repeats it`,
    );
    return { ...counts, uncompared: true };
  }
  return { ...counts, ...(config.isBackupOnly && recorder.state.keepsHistory && { keepsHistory: true }) };
}

/** Counts what the snapshot did not show. */
async function countKeys(
  { cluster, config, connection, isRescue, log, signal }: Run & { connection: Connection },
  manifest: Manifest,
): Promise<Findings> {
  // Events have leases, so they are not among the keys that are compared.
  const expendable = isRescue ? config.guard.expendable.filter((resource) => resource !== 'events') : [];
  const expendableKeys = (manifest.usage?.resources ?? [])
    .filter(({ resource }) => expendable.includes(resource))
    .reduce((sum, { keys }) => sum + keys, 0);
  if (manifest.keysWithoutLease !== undefined || config.backup.lossThreshold === 0 || !cluster.leaderId)
    return expendableKeys > 0 ? { expendableKeys } : {};
  try {
    const counting = estimateKeysWithoutLease(connection, manifest, config.objectPrefix);
    return { keysWithoutLease: await withAbort(counting, signal) };
  } catch (error) {
    signal.throwIfAborted();
    log.warn({ reason: toEtcdError(error).message }, 'keys with a lease not counted');
    return {};
  }
}

/** The run holds the lock meanwhile. If this fails, the copy repeats the comparison. */
const SECOND_STORE_TIMEOUT_MS = 5_000;

/** With backups on node disks, only the second store has the newest one. The compaction must know of a loss since then. */
async function compareWithOtherNodes(run: Run, own: Manifest, { entries }: Comparison): Promise<void> {
  const { clusterName, config, isRescue, log, recorder, signal } = run;
  const { copy, store: first } = config.backup;
  if (copy === undefined || first.kind !== 'file' || isRescue) return;
  try {
    await withLimit(Math.min(SECOND_STORE_TIMEOUT_MS, copy.timeoutMs), signal, async (limit) => {
      const repository = { store: await openStore(copy.config, clusterName, limit), cluster: clusterName };
      const found = await compareInSecondStore(repository, own, entries, config);
      if (found.reason) recorder.record({ keepsHistory: true });
      await holdIfLost(repository, found, recorder, true);
    });
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof Failure)) throw error;
    log.debug({ reason: formatError(error) }, 'second store not compared yet');
  }
}

const withLimit = <T>(
  ms: number,
  signal: AbortSignal,
  work: (limit: AbortSignal) => Promise<T>,
): Promise<T> =>
  withTimeout(
    ms,
    () => new Failure('backup', 'backup-timeout', `it took longer than ${ms / 1000} s`),
    work,
    signal,
  );
