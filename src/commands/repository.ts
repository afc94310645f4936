import {
  type CatalogEntry,
  isBackupFile,
  isComplete,
  parseBackupName,
  readCatalog,
} from '../backup/catalog.ts';
import {
  findLatest,
  type PassedOver,
  type Repository,
  readManifest,
  type Stretch,
} from '../backup/examine.ts';
import type { Manifest } from '../backup/manifest.ts';
import { MissingKey } from '../backup/codec.ts';
import type { CopyStore, StoreSettings } from '../config/settings.ts';
import { Failure, isFailure } from '../errors.ts';
import type { ClusterFolders } from '../storage/clusters.ts';
import { clustersIn, openStore } from '../storage/open.ts';
import type { CommandContext } from './output.ts';

/** One cluster's backups in a store. */
export interface ListedRepository extends Repository {
  /** newest first; at least one */
  entries: readonly CatalogEntry[];
  /** whether it is the one in the second store */
  isCopy?: boolean;
  /** whether there is a second store that was not looked into */
  hasCopy?: boolean;
}

/** The backups, or the reason why there are none, as text for a person. */
type RepositoryLookup =
  | { kind: 'repository'; repository: ListedRepository }
  | { kind: 'nothing'; why: string };

/** What ends a search, and what prints notes to a person. */
type Caller = Pick<CommandContext, 'env' | 'note' | 'signal' | 'storeChoice'>;

/**
 * Finds the backups of the cluster in `CLUSTER_NAME`, or of the only one in the store.
 * @throws Failure `configuration` if the store has several clusters, `backup` if it cannot be read
 */
export async function findRepository(settings: StoreSettings, caller: Caller): Promise<RepositoryLookup> {
  const { storeChoice = 'first' } = caller;
  if (storeChoice === 'copy') return findInCopy(settings, requiredCopy(settings), caller);
  return storeChoice === 'first' ? findInStore(settings, caller) : findInEither(settings, caller);
}

/** The second store. @throws Failure `configuration` if there is none */
export function requiredCopy(settings: StoreSettings): CopyStore {
  const copy = settings.copy();
  if (copy !== undefined) return copy;
  throw new Failure('configuration', 'BACKUP_COPY_STORE is not set. Set it to the store with the copies');
}

/** Looks into the second store if the first one cannot be read, or has no complete backup. */
async function findInEither(settings: StoreSettings, caller: Caller): Promise<RepositoryLookup> {
  const first = await findInStore(settings, caller).catch((error: unknown) => {
    if (isFailure(error, 'backup')) return error;
    throw error;
  });
  if (first.kind === 'repository' && first.repository.entries.some(isComplete))
    return { ...first, repository: { ...first.repository, hasCopy: Boolean(caller.env.BACKUP_COPY_STORE) } };
  const why = whyNot(first);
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

function whyNot(first: RepositoryLookup | Failure): string {
  if (first instanceof Failure) return first.message;
  if (first.kind === 'nothing') return first.why;
  return `there is no complete backup in ${first.repository.store.location}`;
}

/** Messages name the variables of the copy. */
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
  const cluster = clusterName ?? (await onlyCluster(config, caller));
  if (cluster === undefined) {
    const why = 'there is no backup of any cluster in the store: check BACKUP_STORE';
    return { kind: 'nothing', why };
  }
  const store = await openStore(config, cluster, caller.signal);
  const entries = await readCatalog(store);
  if (entries.length > 0) return { kind: 'repository', repository: { store, cluster, clusterId, entries } };
  const { names } = await findClusters(config, caller);
  const elsewhere =
    names.length === 0 ? 'nor of any other cluster' : `but there are backups of ${names.join(', ')}`;
  const why = `there is no backup in ${store.location}, ${elsewhere}: check BACKUP_STORE and CLUSTER_NAME`;
  return { kind: 'nothing', why };
}

/** A folder with another name cannot be a cluster's, for example `lost+found` or `System Volume Information`. */
const CLUSTER_NAME = /^[\w.-]+$/;

async function onlyCluster(config: StoreSettings['store'], caller: Caller): Promise<string | undefined> {
  const { names, unreadable } = await findClusters(config, caller);
  if (names.length > 1)
    throw new Failure(
      'configuration',
      `the store has backups of ${names.length} clusters: set CLUSTER_NAME to one of ${names.join(', ')}`,
    );
  const hidden = unreadable.find(({ name }) => CLUSTER_NAME.test(name));
  if (names.length === 0 && hidden !== undefined) throw new Failure('backup', hidden.problem);
  return names[0];
}

