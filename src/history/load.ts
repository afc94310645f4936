import { isComplete } from '../backup/catalog.ts';
import {
  computeForecast,
  type Forecast,
  FORECAST_RUNS,
  readRecentManifests,
  selectForForecast,
  type SkippedManifest,
  toPastRun,
} from '../backup/forecast.ts';
import { Failure } from '../errors.ts';
import type { ListedRepository } from '../repository/open.ts';
import { type HistoryRun, toHistoryRuns } from './runs.ts';

/** The maximum number of runs that are read. Each costs a request to the store. */
export const MAX_RUNS = 400;

/** The history of a database, as `-o json` prints it. */
export interface History {
  /** The location of the store. */
  store: string;
  cluster: string;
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
    runs: runs.slice(-last),
    backups: complete.length,
    leftOut,
    forecast: computeForecast(manifests.flatMap(toPastRun), quota, now),
    ...(quota !== undefined && { quotaBytes: quota }),
  };
}
