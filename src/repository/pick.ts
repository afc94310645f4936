import {
  type CatalogEntry,
  compareNewestFirst,
  hasLossHold,
  isComplete,
  listLossHolds,
  parseBackupName,
} from '../backup/catalog.ts';
import { MissingKey } from '../backup/codec.ts';
import type { Manifest } from '../backup/manifest.ts';
import { type BackupSeries, findLatest, type SkippedBackup } from '../backup/validate.ts';
import type { CommandContext } from '../cli/output.ts';
import {
  Failure,
  formatDiagnostic,
  formatError,
  formatWarning,
  isFailure,
  toDiagnostic,
  withCode,
} from '../errors.ts';
import { formatTime, formatWhen } from '../util/format.ts';
import { type ListedRepository, withStoreTimeout } from './open.ts';

// Locates a backup in one or both stores.

type Note = (text: string) => void;

/** A backup, and the store that it is read from. */
export interface LocatedBackup {
  repository: ListedRepository;
  entry: CatalogEntry;
  /** The stores that were searched for it. */
  first?: ListedRepository;
  second?: ListedRepository | undefined;
}

export const isName = (which: unknown): which is string => typeof which === 'string' && which !== 'latest';

/**
 * Like `pickBackup`, but `latest` and a time select the newest backup of both stores. If each node has its own first store,
 * only the second store has the backups of all nodes. A name leads there only if the command falls back to that store.
 */
export async function locateBackup(
  first: ListedRepository,
  which: string | Date,
  { note, storeChoice }: CommandContext,
): Promise<LocatedBackup> {
  const { findCopy } = first;
  const own = await pickBackup(first, which, note).catch((error: unknown) => {
    if (findCopy && isFailure(error, 'backup')) return error;
    throw error;
  });
  const usable = own instanceof Failure || (isName(which) && !isComplete(own)) ? undefined : own;
  const searchesBoth = findCopy && (!isName(which) || (!usable && storeChoice === 'first-or-copy'));
  const { second, copy } = searchesBoth ? await locateNewerCopy(findCopy, which, usable, note) : {};
  const found = copy ?? (own instanceof Failure ? own : { repository: first, entry: own });
  if (found instanceof Failure) {
    if (!searchesBoth) note('the backup may be in the second store: try again with --store copy');
    throw found;
  }
  const source = `the ${copy ? 'second' : 'first'} store, ${found.repository.store.location}`;
  if (searchesBoth)
    note(`${which === 'latest' ? which : 'the backup'} is ${found.entry.name}, from ${source}`);
  return { ...found, first, second: first.isCopy ? first : second };
}

/** Lists the second store, and locates its backup if it is newer than that of the first store. A failure is only a warning. */
async function locateNewerCopy(
  findCopy: NonNullable<ListedRepository['findCopy']>,
  which: string | Date,
  own: CatalogEntry | undefined,
  note: Note,
): Promise<{ second?: ListedRepository; copy?: LocatedBackup }> {
  const isNewer = (entry: CatalogEntry): boolean =>
    !own || (entry.name !== own.name && compareNewestFirst(entry, own) < 0);
  try {
    return await withStoreTimeout(async () => {
      const found = await findCopy();
      if (found.kind === 'nothing') return {};
      const { repository: second } = found;
      if (!selectEntries(second, which).some(isNewer)) return { second };
      const entry = await pickBackup(second, which, (text) => note(`in the second store: ${text}`));
      return isNewer(entry) ? { second, copy: { repository: second, entry } } : { second };
    });
  } catch (error) {
    if (!isFailure(error, 'backup') && !isFailure(error, 'configuration')) throw error;
    const message = `the second store may have ${own ? 'a newer' : 'the'} backup, but it cannot be used: ${formatError(error)}`;
    note(formatWarning(withCode(toDiagnostic(error).code, message)));
    return {};
  }
}

const selectEntries = ({ entries }: ListedRepository, which: string | Date): CatalogEntry[] =>
  entries.filter(({ name, at }) =>
    which instanceof Date ? at < which : which === 'latest' || name === which,
  );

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
 * Picks a backup of one store by its name, `latest` or a time. If the latest turns out to be damaged, no older backup replaces it.
 * @param note prints which backups `latest` skips
 * @throws Failure `configuration` if `which` is not a name, or if `latest` could be of two clusters; `backup` if there is
 * no such backup
 */
async function pickBackup(
  repository: ListedRepository,
  which: string | Date,
  note: Note,
): Promise<CatalogEntry> {
  if (which instanceof Date) return pickLatest(repository, note, which);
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

async function pickLatest(repository: ListedRepository, note: Note, before?: Date): Promise<CatalogEntry> {
  const { location } = repository.store;
  const latest = await findLatest(
    repository,
    selectEntries(repository, before ?? 'latest'),
    Date.now(),
    before,
  );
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
      // A time is the operator's own choice, as a name is.
      if (before && latest.newest[0]) return pickBackup(repository, latest.newest[0].newest, note);
      throw new Failure(
        'configuration',
        'cluster-ambiguous',
        explainSeveralClusters(latest.newest, location),
      );
    case 'none':
      noteSkipped(latest.passedOver, note);
      throw new Failure('backup', 'backup-not-found', explainNoLatest(repository, latest.unread, before));
  }
}

/** Warns if the backup is from after a suspected loss of data that one of the stores, or its own manifest, knows of. */
export function noteLoss(
  { repository, entry, first = repository, second }: LocatedBackup,
  manifest: Manifest | undefined,
  note: Note,
): void {
  const repositories = second ? [first, second] : [first];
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

function explainNoLatest(
  { store, clusterId, entries }: ListedRepository,
  unread: number,
  before?: Date,
): string {
  const whose = clusterId === undefined ? '' : ` of the cluster ID ${clusterId}`;
  const found = `there is no complete backup${whose} in ${store.location}`;
  const oldest = entries.at(-1);
  if (before && oldest)
    return `${found} from before ${formatTime(before)} UTC: the oldest file is from ${formatWhen(oldest.at.toISOString())}`;
  return unread === 0
    ? `${found}: list shows why`
    : `${found} among the newest ${entries.length - unread}. To use an older one, specify its name`;
}
