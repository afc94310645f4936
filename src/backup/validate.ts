import { Failure, formatError, isFailure, toDiagnostic } from '../errors.ts';
import type { Lineage } from '../etcd/restore-keys.ts';
import { isStoreError, type Store } from '../storage/store.ts';
import { DEFAULT_CONCURRENCY, mapConcurrently } from '../util/async.ts';
import type { Parsed } from '../util/schema.ts';
import { type CatalogEntry, explainIncomplete, hasLossHold, toManifestName } from './catalog.ts';
import { disprovesLineage, isInherited, isStray, type Origin } from './lineage.ts';
import { type Manifest, parseManifest, parseSummary } from './manifest.ts';

// Reads and validates manifests for everything that counts, lists, fetches or deletes backups. A backup needs a valid
// manifest that agrees with its name, its cluster and the size of its data file.

/** A cluster's directory in a store, and the cluster whose backups are expected there. */
export interface Repository {
  store: Store;
  /** The cluster name that the manifests must have. */
  cluster: string;
  /** The cluster ID that the manifests must have; undefined accepts any. */
  clusterId?: string | undefined;
  /** Also accepts the backups that the cluster has inherited by a restore. */
  lineage?: Lineage | undefined;
}

/** The repository of a cluster whose ID is known. */
export type OwnRepository = Repository & { clusterId: string };

/** Why something is not a backup. `other-id`: it is a good one, but of a cluster with another ID. `archived`: unknown. */
type Fault = 'incomplete' | 'unusable' | 'disagrees' | 'other-id' | 'archived' | 'ahead';

/** What is known of a backup whose data file was not read. */
export type ValidatedBackup = {
  entry: CatalogEntry;
  /** The store's error if the manifest is archived. `manifest` is then only its summary, which is not enough to read the backup. */
  archived?: Failure | undefined;
} & (
  | { ok: true; manifest: Manifest }
  | {
      ok: false;
      fault: Fault;
      /** The reason, for people. */
      problem: string;
      /** Set if the store did not deliver the manifest, which may be intact. */
      storeError?: Failure | undefined;
      /** The manifest, if it can be read. It may belong to another backup. */
      manifest?: Manifest;
    }
);
type GoodBackup = Extract<ValidatedBackup, { ok: true }>;
export type BadBackup = Extract<ValidatedBackup, { ok: false }>;

/** Validates one backup. A problem is returned instead of thrown, because it does not affect other backups. */
export async function validateBackup(repository: Repository, entry: CatalogEntry): Promise<ValidatedBackup> {
  const problem = explainIncomplete(entry);
  return problem === undefined
    ? validateManifest(repository, entry)
    : { entry, ok: false, fault: 'incomplete', problem };
}

/** Like `validateBackup`, but the data file may be missing. The manifest still shows whose backup it was. */
export async function validateManifest(
  repository: Repository,
  entry: CatalogEntry,
): Promise<ValidatedBackup> {
  const { archived, storeError, ...read } = await loadManifest(repository, entry);
  if (!read.ok && archived) return { entry, ok: false, fault: 'archived', problem: read.problem, archived };
  if (!read.ok) {
    const problem = `its manifest cannot be used: ${read.problem}`;
    return { entry, ok: false, fault: 'unusable', problem, ...(storeError && { storeError }) };
  }
  const disagreement = findDisagreement(read.value, entry, repository);
  return disagreement === undefined
    ? { entry, ok: true, manifest: read.value, ...(archived && { archived }) }
    : { entry, ok: false, ...disagreement, manifest: read.value };
}

export const LOSS_HOLD_REASON = 'last backup before a suspected data loss';

/**
 * Why retention keeps a backup whatever its age. Undefined if it is not held, or was released.
 * @param lossHolds the backups that `decideLosses` holds. The store may not have the files of those holds yet
 */
