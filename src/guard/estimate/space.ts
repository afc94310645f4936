import type { Manifest } from '../../backup/manifest.ts';
import {
  getTotalBytes,
  listGroups,
  OTHER,
  type UsageFigures,
  type UsageSummary,
} from '../../bolt/usage/usage.ts';
import type { RewrittenKey } from '../../etcd/recent-writes.ts';
import type { MemberStatus } from '../../etcd/types.ts';

// The one estimate of what fills a database. Both the decision to run and the warning use it.

/** What the newest backup says about the database. */
export interface PastBackup {
  name: string;
  at: Date;
  revision?: number;
  /** The backup's revision, if `guard` started its run. */
  rescueRevision?: number | undefined;
  /** What filled the database; missing if the contents were not counted. */
  usage?: UsageSummary | undefined;
  /** The bytes of the file that were in use. */
  inUse?: number | undefined;
  /** For the size after a defragmentation. */
  sizes?: Pick<Manifest, 'member' | 'database'>;
}

export interface Revisions {
  revision: number;
  compactRevision: number;
  /** Where the history would start after a run. */
  target: number;
}

/** An amount of history, and the part of it that a run would remove. */
interface History {
  all: number;
  removable: number;
}

/** The number of earlier values of one key. */
export interface SampledHistory extends History {
  key: string;
  valueBytes: number;
}

export interface GroupSample {
  /** Whether the sample was drawn from all keys of the resource or prefix. */
  isComplete: boolean;
  /** The sizes of some values that no backup has measured. */
  newSizes: number[];
  /** The most keys that `newSizes` can stand for. */
  newKeys: number;
  /** The number of keys that `histories` stands for. */
  rewrittenKeys: number;
  histories: SampledHistory[];
  /** The number of deleted keys. */
  deleted: History;
}

export interface Sample {
  groups: ReadonlyMap<string, GroupSample>;
  /** The keys of the latest writes. They are not in `groups`. */
  busiest: SampledHistory[];
  /** How much history each of the latest revisions has left. */
  bytesPerRevision: number;
}

export interface Evidence {
  status: Pick<MemberStatus, 'dbSize' | 'dbSizeInUse'>;
  revisions: Revisions;
  /** Whether kube-apiserver compacts this database. */
  isKubernetes: boolean;
  /** The current keys by resource or prefix. */
  counts: ReadonlyMap<string, number>;
  past: PastBackup | undefined;
  sample: Sample;
}

/** The bytes of a database file. The first five fields add up to its size. */
export interface Space {
  free: number;
  live: number;
  overwritten: number;
  deleted: number;
  unexplained: number;
  /** The part of `live` that was added since the last backup; 0 without one. */
  grown: number;
  liveByGroup: ReadonlyMap<string, number>;
  /** The resources that are being cleaned up. Their size is uncertain, because the largest objects may be gone. */
  shrinking: string[];
  /** The sampled keys that have history, the most bytes first. */
  busiest: RewrittenKey[];
  /** What a compaction and a defragmentation would free. */
  reclaimable: number;
  /** The same, without space that nothing explains. */
  sampledReclaimable: number;
}

/** Pages are half full at worst, so what was sampled may take this many times an estimate with the usual overhead. */
const MAX_ERROR = 1.5;
/** A resource with fewer than this part of its keys is being cleaned up. Above that, its count merely fluctuates. */
const SHRUNK_SHARE = 0.99;
/** etcd's default limit for a request. A revision of kube-apiserver replaces one value. */
const MAX_VALUE_BYTES = 1.5 * 2 ** 20;

