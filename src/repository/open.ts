import { type CatalogEntry, isBackupFile, isComplete, isOrphan, readListing } from '../backup/catalog.ts';
import type { Repository } from '../backup/validate.ts';
import type { CopyStore, StoreSettings } from '../config/settings.ts';
import { Failure, isFailure } from '../errors.ts';
import { type ClusterDirectories, listClusters, openStore } from '../storage/open.ts';
import { withTimeout } from '../util/async.ts';
import type { CommandContext } from '../cli/output.ts';
import { requireMountedStore } from './unmounted.ts';

/** One cluster's backups in a store. */
export interface ListedRepository extends Repository {
  /** The backups, newest first. There is at least one. */
  entries: readonly CatalogEntry[];
  /** `entries`, with the holds and releases whose backups are not there. */
  listing: readonly CatalogEntry[];
  /** True if this is the repository in the second store. */
  isCopy?: boolean;
  /** Lists the same cluster in the second store; missing if there is none. */
  findCopy?: (() => Promise<RepositoryLookup>) | undefined;
}

/** The backups, or the reason why there are none, as a message. */
type RepositoryLookup =
  { kind: 'repository'; repository: ListedRepository } | { kind: 'nothing'; why: string };

/** The parts of the command context that a search needs. */
type Caller = Pick<CommandContext, 'env' | 'note' | 'signal' | 'storeChoice'>;

/**
 * Finds the backups of the cluster in `CLUSTER_NAME`, or of the only one in the store.
 * @throws Failure `configuration` if the store has several clusters, `backup` if it cannot be read
 */
export async function findRepository(settings: StoreSettings, caller: Caller): Promise<RepositoryLookup> {
  const { storeChoice = 'first' } = caller;
  if (storeChoice === 'copy') return findInCopy(settings, requireCopyStore(settings), caller);
  return storeChoice === 'first' ? findInFirst(settings, caller) : findInEither(settings, caller);
}

async function findInFirst(settings: StoreSettings, caller: Caller): Promise<RepositoryLookup> {
  requireMountedStore(caller.env);
  const first = await findInStore(settings, caller);
  if (first.kind === 'nothing' || !caller.env.BACKUP_COPY_STORE) return first;
  const sameCluster = { ...settings, clusterName: first.repository.cluster };
  const findCopy = async (): Promise<RepositoryLookup> =>
    findInCopy(sameCluster, requireCopyStore(settings), caller);
  return { ...first, repository: { ...first.repository, findCopy } };
}

/** Returns the second store. @throws Failure `configuration` if there is none */
export function requireCopyStore(settings: StoreSettings): CopyStore {
  const copy = settings.copy();
  if (copy !== undefined) return copy;
  throw new Failure(
    'configuration',
    'config-invalid',
    'BACKUP_COPY_STORE is not set. Set it to the store with the copies',
  );
}

const STORE_TIMEOUT_MS = 30_000;
const timeoutError = (): Failure =>
  new Failure('backup', 'store-unreachable', `the store did not respond within ${STORE_TIMEOUT_MS / 1000} s`);

/** Limits the wait for one of two stores: a restore must not wait long if the other one can be read. */
export const withStoreTimeout = <T>(work: (timeout: AbortSignal) => Promise<T>): Promise<T> =>
  withTimeout(STORE_TIMEOUT_MS, timeoutError, work);

/** Searches the first store, and then the second one if the first one cannot be read, or has no complete backup. */
async function findInEither(settings: StoreSettings, caller: Caller): Promise<RepositoryLookup> {
  const lookup = () => findInFirst(settings, caller);
  const first = await (caller.env.BACKUP_COPY_STORE ? withStoreTimeout(lookup) : lookup()).catch(
    (error: unknown) => {
      if (isFailure(error, 'backup')) return error;
      throw error;
    },
  );
  if (first.kind === 'repository' && first.repository.entries.some(isComplete)) return first;
  const why = explainUnusable(first);
  try {
    const copy = settings.copy();
    const second = copy && (await findInCopy(settings, copy, caller));
    if (second?.kind === 'repository') {
      caller.note(
        `the backup is read from the second store, ${second.repository.store.location}, because ${why}`,
      );
      return second;
    }
  } catch (error) {
    // The first store may be the one that is easier to repair.
    caller.note(`the first store cannot be used: ${why}`);
    throw error;
  }
  if (first instanceof Failure) throw first;
  return first;
}

