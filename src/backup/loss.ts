import { isStoreError, type Store } from '../storage/store.ts';
import { DAY_MS } from '../util/async.ts';
import { stringifyJson } from '../util/format.ts';
import { type CatalogEntry, compareNewestFirst, isComplete, toHoldName, toReleaseName } from './catalog.ts';
import type { Manifest } from './manifest.ts';
import { type Repository, validateBackup } from './validate.ts';

// After a loss of data, retention would replace every good backup with an empty one. So each backup is compared with the
// previous one, and the last one from before a suspected loss is held.

/** What the comparison needs of a backup. */
export type LossFacts = Pick<
  Manifest,
  | 'cluster'
  | 'lineage'
  | 'startedAt'
  | 'revision'
  | 'raftAppliedIndex'
  | 'keys'
  | 'keysWithoutLease'
  | 'expendableKeys'
  | 'usage'
>;

/** In a smaller database, deleting half of the keys is routine. */
const MIN_KEYS = 100;

/**
 * Describes what suggests a loss of data between two backups; undefined if nothing does.
 * @param threshold the fraction of the keys that may be gone. 0 turns the comparison off
 * @param isOtherHistory whether the cluster is known to lack the history of `previous`
 */
export function describeLoss(
  previous: LossFacts,
  current: LossFacts,
  threshold: number,
  isOtherHistory = false,
): string | undefined {
  if (threshold === 0 || isRestored(previous, current)) return undefined;
  const before = countKeys(previous, previous) - (previous.expendableKeys ?? 0);
  // Another ID can also be a cluster that shares the name, or one that the data was copied to.
  const isSameId = previous.cluster.id === current.cluster.id;
  if (before >= (isSameId ? 1 : MIN_KEYS) && current.revision < previous.revision)
    return `the revision fell from ${previous.revision} to ${current.revision}`;
  if (before > 0 && isSameId && isOtherHistory)
    return `the history up to revision ${previous.revision} was replaced`;
  const after = countKeys(current, previous);
  const isLoss = before >= MIN_KEYS && before - after > threshold * before;
  return isLoss ? `the number of keys fell from ${before} to ${after}` : undefined;
}

/** Counts the keys without a lease. If `previous` lacks that number, both backups leave out only their Events. */
function countKeys({ keys, keysWithoutLease, usage }: LossFacts, previous: LossFacts): number {
  if (previous.keysWithoutLease !== undefined) return keysWithoutLease ?? keys;
  const events = previous.usage && usage?.resources.find(({ resource }) => resource === 'events');
  return keys - (events?.keys ?? 0);
}

/** A backup reads the raft index a moment before the revision. */
const MAX_WRITES_BETWEEN_READS = 1000;

/**
 * Whether `restore` ran between two backups. If it could not record that, the revision shows it: a restore raises it to the
 * clock's milliseconds (see `chooseRevision`). Writes cannot imitate that, because each one also needs a raft entry.
 */
export function isRestored(previous: LossFacts, current: LossFacts): boolean {
  const { lineage } = current;
  // A backup that has the same record is from after the restore, whatever the clocks say.
  const isNewRecord = lineage !== undefined && lineage.restoredAt !== previous.lineage?.restoredAt;
  if (isNewRecord && Date.parse(lineage.restoredAt) > Date.parse(previous.startedAt)) return true;
  const rise = current.revision - previous.revision;
  const entries = Math.max(0, current.raftAppliedIndex - previous.raftAppliedIndex);
  return (
    current.revision > Date.parse(previous.startedAt) - DAY_MS && rise > entries + MAX_WRITES_BETWEEN_READS
  );
}

export interface PreviousBackup {
  entry: CatalogEntry;
  manifest: Manifest;
}

/** How many manifests are read to find the previous backup. Usually the first one is enough. */
const MAX_READ = 50;

/**
 * Finds the backup that `current` is compared with: the newest earlier one of the same cluster ID that was compared itself.
 * Without one, it is the newest of any ID, because the cluster may have been recreated.
 * @param entries newest first, without `current`
 * @param mayPostpone whether to fail if the store does not deliver a manifest. After one such failure, that backup is skipped
 * @throws Failure `backup`
 */
export async function findPrevious(
  { store, cluster }: Repository,
  entries: readonly CatalogEntry[],
  current: LossFacts,
  mayPostpone = false,
): Promise<PreviousBackup | undefined> {
  const earlier = entries.filter((entry) => isComplete(entry) && entry.at <= new Date(current.startedAt));
  let fallback: PreviousBackup | undefined;
  for (const entry of earlier.slice(0, MAX_READ)) {
    const validated = await validateBackup({ store, cluster }, entry);
    if (!validated.ok) {
      if (validated.storeError && mayPostpone && fallback === undefined) throw validated.storeError;
      continue;
    }
    const { manifest } = validated;
    if (manifest.cluster.id === current.cluster.id && !manifest.uncompared) return validated;
    if (fallback === undefined || fallback.manifest.uncompared) fallback = validated;
  }
  return fallback;
}