export function getHoldReason(
  { hold }: Pick<Manifest, 'hold'>,
  entry: CatalogEntry,
  lossHolds: readonly string[] = [],
): string | undefined {
  const reasons = [
    ...(hold !== undefined && !entry.isReleased ? [hold] : []),
    ...(hasLossHold(entry) || lossHolds.includes(entry.name) ? [LOSS_HOLD_REASON] : []),
  ];
  return reasons.length > 0 ? reasons.join('; ') : undefined;
}

async function loadManifest(
  { store }: Repository,
  { name }: CatalogEntry,
): Promise<Parsed<Manifest> & Pick<BadBackup, 'archived' | 'storeError'>> {
  try {
    const text = await store.readText(toManifestName(name));
    return text === undefined ? { ok: false, problem: 'it is gone' } : parseManifest(text);
  } catch (error) {
    if (!isFailure(error, 'backup')) throw error;
    if (isStoreError(error, 'too-large')) return { ok: false, problem: error.message };
    if (!isStoreError(error, 'archived')) return { ok: false, problem: error.message, storeError: error };
    return { ...(await readSummary(store, name, error)), archived: error };
  }
}

async function readSummary(store: Store, name: string, archived: Failure): Promise<Parsed<Manifest>> {
  let why = 'has no summary in its metadata';
  try {
    const summary = (await store.readArchiveState?.(toManifestName(name)))?.summary;
    const parsed = summary === undefined ? undefined : parseSummary(summary);
    if (parsed?.ok) return parsed;
  } catch (error) {
    if (!isFailure(error, 'backup')) throw error;
    why = `its metadata cannot be read (${formatError(error)})`;
  }
  const unknown = "so retention keeps the backup: it may be held, or another cluster's";
  return { ok: false, problem: `its manifest is archived and ${why}, ${unknown}; ${archived.message}` };
}

/** Validates backups in this order, a few at a time. If the caller stops iterating, the rest is not read. */
export async function* validateInOrder(
  repository: Repository,
  entries: readonly CatalogEntry[],
): AsyncGenerator<ValidatedBackup, void> {
  for (let at = 0; at < entries.length; at += DEFAULT_CONCURRENCY) {
    const next = entries.slice(at, at + DEFAULT_CONCURRENCY);
    yield* await mapConcurrently(next, DEFAULT_CONCURRENCY, (entry) => validateBackup(repository, entry));
  }
}

/**
 * Like `validateInOrder`, for a search of the newest good backup. That is usually the first one, so the first is read alone.
 * A backup that is dated after `now` is not good: it would be the newest one until that time has come.
 * @param entries newest first
 */
export async function* validateNewestFirst(
  repository: Repository,
  entries: readonly CatalogEntry[],
  now: number,
): AsyncGenerator<ValidatedBackup, void> {
  const ahead = entries.filter((entry) => isAhead(entry, now));
  yield* ahead.map(rejectAhead);
  const dated = entries.slice(ahead.length);
  for (const batch of [
    dated.slice(0, 1),
    dated.slice(1, DEFAULT_CONCURRENCY),
    dated.slice(DEFAULT_CONCURRENCY),
  ])
    for await (const one of validateInOrder(repository, batch))
      yield one.ok && isAhead({ at: new Date(one.manifest.finishedAt) }, now) ? rejectAhead(one.entry) : one;
}

const rejectAhead = (entry: CatalogEntry): BadBackup => ({
  entry,
  ok: false,
  fault: 'ahead',
  problem: AHEAD,
});

/** Like `validateBackup`, but returns the manifest. @throws Failure `backup` with the problem */
export async function readManifest(repository: Repository, entry: CatalogEntry): Promise<Manifest> {
  const validated = await validateBackup(repository, entry);
  if (validated.archived !== undefined) throw validated.archived;
  if (validated.ok) return validated.manifest;
  throw new Failure('backup', toDiagnostic(validated.storeError, 'backup-damaged').code, validated.problem);
}

