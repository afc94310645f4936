import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../support/etcd/cluster.ts';
import { computeP99, getNthSlowest, timeWritesDuring } from './clients.ts';
import { type Bench, type DataKind, printProgress } from './context.ts';
import { listCpuSeconds, listSeconds } from './costs.ts';
import { startDatabase } from './database.ts';
import type { Trial } from './goals.ts';
import { chooseBaseline, type Cost, measureRun } from './job.ts';
import { measurePairs, median } from './pairs.ts';
import { runBaselineScript } from './peers.ts';
import { createFileStore } from './stores.ts';

const IDLE_MS = 2000;

type Work = Pick<Cost, 'seconds' | 'cpuSeconds'>;

interface Run extends Work {
  /** The duration of each client write before the run, in seconds. `during` has those during the run. */
  idle: number[];
  during: number[];
}

/**
 * Measures complete runs on three members while clients write. Each run gets new databases, because a second run would
 * have nothing to do.
 */
export async function benchFullRun(bench: Bench, data: DataKind): Promise<Trial[]> {
  const store = createFileStore(bench);
  const runJob = async () => {
    await store.clear();
    return measureOnThreeMembers(bench, data, 'the job', (cluster) =>
      measureRun(cluster, store, { DEFRAG_WAIT: '0s' }),
    );
  };
  const byHand = () =>
    measureOnThreeMembers(bench, data, 'baseline', (cluster) => runBaselineScript(bench, cluster));
  const { ours, theirs } = await measurePairs(bench.runs, runJob, chooseBaseline(bench, runJob, byHand));
  const writes = (what: string, of: (during: number[], pair: number) => number): Trial => ({
    what: `writes during a full run: ${what}`,
    ours: ours.map(({ during }, pair) => of(during, pair)),
    theirs: theirs.map(({ during }, pair) => of(during, pair)),
  });
  // The longer run has more writes, so its own slowest 1 % would look better.
  const rank = (pair: number): number =>
    Math.ceil(Math.min(ours[pair]?.during.length ?? 0, theirs[pair]?.during.length ?? 0) / 100);
  return [
    {
      what: 'full run on three members: time',
      isGoal: true,
      ours: listSeconds(ours),
      theirs: listSeconds(theirs),
    },
    { what: 'full run: CPU time', ours: listCpuSeconds(ours), theirs: listCpuSeconds(theirs) },
    writes('slowest 1 %', (during, pair) => getNthSlowest(during, rank(pair))),
    writes('median', median),
    { ...writes('longest', (during) => getNthSlowest(during, 1)), isGoal: true },
    ...idleTrials([...ours, ...theirs].flatMap(({ idle }) => idle)),
  ];
}

function idleTrials(idle: number[]): Trial[] {
  const found = {
    'slowest 1 %': computeP99(idle),
    median: median(idle),
    longest: getNthSlowest(idle, 1),
  };
  return Object.entries(found).map(([what, seconds]) => ({
    what: `writes before a full run: ${what}`,
    ours: [seconds],
    theirs: [],
  }));
}

async function measureOnThreeMembers(
  bench: Bench,
  data: DataKind,
  who: string,
  work: (cluster: Cluster) => Promise<Work>,
): Promise<Run> {
  await using cluster = await startDatabase(bench, data, { members: 3 });
  const idle = await timeWritesDuring(cluster, () => sleep(IDLE_MS));
  const run = await timeWritesDuring(cluster, () => work(cluster));
  const { seconds, cpuSeconds } = run.result;
  const slowest = computeP99(run.writes);
  printProgress(
    `${data} on three members, ${who}: ${seconds.toFixed(2)} s, ${run.writes.length} writes, 1 % of them above ${slowest.toFixed(3)} s`,
  );
  return { seconds, cpuSeconds, idle: idle.writes, during: run.writes }; // the cluster ends with this scope
}