/** Lists the backups that are held because of a suspected loss. */
export const listLossHolds = (entries: readonly CatalogEntry[]): CatalogEntry[] =>
  entries.filter((entry) => entry.isBeforeLoss && !entry.isReleased && isComplete(entry));

/** How many of the newest loss holds are kept. */
const NEWEST_HOLDS = 2;

/**
 * Finds the loss holds that end, so that a cluster that shrinks regularly does not fill the store. The oldest and the newest
 * ones stay. So does the one with the most keys: an etcd that keeps starting empty must not displace it.
 * @param locate returns the repository that has a backup
 */
export async function findSurplusHolds(
  entries: readonly CatalogEntry[],
  locate: (entry: CatalogEntry) => Repository,
): Promise<CatalogEntry[]> {
  const holds = listLossHolds(entries).toSorted(compareNewestFirst);
  const middle = holds.slice(NEWEST_HOLDS, -1);
  if (middle.length === 0) return [];
  let largest: { entry: CatalogEntry; keys: number } | undefined;
  for (const entry of holds.toReversed()) {
    const validated = await validateBackup(locate(entry), entry);
    if (!validated.ok && validated.storeError) return []; // the next run decides
    const keys = validated.manifest ? countKeys(validated.manifest, validated.manifest) : 0;
    if (largest === undefined || keys > largest.keys) largest = { entry, keys };
  }
  return middle.filter((entry) => entry !== largest?.entry);
}

/** Holds the last backup from before a loss, and updates its entry. @param reason is only for a person who finds the file */
export async function holdBeforeLoss(store: Store, entry: CatalogEntry, reason?: string): Promise<void> {
  const { name, isReleased, isBeforeLoss } = entry;
  if (isBeforeLoss) return;
  // That release ended a BACKUP_HOLD, and would end this hold too.
  if (isReleased) await store.remove(toReleaseName(name));
  try {
    await store.writeText(toHoldName(name), `${stringifyJson({ format: 1, name, reason }, 2)}\n`);
  } catch (error) {
    if (!isStoreError(error, 'taken')) throw error; // Another process was faster.
  }
  Object.assign(entry, { isBeforeLoss: true, isReleased: false });
}

/** Ends the surplus loss holds of a store, and updates their entries. A BACKUP_HOLD stays. @returns the backups' names */
export async function limitLossHolds(
  repository: Repository,
  entries: readonly CatalogEntry[],
): Promise<string[]> {
  const ended: string[] = [];
  for (const entry of await findSurplusHolds(entries, () => repository)) {
    // A bucket may keep the file for a while. The next run tries again.
    const [removal] = await Promise.allSettled([repository.store.remove(toHoldName(entry.name))]);
    if (removal.status === 'rejected') continue;
    entry.isBeforeLoss = undefined;
    ended.push(entry.name);
  }
  return ended;
}

/** Lists the held backups from before the suspected losses that `backup` was taken after, newest first. */
export const listLossesBefore = (backup: CatalogEntry, entries: readonly CatalogEntry[]): CatalogEntry[] =>
  listLossHolds(entries).filter((held) => held.name !== backup.name && compareNewestFirst(backup, held) < 0);

/** A backup that is held because data may have been lost after it. */
export interface LossHold {
  backup: string;
  /** True if commands find it only with `--store copy`. */
  isCopy?: boolean | undefined;
  /** What suggests the loss; missing if an earlier run found it. */
  reason?: string;
}

const formatStoreFlag = ({ isCopy }: LossHold): string => (isCopy ? ' --store copy' : '');

/** The command that shows what is gone. */
export const formatDiffCommand = (hold: LossHold): string =>
  `etcd-upkeep diff ${hold.backup} latest${formatStoreFlag(hold)}`;

export const adviseOnLoss = (hold: LossHold): string =>
  `See what is gone: ${formatDiffCommand(hold)}. Recover or restore what you need, then end the hold: etcd-upkeep release ` +
  `${hold.backup}${formatStoreFlag(hold)}`;

export function summarizeLoss({ backup, isCopy, reason }: LossHold, isDryRun = false): string {
  const held = `${isDryRun && reason ? 'would be' : 'is'} held${isCopy ? ' in the second store' : ''}`;
  return `data loss is suspected${reason ? `: ${reason}` : ''} after ${backup}, which ${held}`;
}

/** The problem, and then the next steps. */
export const explainLoss = (hold: LossHold, isDryRun = false): string =>
  `${summarizeLoss(hold, isDryRun)}. ${isDryRun && hold.reason ? 'Take a backup first. ' : ''}${adviseOnLoss(hold)}`;
