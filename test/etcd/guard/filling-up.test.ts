import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { writeSteadily } from '../../support/etcd/paced-writer.ts';
import { startJob } from '../../support/process/run-job.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { MIB } from '../../support/util/units.ts';

const QUOTA = 32 * MIB;
/** How much faster everything is than in a cluster that fills its quota in two hours. `FASTER=10` takes 24 minutes. */
const FASTER = Number(process.env.FASTER ?? 120);
const BYTES_PER_SECOND = QUOTA / 7200;

// Without a guard, the writes are one and a half times the quota.
describe('a writer that fills the quota in two hours', () => {
  test('with a guard, a steady writer causes no NOSPACE in three hours', async () => {
    await using cluster = await startCluster({ size: 3, quotaBytes: QUOTA });
    await using store = await scratchFolder('store');
    const env = {
      ...cluster.env,
      BACKUP_STORE: `file://${store.path}`,
      DEFRAG_MIN_RECLAIM: '8Mi',
      DEFRAG_WAIT: `${Math.ceil(10_000 / FASTER)}ms`,
      GUARD_MIN_PAUSE: `${Math.ceil(1_800_000 / FASTER)}ms`,
    };
    await using guard = await startJob(env, { args: ['guard', '--every', '500ms'], timeoutMs: 3_600_000 });
    const count = (message: string) => guard.lines.filter(({ msg }) => msg === message).length;
    const isRunning = () => count('starting a run') > count('report');
    // A run cannot be made faster, so the writer has its real pace meanwhile.
    await writeSteadily(cluster, 1.5 * QUOTA, () => BYTES_PER_SECOND * (isRunning() ? 1 : FASTER));
    const outcomes = guard.lines.flatMap(({ msg, outcome }) => (msg === 'report' ? [outcome] : []));
    assert.ok(outcomes.length > 0);
    assert.deepEqual(new Set(outcomes), new Set(['ok']));
  });
});
