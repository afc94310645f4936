import {
  computeForecast,
  explainRestart,
  type Forecast,
  FORECAST_RUNS,
  type PastManifest,
  readRecentManifests,
  selectForForecast,
  type SkippedManifest,
  toClusterState,
  toPastRun,
} from '../backup/forecast.ts';
import {
  getTotalBytes,
  listGroups,
  OTHER,
  sumFigures,
  type UsageFigures,
  type UsageSummary,
} from '../bolt/usage/usage.ts';
import { DAY_MS, HOUR_MS } from '../util/async.ts';
import { isComplete } from '../backup/catalog.ts';
import { Failure } from '../errors.ts';
import type { ListedRepository } from '../repository/open.ts';

/** A run, from the manifest of its backup. `history -o json` prints it. What is not known is left out. */
export interface HistoryRun {
  name: string;
  /** The start of the backup, in RFC 3339 and UTC. */
  time: string;
  revision: number;
  /** The revisions since the previous run. Omitted after a `restart`. */
  revisionsSince?: number;
  /** The revisions per day since the previous run or, if that is too recent, since one about an hour earlier. */
  revisionsPerDay?: number;
  keys: number;
  /** The size of the database file, which the quota limits. */
  rawBytes: number;
  inUseBytes?: number;
  quotaBytes?: number;
  storedBytes: number;
  /** What fills the database. */
  usage?: UsageSummary;
  /** The time from the start of the backup until it was verified. */
  seconds?: number;
  /** `rawBytes` divided by `seconds`. */
  bytesPerSecond?: number;
  /** What was wrong with the cluster. */
  problems: readonly string[];
  /** The days since the previous run, if that interval is longer than usual. */
  gapDays?: number;
  /** Why this run does not continue the history of the previous run. */
  restart?: string;
  /** What is wrong with the run's time. */
  clock?: string;
  /** Set if the run is dated in the future, so that its order among the others is unknown. */
  future?: true;
}

/** The shortest gap. Daily runs can be up to two hours late: once a year the clock changes. */
const MIN_GAP_MS = 26 * HOUR_MS;
/** A gap is longer than the usual interval by this factor. */
const GAP_RATIO = 1.5;
/** How many intervals on each side show what is usual. */
const INTERVALS_AROUND = 3;
/** The longest plausible backup. A longer duration means that the clock was changed. */
const MAX_SECONDS = 24 * 60 * 60;

/**
 * Converts manifests to runs, oldest first. Runs dated in the future come last.
 * @param now milliseconds since 1970
 */
export function toHistoryRuns(manifests: readonly PastManifest[], now: number): HistoryRun[] {
  const sorted = manifests.toSorted((a, b) => getStartTime(a) - getStartTime(b) || a.revision - b.revision);
  const past = sorted.filter((manifest) => getStartTime(manifest) <= now);
  const intervals = past
    .slice(1)
    .map((manifest, index) => getStartTime(manifest) - getStartTime(past[index] ?? manifest));
  return [
    ...past.map((manifest, index) => ({
      ...toHistoryRun(manifest),
      ...findGap(past, intervals, index),
      ...compareWithEarlier(manifest, past.slice(0, index)),
    })),
    ...sorted.slice(past.length).map((manifest) => ({
      ...toHistoryRun(manifest),
      clock: 'dated in the future: a clock was wrong',
      future: true as const,
    })),
  ];
}

const getStartTime = ({ startedAt }: PastManifest): number => Date.parse(startedAt);

function toHistoryRun(manifest: PastManifest): HistoryRun {
  const { name, startedAt, revision, keys, raw, stored, database, usage, problems } = manifest;
  const seconds = (Date.parse(manifest.finishedAt) - getStartTime(manifest)) / 1000;
  const isPlausible = seconds >= 0 && seconds <= MAX_SECONDS;
  return {
    name,
    time: startedAt,
    revision,
    keys,
    rawBytes: raw.size,
    ...(database && { inUseBytes: database.inUse }),
    ...(database?.quota !== undefined && { quotaBytes: database.quota }),
    storedBytes: stored.size,
    ...(usage && { usage }),
    ...(isPlausible && { seconds }),
    ...(isPlausible && seconds > 0 && { bytesPerSecond: Math.round(raw.size / seconds) }),
    problems,
    ...(!isPlausible && { clock: 'the clock was changed during the backup' }),
  };
}

/** Hourly backups are a little more or less than an hour apart. A shorter time says little about a day. */
const MIN_RATE_MS = 0.75 * HOUR_MS;
const MAX_LOOK_BACK_MS = 2 * HOUR_MS;

/** Compares a run with the earlier ones, which are sorted by time. */
function compareWithEarlier(run: PastManifest, earlier: readonly PastManifest[]): Partial<HistoryRun> {
  const before = earlier.at(-1);
  if (before === undefined) return {};
  const findRestart = (from: PastManifest) => explainRestart(toClusterState(from), toClusterState(run));
  const restart = findRestart(before);
  if (restart !== undefined) return { restart };
  const revisionsSince = run.revision - before.revision;
  const getAge = (from: PastManifest): number => getStartTime(run) - getStartTime(from);
  const base = earlier.findLast((from) => getAge(from) >= MIN_RATE_MS);
  if (base === undefined || (base !== before && (getAge(base) > MAX_LOOK_BACK_MS || findRestart(base))))
    return { revisionsSince };
  return {
    revisionsSince,
    revisionsPerDay: Math.round(((run.revision - base.revision) / getAge(base)) * DAY_MS),
  };
}

