import type { CatalogEntry } from './catalog.ts';
import { validateInOrder, type Repository } from './validate.ts';
import type { Manifest } from './manifest.ts';
import { summarizeUsage, type UsageSummary } from '../bolt/usage/usage.ts';
import { DAY_MS, HOUR_MS } from '../util/async.ts';

/** A manifest without its longest lists, so that hundreds fit into memory. */
export type PastManifest = Omit<Manifest, 'usage'> & { usage?: UsageSummary };

export interface PastBackup {
  entry: CatalogEntry;
  manifest: PastManifest;
}

/** A backup whose manifest cannot be used. */
export interface SkippedManifest {
  name: string;
  problem: string;
}

/** The maximum number of unusable manifests that are read. */
const MAX_LEFT_OUT = 100;

/**
 * Reads the manifests of the newest backups, at most `maxBackups`. An unusable one is left out, and the next one is read.
 * @param entries newest first
 * @returns the backups, newest first, and in `unread` how many entries were not read
 */
export async function readRecentManifests(
  repository: Repository,
  entries: readonly CatalogEntry[],
  maxBackups: number,
) {
  const backups: PastBackup[] = [];
  const leftOut: SkippedManifest[] = [];
  for await (const validated of validateInOrder(repository, entries)) {
    if (validated.ok) backups.push({ entry: validated.entry, manifest: toPastManifest(validated.manifest) });
    else leftOut.push({ name: validated.entry.name, problem: validated.problem });
    if (backups.length === maxBackups || leftOut.length === MAX_LEFT_OUT) break;
  }
  return { backups, leftOut, unread: entries.length - backups.length - leftOut.length };
}

function toPastManifest({ usage, ...rest }: Manifest): PastManifest {
  if (usage === undefined) return rest;
  return { ...rest, usage: summarizeUsage(usage) };
}

/** How many backups a forecast is based on. */
interface Basis {
  runs: number;
}

/** When the quota will be reached. */
export type Forecast = Basis &
  (
    | { kind: 'days'; days: number; bytesPerDay: number }
    | { kind: 'not-rising'; bytesPerDay: number }
    | { kind: 'unknown'; why: string }
  );

export function toManifestForecast(forecast: Forecast): Pick<Manifest, 'forecast'> {
  if (forecast.kind === 'unknown') return {};
  return { forecast: forecast.kind === 'days' ? { daysUntilFull: forecast.days } : {} };
}

/** The maximum number of backups that a forecast reads. Each costs a request to the store. */
export const FORECAST_RUNS = 60;

/**
 * Thins out frequent backups, so that `FORECAST_RUNS` of them reach back a month: the newest ones, then one a day.
 * @param entries newest first
 */
export function selectForForecast(entries: readonly CatalogEntry[], minNewest = 0): CatalogEntry[] {
  const newest = Math.max(minNewest, FORECAST_RUNS / 2);
  const isLastOfDay = ({ at }: CatalogEntry, index: number): boolean =>
    toDay(at.getTime()) !== toDay(entries[index - 1]?.at.getTime() ?? Infinity);
  return entries.filter(
    (entry, index) => entries.length <= FORECAST_RUNS || index < newest || isLastOfDay(entry, index),
  );
}

/** Fewer backups, or over fewer days, show chance rather than a trend. */
const MIN_RUNS = 5;
const MIN_DAYS = 3;
/** The pairs of three days. */
const MIN_SLOPES = 3;
/** Less than a day, so that the previous backup of a daily schedule does not count. */
const PEAK_MS = 23.5 * HOUR_MS;
/** Older backups say little about the next days. */
export const MAX_DAYS = 30;
/** A longer forecast would be a guess. */
const MAX_FORECAST_DAYS = 365;

/** The state of a cluster and its database at a backup. */
export interface PastRun extends ClusterState {
  /** The bytes of the database that are in use. */
  inUse: number;
}

/** What a forecast needs of a manifest. Empty for a manifest without the size in use. */
export function toPastRun(manifest: PastManifest): PastRun[] {
  const { database } = manifest;
  return database === undefined ? [] : [{ ...toClusterState(manifest), inUse: database.inUse }];
}

/**
 * Forecasts when the size in use reaches the quota. The slope is the median of those between all pairs of backups
 * (Theil-Sen), which a single outlier does not move. A surge in the last two days replaces it.
 * @param now milliseconds since 1970; backups dated later do not count
 */
