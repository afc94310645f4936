import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Bench, printProgress } from './context.ts';
import { buildStructureCheckEnv, getMedianPeak, listCpuSeconds, listSeconds } from './costs.ts';
import { startClusterWithHistory } from './history.ts';
import { backUp, type Cost, runStoreCommand, type Format } from './job.ts';
import { benchContentCommands } from './structure-check.ts';
import { measurePairs } from './pairs.ts';
import { buildComparisonRow, formatMebibytes, type Row } from './rows.ts';
import { createFileStore } from './stores.ts';

const WAYS = ['none', 'zstd'] as const satisfies readonly Format[];

/** Costs of the same work with the structure checked, and without. */
interface Pair {
  on: Cost[];
  off: Cost[];
}

/**
 * Measures the cost of BACKUP_CHECK_STRUCTURE for backup-only runs, `verify` and `fetch`. The baseline is the same
 * command without the check.
 */
export async function benchStructure(bench: Bench): Promise<Row[]> {
  const store = createFileStore(bench);
  await using cluster = await startClusterWithHistory(bench);
  const rows: Row[] = [];
  for (const way of WAYS) {
    const pair = await measureWithAndWithout(bench, `backup, ${way}`, async (on) => {
      await store.clear();
      return (await backUp(bench, cluster, store, way, buildStructureCheckEnv(on))).total;
    });
    rows.push(...toRows(`a run that only backs up, ${way}`, pair));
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
    const pair = await measureWithAndWithout(bench, name, async (on) => {
      await rm(file, { force: true });
      return runStoreCommand(store, args, buildStructureCheckEnv(on));
    });
    rows.push(...toRows(`\`${name}\` from disk, zstd`, pair));
  }
  return rows;
}

async function measureWithAndWithout(
  bench: Bench,
  what: string,
  work: (on: boolean) => Promise<Cost>,
): Promise<Pair> {
  const measureAndPrint = async (on: boolean): Promise<Cost> => {
    const cost = await work(on);
    const { seconds, cpuSeconds = Number.NaN, peakRssBytes } = cost;
    printProgress(
      `${what}, ${on ? 'with' : 'without'} the structure: ${seconds.toFixed(2)} s, ` +
        `${cpuSeconds.toFixed(2)} s CPU, peak ${formatMebibytes(peakRssBytes)}`,
    );
    return cost;
  };
  const { ours, theirs } = await measurePairs(
    bench.runs,
    () => measureAndPrint(true),
    () => measureAndPrint(false),
  );
  return { on: ours, off: theirs };
}

function toRows(what: string, { on, off }: Pair): Row[] {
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