/** With no more backups than this, retention has probably not deleted any. */
const MIN_BEFORE_PRUNING = 7;
/** Longer than any month. */
const MONTH_MS = 32 * DAY_MS;

/** Reports the interval before a run if backups are missing in it. */
function findGap(
  runs: readonly PastManifest[],
  intervals: readonly number[],
  index: number,
): Partial<HistoryRun> {
  const [before, interval] = [runs[index - 1], intervals[index - 1]];
  const usual = computeUsualInterval(intervals, index - 1);
  if (before === undefined || interval === undefined || usual === undefined) return {};
  if (interval <= Math.max(MIN_GAP_MS, usual * GAP_RATIO)) return {};
  // Retention thins out the oldest backups, and may keep the very first one in addition.
  if (index === 1 && runs.length > MIN_BEFORE_PRUNING && interval < MONTH_MS) return {};
  if (isKeptForDays(runs, index) && (intervals.at(-1) ?? Infinity) < DAY_MS / 2) return {};
  const isAmongOldest = intervals.slice(1, Math.max(1, index - 1)).every((earlier) => earlier > MIN_GAP_MS);
  const ends = [getStartTime(before), getStartTime(before) + interval];
  if (isAmongOldest && ends.some((time) => isKeptForPeriod(time, interval))) return {};
  return { gapDays: Math.round((interval / DAY_MS) * 10) / 10 };
}

/**
 * Whether a backup is the only one of its day, and follows one of the day before. After a switch to frequent backups, the daily
 * rule keeps a late one instead of the nightly one.
 */
function isKeptForDays(runs: readonly PastManifest[], index: number): boolean {
  const [before, own, next = Infinity] = runs
    .slice(index - 1, index + 2)
    .map((run) => Math.floor(getStartTime(run) / DAY_MS));
  return before !== undefined && own === before + 1 && next > own;
}

/** Whether a backup looks like a weekly or a monthly one: it is from the period's last day, and the interval fits into it. */
const isKeptForPeriod = (time: number, interval: number): boolean =>
  (new Date(time).getUTCDay() === 0 && interval < 8 * DAY_MS) ||
  (new Date(time + DAY_MS).getUTCDate() === 1 && interval < MONTH_MS);

/**
 * Returns the longer of the median intervals before and after an index. Older backups are pruned, for example to
 * one a week, and then a week is usual on one side. Undefined if there are no other intervals.
 */
function computeUsualInterval(intervals: readonly number[], index: number): number | undefined {
  const before = computeUpperMedian(
    intervals.slice(Math.max(0, index - INTERVALS_AROUND), Math.max(0, index)),
  );
  const after = computeUpperMedian(intervals.slice(index + 1, index + 1 + INTERVALS_AROUND));
  return before === undefined ? after : Math.max(before, after ?? 0);
}

/** Returns the median, or the greater of the middle two if the number of values is even; undefined if there are none. */
export function computeUpperMedian(values: readonly number[]): number | undefined {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)];
}

/** Lists the remarks on a run. */
export function listNotes({ gapDays, restart, clock, problems }: HistoryRun): string[] {
  return [
    ...(gapDays === undefined ? [] : [`no backup for ${gapDays} days`]),
    ...(restart === undefined ? [] : [restart]),
    ...(clock === undefined ? [] : [clock]),
    ...problems,
  ];
}

/** The bytes of one resource in each run; undefined for a run whose manifest has no usage. */
export interface ResourceSizes {
  resource: string;
  live: readonly (number | undefined)[];
  history: readonly (number | undefined)[];
}

/**
 * Computes the sizes of the resources that were largest in any run, and the sum of all others. Empty without usage data.
 * @param named the maximum number of resources that are listed separately
 */
export function computeResourceSizes(runs: readonly HistoryRun[], named: number): ResourceSizes[] {
  const maxBytes = new Map<string, number>();
  for (const { resource, ...figures } of runs.flatMap(({ usage }) => (usage ? listGroups(usage) : [])))
    maxBytes.set(resource, Math.max(maxBytes.get(resource) ?? 0, getTotalBytes(figures)));
  maxBytes.delete(OTHER);
  const chosen = [...maxBytes]
    .toSorted(([, a], [, b]) => b - a)
    .slice(0, named)
    .map(([resource]) => resource);
  const sizes = chosen.map((resource) => sumResources(runs, resource, (name) => name === resource));
  const others = sumResources(runs, OTHER, (name) => !chosen.includes(name));
  const isAny = [...others.live, ...others.history].some((bytes = 0) => bytes > 0);
  return isAny ? [...sizes, others] : sizes;
}

