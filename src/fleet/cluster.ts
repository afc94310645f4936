import { type CatalogEntry, isComplete, listLossHolds, readCatalog } from '../backup/catalog.ts';
import {
  computeForecast,
  explainRestart,
  type Forecast,
  FORECAST_RUNS,
  MAX_DAYS,
  MIN_RUNS,
  type PastManifest,
  type PastRun,
  readRecentManifests,
  selectForForecast,
  toPastRun,
} from '../backup/forecast.ts';
import { findAgeLimitMs, findNewestBackup } from '../backup/freshness.ts';
import {
  type BadBackup,
  findNewestSeries,
  findRivals,
  groupIntoSeries,
  type Repository,
} from '../backup/validate.ts';
import { type Diagnostic, withCode } from '../errors.ts';
import { DAY_MS } from '../util/async.ts';
import { pluralize } from '../util/format.ts';

/** What the store shows of one cluster. Unknown values are left out. */
export interface ClusterFigures {
  /** The number of complete backups. Manifests that were not read count as valid. */
  backups: number;
  /** The size of all snapshots, including incomplete ones. */
  storedBytes: number;
  /** The newest complete backup. */
  newest?: { name: string; time: string };
  /** The age at which that backup is overdue. */
  maxAgeSeconds?: number;
  clusterId?: string;
  etcdVersion?: string;
  quotaBytes?: number;
  /** The size of the database file, divided by the quota. */
  quotaUsage?: number;
  /** With `days`, the quota is reached within a year, in `daysUntilFull`. */
  forecast?: Forecast['kind'];
  daysUntilFull?: number;
  /** Set if the forecast is based on two backups, instead of all that `history` reads. */
  estimated?: true;
  /** The backups that are held because data may have been lost after them, newest first; missing if there is none. */
  suspectedLosses?: { backup: string }[];
  warnings: Diagnostic[];
}

export interface Inspection {
  figures: ClusterFigures;
  /** Whether an estimate may mislead: the cluster was restored, shares its name, or has unusable manifests. */
  isIrregular: boolean;
}

interface Backup {
  entry: CatalogEntry;
  manifest: PastManifest;
}

/**
 * Lists a cluster's directory, and reads the manifest of its newest complete backup. For the forecast it reads the manifests
 * that `history` reads, or for an estimate only those at the ends of that period.
 * @param now milliseconds since 1970
 * @returns undefined if the directory has no backup files
 * @throws StoreError if the listing fails, or the store does not deliver the newest manifest
 */
export async function inspectCluster(
  repository: Repository,
  { now, isEstimate }: { now: number; isEstimate: boolean },
): Promise<Inspection | undefined> {
  const entries = await readCatalog(repository.store);
  if (entries.length === 0) return undefined;
  const { newest, skipped } = await findNewestBackup(repository, entries, now);
  const invalid = skipped.filter(({ entry, fault }) => isComplete(entry) && fault !== 'ahead').length;
  const complete = entries.filter(isComplete);
  const storedBytes = entries.reduce((sum, { storedSize = 0 }) => sum + storedSize, 0);
  const losses = listLossHolds(entries).map(({ name }) => ({ backup: name }));
  const warnings = describeSkipped(skipped);
  if (newest === undefined)
    return { figures: { backups: complete.length - invalid, storedBytes, warnings }, isIrregular: false };

  const older = selectForForecast(complete.slice(complete.indexOf(newest.entry))).slice(1);
  const since = newest.entry.at.getTime() - MAX_DAYS * DAY_MS;
  const recent = older.slice(0, FORECAST_RUNS - 1).filter(({ at }) => at.getTime() >= since);
  const estimated = isEstimate && recent.length + 1 >= MIN_RUNS;
  const wanted = estimated ? selectEnds(newest.entry, recent) : isEstimate ? recent : older;
  const { backups: read, leftOut } = await readRecentManifests(repository, wanted, FORECAST_RUNS - 1);
  const backups = [newest, ...read];
  const shared = findSharedName(backups);
  const { entry, manifest } = shared?.stalest ?? newest;
  const { quota } = manifest.database ?? {};
  const own = backups.filter((one) => !shared || one.manifest.cluster.id === manifest.cluster.id);
  const runs = own.flatMap((one) => toPastRun(one.manifest));
  const forecast = computeForecast(estimated ? interpolate(runs.slice(-2)) : runs, quota, now);
  return {
    figures: {
      backups: complete.length - invalid - leftOut.length,
      storedBytes,
      // Not the entry's name: V8 would keep the complete listing of which it is a substring.
      newest: { name: manifest.name, time: manifest.startedAt },
      maxAgeSeconds: findAgeLimitMs(manifest, complete.slice(complete.indexOf(entry))) / 1000,
      clusterId: manifest.cluster.id,
      etcdVersion: manifest.etcdVersion,
      ...(quota !== undefined && quota > 0 && { quotaBytes: quota, quotaUsage: manifest.raw.size / quota }),
      forecast: forecast.kind,
      ...(forecast.kind === 'days' && { daysUntilFull: forecast.days }),
      ...(estimated && { estimated }),
      ...(losses.length > 0 && { suspectedLosses: losses }),
      warnings: [...warnings, ...(shared ? [withCode('cluster-ambiguous', shared.warning)] : [])],
    },
    isIrregular:
      leftOut.length > 0 ||
      groupIntoSeries(backups).length > 1 ||
      hasFallingRevision([newest.entry, ...recent]),
  };
}

