import { type Bench, printProgress } from './context.ts';
import { listCpuSeconds, listSeconds } from './costs.ts';
import type { Trial } from './goals.ts';
import type { BackupRun } from './job.ts';
import { runTimedCommand, type Timing } from './measure.ts';
import { measurePairs } from './pairs.ts';

export interface BackupCase {
  /** The label of the store and the format. */
  what: string;
  /** The label of the baseline tools. */
  against: string;
  /** A run that only takes a backup. */
  ours: () => Promise<BackupRun>;
  theirs: () => Promise<Timing>;
}

/**
 * Measures the complete process, which also verifies the backup, and then only the stream, which is what the baseline
 * does.
 */
export async function runBackupTrials(
  bench: Bench,
  { what, against, ours, theirs }: BackupCase,
): Promise<[time: Trial, processor: Trial, ...Trial[]]> {
  const pairs = await measurePairs(bench.runs, ours, async () => {
    const spent = await theirs();
    await runTimedCommand('sync', []); // otherwise the disk still writes the baseline's files while the job is measured
    printProgress(`baseline, ${what}: ${spent.seconds.toFixed(2)} s, ${spent.cpuSeconds.toFixed(2)} s CPU`);
    return spent;
  });
  const total = pairs.ours.map((run) => run.total);
  const seconds = listSeconds(pairs.theirs);
  const bytes = pairs.ours[0]?.rawBytes ?? Number.NaN;
  return [
    { what: `backup ${what}, against ${against}`, ours: listSeconds(total), theirs: seconds, bytes },
    {
      what: `backup ${what}: CPU time`,
      ours: listCpuSeconds(total),
      theirs: listCpuSeconds(pairs.theirs),
      bytes,
    },
    {
      what: `backup ${what}: time until it is durable`,
      ours: listSeconds(pairs.ours),
      theirs: seconds,
      bytes,
    },
    {
      what: `backup ${what}: time to read it back`,
      ours: pairs.ours.map(({ readBackSeconds }) => readBackSeconds),
      theirs: [],
      bytes,
    },
  ];
}