/** Keys that the last backup has measured keep their size. The sample divides the rest. */
export function estimateSpace(evidence: Evidence): Space {
  const { status, revisions, isKubernetes, past, sample } = evidence;
  const { revision, compactRevision, target } = revisions;
  const toFileBytes = calibrate(past);
  const groups = estimateGroups(evidence, toFileBytes);
  const known = Math.min(
    status.dbSizeInUse,
    sum(groups.map((one) => one.known)) + (past?.usage?.leases?.bytes ?? 0),
  );
  const rest = status.dbSizeInUse - known;
  const extrapolated = sum(groups.map((one) => one.added));
  const deleted = addUp(groups.map((one) => one.deleted));
  // Without kube-apiserver, no compaction would correct a wrong guess that prevents a run.
  const room = isKubernetes ? rest - extrapolated - deleted.all : 0;
  const overwritten = estimateOverwritten(evidence, toFileBytes, room);
  // If not everything fits, the new keys give way: their size is the least certain, and too little history would prevent a run.
  const added = Math.min(extrapolated, Math.max(0, rest - deleted.all - overwritten.all));

  // Unexplained space may be history, and gets a run. With Kubernetes, a small remainder can wait: history soon becomes free pages.
  const sampled = Math.max(1, added + deleted.all + overwritten.all);
  const scale = rest <= sampled * (isKubernetes ? MAX_ERROR : 1) ? rest / sampled : 1;
  const unexplained = Math.max(0, rest - sampled * scale);
  const removable = (deleted.removable + overwritten.removable) * scale;
  const kept = (deleted.all + overwritten.all) * scale - removable;
  const perhapsRemovable = Math.min(
    unexplained - Math.max(0, predictKept(evidence, revision - target) - kept),
    isKubernetes || target === compactRevision ? (target - compactRevision) * MAX_VALUE_BYTES : Infinity,
  );

  const free = Math.max(0, status.dbSize - status.dbSizeInUse);
  return {
    free,
    live: known + added * scale,
    overwritten: overwritten.all * scale,
    deleted: deleted.all * scale,
    unexplained,
    grown: past?.usage ? added * scale : 0,
    liveByGroup: new Map(
      groups.map((one) => [one.group, one.known + (one.added / Math.max(1, extrapolated)) * added * scale]),
    ),
    shrinking: groups.filter(({ isShrinking }) => isShrinking).map(({ group }) => group),
    busiest: [...sample.busiest, ...[...sample.groups.values()].flatMap(({ histories }) => histories)]
      .map(({ key, all, valueBytes }) => ({ key, writes: all, bytes: all * valueBytes }))
      .filter(({ writes }) => writes > 0)
      .toSorted((a, b) => b.bytes - a.bytes),
    reclaimable: Math.round(free + removable + Math.max(0, perhapsRemovable)),
    sampledReclaimable: Math.round(free + removable),
  };
}

/** Converts the size of a value to what it takes in the file. */
type ToFileBytes = (valueBytes: number) => number;

function estimateGroups({ counts, past, sample }: Evidence, toFileBytes: ToFileBytes) {
  return [...new Set([...counts.keys(), ...sample.groups.keys()])].map((group) => {
    const count = counts.get(group) ?? 0;
    const figures = findFigures(past, group);
    const {
      newSizes = [],
      newKeys: represented = 0,
      isComplete = false,
      deleted = addUp([]),
    } = sample.groups.get(group) ?? {};
    const oldKeys = Math.min(count, figures?.keys ?? 0);
    const newKeys = count - oldKeys;
    const measured =
      newSizes.length > 0
        ? extrapolate(newSizes.map(toFileBytes), Math.min(newKeys, represented))
        : undefined;
    const usual =
      figures ?? (measured === undefined ? (findFigures(past, OTHER) ?? past?.usage?.total) : undefined);
    const mean = usual ? toFileBytes(getMeanBytes(usual)) : (measured ?? count) / Math.max(1, count);
    // The first keys of a long list may be unlike the others.
    const added = measured !== undefined && isComplete ? measured : Math.max(measured ?? 0, newKeys * mean);
    const isShrinking = deleted.all > 0 && count < SHRUNK_SHARE * (figures?.keys ?? 0);
    return { group, isShrinking, known: oldKeys * mean, added, deleted: multiply(deleted, mean) };
  });
}

