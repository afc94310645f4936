import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Bench, printProgress } from './context.ts';
import { buildStructureCheckEnv, getMedianPeak, listCpuSeconds, listSeconds } from './costs.ts';
import { startClusterWithHistory } from './history.ts';
import { backUp, type Cost, runStoreCommand, type Format } from './job.ts';
import { measurePairs } from './pairs.ts';
import { buildComparisonRow, formatMebibytes, type Row, buildFigureRow } from './rows.ts';
import { createFileStore } from './stores.ts';
import type { Cluster } from '../support/etcd/cluster.ts';
import { etcdutl } from '../support/tools/tools.ts';
import { runTimedCommand, measureSeconds } from './measure.ts';
import { saveSnapshot } from './peers.ts';

const WAYS = ['none', 'zstd'] as const satisfies readonly Format[];

/**
 * Measures the cost of BACKUP_CHECK_STRUCTURE for backup-only runs, `verify` and `fetch`. The baseline is the same
 * command without the check.
 */
export async function benchStructure(bench: Bench): Promise<Row[]> {
  const store = createFileStore(bench);
  await using cluster = await startClusterWithHistory(bench);
  const rows: Row[] = [];
  for (const way of WAYS) {
    const added = await measureWithAndWithout(bench, `a run that only backs up, ${way}`, async (on) => {
      await store.clear();
      return (await backUp(bench, cluster, store, way, buildStructureCheckEnv(on))).total;
    });
    rows.push(...added);
  }
  rows.push(...(await measureReading(bench)), ...(await benchContentCommands(bench, cluster)));
  return rows;
}

/** Measures reading the zstd backup that the last run left. */
async function measureReading(bench: Bench): Promise<Row[]> {
  const store = createFileStore(bench);
  const file = join(bench.folder, 'fetched.db');
  const commands = { verify: ['verify', 'latest'], fetch: ['fetch', 'latest', file] };
  const rows: Row[] = [];
  for (const [name, args] of Object.entries(commands)) {
    const added = await measureWithAndWithout(bench, `\`${name}\` from disk, zstd`, async (on) => {
      await rm(file, { force: true });
      return runStoreCommand(store, args, buildStructureCheckEnv(on));
    });
    rows.push(...added);
  }
  return rows;
}

async function measureWithAndWithout(
  bench: Bench,
  what: string,
  work: (on: boolean) => Promise<Cost>,
): Promise<Row[]> {
  const measureAndPrint = async (isOn: boolean): Promise<Cost> => {
    const cost = await work(isOn);
    const { seconds, cpuSeconds = Number.NaN, peakRssBytes } = cost;
    printProgress(
      `${what}, ${isOn ? 'with' : 'without'} the structure: ${seconds.toFixed(2)} s, ` +
        `${cpuSeconds.toFixed(2)} s CPU, peak ${formatMebibytes(peakRssBytes)}`,
    );
    return cost;
  };
  const { ours: on, theirs: off } = await measurePairs(
    bench.runs,
    () => measureAndPrint(true),
    () => measureAndPrint(false),
  );
  const [more, less] = [getMedianPeak(on), getMedianPeak(off)];
  return [
    buildComparisonRow(`${what}: CPU time`, listCpuSeconds(on), listCpuSeconds(off)),
    buildComparisonRow(`${what}: time`, listSeconds(on), listSeconds(off)),
    [
      `${what}: peak memory`,
      formatMebibytes(more),
      formatMebibytes(less),
      `+${formatMebibytes(more - less)}`,
      '',
    ],
  ];
}

/** Compares the commands that show the contents of backups with the tool that counts keys. */
async function benchContentCommands(bench: Bench, cluster: Cluster): Promise<Row[]> {
  const store = createFileStore(bench);
  await store.clear();
  // These backups have no usage in their manifests, so the commands must read them.
  const { name: older } = await backUp(bench, cluster, store, 'zstd', buildStructureCheckEnv(false));
  await backUp(bench, cluster, store, 'zstd', buildStructureCheckEnv(false));
  const { file: saved } = await saveSnapshot(bench, cluster);
  const commands = { usage: ['usage', 'latest'], diff: ['diff', older, 'latest'] };
  const tool = await etcdutl();
  const rows: Row[] = [];
  for (const [name, args] of Object.entries(commands)) {
    const ours: Cost[] = [];
    const theirs: number[] = [];
    for (let run = 0; run < bench.runs; run += 1) {
      ours.push(await runStoreCommand(store, args));
      theirs.push(await measureSeconds(() => runTimedCommand(tool, ['snapshot', 'status', saved])));
      printProgress(
        `${name}: ${ours.at(-1)?.seconds.toFixed(2)} s; etcdutl snapshot status: ${theirs.at(-1)?.toFixed(2)} s`,
      );
    }
    const what = `\`${name}\` from disk, zstd, which reads ${name === 'diff' ? 'both backups' : 'it'} twice`;
    rows.push(
      buildComparisonRow(
        `${what}; against \`etcdutl snapshot status\` of a decoded file`,
        listSeconds(ours),
        theirs,
      ),
      buildFigureRow(`${what}: peak memory`, formatMebibytes(getMedianPeak(ours))),
    );
  }
  return rows;
}
