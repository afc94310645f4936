import { type CatalogEntry, isComplete, parseBackupName } from '../catalog.ts';
import type { BackupFacts, HoldFacts, Loss, NodeRecord } from './formats.ts';
import type { LossRules } from './measure.ts';

/** Everything that is known about a cluster's backups: the input of `decideLosses`. */
export interface Knowledge extends LossRules {
  now: Date;
  /** The backup that is being taken. A command that takes none has only the stored ones to compare. */
  current?: BackupFacts | undefined;
  /** The cluster that asks, if it is known. It then gets no alarms of other clusters with its name. */
  clusterId?: string | undefined;
  first: StoreKnowledge;
  copy?: StoreKnowledge | undefined;
  /** True if there is a second store, but it could not be read. */
  isCopyUnknown?: boolean | undefined;
  /** This node, if the first store may be its own disk. */
  node?: string | undefined;
  /** The nodes' records in etcd. They are hints: they can keep a backup, but never end a hold that a store has. */
  records?: readonly NodeRecord[] | undefined;
  /** The newest backups in the directories of other cluster IDs, if there is no CLUSTER_NAME. */
  neighbors?: readonly BackupFacts[] | undefined;
  /** Whether etcd has shown that it lacks the history of the newest backup with its ID. */
  isOtherHistory?: boolean | undefined;
}

export interface StoreKnowledge {
  /** Newest first, with the holds and releases whose backups are not there. */
  listing: readonly CatalogEntry[];
  /** The backups whose manifests were read, newest first. */
  backups: readonly BackupFacts[];
  /** The losses that those manifests record. */
  losses: readonly Loss[];
  /** The losses in the newest manifest, if the store has no backup of the cluster in question. */
  otherLosses: readonly Loss[];
  /** By backup: its release ends the losses that were noticed up to this time. Missing if the file has no time. */
  releasedUpTo: ReadonlyMap<string, number>;
  /** By held backup. */
  holds: ReadonlyMap<string, HoldFacts>;
}

export const EMPTY_STORE: StoreKnowledge = {
  listing: [],
  backups: [],
  losses: [],
  otherLosses: [],
  releasedUpTo: new Map(),
  holds: new Map(),
};

/** The time in a backup's name, in milliseconds. */
export const getNameTime = (name: string): number => parseBackupName(name)?.at.getTime() ?? 0;

export const getStartTime = ({ startedAt }: Pick<BackupFacts, 'startedAt'>): number => Date.parse(startedAt);

const TIME_LENGTH = 'YYYYMMDDTHHMMSSZ'.length;
const getNameRevision = (name: string): number => Number.parseInt(name.slice(TIME_LENGTH + 1), 10);

/** Sorts the names of backups, oldest first: by their second, and then by their revision. */
export function compareNames(a: string, b: string): number {
  if (a.startsWith(b.slice(0, TIME_LENGTH))) return getNameRevision(a) - getNameRevision(b);
  return a < b ? -1 : 1;
}

export const isOlder = (a: string, b: string): boolean => compareNames(a, b) < 0;

export const findEntry = (store: StoreKnowledge | undefined, name: string): CatalogEntry | undefined =>
  store?.listing.find((entry) => entry.name === name);

export function hasBackup(store: StoreKnowledge | undefined, name: string): boolean {
  const entry = findEntry(store, name);
  return entry !== undefined && isComplete(entry);
}

/** Lists the backups of all sources once each, newest first. A backup that is dated in the future shows nothing. */
export function listKnownBackups({
  first,
  copy,
  records = [],
  neighbors = [],
  current,
  now,
}: Knowledge): BackupFacts[] {
  const reported = records.flatMap((record) => [record.first, record.newest]);
  const all = [...neighbors, ...reported, ...(copy?.backups ?? []), ...first.backups];
  const until = current ? getStartTime(current) : now.getTime();
  return [...new Map(all.map((backup) => [backup.name, backup])).values()]
    .filter(({ name }) => name !== current?.name && getNameTime(name) <= until)
    .toSorted((a, b) => getStartTime(b) - getStartTime(a) || compareNames(b.name, a.name));
}
