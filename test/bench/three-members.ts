import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseSize } from '../../src/config/quantities.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { compactLikeApiServer } from '../support/etcd/compaction.ts';
import { fill, fillRevisions, fillUntilFull } from '../support/etcd/fill.ts';
import { countDuring, SENT_BYTES } from '../support/etcd/metrics.ts';
import { getNthSlowest, timeUntilWritable, timeWritesDuring } from './clients.ts';
import { type Bench, type DataKind, printProgress } from './context.ts';
import { listSeconds } from './costs.ts';
import { buildClusterOptions, SMALL_KEY, startDatabase } from './database.ts';
import type { Trial } from './goals.ts';
import { chooseBaseline, runStoreCommand } from './job.ts';
import { runTimedCommand } from './measure.ts';
import { evictDatabase, loadDatabase } from './page-cache.ts';
import { measurePairs } from './pairs.ts';
import { backUpByHand, disarmByHand, maintainByHand } from './peers.ts';
import { createFileStore } from './stores.ts';

// The main job as most people run it: on three members, with default values.

interface Sample {
  seconds: number;
  /** What the members have sent to all clients. */
  sentBytes: number;
  peakRssBytes?: number | undefined;
  /** The seconds of the slowest client write. */
  longestWrite?: number;
}

type Work = () => Promise<Omit<Sample, 'sentBytes'>>;

/** Measures pairs. `prepare` runs before each side, and is not measured. */
async function compareWithSteps(
  bench: Bench,
  cluster: Cluster,
  what: string,
  { prepare, ours, byHand }: { prepare: () => Promise<unknown>; ours: Work; byHand: Work },
): Promise<Trial[]> {
  const measure = (who: string, work: Work) => async (): Promise<Sample> => {
    await createFileStore(bench).clear();
    await prepare();
    await runTimedCommand('sync', []); // otherwise the disk still writes the other side's files
    const { result, counts } = await countDuring(cluster, [SENT_BYTES], work);
    const sample = { ...result, sentBytes: counts.flat().reduce((sum, bytes) => sum + bytes, 0) };
    printProgress(
      `${what}, ${who}: ${JSON.stringify(sample, ['seconds', 'sentBytes', 'peakRssBytes', 'longestWrite'])}`,
    );
    return sample;
  };
  const job = measure('the job', ours);
  const pairs = await measurePairs(bench.runs, job, chooseBaseline(bench, job, measure('by hand', byHand)));
  const list = (field: keyof Sample) => ({
    ours: pairs.ours.flatMap((sample) => sample[field] ?? []),
    theirs: pairs.theirs.flatMap((sample) => sample[field] ?? []),
  });
  const trials: Trial[] = [
    { what: `${what}: time`, isGoal: true, ours: listSeconds(pairs.ours), theirs: listSeconds(pairs.theirs) },
    { what: `${what}: transferred`, isBytes: true, ...list('sentBytes') },
    { what: `${what}: peak memory`, isBytes: true, ...list('peakRssBytes') },
    { what: `${what}: longest write`, ...list('longestWrite') },
  ];
  return trials.filter((trial) => trial.ours.length > 0);
}

async function runCommand(bench: Bench, cluster: Cluster, command: string, env = {}) {
  const { seconds, peakRssBytes, report } = await runStoreCommand(createFileStore(bench), [command], {
    ...cluster.env,
    ...env,
  });
  const steps = Object.entries<{ durationMs: number }>(Object(report?.steps));
  printProgress(steps.map(([name, { durationMs }]) => `${name} ${durationMs} ms`).join(', '));
  return { seconds, peakRssBytes, report };
}

/** kube-apiserver compacts every five minutes. This leaves time for a slow backup. */
const COMPACTION_INTERVAL_MS = 4 * 60_000;

