import type { Compression } from '../config/config.ts';
import type { Store } from '../storage/store.ts';

/** What a backup's file name says. */
export interface BackupName {
  /** The backup's start time, to the second. */
  at: Date;
  revision: number;
  compression: Compression;
  encrypted: boolean;
}

const NAME = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z-(0|[1-9]\d*)\.db(\.zst)?(\.age)?$/;
const MANIFEST_SUFFIX = '.json';
const RELEASE_SUFFIX = '.released.json';
const HOLD_SUFFIX = '.held.json';
const DISMISSAL_SUFFIX = '.dismissed.json';
const ARCHIVE_SUFFIX = '.files.tar.age';

/** Formats `<YYYYMMDDTHHMMSSZ>-<revision>.db[.zst][.age]`, with the time in UTC. */
export function formatBackupName(backup: {
  at: Date;
  revision: number;
  compression: Compression;
  encrypted?: boolean;
}): string {
  const time = backup.at.toISOString().replace(/[-:]|\.\d+/g, '');
  return `${time}-${backup.revision}${formatBackupExtension(backup.compression, backup.encrypted)}`;
}

export const formatBackupExtension = (compression: Compression, encrypted = false): string =>
  `.db${compression === 'zstd' ? '.zst' : ''}${encrypted ? '.age' : ''}`;

/** Parses a backup's file name. Undefined if it is another name, or if its date or revision is invalid. */
export function parseBackupName(name: string): BackupName | undefined {
  const match = NAME.exec(name);
  if (match === null) return undefined;
  const [, year, month, day, hour, minute, second, revisionText, suffix, age] = match;
  const time = `${year}-${month}-${day}T${hour}:${minute}:${second}.000Z`;
  const at = new Date(time);
  const revision = Number(revisionText);
  // `Date` takes 30 February for 2 March, and 24:00 for the next day.
  if (at.getUTCDate() !== Number(day) || !Number.isSafeInteger(revision)) return undefined;
  const compression = suffix === undefined ? 'none' : 'zstd';
  return { at, revision, compression, encrypted: age !== undefined };
}

/** The name of a backup's manifest. */
export const toManifestName = (name: string): string => `${name}${MANIFEST_SUFFIX}`;

/** The name of the file that ends all holds of a backup. */
export const toReleaseName = (name: string): string => `${name}${RELEASE_SUFFIX}`;

/** The name of the file that holds the last backup from before a suspected loss. Its existence is enough. */
export const toHoldName = (name: string): string => `${name}${HOLD_SUFFIX}`;

/** The name of the file that ends a backup's loss hold, but not its BACKUP_HOLD. */
export const toDismissalName = (name: string): string => `${name}${DISMISSAL_SUFFIX}`;

/** The name of the archive with a backup's BACKUP_FILES. */
export const toArchiveName = (name: string): string => `${name}${ARCHIVE_SUFFIX}`;

/** The manifest's suffix is last, because others end with it. The data file has none. */
const SUFFIXES = [RELEASE_SUFFIX, HOLD_SUFFIX, DISMISSAL_SUFFIX, ARCHIVE_SUFFIX, MANIFEST_SUFFIX];

/** Splits a file's name into the name of its backup, which may be invalid, and the rest. */
function splitFileName(file: string): { name: string; suffix: string } {
  const suffix = SUFFIXES.find((one) => file.endsWith(one)) ?? '';
  return { name: file.slice(0, file.length - suffix.length), suffix };
}

/** Whether this is the name of a backup's data file, manifest or archive. */
export function isBackupFile(file: string): boolean {
  const { name, suffix } = splitFileName(file);
  return ['', MANIFEST_SUFFIX, ARCHIVE_SUFFIX].includes(suffix) && parseBackupName(name) !== undefined;
}

/** What a listing of the store shows of one backup. Its manifest was not read. */
export interface CatalogEntry extends BackupName {
  name: string;
  /** The data file's size in bytes; undefined if there is only a manifest. */
  storedSize: number | undefined;
  hasManifest: boolean;
  /** Whether BACKUP_FILES are stored with the backup. */
  hasArchive?: true;
  /** Whether a later run suspected a loss of data, and held this backup. */
  isBeforeLoss?: true | undefined;
  /** Whether retention may delete the backup even if it was held. */
  isReleased: boolean;
  /** Whether `release --loss-only` ended the loss hold. */
  isDismissed?: true | undefined;
  /** Whether the storage class of the data file can make it unreadable. */
  mayBeArchived?: true;
}