/** Compares a manifest with the name and the size in the listing. Undefined if all agrees. */
function findDisagreement(
  manifest: Manifest,
  entry: CatalogEntry,
  expected: Repository,
): Pick<BadBackup, 'fault' | 'problem'> | undefined {
  const problem =
    findNameProblem(manifest, entry) ??
    (manifest.cluster.name === expected.cluster ? undefined : describeOtherCluster(manifest, expected)) ??
    findSizeProblem(manifest, entry);
  if (problem !== undefined) return { fault: 'disagrees', problem };
  const { id } = manifest.cluster;
  if (expected.clusterId === undefined || expected.clusterId === id) return undefined;
  if (isInherited(entry, id, expected.lineage)) return undefined;
  const stray = isStray(entry, id, expected.lineage) ? describeStray(id) : undefined;
  return { fault: 'other-id', problem: stray ?? describeOtherCluster(manifest, expected) };
}

const describeStray = (id: string): string =>
  `the cluster ${id} took it after a restore had replaced that cluster. If you do not need it, run etcd-upkeep ` +
  'delete NAME (for a copy, add --store copy)';

function findNameProblem(
  manifest: Manifest,
  { name, at, revision, compression, encrypted }: CatalogEntry,
): string | undefined {
  if (manifest.name !== name) return `its manifest belongs to ${manifest.name}`;
  const isEncrypted = manifest.encryption.recipients.length > 0;
  const comparisons: [what: string, byName: string, byManifest: string][] = [
    ['time', formatToSecond(at), formatToSecond(new Date(manifest.startedAt))],
    ['revision', String(revision), String(manifest.revision)],
    ['compression', compression, manifest.compression],
    ['encryption', encrypted ? 'yes' : 'no', isEncrypted ? 'yes' : 'no'],
  ];
  const differing = comparisons.find(([, byName, byManifest]) => byName !== byManifest);
  if (differing === undefined) return undefined;
  const [what, byName, byManifest] = differing;
  return `its name says ${what} ${byName}, its manifest ${byManifest}: it was renamed, or one of the two was changed`;
}

/** Formats a time without fractions of a second, as in a backup's name. */
const formatToSecond = (at: Date): string => at.toISOString().replace(/\.\d+/, '');

function describeOtherCluster({ cluster }: Manifest, { cluster: name, clusterId }: Repository): string {
  if (clusterId === undefined) return `it is a backup of the cluster ${cluster.name}, not of ${name}`;
  return `it is a backup of the cluster ${cluster.name} (${cluster.id}), not of ${name} (${clusterId})`;
}

function findSizeProblem({ stored }: Manifest, { storedSize }: CatalogEntry): string | undefined {
  if (storedSize === undefined || storedSize === stored.size) return undefined;
  return `it has ${storedSize} bytes, but its manifest says ${stored.size}: it was truncated or replaced`;
}

/** How far this machine's clock may be behind that of the one that made a backup. */
const CLOCK_TOLERANCE_MS = 10 * 60_000;
/** This many of the newest good backups show whether a directory belongs to one cluster. */
const MAX_GOOD = 50;
/** A directory full of files that only look like backups must not make the search endless. */
const MAX_READ = 1000;

/** A backup that is newer than the one that was chosen, and why it was not chosen. */
export interface SkippedBackup {
  name: string;
  problem: string;
  /** Whether it may be the latest one: its manifest is archived, and nothing is known of it. */
  isArchived?: true;
}

/** Successive backups with the same cluster ID. */
export interface BackupSeries {
  clusterId: string;
  /** The name of the newest backup in the series. */
  newest: string;
  /** Set if a restore had replaced the cluster before that backup, and the successor has the newest backup of all. */
  isStray?: true;
}

type Latest =
  | {
      kind: 'found';
      entry: CatalogEntry;
      passedOver: SkippedBackup[];
      /** The series, newest first. There is more than one if the cluster was recreated. */
      series: BackupSeries[];
    }
  /** Two clusters use one name: none of their backups is the latest. */
  | { kind: 'several-clusters'; newest: BackupSeries[] }
  /** `unread`: how many more there are, which were not validated. */
  | { kind: 'none'; passedOver: SkippedBackup[]; unread: number };

