import assert from 'node:assert/strict';
import { runJob } from '../process/run-job.ts';
import { getReport } from '../run/report.ts';
import { MIB } from '../util/units.ts';
import { compactAll, fillAged, type Sizes } from './aged-data.ts';
import type { ClusterOptions } from './cluster-layout.ts';
import { type Cluster, startCluster } from './cluster.ts';
import { deleteAll, fill } from './fill.ts';
import { waitForStableSize } from './stable-size.ts';

// A real quota of 32 MiB stands for the default of 2 GiB. What depends on it is scaled down too.

export const QUOTA = 32 * MIB;
export const SCALED_ETCD: ClusterOptions = {
  size: 3,
  quotaBytes: QUOTA,
  extraArgs: ['--compaction-batch-limit=100', '--compaction-sleep-interval=1ms'],
};
export const SCALED_SETTINGS = { DEFRAG_MIN_RECLAIM: '512Ki', DEFRAG_WAIT: '0s', GUARD_MIN_PAUSE: '0s' };

/** Overwrites one value until the largest file has this part of the quota. */
export async function addHistory(cluster: Cluster, usage: number): Promise<void> {
  const prefix = '/registry/flood/';
  for (
    let size = await waitForStableSize(cluster);
    size < usage * QUOTA;
    size = await waitForStableSize(cluster)
  ) {
    const overwrites = Math.floor((usage * QUOTA - size) / 60_000);
    await fill(cluster, { prefix, keys: 1, valueBytes: 50_000, overwrites });
  }
  await deleteAll(cluster, prefix);
}

export async function addFreePages(cluster: Cluster, usage: number): Promise<void> {
  await addHistory(cluster, usage);
  await compactAll(cluster);
}

/** Fills a cluster with aged objects and free pages. `inUse` and `file` are parts of the quota. */
export async function fillNearly(cluster: Cluster, sizes: Sizes, inUse: number, file = 0): Promise<void> {
  await fillAged(cluster, { sizes, inUse: inUse * QUOTA });
  await addFreePages(cluster, file);
}

export async function startNearlyFull(sizes: Sizes, inUse: number, file = 0, options: ClusterOptions = {}) {
  await using stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster({ ...SCALED_ETCD, ...options }));
  await fillNearly(cluster, sizes, inUse, file);
  const env = { ...cluster.env, ...SCALED_SETTINGS, BACKUP_STORE: `${cluster.folder}/store` };
  const owned = stack.move();
  return {
    cluster,
    env,
    /** Starts a run that must exit with 0. */
    async run(extra: Record<string, string> = {}) {
      const result = await runJob({ ...env, ...extra });
      assert.equal(result.code, 0, result.stdout);
      return getReport(result);
    },
    /** Starts a check after a client's write. @returns also the report, if it started a run */
    async check() {
      await cluster.etcdctl('put', '/registry/leases/last', 'x');
      const result = await runJob(env, { args: ['guard'] });
      assert.equal(result.code, 0, result.stdout);
      return { ...result, report: result.report && getReport(result) };
    },
    /** The part of the quota that the largest file takes. */
    readUsage: async () => (await waitForStableSize(cluster)) / QUOTA,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}