function sumResources(
  runs: readonly HistoryRun[],
  resource: string,
  isIncluded: (resource: string) => boolean,
): ResourceSizes {
  const sumBy = (pick: (figures: UsageFigures) => number) =>
    runs.map(
      ({ usage }) =>
        usage &&
        listGroups(usage).reduce((sum, each) => sum + (isIncluded(each.resource) ? pick(each) : 0), 0),
    );
  return {
    resource,
    live: sumBy(({ liveBytes }) => liveBytes),
    history: sumBy(({ historyBytes }) => historyBytes),
  };
}

/**
 * Finds the largest resource or prefix of the newest run with usage data, and its growth since the last restart. Undefined
 * without usage data.
 */
export function findLargestResource(runs: readonly HistoryRun[]): LargestResource | undefined {
  const at = runs.findLastIndex(({ usage, future }) => usage !== undefined && !future);
  const newest = runs[at];
  if (newest?.usage === undefined) return undefined;
  const [largest] = listGroups(newest.usage)
    .filter(({ resource }) => resource !== OTHER)
    .toSorted((a, b) => getTotalBytes(b) - getTotalBytes(a));
  if (largest === undefined) return undefined;
  const { resource, historyBytes } = largest;
  const prefixes = newest.usage.prefixes?.map(({ prefix }) => prefix) ?? [];
  const isPrefix = prefixes.includes(resource);
  const found = { resource, bytes: getTotalBytes(largest), historyBytes, ...(isPrefix && { isPrefix }) };
  const since = runs.findLastIndex(({ restart }, index) => index <= at && restart !== undefined);
  // The manifests of earlier versions have no prefixes.
  const from = runs.findIndex(({ usage }, index) => index >= since && (isPrefix ? usage?.prefixes : usage));
  const first = runs[from];
  if (from === at || first?.usage === undefined) return found;
  // An earlier backup may list a prefix in parts.
  const isPart = (name: string): boolean =>
    isPrefix &&
    name.startsWith(resource) &&
    !prefixes.some((one) => one.length > resource.length && name.startsWith(one));
  const then = sumFigures(
    listGroups(first.usage).filter((each) => each.resource === resource || isPart(each.resource)),
  );
  const ms = Date.parse(newest.time) - Date.parse(first.time);
  // History rises during the day and falls with each compaction, so it compares only at the same time of day.
  const growth: Growth =
    Math.abs(ms - Math.round(ms / DAY_MS) * DAY_MS) <= SAME_TIME_OF_DAY_MS
      ? { bytes: found.bytes - getTotalBytes(then), runs: at - from }
      : { liveBytes: largest.liveBytes - then.liveBytes, seconds: ms / 1000 };
  return { ...found, growth };
}

interface LargestResource {
  resource: string;
  isPrefix?: boolean;
  bytes: number;
  historyBytes: number;
  growth?: Growth;
}

type Growth = { bytes: number; runs: number } | { liveBytes: number; seconds: number };

const SAME_TIME_OF_DAY_MS = 10 * 60_000;

/** The maximum number of runs that are read. Each costs a request to the store. */
export const MAX_RUNS = 400;

/** The history of a database, as `-o json` prints it. */
export interface History {
  /** The location of the store. */
  store: string;
  cluster: string;
  /** Set if the store is on this node's disk, so that other nodes may have more backups. */
  node?: string;
  /** The requested runs, oldest first. Runs dated in the future come last. */
  runs: readonly HistoryRun[];
  /** The number of complete backups in the store. */
  backups: number;
  leftOut: readonly SkippedManifest[];
  forecast: Forecast;
  /** The quota at the newest run. The forecast uses it. */
  quotaBytes?: number;
}

/**
 * Reads the manifests of the newest backups.
 * @param last the maximum number of runs to return
 * @param now milliseconds since 1970
 * @returns the history, or the reason why there is none
 * @throws Failure `backup` if no manifest can be used
 */
export async function readHistory(
  repository: ListedRepository,
  last: number,
  now: number,
  node?: string,
): Promise<History | string> {
  const { cluster, entries } = repository;
  const store = repository.store.location;
  const complete = entries.filter(isComplete);
  if (complete.length === 0) return `there is no complete backup in ${store}`;
  // One more than is shown, because the first is compared with it. And those that a run's own forecast reads.
  const maxManifests = Math.min(MAX_RUNS, last + 1 + FORECAST_RUNS);
  const { backups, leftOut } = await readRecentManifests(
    repository,
    selectForForecast(complete, last + 1),
    maxManifests,
  );
  const manifests = backups.map(({ manifest }) => manifest);
  const [first] = leftOut;
  if (manifests.length === 0 && first !== undefined)
    throw new Failure(
      'backup',
      'backup-damaged',
      `no manifest in ${store} can be used: ${first.name}: ${first.problem}`,
    );
  const runs = toHistoryRuns(manifests, now);
  const quota = runs.findLast(({ future }) => !future)?.quotaBytes;
  return {
    store,
    cluster,
    ...(node && { node }),
    runs: runs.slice(-last),
    backups: complete.length,
    leftOut,
    forecast: computeForecast(manifests.flatMap(toPastRun), quota, now),
    ...(quota !== undefined && { quotaBytes: quota }),
  };
}