/** Lists the clusters, and notes which folders cannot be read. */
async function findClusters(
  config: StoreSettings['store'],
  { note, signal }: Caller,
): Promise<ClusterFolders> {
  const clusters = await clustersIn(config, isBackupFile, signal);
  for (const { name, problem } of clusters.unreadable.slice(0, MOST_NOTED))
    note(`ignored the folder ${name}: ${problem}`);
  const more = clusters.unreadable.length - MOST_NOTED;
  if (more > 0) note(`ignored ${more} more folders that cannot be read`);
  return clusters;
}

/** Like `findRepository`, but throws a Failure `backup` if there is no backup. */
export async function openRepository(settings: StoreSettings, caller: Caller): Promise<ListedRepository> {
  const found = await findRepository(settings, caller);
  if (found.kind === 'repository') return found.repository;
  throw new Failure('backup', found.why);
}

/**
 * Picks a backup by its name or `latest`, and reads its manifest.
 * @param consequence of a manifest that cannot be used, for the message
 * @throws Failure, like `pickBackup`; `backup` if the manifest cannot be used
 */
export async function pickManifest(
  repository: ListedRepository,
  which: string,
  note: (text: string) => void,
  consequence = '',
): Promise<Manifest> {
  const entry = await pickBackup(repository, which, note);
  try {
    return await readManifest(repository, entry);
  } catch (error) {
    throw unusable(entry.name, error, consequence);
  }
}

/** Adds the backup's name and the consequence to a Failure `backup` or a MissingKey. Any other error is returned as it is. */
export function unusable(name: string, error: unknown, consequence = ''): unknown {
  if (!isFailure(error, 'backup') && !(error instanceof MissingKey)) return error;
  const message = `the backup ${name} cannot be used${consequence}: ${error.message}`;
  return new Failure(error.kind, message, { cause: error });
}

/**
 * Picks a backup by its name or `latest`. If the data of the latest turn out to be damaged, no older backup replaces it.
 * @param note prints which newer backups `latest` passes over
 * @throws Failure `configuration` if `which` is not a name, or if `latest` could be of two clusters; `backup` if there is
 * no such backup
 */
export async function pickBackup(
  repository: ListedRepository,
  which: string,
  note: (text: string) => void,
): Promise<CatalogEntry> {
  if (which === 'latest') return pickLatest(repository, note);
  if (parseBackupName(which) === undefined) {
    throw new Failure(
      'configuration',
      `${JSON.stringify(which)} is not the name of a backup: use latest, or a name that list shows`,
    );
  }
  const { entries, store } = repository;
  const found = entries.find(({ name }) => name === which);
  if (found) return found;
  if (repository.hasCopy) note('the backup may be in the second store: try again with --store copy');
  throw new Failure('backup', `there is no backup ${which} in ${store.location}: list shows their names`);
}

async function pickLatest(repository: ListedRepository, note: (text: string) => void): Promise<CatalogEntry> {
  const { location } = repository.store;
  const latest = await findLatest(repository, repository.entries, Date.now());
  switch (latest.kind) {
    case 'found':
      notePassedOver(latest.passedOver, note);
      noteOtherIds(latest.stretches, location, note);
      return latest.entry;
    case 'several-clusters':
      throw new Failure('configuration', severalClusters(latest.newest, location));
    case 'none':
      notePassedOver(latest.passedOver, note);
      throw new Failure('backup', noLatest(repository, latest.unread));
    default:
      return latest satisfies never;
  }
}

/** The most backups or folders that are named. */
const MOST_NOTED = 5;

function notePassedOver(passedOver: readonly PassedOver[], note: (text: string) => void): void {
  for (const { name, problem } of passedOver.slice(0, MOST_NOTED))
    note(`ignored ${name}, which is newer: ${problem}`);
  if (passedOver.length > MOST_NOTED) note(`ignored ${passedOver.length - MOST_NOTED} more: list shows why`);
}

function noteOtherIds(
  [newest, ...older]: readonly Stretch[],
  location: string,
  note: (text: string) => void,
): void {
  if (newest === undefined || older.length === 0) return;
  note(
    `the cluster was restored or recreated, so its ID in ${location} changed: now ${newest.clusterId}, before ` +
      older.map(idWithNewest).join(', '),
  );
}

/** Explains why a folder has no latest backup. */
export const severalClusters = (newest: readonly Stretch[], location: string): string =>
  `${location} has backups of ${newest.length} clusters with the same name: ${newest.map(idWithNewest).join(', ')}. Choose ` +
  'one with CLUSTER_ID, and give each cluster its own CLUSTER_NAME';

const idWithNewest = ({ clusterId, newest }: Stretch): string => `${clusterId} (newest: ${newest})`;

function noLatest({ store, clusterId, entries }: ListedRepository, unread: number): string {
  const whose = clusterId === undefined ? '' : ` of the cluster ID ${clusterId}`;
  const found = `there is no complete backup${whose} in ${store.location}`;
  return unread === 0
    ? `${found}: list shows why`
    : `${found} among the newest ${entries.length - unread}. To use an older one, give its name`;
}
