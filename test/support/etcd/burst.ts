import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { PAUSES_KEY } from '../../../src/util/etcd-keys.ts';
import { QUOTA, type SteadyCluster, startSteadyCluster } from './steady.ts';

// All sizes are percent of the quota.

export const ALWAYS_DEFRAGMENT = { DEFRAG_MIN_FRAGMENTATION: '0', DEFRAG_MIN_DB_SIZE: '0' };

/** A cluster whose members the night's run has defragmented. `file` is the size in that run's backup. */
export async function startAfterNight(live: number, file = live + 4): Promise<SteadyCluster> {
  const steady = await startSteadyCluster({ live });
  await steady.passIntervals(1, file - live);
  await steady.passIntervals(2, 0);
  assert.equal((await steady.start('run', { ...ALWAYS_DEFRAGMENT, COMPACTION_RETENTION: '0' })).pauses, 3);
  // A run records no pause of a small database.
  const at = new Date().toISOString();
  const pauses = steady.cluster.members.map(({ id }) => ({
    memberId: id,
    at,
    ms: 500,
    bytes: Math.round((live * QUOTA) / 100),
  }));
  await steady.cluster.etcdctl('put', PAUSES_KEY, JSON.stringify({ format: 1, pauses }));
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

function isNoSpaceError(error: Error): true {
  assert.match(error.message, /database space exceeded/);
  return true;
}
