import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { fill } from '../support/etcd/fill.ts';
import { isWaitingForLock } from '../support/run/log-lines.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { startJob, runJob } from '../support/process/run-job.ts';
import { assertUnlocked, putLock } from '../support/run/lock.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { createSettableClock } from '../support/process/fake-clock.ts';
import { assertMentions } from '../support/util/mentions.ts';

const HISTORY = { keys: 20, valueBytes: 16_384, overwrites: 5 };
/** Half of the clock change: a duration that includes the change is longer, or negative. */
const MAX_MS = 1_800_000;
/** Before each of these calls the clock is set. */
const MOMENTS = [
  'Maintenance/Alarm',
  'KV/Txn',
  'Maintenance/Snapshot',
  'KV/Compact',
  'Maintenance/Defragment',
];

/** Changes the clock while the run waits for the lock of a dead run. */
async function runWithDeadLock(hours: number, leaseSeconds: number, LOCK_TTL: string) {
  await using proxied = await startProxiedCluster();
  await using clock = await createSettableClock();
  await putLock(proxied.cluster, 'the dead one', leaseSeconds);
  await using job = await startJob(proxied.env({ ...clock.env, LOCK_TTL }));
  await job.waitForLine(isWaitingForLock);
  await clock.set(hours);
  return await job.finished;
}

describe('a clock change in the middle of the run', { concurrency: 4 }, () => {
  for (const hours of [-1, 1]) {
    test(`changing the clock by ${hours} h before each kind of call does not affect the run`, async () => {
      await using proxied = await startProxiedCluster();
      await using clock = await createSettableClock();
      await fill(proxied.cluster, HISTORY);
      const seen = new Set<string>();
      for (const method of MOMENTS) proxied.before(method, () => clock.set(hours * seen.add(method).size));
      // Also sets the clock during the health checks after the defragmentation, once the member has been healthy.
      let checks = 0;
      proxied.before('Maintenance/Status', async () => {
        if (seen.has('Maintenance/Defragment')) checks += 1;
        if (checks === 3) await clock.set(hours * seen.add('Maintenance/Status').size);
      });
      const report = assertRunEnded(await runJob(proxied.env({ ...clock.env, DEFRAG_WAIT: '1s' })), 0, 'ok');
      assert.equal(seen.size, MOMENTS.length + 1);
      assertSteps(report, { backup: 'done', compact: 'done', defragment: 'done' });
      const { startedAt, finishedAt } = (await readSingleBackup(proxied.store)).manifest;
      const backup = { durationMs: Date.parse(finishedAt) - Date.parse(startedAt) };
      for (const { durationMs } of [report, backup, ...Object.values(report.steps)])
        assert.ok(durationMs >= 0 && durationMs < MAX_MS, `${durationMs} ms`);
      await assertUnlocked(proxied.cluster);
    });
  }

  test("a clock that jumps forward does not end the wait for a dead run's lock", async () => {
    assertSteps(assertRunEnded(await runWithDeadLock(1, 15, '15s'), 0, 'ok'), {
      lock: 'done',
      backup: 'done',
    });
  });

  test('a lease that outlasts LOCK_TTL and 15 s gives exit code 6, even if the clock jumps back', async () => {
    const report = assertRunEnded(await runWithDeadLock(-1, 600, '1s'), 6, 'busy', 'lock-held');
    assertMentions(report.error, 'the dead one', 'LOCK_TTL');
    assert.ok(report.steps.lock.durationMs >= 16_000);
  });
});