/** Measures `backup` without the hashes of a compaction, with them, and without each check. */
export async function benchBackup(bench: Bench, data: DataKind): Promise<Trial[]> {
  await using cluster = await startDatabase(bench, data, { members: 3 });
  const warm = () => Promise.all(cluster.members.map(loadDatabase));
  let compactedAt = -Infinity;
  async function compactAndWarm(): Promise<void> {
    if (performance.now() - compactedAt > COMPACTION_INTERVAL_MS) {
      await compactLikeApiServer(cluster);
      compactedAt = performance.now();
    }
    await warm();
  }
  const measure = (what: string, prepare: () => Promise<unknown>, env = {}) =>
    compareWithSteps(bench, cluster, what, {
      prepare,
      ours: () => runCommand(bench, cluster, 'backup', env),
      byHand: () => backUpByHand(bench, cluster),
    });
  return [
    ...(await measure('backup without kube-apiserver', warm)),
    ...(await measure('backup', compactAndWarm)),
    ...(await measure('backup without the structure check', compactAndWarm, {
      BACKUP_CHECK_STRUCTURE: 'false',
    })),
    ...(await measure('backup without the comparison', warm, { CONSISTENCY_CHECK: 'false' })),
  ];
}

/** The default of COMPACTION_RETENTION, and what a run keeps at NOSPACE. */
const [WINDOW, NOSPACE_WINDOW] = [10_000, 100];
/** Each key has this many revisions, so a compaction frees two thirds. */
const REVISIONS = 3;

const describeKeys = ({ size }: Bench) => ({
  keys: Math.round(parseSize(size) / SMALL_KEY.fileBytes / REVISIONS),
  valueBytes: SMALL_KEY.valueBytes,
  compressible: true,
});

/** Measures a run that compacts and defragments all members while clients write. Only DEFRAG_WAIT is not the default. */
export async function benchFullRun(bench: Bench): Promise<Trial[]> {
  await using cluster = await startCluster(buildClusterOptions(bench, 3));
  await fill(cluster, describeKeys(bench));
  async function prepare(): Promise<void> {
    await fill(cluster, { ...describeKeys(bench), overwrites: REVISIONS - 2 });
    await fillRevisions(cluster, WINDOW);
    for (const member of cluster.members) await loadDatabase(member);
  }
  const withClients = (work: Work) => async () => {
    const { result, writes } = await timeWritesDuring(cluster, work);
    return { ...result, longestWrite: getNthSlowest(writes, 1) };
  };
  return await compareWithSteps(bench, cluster, 'run that defragments', {
    prepare,
    ours: withClients(async () => {
      const { report, ...cost } = await runCommand(bench, cluster, 'run', { DEFRAG_WAIT: '0s' });
      assert.partialDeepStrictEqual(
        report?.members,
        cluster.members.map(() => ({ defragmented: true })),
      );
      return cost;
    }),
    byHand: withClients(() => maintainByHand(bench, cluster, WINDOW)),
  });
}

/** Measures the time from the start of the guard at NOSPACE until a client's first successful write. */
export async function benchRescue(bench: Bench): Promise<Trial[]> {
  // A locked file cannot be evicted.
  const states = { warm: loadDatabase, ...(!bench.mlock && { cold: evictDatabase }) };
  await using cluster = await startCluster({
    ...buildClusterOptions(bench, 3),
    quotaBytes: parseSize(bench.size),
  });
  // The guards of the other members would give this one a head start.
  const [first] = cluster.members.toSorted((a, b) => Number(BigInt(`0x${a.id}`) - BigInt(`0x${b.id}`)));
  const env = { ETCDCTL_ENDPOINTS: String(first?.clientUrl) };
  const trials: Trial[] = [];
  for (const [state, setCache] of Object.entries(states))
    trials.push(
      ...(await compareWithSteps(bench, cluster, `rescue, ${state}`, {
        async prepare() {
          await fillUntilFull(cluster, describeKeys(bench));
          await sleep(1000); // the writes that were in flight
          for (const member of cluster.members) await setCache(member);
        },
        async ours() {
          const { result, seconds } = await timeUntilWritable(cluster, () =>
            runCommand(bench, cluster, 'guard', env),
          );
          return { seconds, peakRssBytes: result.peakRssBytes };
        },
        async byHand() {
          const { seconds } = await timeUntilWritable(cluster, async () => {
            await maintainByHand(bench, cluster, NOSPACE_WINDOW);
            await disarmByHand(cluster);
          });
          return { seconds };
        },
      })),
    );
  return trials;
}