/** One of the two stores. `backups` is undefined if it has none of the cluster. */
export interface SearchedStore {
  which: 'first' | 'copy';
  config: StoreSettings['store'];
  backups: ListedRepository | undefined;
}

/**
 * Lists the cluster's backups in both stores, or in the one that `--store` names. A store that fails or hangs is noted and skipped.
 * @throws Failure if no store can be read
 */
export async function searchStores(settings: StoreSettings, caller: Caller): Promise<SearchedStore[]> {
  const searched: SearchedStore[] = [];
  const hasCopy = Boolean(caller.env.BACKUP_COPY_STORE);
  const choices = caller.storeChoice === 'copy' ? ['copy'] : ['first', ...(hasCopy ? ['copy'] : [])];
  for (const choice of choices) {
    try {
      const copy = choice === 'copy' ? requireCopyStore(settings) : undefined;
      if (copy === undefined) requireMountedStore(caller.env);
      const wanted = { ...settings, clusterName: searched[0]?.backups?.cluster ?? settings.clusterName };
      const found = await withStoreTimeout((timeout) => {
        const limited = { ...caller, signal: AbortSignal.any([caller.signal, timeout]) };
        return copy ? findInCopy(wanted, copy, limited) : findInStore(wanted, limited);
      });
      const backups = found.kind === 'repository' ? found.repository : undefined;
      searched.push({ which: copy ? 'copy' : 'first', config: copy?.config ?? settings.store, backups });
    } catch (error) {
      // A wrong setting of the first store also ends `latest`, so the second store must not mask it.
      const canSkip = isFailure(error, 'backup') || (choice === 'copy' && isFailure(error, 'configuration'));
      if (!canSkip || (choice === choices.at(-1) && searched.length === 0)) throw error;
      caller.note(`the ${choice === 'copy' ? 'second' : 'first'} store cannot be used: ${error.message}`);
    }
  }
  return searched;
}

function explainUnusable(first: RepositoryLookup | Failure): string {
  if (first instanceof Failure) return first.message;
  if (first.kind === 'nothing') return first.why;
  return `there is no complete backup in ${first.repository.store.location}`;
}

/** Searches the second store. Messages name its `BACKUP_COPY_` variables. */
async function findInCopy(
  settings: StoreSettings,
  copy: CopyStore,
  caller: Caller,
): Promise<RepositoryLookup> {
  try {
    const found = await findInStore({ ...settings, store: copy.config }, caller);
    if (found.kind === 'nothing') return { ...found, why: copy.withCopyNames(found.why) };
    return { ...found, repository: { ...found.repository, isCopy: true } };
  } catch (error) {
    if (error instanceof Failure) error.message = copy.withCopyNames(error.message);
    throw error;
  }
}

async function findInStore(
  { store: config, clusterName, clusterId }: StoreSettings,
  caller: Caller,
): Promise<RepositoryLookup> {
  const cluster = clusterName ?? (await findOnlyCluster(config, caller));
  if (cluster === undefined) {
    const why = `there is no backup of any cluster in the store. ${IF_USED}, check BACKUP_STORE, which has a directory for each cluster${adviseOnVersions(config)}`;
    return { kind: 'nothing', why };
  }
  const store = await openStore(config, cluster, caller.signal);
  const listing = await readListing(store);
  const entries = listing.filter((entry) => !isOrphan(entry));
  if (entries.length > 0)
    return { kind: 'repository', repository: { store, cluster, clusterId, entries, listing } };
  const { names } = await findClusters(config, caller);
  const elsewhere =
    names.length === 0
      ? `nor of any other cluster. ${IF_USED},`
      : `but there are backups of ${names.join(', ')}:`;
  const why = `there is no backup in ${store.location}, ${elsewhere} check BACKUP_STORE and CLUSTER_NAME${adviseOnVersions(config)}`;
  return { kind: 'nothing', why };
}

