import { createReadStream } from 'node:fs';
import { Failure, formatError, isFailure } from '../errors.ts';
import type { StoreRoot } from '../storage/open.ts';
import { StoreError } from '../storage/store.ts';
import { mapConcurrently, withTimeout } from '../util/async.ts';
import { decodeText } from '../util/encoding.ts';
import { formatCount, quote } from '../util/format.ts';
import { createProgressReporter } from '../util/progress.ts';
import { allowMoreGarbage } from '../util/node-workarounds/garbage.ts';
import { parseClusterName } from '../config/parsers.ts';
import { readBounded } from '../util/bounded.ts';
import { type ClusterFigures, inspectCluster } from './cluster.ts';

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
export type ScanResult = ClusterFigures | Failure | undefined;

const CONCURRENCY = 16;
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
  allowMoreGarbage();
  const inspect = createInspector(root, options);
  const results = new Map<string, ScanResult>();
  showProgress(0);
  await mapConcurrently(names, CONCURRENCY, async (name) => {
    const result = await inspect(name);
    // No run writes to a directory such as lost+found.
    const isCluster = result instanceof Failure ? isClusterName(name) : result !== undefined;
    if (isCluster || expected.has(name)) results.set(name, result);
    advance(1);
  });
  return results;
}

function createInspector(root: StoreRoot, { now, signal }: ScanOptions) {
  let outages: StoreError[] = [];
  return async (cluster: string): Promise<ScanResult> => {
    if (outages.length >= MAX_OUTAGES)
      return new Failure(
        'backup',
        'store-unreachable',
        `not read, because the store stopped responding: ${outages[0]?.message}`,
      );
    const inspect = (own: AbortSignal) =>
      inspectCluster({ store: root.openCluster(cluster, own), cluster }, now);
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

// Reads the lists of cluster names that the options give.

const MAX_FILE_BYTES = 4 * 2 ** 20;

/** Returns why no cluster can have this name; undefined if one can. */
function findNameProblem(name: string): string | undefined {
  try {
    parseClusterName(name);
    return undefined;
  } catch (error) {
    return `${quote(name)} is not a cluster name: it ${formatError(error)}`;
  }
}

const isClusterName = (name: string): boolean => findNameProblem(name) === undefined;

/** Splits a list at commas and line breaks. Spreadsheets and shells leave spaces and quotes around a name. */
export const splitNames = (list: string): string[] =>
  list
    .split(/[,\r\n]/)
    .map((name) => name.trim().replace(/^(["'])(.*)\1$/, '$2'))
    .filter((name) => name !== '');

/**
 * Reads the names of `--expect` and `--expect-file`. An empty list is refused: the script that made it has probably failed.
 * @throws Failure `configuration`
 */
export async function readExpectedNames(
  lists: readonly string[],
  paths: readonly string[],
  signal: AbortSignal,
): Promise<Set<string>> {
  const given = lists.flatMap((list) => requireAny(parseNames(list, '--expect'), '--expect'));
  const read = await Promise.all(paths.map((path) => readNamesFile(path, signal)));
  return new Set([...given, ...read.flat()]);
}

async function readNamesFile(path: string, signal: AbortSignal): Promise<string[]> {
  const source = `--expect-file ${path}`;
  // Not `readRegular`: the file may be a pipe, as in `<(command)`.
  const bytes = await readBounded(createReadStream(path), MAX_FILE_BYTES, signal).catch((error: unknown) => {
    signal.throwIfAborted();
    throw new Failure('configuration', 'file-unusable', `${source} cannot be read: ${formatError(error)}`);
  });
  const names = decodeText(bytes)
    .split(/\r\n?|\n/)
    .flatMap((line, index) => parseNames(line.replace(/#.*/s, ''), `${source}, line ${index + 1}`));
  return requireAny(names, source);
}

function parseNames(list: string, source: string): string[] {
  const names = splitNames(list);
  const [problem] = names.flatMap((name) => findNameProblem(name) ?? []);
  if (problem !== undefined) throw new Failure('configuration', 'argument-invalid', `${source}: ${problem}`);
  return names;
}

function requireAny(names: string[], source: string): string[] {
  if (names.length > 0) return names;
  throw new Failure(
    'configuration',
    'argument-invalid',
    `${source} lists no cluster. List the clusters, or omit the option`,
  );
}
