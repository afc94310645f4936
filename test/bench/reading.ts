import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { etcdutl } from '../support/tools/tools.ts';
import { type Bench, type DataKind, printProgress } from './context.ts';
import { listCpuSeconds, listSeconds } from './costs.ts';
import type { Trial } from './goals.ts';
import { chooseBaseline, createBackup, type Cost, runStoreCommand } from './job.ts';
import { runTimedCommand, type Timing, sumTimings } from './measure.ts';
import { measurePairs } from './pairs.ts';
import { sync } from './peers.ts';
import { formatSeconds } from './rows.ts';
import { createFileStore } from './stores.ts';

interface ReadCase {
  name: 'verify' | 'fetch';
  ours: () => Promise<Cost>;
  theirs: () => Promise<Timing>;
}

/** `verify` and `fetch` of a backup on a disk, against decompressing it and having etcdutl read the file. */
export async function benchReading(bench: Bench, data: DataKind): Promise<Trial[]> {
  const store = createFileStore(bench);
  const { file: stored } = await createBackup(bench, data);
  const fetched = join(bench.folder, 'fetched.db');
  const decoded = join(bench.folder, 'peer.db');
  const tool = await etcdutl();
  const readByHand = async (): Promise<Timing> => {
    await rm(decoded, { force: true });
    return sumTimings([
      await runTimedCommand('zstd', ['-d', '-q', stored, '-o', decoded]),
      await runTimedCommand(tool, ['snapshot', 'status', decoded]),
    ]);
  };
  const trials = [
    ...(await runTrials(bench, {
      name: 'verify',
      ours: () => runStoreCommand(store, ['verify', 'latest']),
      theirs: readByHand,
    })),
    ...(await runTrials(bench, {
      name: 'fetch',
      ours: async () => {
        await rm(fetched, { force: true });
        return runStoreCommand(store, ['fetch', 'latest', fetched]);
      },
      theirs: async () => sumTimings([await readByHand(), await sync(decoded)]),
    })),
  ];
  await rm(fetched);
  return trials;
}

async function runTrials(bench: Bench, { name, ours, theirs }: ReadCase): Promise<Trial[]> {
  const pairs = await measurePairs(bench.runs, ours, chooseBaseline(bench, ours, theirs));
  const texts = [pairs.ours, pairs.theirs].map((costs) => listSeconds(costs).map(formatSeconds).join(', '));
  printProgress(`${name}: ${texts[0]}; baseline: ${texts[1]}`);
  return [
    {
      what: `\`${name}\`: time`,
      isGoal: true,
      ours: listSeconds(pairs.ours),
      theirs: listSeconds(pairs.theirs),
    },
    {
      what: `\`${name}\`: CPU time`,
      ours: listCpuSeconds(pairs.ours),
      theirs: listCpuSeconds(pairs.theirs),
    },
  ];
}