export function computeForecast(
  runs: readonly PastRun[],
  quotaBytes: number | undefined,
  now: number,
): Forecast {
  const counted = selectSinceRestart(runs.filter(({ at }) => at <= now));
  const basis: Basis = { runs: counted.length };
  const first = counted[0];
  const last = counted.at(-1);
  const unknown = (why: string): Forecast => ({ kind: 'unknown', why, ...basis });
  if (quotaBytes === undefined) return unknown('the quota is unknown');
  if (first === undefined || last === undefined || basis.runs < MIN_RUNS)
    return unknown(`it needs ${MIN_RUNS} backups from the last ${MAX_DAYS} days, and has ${basis.runs}`);
  if (last.at - first.at < MIN_DAYS * DAY_MS) return unknown(`the backups cover less than ${MIN_DAYS} days`);
  const slopes = computeSlopes(selectDaily(counted));
  if (slopes.length < MIN_SLOPES) return unknown(`the backups are from fewer than ${MIN_DAYS} complete days`);
  // The daily peak reaches the quota first.
  const peak = Math.max(...counted.flatMap(({ at, inUse }) => (last.at - at < PEAK_MS ? inUse : [])));
  const surge = computeSurge(counted, quotaBytes);
  const bytesPerDay = Math.round(Math.max(computeMedian(slopes), surge ?? -Infinity));
  const rising = slopes.filter((slope) => slope > 0).length / slopes.length;
  const days = (quotaBytes - peak) / bytesPerDay;
  // It is a trend if most pairs agree on it.
  if (bytesPerDay <= 0 || (rising < 2 / 3 && surge === undefined) || days > MAX_FORECAST_DAYS)
    return { kind: 'not-rising', bytesPerDay, ...basis };
  return { kind: 'days', days: Math.max(0, Math.round(days * 10) / 10), bytesPerDay, ...basis };
}

/** A surge adds at least this part of the quota per day, and this many times the usual change. */
const SURGE = { usage: 0.01, factor: 4 };

/** The lower growth of the last two days, in bytes per day, if both stand out. One jump can be a single import. */
function computeSurge(oldestFirst: readonly PastRun[], quotaBytes: number): number | undefined {
  const steps: number[] = [];
  let later: PastRun | undefined;
  for (const run of oldestFirst.toReversed()) {
    if (later !== undefined && later.at - run.at < PEAK_MS) continue;
    if (later !== undefined) steps.push(...computeSlopes([run, later]));
    later = run;
  }
  const [last = 0, previous = 0, ...earlier] = steps;
  const growth = Math.min(last, previous);
  const usual = computeMedian(earlier.map(Math.abs));
  return growth >= Math.max(SURGE.usage * quotaBytes, SURGE.factor * usual) ? growth : undefined;
}

/** Selects the latest backups, oldest first, back to a restart or to `MAX_DAYS`. */
function selectSinceRestart(runs: readonly PastRun[]): PastRun[] {
  const newestFirst = runs.toSorted((a, b) => b.at - a.at);
  const chosen: PastRun[] = [];
  for (const run of newestFirst) {
    const later = chosen.at(-1);
    const newest = chosen[0] ?? run;
    if (later !== undefined && explainRestart(run, later) !== undefined) break;
    if (newest.at - run.at > MAX_DAYS * DAY_MS) break;
    // Two backups of the same moment have no slope.
    if (later === undefined || run.at < later.at) chosen.push(run);
  }
  return chosen.toReversed();
}

const toDay = (ms: number): number => Math.floor(ms / DAY_MS);

/**
 * Selects the last backup of each day, which is the one that retention keeps. The size rises during a day and falls at the
 * compaction, so only backups from the same time of day show a trend.
 */
function selectDaily(oldestFirst: readonly PastRun[]): PastRun[] {
  const days = [...Map.groupBy(oldestFirst, ({ at }) => toDay(at)).values()];
  // With several backups a day, the last one of the newest day may still be to come.
  const complete = (days.at(-2)?.length ?? 0) > 1 ? days.slice(0, -1) : days;
  return complete.flatMap((day) => day.slice(-1));
}

/** Computes the growth between every two backups, in bytes per day. */
function computeSlopes(runs: readonly PastRun[]): number[] {
  return runs.flatMap((from, index) =>
    runs.slice(index + 1).map((to) => ((to.inUse - from.inUse) / (to.at - from.at)) * DAY_MS),
  );
}

/** Computes the median. For an even number of values, it is the mean of the middle two. */
function computeMedian(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length / 2;
  return ((sorted[Math.ceil(middle) - 1] ?? 0) + (sorted[Math.floor(middle)] ?? 0)) / 2;
}

/** The state of a cluster at a backup. */
interface ClusterState {
  clusterId: string;
  /** The time in milliseconds since 1970. */
  at: number;
  revision: number;
  raftTerm: number;
}

export const toClusterState = ({ cluster, startedAt, revision, raftTerm }: PastManifest): ClusterState => ({
  clusterId: cluster.id,
  at: Date.parse(startedAt),
  revision,
  raftTerm,
});

/** More than etcd can write. The restore in docs/restore.md adds 1000 for each second since 1970. */
const MAX_REVISIONS_PER_SECOND = 10_000;

/** Explains why a later backup does not continue the history of an earlier one; undefined if it does. */
export function explainRestart(before: ClusterState, after: ClusterState): string | undefined {
  const rise = after.revision - before.revision;
  if (after.clusterId !== before.clusterId)
    return `the cluster's ID changed from ${before.clusterId} to ${after.clusterId}: the cluster was restored or recreated`;
  if (rise < 0)
    return `the revision fell from ${before.revision} to ${after.revision}: the cluster was restored, or a clock was wrong`;
  if (after.raftTerm < before.raftTerm)
    return `the raft term fell from ${before.raftTerm} to ${after.raftTerm}: the cluster was restored, or a clock was wrong`;
  // One second more, because two backups can be of the same moment.
  if (rise > ((after.at - before.at) / 1000 + 1) * MAX_REVISIONS_PER_SECOND)
    return `the revision rose by ${rise}, faster than etcd can write: the cluster was restored with a raised revision`;
  return undefined;
}