/**
 * Finds the newest good backup that is not dated after `now` (milliseconds since 1970).
 * @param entries newest first
 * @param before a time limit instead of `now`. A name has only whole seconds, so the manifest decides
 */
export async function findLatest(
  repository: Repository,
  entries: readonly CatalogEntry[],
  now: number,
  before?: Date,
): Promise<Latest> {
  const passedOver: SkippedBackup[] = [];
  const good: GoodBackup[] = [];
  let [unread, read] = [entries.length, 0];
  for await (const one of validateNewestFirst(repository, entries, before ? Infinity : now)) {
    unread -= 1;
    if (before && one.ok && new Date(one.manifest.startedAt) >= before) continue;
    if (one.ok || (one.fault !== 'incomplete' && one.fault !== 'ahead')) read += 1; // the others cost no request
    if (one.ok) good.push(one);
    else if (good.length === 0)
      passedOver.push({
        name: one.entry.name,
        problem: one.problem,
        ...(one.fault === 'archived' && { isArchived: true }),
      });
    if (good.length >= MAX_GOOD || read >= MAX_READ) break;
  }
  const [first] = good;
  if (first === undefined) return { kind: 'none', passedOver, unread };
  const series = groupIntoSeries(good);
  const newest = findRivals(series);
  if (newest.length > 0) return { kind: 'several-clusters', newest };
  return { kind: 'found', entry: first.entry, passedOver, series };
}

/** Whether a backup is dated after `now`, by more than clocks may differ. */
export const isAhead = ({ at }: Pick<CatalogEntry, 'at'>, now: number): boolean =>
  at.getTime() > now + CLOCK_TOLERANCE_MS;

/** The reason for skipping a backup that is dated in the future. */
export const AHEAD = 'it is dated in the future: a clock or its name is wrong';

/**
 * Groups successive backups with the same cluster ID, newest first. Inherited backups count for the ID that inherited them. The
 * stray backups of a predecessor that is gone are left out.
 */
export function groupIntoSeries(
  good: readonly {
    entry: Pick<CatalogEntry, 'name' | 'at'>;
    manifest: Origin & Pick<Manifest, 'lineage'>;
  }[],
): BackupSeries[] {
  const [newest] = good;
  const series: BackupSeries[] = [];
  // The newest backup may lack the lineage: a restored etcd that starts empty gets its first ID again.
  const lineages = new Map<string, Lineage>();
  for (const { entry, manifest } of good) {
    const { cluster, lineage } = manifest;
    const isOfReplaced = isStray(entry, cluster.id, newest?.manifest.lineage);
    if (
      newest &&
      isOfReplaced &&
      !disprovesLineage(entry, manifest, newest.manifest.lineage, newest.entry.at)
    )
      continue;
    // After an undo, two restores have inherited the same backups. Counting those for the later one would look like taking turns.
    const id =
      [...lineages.values()].findLast((newer) => isInherited(entry, cluster.id, newer))?.clusterId ??
      cluster.id;
    if (lineage) lineages.set(lineage.restoredAt, { ...lineage, clusterId: id });
    if (series.at(-1)?.clusterId !== id)
      series.push({ clusterId: id, newest: entry.name, ...(isOfReplaced && { isStray: true }) });
  }
  return series;
}

/** Finds the newest series of each ID if the newest ID takes turns with others. A new ID has replaced them all, so it has no rivals. */
export const findRivals = (series: readonly BackupSeries[]): BackupSeries[] =>
  series.slice(1).some(({ clusterId }) => clusterId === series[0]?.clusterId) ? findNewestSeries(series) : [];

/** Finds the newest series of each cluster ID. */
export function findNewestSeries(series: readonly BackupSeries[]): BackupSeries[] {
  const byId = new Map<string, BackupSeries>();
  for (const one of series) if (!byId.has(one.clusterId)) byId.set(one.clusterId, one);
  return [...byId.values()];
}
