import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { compactLikeApiServer } from '../support/etcd/compaction.ts';
import { fill } from '../support/etcd/fill.ts';
import { chooseQuota, fillNamespaces, FLOODED_NAMESPACE, floodWithEvents } from '../support/etcd/flood.ts';
import { countDuring } from '../support/etcd/metrics.ts';
import { getReport } from '../support/run/report.ts';
import { getNthSlowest, timeSteadyWritesDuring } from './clients.ts';
import { type Bench, printProgress } from './context.ts';
import { buildClusterOptions } from './database.ts';
import { chooseBaseline, runStoreCommand } from './job.ts';
import { measurePairs, median } from './pairs.ts';
import { buildComparisonRow, buildSecondsRow, type Row } from './rows.ts';
import { createFileStore } from './stores.ts';

// What commands cost etcd and its clients during a flood of Events that the last backup has not seen.

const CPU_SECONDS = /^process_cpu_seconds_total (\S+)$/m;
const FIGURES = ["etcd's CPU time", 'duration', 'median write', 'longest write'] as const;
type Figures = Record<(typeof FIGURES)[number], number>;

/** One member, so that every write goes to the member that is examined. */
export async function benchFlood(bench: Bench): Promise<Row[]> {
  const rows: Row[] = [];
  for (const events of [bench.events / 10, bench.events]) {
    await using cluster = await startCluster(buildClusterOptions(bench, 1));
    const run = await prepareFlood(bench, cluster, events);
    const count = () => cluster.etcdctl('get', '--prefix', '/registry/events/', '--limit=1', '--keys-only');
    for (const [name, work] of Object.entries({ 'no command': () => sleep(5000), 'one count': count }))
      rows.push(
        ...(await compareCost({ ...bench, against: undefined }, `${events} Events, ${name}`, () =>
          measureCost(cluster, work),
        )),
      );
    const commands = {
      'a check': async () => assert.ok((await run('guard')).stdout.includes(FLOODED_NAMESPACE)),
      'a dry run': () => run('run', { DRY_RUN: 'true' }),
    };
    for (const [name, work] of Object.entries(commands))
      rows.push(...(await compareCost(bench, `${events} Events, ${name}`, () => measureCost(cluster, work))));
  }
  return rows;
}

/** On three members: a check, a run, and a rescue that only the guard's sample can justify, because the space is still history. */
export async function benchFloodedRuns(bench: Bench): Promise<Row[]> {
  await using cluster = await startCluster(buildClusterOptions(bench, 3));
  const run = await prepareFlood(bench, cluster, bench.events);
  const check = await compareCost(bench, 'a check', () => measureCost(cluster, () => run('guard')));
  const ordinary = await compareCost(bench, 'a run', async () => {
    await compactLikeApiServer(cluster);
    return measureCost(cluster, () => run('run'));
  });
  const rescue = await compareCost(bench, 'a rescue', async () => {
    await createFileStore(bench).clear();
    await fill(cluster, { keys: 1, valueBytes: 500_000, overwrites: 300, compressible: true });
    const env = { ...(await chooseQuota(cluster)), COMPACTION_RETENTION: '0' };
    return measureCost(cluster, async () =>
      assert.equal(getReport(await run('guard', env)).steps.defragment.status, 'done'),
    );
  });
  return [...check, ...ordinary, ...rescue];
}

async function prepareFlood(bench: Bench, cluster: Cluster, events: number) {
  printProgress(`Writing ${events} Events`);
  const store = createFileStore(bench);
  await store.clear();
  await fillNamespaces(cluster);
  await runStoreCommand(store, ['backup'], cluster.env);
  const quota = await floodWithEvents(cluster, events);
  return (command: string, env = {}) =>
    runStoreCommand(store, [command], { ...cluster.env, ...quota, ...env });
}

async function measureCost(cluster: Cluster, work: () => Promise<unknown>): Promise<Figures> {
  const began = performance.now();
  const { result, counts } = await countDuring(cluster, [CPU_SECONDS], () =>
    timeSteadyWritesDuring(cluster, work),
  );
  const figures = {
    "etcd's CPU time": counts.flat().reduce((a, b) => a + b),
    duration: (performance.now() - began) / 1000,
    'median write': median(result.writes),
    'longest write': getNthSlowest(result.writes, 1),
  };
  printProgress(JSON.stringify(figures));
  return figures;
}

async function compareCost(bench: Bench, what: string, measure: () => Promise<Figures>): Promise<Row[]> {
  const baseline = chooseBaseline<Figures | undefined>(bench, measure, async () => undefined);
  const pairs = await measurePairs(bench.runs, measure, baseline);
  return FIGURES.map((figure) => {
    const ours = pairs.ours.map((one) => one[figure]);
    const theirs = pairs.theirs.flatMap((one) => one?.[figure] ?? []);
    const label = `${what}: ${figure}`;
    return theirs.length > 0 ? buildComparisonRow(label, ours, theirs) : buildSecondsRow(label, ours);
  });
}
