import {
  type CatalogEntry,
  compareNewestFirst,
  explainIncomplete,
  hasLossHold,
  listLossHolds,
  parseBackupName,
} from '../backup/catalog.ts';
import { MissingKey } from '../backup/codec.ts';
import type { Manifest } from '../backup/manifest.ts';
import {
  type BackupSeries,
  findLatest,
  getHoldReason,
  readManifest,
  type SkippedBackup,
  validateBackup,
  validateManifest,
} from '../backup/validate.ts';
import {
  Failure,
  formatDiagnostic,
  formatError,
  formatWarning,
  isFailure,
  toDiagnostic,
  withCode,
} from '../errors.ts';
import { isStoreError } from '../storage/store.ts';
import { DEFAULT_CONCURRENCY, mapConcurrently } from '../util/async.ts';
import { type ListedRepository, withStoreTimeout } from './open.ts';

// Resolves the name of a backup, or `latest`, that a command was given.

type Note = (text: string) => void;

const MAY_BE_IN_COPY = 'the backup may be in the second store: try again with --store copy';

/** A backup, and the store that it is read from. */
interface LocatedBackup {
  repository: ListedRepository;
  entry: CatalogEntry;
}

/**
 * Locates a backup by its name or `latest`, and reads its manifest.
 * @param consequence what an unusable manifest leads to, for the message
 * @throws Failure, like `pickBackup`; `backup` if the manifest cannot be used
 */
export async function pickManifest(
  first: ListedRepository,
  which: string,
  note: Note,
  consequence = '',
): Promise<LocatedBackup & { manifest: Manifest }> {
  const { repository, entry } = await locateBackup(first, which, note);
  try {
    return { repository, entry, manifest: await readManifest(repository, entry) };
  } catch (error) {
    if (repository.findCopy && isStoreError(error, 'archived'))
      note('the second store may have a copy that is not archived: try again with --store copy');
    throw unusableBackupError(entry.name, error, consequence);
  }
}

/**
 * Like `pickBackup`, for commands that read a backup: `latest` is the newest one of both stores. If each node has its own
 * first store, only the second store has the backups of all nodes.
 */
export async function locateBackup(
  first: ListedRepository,
  which: string,
  note: Note,
): Promise<LocatedBackup> {
  const { findCopy } = first;
  if (findCopy === undefined) {
    const entry = await pickBackup(first, which, note);
    if (which === 'latest') await noteLoss({ repository: first, entry }, [first], note);
    return { repository: first, entry };
  }
  const own = await pickBackup(first, which, note).catch((error: unknown) => {
    if (isFailure(error, 'backup')) return error;
    throw error;
  });
  const { second, copy } = which === 'latest' ? await locateNewerCopy(findCopy, own, note) : {};
  const found = copy ?? (own instanceof Failure ? own : { repository: first, entry: own });
  if (found instanceof Failure) {
    if (which !== 'latest') note(MAY_BE_IN_COPY);
    throw found;
  }
  if (which === 'latest') {
    const source = `the ${copy ? 'second' : 'first'} store, ${found.repository.store.location}`;
    note(`latest is ${found.entry.name}, from ${source}`);
    await noteLoss(found, second ? [first, second] : [first], note);
  }
  return found;
}

/** Lists the second store, and locates its latest backup if it is newer than that of the first store. A failure is only a warning. */
async function locateNewerCopy(
  findCopy: NonNullable<ListedRepository['findCopy']>,
  own: CatalogEntry | Failure,
  note: Note,
): Promise<{ second?: ListedRepository; copy?: LocatedBackup }> {
  const isNewer = (entry: CatalogEntry): boolean =>
    own instanceof Failure || (entry.name !== own.name && compareNewestFirst(entry, own) < 0);
  try {
    return await withStoreTimeout(async () => {
      const found = await findCopy();
      if (found.kind === 'nothing') return {};
      const { repository: second } = found;
      if (!second.entries.some(isNewer)) return { second };
      const entry = await pickLatest(second, (text) => note(`in the second store: ${text}`));
      return isNewer(entry) ? { second, copy: { repository: second, entry } } : { second };
    });
  } catch (error) {
    if (!isFailure(error, 'backup') && !isFailure(error, 'configuration')) throw error;
    const message = `the second store may have a newer backup, but it cannot be used: ${formatError(error)}`;
    note(formatWarning(withCode(toDiagnostic(error).code, message)));
    return {};
  }
}

