import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { Report } from '../../src/run/report.ts';
import type { Cluster } from '../support/etcd/cluster.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { type JobResult, runJob } from '../support/process/run-job.ts';
import { plainEnv } from '../support/process/run-program.ts';
import { getReport } from '../support/run/report.ts';
import { type Bench, printProgress } from './context.ts';
import { formatMebibytes } from './rows.ts';
import { getShaEnv } from './sha.ts';
import type { BenchStore } from './stores.ts';

const TIMEOUT_MS = 600_000;

let compileCache: Record<string, string> = {};

/** Precompiles the bundle in that directory, so that it runs as in the image (see the Dockerfile). */
export async function precompile(app: string): Promise<void> {
  compileCache = { NODE_COMPILE_CACHE: join(app, '.compile-cache') };
  const unreachable = { ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1', ETCDCTL_DIAL_TIMEOUT: '1s' };
  const loadAll = join(REPOSITORY, 'build/load-all.ts');
  const child = spawn(process.execPath, ['--import', loadAll, 'lib/main.js'], {
    cwd: app,
    env: plainEnv({ ...compileCache, ...unreachable, TERMINATION_LOG: '/dev/null' }),
    stdio: 'ignore',
  });
  const [code] = await once(child, 'exit');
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
  const result = await runJob(
    { ...getShaEnv(), ...compileCache, ...cluster.env, ...store.env, COMPACTION_RETENTION: '100', ...env },
    { args, timeoutMs: TIMEOUT_MS },
  );
  assert.equal(result.code, 0, result.stdout);
  return { ...toCost(result), report: getReport(result) };
}

const toCost = ({ seconds, cpuSeconds, peakRssBytes }: Cost): Cost => ({
  seconds,
  cpuSeconds,
  peakRssBytes,
});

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
    COMPACTION_ENABLED: 'false',
    DEFRAG_ENABLED: 'false',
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

/** Runs a command on the store, and returns its standard output and its cost. */
export async function runStoreCommand(
  store: Pick<BenchStore, 'env'>,
  args: string[],
  env: Record<string, string> = {},
): Promise<Cost & { stdout: string }> {
  const result = await runJob(
    { ...getShaEnv(), ...compileCache, ...store.env, ...env },
    { args, timeoutMs: TIMEOUT_MS },
  );
  assert.equal(result.code, 0, result.stderr);
  return result;
}
