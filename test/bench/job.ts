import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Report } from '../../src/run/report.ts';
import type { Cluster } from '../support/etcd/cluster.ts';
import { checkOut } from '../support/util/check-out.ts';
import { getJobScript, type JobResult, runJob } from '../support/process/run-job.ts';
import { runProgram } from '../support/process/run-program.ts';
import { getReport } from '../support/run/report.ts';
import { type Bench, printProgress, type DataKind } from './context.ts';
import { formatMebibytes } from './rows.ts';
import { getShaEnv } from './sha.ts';
import { type BenchStore, createFileStore } from './stores.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { startDatabase } from './database.ts';

const TIMEOUT_MS = 600_000;

/** Builds the bundle of a commit with that commit's own build, and returns its script. */
export async function bundleCommit(commit: string, folder: string): Promise<string> {
  printProgress(`Building ${commit}`);
  const root = join(folder, 'against');
  await mkdir(root);
  await checkOut(commit, root);
  await runProgram(process.execPath, ['build/bundle.ts'], { cwd: root });
  return join(root, 'dist/lib/main.js');
}

/** Returns the other side of a comparison: the steps by hand, or with `--against` the same work by that commit. */
export function chooseBaseline<T>(
  { against }: Bench,
  ours: () => Promise<T>,
  byHand: () => Promise<T>,
): () => Promise<T> {
  if (against === undefined) return byHand;
  return async () => {
    const own = getJobScript();
    process.env.JOB_SCRIPT = against;
    return await ours().finally(() => (process.env.JOB_SCRIPT = own));
  };
}

/** The resources that a process used from start to exit. */
export type Cost = Pick<JobResult, 'seconds' | 'cpuSeconds' | 'peakRssBytes'>;

export type JobRun = Cost & { report: Report };

/** Runs the job, by default with all steps. The backup stays in the store. */
export async function measureRun(
  cluster: Cluster,
  store: BenchStore,
  env: Record<string, string> = {},
  args: string[] = [],
): Promise<JobRun> {
  const result = await runStoreCommand(store, args, { ...cluster.env, COMPACTION_RETENTION: '100', ...env });
  const { seconds, cpuSeconds, peakRssBytes } = result;
  return { seconds, cpuSeconds, peakRssBytes, report: getReport(result) };
}

/** The compression and encryption of a backup. */
export type Format = 'none' | 'zstd' | 'none and age' | 'zstd and age';
export const FORMATS: readonly Format[] = ['none', 'none and age', 'zstd', 'zstd and age'];

function buildFormatEnv(way: Format, { key }: Bench): Record<string, string> {
  const [compression = '', age] = way.split(' and ');
  return { BACKUP_COMPRESSION: compression, ...(age && { BACKUP_AGE_RECIPIENTS: key.recipient }) };
}

export interface BackupRun {
  /** The seconds until the stream is durable and matches etcd's checksum, without process start and read-back. */
  seconds: number;
  /** The seconds for reading the backup back. */
  readBackSeconds: number;
  rawBytes: number;
  /** The name of the backup. */
  name: string;
  peakRssBytes: number | undefined;
  /** The cost of the complete process, including its start and the read-back. */
  total: Cost;
}

/** Runs the job so that it only takes a backup. The backup stays in the store. */
export async function backUp(
  bench: Bench,
  cluster: Cluster,
  store: BenchStore,
  way: Format,
  env: Record<string, string> = {},
): Promise<BackupRun> {
  const { report, ...total } = await measureRun(cluster, store, {
    ...buildFormatEnv(way, bench),
    ...BACKUP_ONLY,
    ...env,
  });
  assert.ok(report.backup, 'there is a backup');
  const { streamSeconds, readBackSeconds, rawBytes, name } = report.backup;
  const { peakRssBytes, cpuSeconds = Number.NaN } = total;
  printProgress(
    `${store.name}, ${way}: ${streamSeconds.toFixed(2)} s, read back in ${readBackSeconds.toFixed(2)} s, ` +
      `${total.seconds.toFixed(2)} s in total, ${cpuSeconds.toFixed(2)} s CPU, peak ${formatMebibytes(peakRssBytes)}`,
  );
  return { seconds: streamSeconds, readBackSeconds, rawBytes, name, peakRssBytes, total };
}

/** Runs a command on the store. It starts a new process, whose time, CPU time and memory are the measurement. */
export async function runStoreCommand(
  store: Pick<BenchStore, 'env'>,
  args: string[],
  env: Record<string, string> = {},
): Promise<JobResult> {
  const result = await runJob(
    { ...getShaEnv(), ...store.env, ...env },
    { args, timeoutMs: TIMEOUT_MS, isCold: true },
  );
  assert.equal(result.code, 0, result.stdout + result.stderr);
  return result;
}

/** Replaces the file store's content with one backup. The cluster is stopped afterwards, so that it uses no CPU. */
export async function createBackup(bench: Bench, data: DataKind, size = bench.size) {
  await using cluster = await startDatabase(bench, data, { size });
  const store = createFileStore(bench);
  await store.clear();
  const backup = await backUp(bench, cluster, store, 'zstd');
  return { ...backup, file: join(bench.store, 'bench', backup.name) };
}
