import { getNthSlowest, timeWritesDuring } from './clients.ts';
import { type Bench, printProgress } from './context.ts';
import { startDatabase } from './database.ts';
import { measureRun, runStoreCommand } from './job.ts';
import { evictDatabase, loadDatabase } from './page-cache.ts';
import { measurePairs, median } from './pairs.ts';
import { saveSnapshot } from './peers.ts';
import { buildComparisonRow, buildFigureRow, formatSeconds, type Row } from './rows.ts';
import { createFileStore } from './stores.ts';

// What clients notice of a command, on three members with many small keys.

const CACHE_STATES = { warm: loadDatabase, cold: evictDatabase };

/** Compares the longest client write during a command with that during `etcdctl snapshot save`. */
export async function benchStalls(bench: Bench): Promise<Row[]> {
  await using cluster = await startDatabase(bench, 'keys', { members: 3 });
  const store = createFileStore(bench);
  const env = { ...cluster.env, BACKUP_KEEP_LAST: '1' };
  const commands: Record<string, () => Promise<unknown>> = {
    etcdctl: async () => saveSnapshot(bench, cluster, (await cluster.followers())[0]),
    backup: () => runStoreCommand(store, ['backup'], env),
    'backup without the comparison': () =>
      runStoreCommand(store, ['backup'], { ...env, CONSISTENCY_CHECK: 'false' }),
    status: () => runStoreCommand(store, ['status'], env),
  };

  const rows: Row[] = [];
  for (const [state, prepare] of Object.entries(CACHE_STATES)) {
    const trials: { name: string; longest: number; failed: number; seconds: number }[] = [];
    for (let round = 0; round < bench.runs; round += 1)
      for (const [name, work] of round % 2 === 0
        ? Object.entries(commands)
        : Object.entries(commands).toReversed()) {
        for (const member of cluster.members) await prepare(member);
        const began = performance.now();
        const { writes, failed } = await timeWritesDuring(cluster, work);
        trials.push({
          name,
          longest: getNthSlowest(writes, 1),
          failed,
          seconds: (performance.now() - began) / 1000,
        });
        printProgress(`${state}: ${JSON.stringify(trials.at(-1))}`);
      }

    const { etcdctl = [], ...ours } = Object.groupBy(trials, ({ name }) => name);
    for (const [name, own = []] of Object.entries(ours)) {
      const failures = own.reduce((sum, { failed }) => sum + failed, 0);
      const what = `${name}, ${state}: longest write (takes ${formatSeconds(median(own.map(({ seconds }) => seconds)))}, ${failures} writes failed)`;
      rows.push(
        buildComparisonRow(
          what,
          own.map(({ longest }) => longest),
          etcdctl.map(({ longest }) => longest),
        ),
      );
    }
  }
  return rows;
}

/** Compares a cold member's pause after a snapshot with its pause without one, and the predicted pauses with the actual ones. */
export async function benchPauses(bench: Bench): Promise<Row[]> {
  await using cluster = await startDatabase(bench, 'keys');
  const store = createFileStore(bench);
  const always = {
    DEFRAG_MIN_FRAGMENTATION: '0',
    DEFRAG_WAIT: '0s',
    COMPACTION_ENABLED: 'false',
    OBJECT_COUNTS: 'false',
  };
  async function defragment(env: Record<string, string> = {}) {
    await evictDatabase(cluster.member(0));
    const [member] = (await measureRun(cluster, store, { ...always, ...env })).report.members;
    printProgress(`expected ${member?.expectedPauseSeconds} s, paused ${member?.unavailableSeconds} s`);
    return { expected: Number(member?.expectedPauseSeconds), actual: Number(member?.unavailableSeconds) };
  }

  const rows: Row[] = [];
  for (let run = 1; run <= 4; run += 1) {
    const { expected, actual } = await defragment();
    rows.push(buildFigureRow(`run ${run}: expected and actual pause`, `${expected} s, ${actual} s`));
  }
  const { ours, theirs } = await measurePairs(
    bench.runs,
    async () => (await defragment()).actual,
    async () => (await defragment({ BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' })).actual,
  );
  return [...rows, buildComparisonRow('cold pause after a snapshot, and without one', ours, theirs)];
}