const IF_USED = 'That is normal until a run has stored one there. If one has';

const adviseOnVersions = ({ kind }: StoreSettings['store']): string =>
  kind === 'file'
    ? ''
    : '. A bucket with versioning may still have deleted backups: see docs/stores.md#recover-deleted-backups';

/** Valid cluster names. Other directories are not a cluster's, such as `lost+found` or `System Volume Information`. */
const CLUSTER_NAME = /^[\w.-]+$/;

async function findOnlyCluster(config: StoreSettings['store'], caller: Caller): Promise<string | undefined> {
  const { names, unreadable } = await findClusters(config, caller);
  if (names.length > 1)
    throw new Failure(
      'configuration',
      'cluster-ambiguous',
      `the store has backups of ${names.length} clusters: set CLUSTER_NAME to one of ${names.join(', ')}`,
    );
  const unreadableCluster = unreadable.find(({ name }) => CLUSTER_NAME.test(name));
  if (names.length === 0 && unreadableCluster !== undefined)
    throw new Failure('backup', 'store-access-denied', unreadableCluster.problem);
  return names[0];
}

/** How many unreadable directories are named. */
const MAX_NOTED_DIRECTORIES = 5;

/** Lists the clusters, and notes which directories cannot be read. */
async function findClusters(
  config: StoreSettings['store'],
  { note, signal }: Caller,
): Promise<ClusterDirectories> {
  const clusters = await listClusters(config, isBackupFile, signal);
  for (const { name, problem } of clusters.unreadable.slice(0, MAX_NOTED_DIRECTORIES))
    note(`ignored the directory ${name}: ${problem}`);
  const more = clusters.unreadable.length - MAX_NOTED_DIRECTORIES;
  if (more > 0) note(`ignored ${more} more directories that cannot be read`);
  return clusters;
}

/** Points to the second store, for a command that has found nothing in the first one. */
export function noteCopyStore({ env, note, storeChoice = 'first' }: Caller): void {
  if (storeChoice === 'first' && env.BACKUP_COPY_STORE)
    note('the second store may have backups: try again with --store copy');
}

/**
 * Like `openRepository`, for commands that only read. If the first store is empty, as on a replaced node, it opens the second
 * one. A first store that fails remains an error.
 */
export async function openForReading(
  settings: StoreSettings,
  caller: Caller,
  mayUseCopy = true,
): Promise<ListedRepository> {
  const first = await findRepository(settings, caller).catch((error: unknown) => {
    if (isFailure(error, 'backup')) noteCopyStore(caller);
    throw error;
  });
  if (first.kind === 'repository') return first.repository;
  if (!mayUseCopy) noteCopyStore(caller);
  else if (caller.storeChoice !== 'copy' && caller.env.BACKUP_COPY_STORE) {
    try {
      const second = await withStoreTimeout((timeout) =>
        openRepository(settings, {
          ...caller,
          storeChoice: 'copy',
          signal: AbortSignal.any([caller.signal, timeout]),
        }),
      );
      caller.note(
        `the backup is read from the second store, ${second.store.location}, because the first store has none`,
      );
      return second;
    } catch (error) {
      if (!isFailure(error, 'backup') && !isFailure(error, 'configuration')) throw error;
      caller.note(`the second store cannot be used: ${error.message}`);
    }
  }
  throw new Failure('backup', 'backup-not-found', first.why);
}

/** Like `findRepository`, but throws a Failure `backup` if there is no backup. */
export async function openRepository(settings: StoreSettings, caller: Caller): Promise<ListedRepository> {
  const found = await findRepository(settings, caller);
  if (found.kind === 'repository') return found.repository;
  throw new Failure('backup', 'backup-not-found', found.why);
}
