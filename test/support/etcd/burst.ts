import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startJob } from '../process/run-job.ts';
import { deleteAll, fill } from './fill.ts';
import { countDuring, DEFRAGMENTATIONS } from './metrics.ts';
import { QUOTA, type SteadyCluster, startSteadyCluster } from './steady.ts';

// All sizes are percent of the quota.

export const ALWAYS_DEFRAGMENT = { DEFRAG_MIN_FRAGMENTATION: '0', DEFRAG_MIN_DB_SIZE: '0' };

/** A run records no pause with less in use, so an earlier run on more data has to. */
const RECORDED_LIVE = 52;

/** A cluster whose members the night's run has defragmented. `file` is the size in that run's backup. */
export async function startAfterNight(live: number, file = live + 4): Promise<SteadyCluster> {
  const steady = await startSteadyCluster({ live });
  if (live < RECORDED_LIVE) {
    const keys = Math.ceil(((RECORDED_LIVE - live) * QUOTA) / 100 / 40_000);
    await fill(steady.cluster, { prefix: '/evening/', keys, valueBytes: 40_000 });
    assert.equal((await steady.start('run', ALWAYS_DEFRAGMENT)).pauses, 3);
    await deleteAll(steady.cluster, '/evening/');
    await steady.passIntervals(2, 0);
  }
  await steady.passIntervals(1, file - live);
  await steady.passIntervals(2, 0);
  assert.equal((await steady.start('run', { ...ALWAYS_DEFRAGMENT, COMPACTION_RETENTION: '0' })).pauses, 3);
  await steady.passIntervals(2, 0);
  return steady;
}

/** Writes for two intervals. The guard checks in the eighth minute. In the file, the writes take about a tenth more than `percent`. */
export async function passBurst(t: TestContext, steady: SteadyCluster, percent: number, extra = {}) {
  await steady.passIntervals(1, 0.5 * percent);
  await steady.write(0.23 * percent);
  const check = await steady.start('guard', extra);
  const isRefused = await steady.passIntervals(1, 0.27 * percent).then(() => false, isNoSpaceError);
  const backups = check.lines.filter(({ msg, backup }) => msg === 'report' && backup).length;
  const sizes = `a check at ${check.before.toFixed(1)}, the end at ${(await steady.readUsage()).toFixed(1)}`;
  t.diagnostic(
    `${sizes}: ${isRefused ? 'NOSPACE' : 'no refused write'}, ${check.pauses} pauses, ${backups} backups`,
  );
  assert.equal(check.code, 0, check.stdout);
  return { ...check, isRefused, backups };
}

/** The real time for the rest of a burst, after the check has started. */
const WATCHED_MS = 156_000;

/**
 * Like `passBurst`, with a check that stays and probes every 15 s.
 * @param minute when the check starts, from 0 to 9
 */
export async function watchBurst(
  t: TestContext,
  steady: SteadyCluster,
  percent: number,
  minute: number,
  extra = {},
) {
  async function passMinutes(from: number, to: number, minuteMs: number): Promise<void> {
    for (let fifth = 5 * from + 1; fifth <= 5 * to; fifth += 1) {
      await Promise.all([steady.write(percent / 50), sleep(minuteMs / 5)]);
      if (fifth % 25 === 0) await steady.compact();
    }
  }
  await passMinutes(0, minute, 0);
  const before = await steady.readUsage();
  const { result, counts } = await countDuring(steady.cluster, [DEFRAGMENTATIONS], async () => {
    const args = ['guard', `--stay=${WATCHED_MS + 15_000}ms`];
    const env = { ...steady.env, GUARD_MIN_PAUSE: '30m', ...extra };
    await using job = await startJob(env, { args, timeoutMs: 400_000 });
    const isRefused = await passMinutes(minute, 10, WATCHED_MS / (10 - minute)).then(
      () => false,
      isNoSpaceError,
    );
    return { ...(await job.finished), isRefused };
  });
  const pauses = (counts[0] ?? []).reduce((sum, count) => sum + count, 0);
  const backups = result.lines.filter(({ msg, backup }) => msg === 'report' && backup).length;
  const sizes = `a check at ${before.toFixed(1)}, the end at ${(await steady.readUsage()).toFixed(1)}`;
  t.diagnostic(
    `${sizes}: ${result.isRefused ? 'NOSPACE' : 'no refused write'}, ${pauses} pauses, ${backups} backups`,
  );
  assert.equal(result.code, 0, result.stdout);
  return { ...result, pauses, backups };
}

function isNoSpaceError(error: Error): true {
  assert.match(error.message, /database space exceeded/);
  return true;
}