/** Notes that a backup that cannot be read from the first store may have a copy. */
export function suggestCopy({ findCopy }: ListedRepository, error: unknown, note: Note): void {
  if (findCopy && !(error instanceof MissingKey))
    note('the copy in the second store may be intact: try again with --store copy');
}

/** Adds the backup's name and the consequence to a Failure `backup` or a MissingKey. Any other error is returned as it is. */
export function unusableBackupError(name: string, error: unknown, consequence = ''): unknown {
  if (!isFailure(error, 'backup') && !(error instanceof MissingKey)) return error;
  const message = `the backup ${name} cannot be used${consequence}: ${error.message}`;
  return new Failure(error.kind, error.errorCode, message, { cause: error });
}

/**
 * Picks a backup of one store by its name or `latest`. If the latest turns out to be damaged, no older backup replaces it.
 * @param note prints which backups `latest` skips
 * @throws Failure `configuration` if `which` is not a name, or if `latest` could be of two clusters; `backup` if there is
 * no such backup
 */
export async function pickBackup(
  repository: ListedRepository,
  which: string,
  note: Note,
): Promise<CatalogEntry> {
  if (which === 'latest') return pickLatest(repository, note);
  if (parseBackupName(which) === undefined) {
    throw new Failure(
      'configuration',
      'argument-invalid',
      `${JSON.stringify(which)} is not the name of a backup: use latest, or a name that list shows`,
    );
  }
  const { entries, store } = repository;
  const found = entries.find(({ name }) => name === which);
  if (found) return found;
  throw new Failure(
    'backup',
    'backup-not-found',
    `there is no backup ${which} in ${store.location}: list shows their names`,
  );
}

/** A backup that the user named in order to release or delete it. */
export interface NamedBackup {
  entry: CatalogEntry;
  /** Why the backup is held. */
  hold: string | undefined;
  /** The BACKUP_HOLD among those reasons. */
  ownHold?: string | undefined;
  /** Why this is not a complete backup of the cluster. */
  problem: string | undefined;
  /** True if the backup may be held, or may be another cluster's. It must then be left alone. */
  isUnknown: boolean;
}

/**
 * Finds backups by their names or `latest`, each once, and reads whether they are held.
 * @param lossHolds the backups that `decideLosses` holds
 * @throws Failure, like `pickBackup`
 */
export async function findNamed(
  repository: ListedRepository,
  names: readonly string[],
  note: Note,
  lossHolds: readonly string[],
): Promise<NamedBackup[]> {
  const entries = new Set<CatalogEntry>();
  try {
    for (const name of names) entries.add(await pickBackup(repository, name, note));
  } catch (error) {
    if (repository.findCopy && isFailure(error, 'backup')) note(MAY_BE_IN_COPY);
    throw error;
  }
  return mapConcurrently([...entries], DEFAULT_CONCURRENCY, async (entry) => {
    const incomplete = explainIncomplete(entry);
    if (!entry.hasManifest) return { entry, hold: undefined, problem: incomplete, isUnknown: false };
    const validated = await validateManifest(repository, entry);
    return {
      entry,
      hold: validated.manifest && getHoldReason(validated.manifest, entry, lossHolds),
      ownHold: entry.isReleased ? undefined : validated.manifest?.hold,
      problem: validated.ok ? incomplete : validated.problem,
      isUnknown: validated.manifest === undefined || (!validated.ok && validated.fault === 'other-id'),
    };
  });
}