/** Lists the store once, and returns what has the name of a backup or of its manifest, newest first. */
export async function readCatalog(store: Store): Promise<CatalogEntry[]> {
  return (await readListing(store)).filter((entry) => !isOrphan(entry));
}

/** Like `readCatalog`, with the holds, releases and archives whose backups are gone. */
export async function readListing(store: Store): Promise<CatalogEntry[]> {
  const found = new Map<string, CatalogEntry>();
  for (const { name: file, size, mayBeArchived } of await store.list(isListed)) {
    const { name, suffix } = splitFileName(file);
    const known = found.get(name) ?? createEntry(name);
    if (known === undefined) continue;
    if (suffix === '') Object.assign(known, { storedSize: size }, mayBeArchived && { mayBeArchived });
    else if (suffix === MANIFEST_SUFFIX) known.hasManifest = true;
    else if (suffix === ARCHIVE_SUFFIX) known.hasArchive = true;
    else if (suffix === HOLD_SUFFIX) known.isBeforeLoss = true;
    else if (suffix === DISMISSAL_SUFFIX) known.isDismissed = true;
    else known.isReleased = true;
    found.set(name, known);
  }
  return [...found.values()].toSorted(compareNewestFirst);
}

const isListed = (file: string): boolean => NAME.test(splitFileName(file).name);

/**
 * Whether only the hold, the release or the archive of a backup is left: the removal was interrupted, the bucket kept the file, or a
 * version that does not know these files removed the rest.
 */
export const isOrphan = ({ storedSize, hasManifest }: CatalogEntry): boolean =>
  storedSize === undefined && !hasManifest;

/** The entry of a backup of which no file is known. Undefined if this is not a backup's name. */
export function createEntry(name: string): CatalogEntry | undefined {
  const parsed = parseBackupName(name);
  return parsed && { ...parsed, name, storedSize: undefined, hasManifest: false, isReleased: false };
}

/** Sorts backups newest first. Within one second, the higher revision is the newer one. */
export const compareNewestFirst = (a: CatalogEntry, b: CatalogEntry): number =>
  b.at.getTime() - a.at.getTime() || b.revision - a.revision || (a.name < b.name ? 1 : -1);

/** Why this is not a backup, as far as a listing shows it. Undefined if both of its files are there. */
export function explainIncomplete({ storedSize, hasManifest }: CatalogEntry): string | undefined {
  if (!hasManifest)
    return 'it has no manifest: the run that wrote it did not finish, or the manifest was deleted';
  return storedSize === undefined ? 'its data file is missing' : undefined;
}

/** Whether both files of a backup are there. */
export const isComplete = (entry: CatalogEntry): boolean => explainIncomplete(entry) === undefined;

/** Whether the files in the store hold this backup because of a suspected loss. */
export const hasLossHold = ({ isBeforeLoss, isReleased, isDismissed }: CatalogEntry): boolean =>
  isBeforeLoss === true && !isReleased && !isDismissed;

export const listLossHolds = (entries: readonly CatalogEntry[]): CatalogEntry[] =>
  entries.filter((entry) => hasLossHold(entry) && isComplete(entry));

/**
 * The files of a backup in the order of their removal: the data first. If the removal is interrupted, the manifest is left. It
 * is small and shows whose backup it was, so that a later run can finish. A data file without its manifest could never be
 * removed. The release comes last, because without it the manifest would be that of a held backup.
 */
export function listBackupFiles({
  name,
  storedSize,
  hasManifest,
  hasArchive,
  isBeforeLoss,
  isDismissed,
  isReleased,
}: CatalogEntry): string[] {
  return [
    ...(storedSize === undefined ? [] : [name]),
    ...(hasManifest ? [toManifestName(name)] : []),
    ...(hasArchive ? [toArchiveName(name)] : []),
    ...(isBeforeLoss ? [toHoldName(name)] : []),
    ...(isDismissed ? [toDismissalName(name)] : []),
    ...(isReleased ? [toReleaseName(name)] : []),
  ];
}
