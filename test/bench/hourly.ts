import assert from 'node:assert/strict';
import { stat } from 'node:fs/promises';
import { formatBytes } from '../../src/util/format.ts';
import { computeP99, getNthSlowest, timeWritesDuring } from './clients.ts';
import { type Bench, printProgress } from './context.ts';
import { getMedianPeak, listCpuSeconds, listSeconds } from './costs.ts';
import { formatDatabase, startDatabase } from './database.ts';
import { measureRun, runStoreCommand } from './job.ts';
import { measurePairs } from './pairs.ts';
import { saveSnapshot } from './peers.ts';
import { buildComparisonRow, buildFigureRow, formatMebibytes, formatSeconds, type Row } from './rows.ts';
import { createFileStore } from './stores.ts';

const sum = (values: readonly number[]): number => values.reduce((total, one) => total + one, 0);

function totalRow(what: string, ours: number[], theirs: number[], format: (value: number) => string): Row {
  return [what, format(sum(ours)), format(sum(theirs)), (sum(ours) / sum(theirs)).toFixed(2), ''];
}

/** Measures a day of `backup` on three members while clients write, in turns with `etcdctl snapshot save`. */
export async function benchHourly(bench: Bench): Promise<Row[]> {
  const store = createFileStore(bench);
  await store.clear();
  await using cluster = await startDatabase(bench, bench.filling, { members: 3 });
  // Warm-up: the first side would wait for pages that etcd has not mapped yet.
  for (const member of cluster.members) await saveSnapshot(bench, cluster, member);
  // The backups are minutes apart, so BACKUP_KEEP_HOURLY would keep only one of them.
  const env = { BACKUP_KEEP_LAST: String(bench.hours) };
  let source = cluster.member(0);
  const { ours, theirs } = await measurePairs(
    bench.hours,
    async () => {
      const { result, writes } = await timeWritesDuring(cluster, () =>
        measureRun(cluster, store, env, ['backup']),
      );
      source =
        cluster.members.find(({ name }) => name === result.report.backup?.member.name) ?? assert.fail();
      printProgress(`backup: ${formatSeconds(result.seconds)}, p99 ${formatSeconds(computeP99(writes))}`);
      return { ...result, writes };
    },
    async () => {
      // From the same follower, or the baseline might load the leader.
      const { result, writes } = await timeWritesDuring(cluster, () => saveSnapshot(bench, cluster, source));
      printProgress(
        `etcdctl: ${formatSeconds(result.spent.seconds)}, p99 ${formatSeconds(computeP99(writes))}`,
      );
      return { ...result.spent, writes, bytes: (await stat(result.file)).size };
    },
  );
  const listed = await runStoreCommand(store, ['list', '-o', 'json']);
  const { backups }: { backups: { complete: boolean; storedBytes: number }[] } = JSON.parse(listed.stdout);
  assert.equal(backups.filter(({ complete }) => complete).length, bench.hours);
  await store.clear();
  const day = `${bench.hours} backups of ${formatDatabase(bench.filling, bench.size)}, against \`etcdctl snapshot save\``;
  const stored = backups.map(({ storedBytes }) => storedBytes);
  const compareWrites = (what: string, pick: (writes: number[]) => number): Row =>
    buildComparisonRow(
      `one of them: ${what}`,
      ours.map(({ writes }) => pick(writes)),
      theirs.map(({ writes }) => pick(writes)),
    );
  return [
    totalRow(`${day}: CPU time`, listCpuSeconds(ours), listCpuSeconds(theirs), formatSeconds),
    totalRow(
      'the same, bytes stored',
      stored,
      theirs.map(({ bytes }) => bytes),
      formatBytes,
    ),
    buildComparisonRow('one of them: time', listSeconds(ours), listSeconds(theirs)),
    compareWrites("p99 of clients' writes (goal: a ratio of 1)", computeP99),
    compareWrites('longest write', (writes) => getNthSlowest(writes, 1)),
    buildFigureRow('one of them: peak memory', formatMebibytes(getMedianPeak(ours))),
  ];
}