/** @param room the space that nothing else explains */
function estimateOverwritten(
  { sample, revisions }: Evidence,
  toFileBytes: ToFileBytes,
  room: number,
): History {
  const toBytes = (one: SampledHistory): History => multiply(one, toFileBytes(one.valueBytes));
  const byGroup = [...sample.groups.values()].map(({ histories, rewrittenKeys }) => {
    const estimate = (part: keyof History): number =>
      extrapolate(
        histories.map((one) => toBytes(one)[part]),
        rewrittenKeys,
      );
    return { all: estimate('all'), removable: estimate('removable') };
  });
  const sampled = addUp([...sample.busiest.map(toBytes), ...byGroup]);

  // The sample can miss many busy keys in a long list. The latest writes then account for the room.
  const getWritten = (since: number): number => sample.bytesPerRevision * (revisions.revision - since);
  const missed = Math.max(0, Math.min(room, getWritten(revisions.compactRevision)) - sampled.all);
  const removable = Math.max(
    (missed * sampled.removable) / Math.max(1, sampled.all),
    missed - getWritten(revisions.target),
  );
  return addUp([sampled, { all: missed, removable }]);
}

/** Predicts the history that a run keeps from the last backup. No sample shows keys that were created and deleted again. */
function predictKept({ past, status, revisions }: Evidence, window: number): number {
  const { usage, inUse = 0, revision = Infinity } = past ?? {};
  if (usage === undefined) return 0;
  const bytes = inUse - (usage.leases?.bytes ?? 0);
  const history = (bytes * usage.total.historyBytes) / Math.max(1, getTotalBytes(usage.total));
  // If all kept revisions are newer than the backup, they take no more than what was added to its live data.
  const limit = revisions.target >= revision ? Math.max(0, status.dbSizeInUse - inUse) + history : Infinity;
  return Math.min(limit, (window * bytes) / Math.max(1, usage.total.revisions));
}

const PAGE_BYTES = 4096;
const EMPTY_FILE_BYTES = 8 * PAGE_BYTES;
/** About what a revision takes besides its value: its key, its numbers, and its entry in a page. */
const ENTRY_BYTES = 100;
const USUAL_OVERHEAD = 0.3;

/** The unused space in pages grows with a value only up to the size of a page. */
const getOverheadBase = (valueBytes: number): number => Math.min(PAGE_BYTES, valueBytes + ENTRY_BYTES);

/** Takes the overhead of a value from the last backup. */
function calibrate(past: PastBackup | undefined): ToFileBytes {
  const { usage, inUse } = past ?? {};
  let overhead = USUAL_OVERHEAD;
  if (usage && inUse && usage.total.revisions > 0) {
    const bases = listGroups(usage).map((group) => group.revisions * getOverheadBase(getMeanBytes(group)));
    const extra = inUse - EMPTY_FILE_BYTES - (usage.leases?.bytes ?? 0) - getTotalBytes(usage.total);
    overhead = Math.max(0, extra) / Math.max(1, sum(bases));
  }
  return (valueBytes) => valueBytes + overhead * getOverheadBase(valueBytes);
}

/** Estimates the sum of `count` items from a sample. Its largest item counts once, so that an exception does not stand for all. */
function extrapolate(sample: readonly number[], count: number): number {
  const [largest = 0, ...others] = sample.toSorted((a, b) => b - a);
  return count < 1 ? 0 : largest + (sum(others) / Math.max(1, others.length)) * (count - 1);
}

export const findFigures = (past: PastBackup | undefined, group: string): UsageFigures | undefined =>
  past?.usage && listGroups(past.usage).find(({ resource }) => resource === group);

/** The mean size of a value that exists or, if none does, of an earlier one. */
export const getMeanBytes = ({ keys, revisions, liveBytes, historyBytes }: UsageFigures): number =>
  keys > 0 ? liveBytes / keys : historyBytes / Math.max(1, revisions);

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

const addUp = (parts: readonly History[]): History => ({
  all: sum(parts.map(({ all }) => all)),
  removable: sum(parts.map(({ removable }) => removable)),
});

const multiply = ({ all, removable }: History, factor: number): History => ({
  all: all * factor,
  removable: removable * factor,
});
