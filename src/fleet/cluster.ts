import { type CatalogEntry, isComplete, listLossHolds, readCatalog } from '../backup/catalog.ts';
import {
  type Forecast,
  FORECAST_RUNS,
  type PastBackup,
  readRecentManifests,
  selectForForecast,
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
  /** That of the newest backup's run. With `days`, the quota is reached within a year, in `daysUntilFull`. */
  forecast?: Forecast['kind'];
  daysUntilFull?: number;
  /** The backups that are held because data may have been lost after them, newest first; missing if there is none. */
  suspectedLosses?: { backup: string }[];
  warnings: Diagnostic[];
}

/**
 * Lists a cluster's directory, and reads the manifest of its newest complete backup.
 * @param now milliseconds since 1970
 * @returns undefined if the directory has no backup files
 * @throws StoreError if the listing fails, or the store does not deliver the newest manifest
 */
export async function inspectCluster(
  repository: Repository,
  now: number,
): Promise<ClusterFigures | undefined> {
  const entries = await readCatalog(repository.store);
  if (entries.length === 0) return undefined;
  const { newest, skipped } = await findNewestBackup(repository, entries, now);
  const complete = entries.filter(isComplete);
  const invalid = skipped.filter(({ entry, fault }) => isComplete(entry) && fault !== 'ahead');
  const backups = complete.length - invalid.length;
  const storedBytes = entries.reduce((sum, { storedSize = 0 }) => sum + storedSize, 0);
  const losses = listLossHolds(entries).map(({ name }) => ({ backup: name }));
  const warnings = describeSkipped(skipped);
  if (newest === undefined) return { backups, storedBytes, warnings };

  const listFrom = ({ entry }: PastBackup): CatalogEntry[] => complete.slice(complete.indexOf(entry));
  const shared = await findSharedName(repository, newest, listFrom(newest));
  const shown = shared?.stalest ?? newest;
  const { manifest } = shown;
  const { quota } = manifest.database ?? {};
  return {
    backups,
    storedBytes,
    // Not the entry's name: V8 would keep the complete listing of which it is a substring.
    newest: { name: manifest.name, time: manifest.startedAt },
    maxAgeSeconds: findAgeLimitMs(manifest, listFrom(shown)) / 1000,
    clusterId: manifest.cluster.id,
    etcdVersion: manifest.etcdVersion,
    ...(quota !== undefined && quota > 0 && { quotaBytes: quota, quotaUsage: manifest.raw.size / quota }),
    forecast: toForecastKind(manifest),
    ...manifest.forecast,
    ...(losses.length > 0 && { suspectedLosses: losses }),
    warnings: [...warnings, ...(shared ? [withCode('cluster-ambiguous', shared.warning)] : [])],
  };
}

function toForecastKind({ forecast }: PastBackup['manifest']): Forecast['kind'] {
  if (forecast === undefined) return 'unknown';
  return forecast.daysUntilFull === undefined ? 'not-rising' : 'days';
}

function describeSkipped([first, ...more]: readonly BadBackup[]): Diagnostic[] {
  if (first === undefined) return [];
  const others = more.length > 0 ? ` (and ${pluralize(more.length, 'older backup')})` : '';
  return [withCode('backup-damaged', `skipped ${first.entry.name}${others}: ${first.problem}`)];
}

const hasFallingRevision = (entries: readonly CatalogEntry[]): boolean =>
  entries.some(({ revision }, index) => revision < (entries[index + 1]?.revision ?? 0));

/**
 * Detects clusters that take turns in one directory. The one with the oldest backup then counts, or the other one would hide
 * its failure. If one ID follows another, the cluster was restored.
 * @param entries the complete backups from `newest` on
 */
async function findSharedName(
  repository: Repository,
  newest: PastBackup,
  entries: readonly CatalogEntry[],
): Promise<{ stalest: PastBackup; warning: string } | undefined> {
  const recent = selectForForecast(entries).slice(0, FORECAST_RUNS);
  // A run may not have recorded it, but the revisions of two clusters rarely rise together.
  if (!newest.manifest.sharesName && !hasFallingRevision(recent)) return undefined;
  const older = await readRecentManifests(repository, recent.slice(1), FORECAST_RUNS);
  const backups = [newest, ...older.backups];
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
