import { FORECAST_RUNS } from '../backup/forecast.ts';
import { Failure, isFailure } from '../errors.ts';
import type { StoreRoot } from '../storage/open.ts';
import { StoreError } from '../storage/store.ts';
import { mapConcurrently, withTimeout } from '../util/async.ts';
import { createProgressReporter, formatCount } from '../util/format.ts';
import { collectGarbage } from '../util/node-workarounds/garbage.ts';
import { type Inspection, inspectCluster } from './cluster.ts';
import { isClusterName } from './names.ts';

export interface ScanOptions {
  /** Clusters that get a result even if they have no directory. */
  expected: ReadonlySet<string>;
  ignored: ReadonlySet<string>;
  /** Milliseconds since 1970. */
  now: number;
  signal: AbortSignal;
  onProgress: (text: string) => void;
}

/** A cluster's figures, or the reason why it cannot be read; undefined if it has no backup files. */
export type ScanResult = Inspection | Failure | undefined;

const CONCURRENCY = 16;
/** V8 would let the garbage grow to 150 MiB. A collection after about this many requests costs less than a small heap. */
const REQUESTS_PER_COLLECTION = 300;
/**
 * How many clusters get the exact forecast, which takes up to 60 requests instead of 2. In a larger fleet, these are the
 * irregular clusters, and then those that are nearest to their quota.
 */
const MAX_EXACT = 25;
/** Each of them reads several manifests at once. */
const EXACT_CONCURRENCY = 4;
/** The limit for the list of directories, and for each cluster. */
const TIMEOUT_MS = 60_000;
/** After this many outages in a row, the store is down. Retrying for each of 1,000 clusters would take an hour. */
const MAX_OUTAGES = 2 * CONCURRENCY;

const timeoutError = (): StoreError =>
  new StoreError(
    'unreachable',
    `the store did not respond within ${TIMEOUT_MS / 1000} s`,
    'Check the server and the network',
  );

/** Inspects every cluster in a store. @throws StoreError if the list of directories is incomplete */
export async function scanStore(root: StoreRoot, options: ScanOptions): Promise<Map<string, ScanResult>> {
  const { expected, ignored, signal, onProgress } = options;
  const directories = await withTimeout(TIMEOUT_MS, timeoutError, (own) => root.listDirectories(own), signal);
  const names = [...new Set([...directories, ...expected])]
    .filter((name) => !name.startsWith('.') && !ignored.has(name))
    .toSorted();
  const showProgress = (done: number) =>
    onProgress(`read ${formatCount(done)} of ${formatCount(names.length)} clusters`);
  const advance = createProgressReporter(names.length, ({ bytes: done }) => showProgress(done));
  const inspect = createInspector(root, options);
  const results = new Map<string, ScanResult>();
  showProgress(0);
  await mapConcurrently(names, CONCURRENCY, async (name) => {
    const result = await inspect(name, true);
    // No run writes to a directory such as lost+found.
    const isCluster = result instanceof Failure ? isClusterName(name) : result !== undefined;
    if (isCluster || expected.has(name)) results.set(name, result);
    advance(1);
  });
  await mapConcurrently(selectForExactForecast(results), EXACT_CONCURRENCY, async (name) => {
    const result = await inspect(name, false);
    if (result !== undefined && !(result instanceof Failure)) results.set(name, result);
  });
  return results;
}

function createInspector(root: StoreRoot, { now, signal }: ScanOptions) {
  let outages: StoreError[] = [];
  let requests = 0;
  return async (cluster: string, isEstimate: boolean): Promise<ScanResult> => {
    if (outages.length >= MAX_OUTAGES)
      return new Failure(
        'backup',
        'store-unreachable',
        `not read, because the store stopped responding: ${outages[0]?.message}`,
      );
    requests += isEstimate ? 3 : FORECAST_RUNS;
    if (requests >= REQUESTS_PER_COLLECTION) {
      requests = 0;
      collectGarbage();
    }
    const inspect = (own: AbortSignal) =>
      inspectCluster({ store: root.openCluster(cluster, own), cluster }, { now, isEstimate });
    try {
      // A signal for each cluster, because Node warns about more than ten listeners on one.
      const result = await withTimeout(TIMEOUT_MS, timeoutError, inspect, AbortSignal.any([signal]));
      outages = [];
      return result;
    } catch (error) {
      if (!isFailure(error, 'backup') && !isFailure(error, 'configuration')) throw error;
      if (error instanceof StoreError && error.code === 'unreachable') outages.push(error);
      return error;
    }
  };
}

function selectForExactForecast(results: ReadonlyMap<string, ScanResult>): string[] {
  const estimated = [...results].flatMap(([name, result]) => {
    if (result === undefined || result instanceof Failure || !result.figures.estimated) return [];
    const { daysUntilFull: days = Number.MAX_VALUE, quotaUsage = 0 } = result.figures;
    return { name, isIrregular: result.isIrregular, days, quotaUsage };
  });
  return estimated
    .toSorted(
      (a, b) =>
        Number(b.isIrregular) - Number(a.isIrregular) ||
        a.days - b.days ||
        b.quotaUsage - a.quotaUsage ||
        (a.name < b.name ? -1 : 1),
    )
    .slice(0, MAX_EXACT)
    .map(({ name }) => name);
}
