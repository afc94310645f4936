import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Report } from '../../src/run/report.ts';
import type { Cluster } from '../support/etcd/cluster.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { type JobResult, runJob } from '../support/process/run-job.ts';
import { getReport } from '../support/run/report.ts';
import { type Bench, printProgress, type DataKind } from './context.ts';
import { formatMebibytes } from './rows.ts';
import { getShaEnv } from './sha.ts';
import { type BenchStore, createFileStore } from './stores.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { startDatabase } from './database.ts';

const TIMEOUT_MS = 600_000;

let compileCache: Record<string, string> = {};

/** Precompiles the bundle in that directory, so that it runs as in the image (see the Dockerfile). */
export async function precompile(app: string): Promise<void> {
  compileCache = { NODE_COMPILE_CACHE: join(app, '.compile-cache') };
  const unreachable = { ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1', ETCDCTL_DIAL_TIMEOUT: '1s' };
  const loadAll = join(REPOSITORY, 'build/load-all.ts');
  const options = { script: join(app, 'lib/main.js'), nodeArgs: ['--import', loadAll] };
  const { code } = await runJob({ ...compileCache, ...unreachable }, options);
  assert.equal(code, 3, 'the job should find no etcd');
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
    { ...getShaEnv(), ...compileCache, ...store.env, ...env },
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