function describeSkipped([first, ...more]: readonly BadBackup[]): Diagnostic[] {
  if (first === undefined) return [];
  const others = more.length > 0 ? ` (and ${pluralize(more.length, 'older backup')})` : '';
  return [withCode('backup-damaged', `skipped ${first.entry.name}${others}: ${first.problem}`)];
}

const toDay = ({ at }: CatalogEntry): number => Math.floor(at.getTime() / DAY_MS);

/**
 * Selects the backups that an estimate needs besides the newest one. With several backups a day, it compares the last ones of
 * two days, like a forecast: the size rises during a day, and falls at the compaction.
 */
function selectEnds(newest: CatalogEntry, older: readonly CatalogEntry[]): CatalogEntry[] {
  const days = [...Map.groupBy([newest, ...older], toDay).values()];
  const [previous = [], oldest = []] = [days[1], days.at(-1)];
  const ends = [...(previous.length > 1 ? previous.slice(0, 1) : []), ...oldest.slice(0, 1)];
  return [...new Set(ends)].filter((entry) => entry !== newest);
}

/** Fills the line between two backups with points, so that an estimate has the same limits as a forecast. */
function interpolate([newest, oldest]: readonly PastRun[]): PastRun[] {
  if (newest === undefined || oldest === undefined || explainRestart(oldest, newest) !== undefined) return [];
  return Array.from({ length: MIN_RUNS }, (_, index) => {
    const mix = (from: number, to: number): number => from + ((to - from) * index) / (MIN_RUNS - 1);
    return { ...newest, at: mix(oldest.at, newest.at), inUse: mix(oldest.inUse, newest.inUse) };
  });
}

const hasFallingRevision = (entries: readonly CatalogEntry[]): boolean =>
  entries.some(({ revision }, index) => revision < (entries[index + 1]?.revision ?? 0));

/**
 * Detects clusters that take turns in one directory. The one with the oldest backup then counts, or the other one would hide
 * its failure. If one ID follows another, the cluster was restored.
 */
function findSharedName(backups: readonly Backup[]): { stalest: Backup; warning: string } | undefined {
  const series = groupIntoSeries(backups);
  if (findRivals(series).length === 0) return undefined;
  const lastReturn = series.findLastIndex(({ clusterId }, index) =>
    series.slice(0, index).some((newer) => newer.clusterId === clusterId),
  );
  const rivals = findNewestSeries(series.slice(0, lastReturn + 1));
  const stalest = backups.find(({ entry }) => entry.name === rivals.at(-1)?.newest);
  if (stalest === undefined) return undefined;
  const ids = rivals.map(({ clusterId }) => clusterId).join(', ');
  return {
    stalest,
    warning:
      `${rivals.length} clusters use this name (IDs ${ids}), and the row shows ${stalest.manifest.cluster.id}, whose ` +
      'newest backup is the oldest. Give each its own CLUSTER_NAME, and move its backups there',
  };
}
