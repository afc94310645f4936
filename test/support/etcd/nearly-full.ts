import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Report } from '../../../src/run/report.ts';
import { runJob } from '../process/run-job.ts';
import { getReport } from '../run/report.ts';
import { MIB } from '../util/units.ts';
import { compactAll, fillAged, type Sizes } from './aged-data.ts';
import type { ClusterOptions } from './cluster-layout.ts';
import { type Cluster, startCluster } from './cluster.ts';
import { deleteAll, fill, fillUntilFull } from './fill.ts';
import { countDuring, SNAPSHOTS } from './metrics.ts';
import { waitForStableSize } from './stable-size.ts';

// A real quota of 32 MiB stands for the default of 2 GiB. What depends on it is scaled down too.

export const QUOTA = 32 * MIB;
const SCALED_FLAGS = ['--compaction-batch-limit=100', '--compaction-sleep-interval=1ms'];
export const SCALED_ETCD: ClusterOptions = {
  size: 3,
  quotaBytes: QUOTA,
  extraArgs: SCALED_FLAGS,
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

/** Overwrites one value until etcd refuses it. */
export const floodUntilFull = (cluster: Cluster): Promise<void> =>
  fillUntilFull(cluster, { prefix: '/registry/flood/', keys: 1, valueBytes: 50_000, overwrites: 10 });

/** Adds aged objects until etcd refuses them. */
export const ageUntilFull = (cluster: Cluster, sizes: Sizes, prefix = '/registry/events/'): Promise<void> =>
  assert.rejects(fillAged(cluster, { sizes, inUse: 2 * QUOTA, prefix }), /database space exceeded/);

/** Restarts each member with a higher quota. */
export async function raiseQuota(cluster: Cluster, factor: number, quota = QUOTA): Promise<void> {
  const extraArgs = [...SCALED_FLAGS, `--quota-backend-bytes=${Math.round(factor * quota)}`];
  for (const member of cluster.members) {
    await member.stop();
    await member.start({ extraArgs });
  }
  await cluster.leader();
}

export const countDefragmented = (report?: Report) =>
  report?.members.filter(({ defragmented }) => defragmented).length;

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
    /** Runs a command whatever its exit code is, and notes its effect on the largest file in the test's output. */
    async observe(t: TestContext, command: string, extra: Record<string, string> = {}) {
      const before = (await waitForStableSize(cluster)) / QUOTA;
      const { result, counts } = await countDuring(cluster, [SNAPSHOTS], () =>
        runJob({ ...env, ...extra }, { args: [command] }),
      );
      const report = result.report && getReport(result);
      const seen = {
        code: result.code,
        isFull: (await cluster.etcdctl('alarm', 'list')).includes('NOSPACE'),
        defragmented: countDefragmented(report),
        deleted: report?.deleted?.[0]?.count ?? 0,
        streams: (counts[0] ?? []).reduce((sum, count) => sum + count, 0),
        warnings: report?.warnings.filter((_, at) => report.warningCodes[at] === 'quota-nearly-full') ?? [],
      };
      const usage = (await waitForStableSize(cluster)) / QUOTA;
      const figures = JSON.stringify({ ...seen, warnings: seen.warnings.length });
      t.diagnostic(`${command}: ${(100 * before).toFixed(1)} % to ${(100 * usage).toFixed(1)} %, ${figures}`);
      return { ...seen, usage, report, stdout: result.stdout };
    },
    /** Starts a check after a client's write. @returns also the report, if it started a run */
    async check(extra: Record<string, string> = {}) {
      await cluster.etcdctl('put', '/registry/leases/last', 'x');
      const result = await runJob({ ...env, ...extra }, { args: ['guard'] });
      assert.equal(result.code, 0, result.stdout);
      return { ...result, report: result.report && getReport(result) };
    },
    /** The part of the quota that the largest file takes. */
    readUsage: async () => (await waitForStableSize(cluster)) / QUOTA,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}