async function pickLatest(repository: ListedRepository, note: Note): Promise<CatalogEntry> {
  const { location } = repository.store;
  const latest = await findLatest(repository, repository.entries, Date.now());
  // An older backup must not replace one that only needs to be rehydrated.
  const archived =
    'passedOver' in latest ? latest.passedOver.find(({ isArchived }) => isArchived) : undefined;
  if (archived !== undefined) return pickBackup(repository, archived.name, note);
  switch (latest.kind) {
    case 'found':
      noteSkipped(latest.passedOver, note);
      noteOtherIds(latest.series, location, note);
      return latest.entry;
    case 'several-clusters':
      throw new Failure(
        'configuration',
        'cluster-ambiguous',
        explainSeveralClusters(latest.newest, location),
      );
    case 'none':
      noteSkipped(latest.passedOver, note);
      throw new Failure('backup', 'backup-not-found', explainNoLatest(repository, latest.unread));
  }
}

/** Warns if the backup is from after a suspected loss of data that one of the stores, or its own manifest, knows of. */
export async function noteLoss(
  { repository, entry }: LocatedBackup,
  repositories: readonly ListedRepository[],
  note: Note,
): Promise<void> {
  const { manifest } = await validateBackup(repository, entry);
  const losses = manifest?.comparison?.losses ?? [];
  // One loss can hold several backups. A held one is from after a loss only if its own run knew of that.
  const isBefore = (one: CatalogEntry): boolean =>
    compareNewestFirst(entry, one) < 0 &&
    (!hasLossHold(entry) || !manifest?.comparison || losses.some(({ backup }) => backup === one.name));
  const held = new Map<string, string>();
  for (const { entries, isCopy } of repositories)
    for (const { name } of listLossHolds(entries).filter((one) => one.name !== entry.name && isBefore(one)))
      if (!held.has(name)) held.set(name, isCopy ? `${name} (--store copy)` : name);

  // The stores know better whether their own backups were released since.
  const isVisible = (backup: string): boolean =>
    repositories.some(({ entries }) => entries.some(({ name }) => name === backup));
  for (const { backup, node, state } of losses)
    if (state === 'open' && node !== undefined && !isVisible(backup))
      held.set(backup, `${backup} (on the node ${node})`);

  const message = `${entry.name} is from after a suspected data loss. Held from before: ${[...held.values()].join(', ')}`;
  if (held.size > 0) note(formatWarning(withCode('data-loss-suspected', message)));
}

/** The maximum number of skipped backups that are named. */
const MAX_NOTED = 5;

function noteSkipped(passedOver: readonly SkippedBackup[], note: Note): void {
  for (const { name, problem } of passedOver.slice(0, MAX_NOTED))
    note(formatDiagnostic(withCode('store-file-unexpected', `ignored ${name}: ${problem}`)));
  if (passedOver.length > MAX_NOTED) note(`ignored ${passedOver.length - MAX_NOTED} more: list shows why`);
}

function noteOtherIds([newest, ...older]: readonly BackupSeries[], location: string, note: Note): void {
  if (newest === undefined || older.length === 0) return;
  note(
    `the cluster was restored or recreated: the newest backup in ${location} has the cluster ID ${newest.clusterId}, and ` +
      `older ones have ${older.map(formatSeries).join(', ')}`,
  );
}

/** Explains why a directory has no latest backup. */
export function explainSeveralClusters(newest: readonly BackupSeries[], location: string): string {
  const stray = newest.find(({ isStray }) => isStray);
  const advice = stray
    ? `. A restore has replaced ${stray.clusterId}: if that cluster is gone, run etcd-upkeep delete ${stray.newest}`
    : ', and give each cluster its own CLUSTER_NAME';
  return (
    `${location} has backups of ${newest.length} clusters with the same name: ${newest.map(formatSeries).join(', ')}. Choose ` +
    `one with CLUSTER_ID${advice}`
  );
}

const formatSeries = ({ clusterId, newest }: BackupSeries): string => `${clusterId} (newest: ${newest})`;

function explainNoLatest({ store, clusterId, entries }: ListedRepository, unread: number): string {
  const whose = clusterId === undefined ? '' : ` of the cluster ID ${clusterId}`;
  const found = `there is no complete backup${whose} in ${store.location}`;
  return unread === 0
    ? `${found}: list shows why`
    : `${found} among the newest ${entries.length - unread}. To use an older one, specify its name`;
}
