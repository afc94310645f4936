import { randomBytes, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { startJob } from '../process/run-job.ts';
import { hasMessage } from '../run/log-lines.ts';
import { startWebhook } from '../run/webhook.ts';
import { MIB } from '../util/units.ts';
import { startCluster } from './cluster.ts';
import { COMPACT_REV_KEY, readRevision } from './compaction.ts';
import { commitPuts, connectToLeader, fill, runInParallel } from './fill.ts';
import { countDuring, DEFRAGMENTATIONS } from './metrics.ts';

// A client that overwrites one large value, on an etcd whose kube-apiserver keeps 3,000 revisions. All sizes are percent of the quota.

interface Setup {
  size?: 1 | 3;
  quotaBytes?: number;
  valueBytes?: number;
  live?: number;
  /** The file at the start. What is not live data is history. */
  file?: number;
}

export interface Writes {
  perMinute: number;
  /** Whether each write creates a key. */
  isLive?: boolean;
  /** Gets the size in use, and ends the writes. */
  until: (inUse: number) => boolean;
}

export type LoopCluster = Awaited<ReturnType<typeof startLoopCluster>>;

export async function startLoopCluster(setup: Setup = {}) {
  const { size = 1, quotaBytes = 48 * MIB, valueBytes = 50_000, live = 40, file = 81 } = setup;
  await using stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster({ size, quotaBytes }));
  const hook = stack.use(await startWebhook());
  const connection = stack.use(await connectToLeader(cluster));
  const put = (key: string, bytes: number) =>
    commitPuts(connection, [[`/registry/${key}`, randomBytes(bytes)]]);

  async function readSizes() {
    const { dbSize, dbSizeInUse } = await cluster.member(0).status();
    return { file: (100 * dbSize) / quotaBytes, inUse: (100 * dbSizeInUse) / quotaBytes };
  }

  const countValues = (percent: number) => Math.ceil((percent * quotaBytes) / 100 / valueBytes);
  await fill(cluster, { prefix: '/registry/secrets/default/', keys: countValues(live), valueBytes });
  const compacted = await readRevision(cluster);
  await cluster.etcdctl('compact', String(compacted));
  await runInParallel(3000, 50, (index) => put(`leases/default/${index % 10}`, 10));
  await cluster.etcdctl('put', COMPACT_REV_KEY, String(compacted));
  for (let reached = (await readSizes()).file; reached < file; reached = (await readSizes()).file) {
    await runInParallel(countValues(0.5), 1, () => put('configmaps/default/loop', valueBytes));
    // The size shows a write only after etcd has committed it, so without a pause the file ends several percent larger.
    if (reached > file - 6) await sleep(150);
  }

  /** Writes at an even pace, beside ten small writes a second. @returns the number of refused writes */
  async function write({ perMinute, isLive, until }: Writes): Promise<number> {
    const began = performance.now();
    let [sent, refused] = [0, 0];
    const note = (error: Error) => (refused += Number(/database space exceeded/.test(error.message)));
    for (let tick = 0; tick % 5 > 0 || !until((await readSizes()).inUse); tick += 1) {
      const due = countValues((perMinute * (performance.now() - began)) / 60_000) - sent;
      const writes = runInParallel(Math.min(due, 20), 4, async () => {
        sent += 1;
        await put(`configmaps/default/${isLive ? randomUUID() : 'loop'}`, valueBytes).catch(note);
      });
      await Promise.all([writes, put(`leases/default/${tick % 10}`, 10).catch(note), sleep(100)]);
    }
    return refused;
  }

  const env = {
    ...cluster.env,
    ...hook.env,
    BACKUP_STORE: `${cluster.folder}/store`,
    DEFRAG_MIN_RECLAIM: String(quotaBytes / 64),
  };

  /** Writes beside a check that stays. `until` also gets the reports of its runs so far. */
  async function watch(
    writes: Omit<Writes, 'until'> & { until: (inUse: number, runs: number) => boolean },
    extra: Record<string, string> = {},
  ) {
    const { result, counts } = await countDuring(cluster, [DEFRAGMENTATIONS], async () => {
      await using job = await startJob(
        { ...env, ...extra },
        { args: ['guard', '--stay=1h'], timeoutMs: 3_600_000 },
      );
      const listReports = () => job.lines.filter(hasMessage('report'));
      const refused = await write({ ...writes, until: (inUse) => writes.until(inUse, listReports().length) });
      return { refused, reports: listReports(), lines: job.lines };
    });
    return { ...result, pauses: (counts[0] ?? []).reduce((sum, count) => sum + count, 0) };
  }

  const owned = stack.move();
  return { cluster, env, hook, readSizes, write, watch, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}
