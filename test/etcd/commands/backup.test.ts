import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { fill } from '../../support/etcd/fill.ts';
import { QUOTA_RULE_ONLY, startFullCluster } from '../../support/etcd/full-cluster.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { holdCalls, startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { assertUnlocked } from '../../support/run/lock.ts';
import { hasMessage } from '../../support/run/log-lines.ts';
import { getReport } from '../../support/run/report.ts';
import { startWebhook } from '../../support/run/webhook.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const BACKUP = { args: ['backup'] };
const HISTORY = { keys: 20, valueBytes: 16_384, overwrites: 5 };
/** A run is known to be alive after a third of this. */
const SHORT_LOCK = { LOCK_TTL: '6s' };
const isWaiting = hasMessage('lock is held, waiting for it to expire or be renewed');

/** At NOSPACE the revision does not change, so two backups of one second would have the same name. */
async function backUpEarlier(env: Record<string, string>) {
  assertRunEnded(await runJob(env, BACKUP), 0, 'ok');
  await sleep(1000);
}

describe('the backup command', { concurrency: 3 }, () => {
  test('backup prunes and copies, leaves a full cluster as it is, and reports apart from runs', async () => {
    await using proxied = await startFullCluster();
    await using folder = await scratchFolder('backup-command');
    await using runs = await startWebhook();
    await using backups = await startWebhook();
    await using chat = await startWebhook();
    const env = proxied.env({
      ...QUOTA_RULE_ONLY,
      ...chat.env,
      BACKUP_KEEP_LAST: '1',
      BACKUP_COPY_STORE: `file://${folder.path}/copy`,
      METRICS_TEXTFILE: join(folder.path, 'etcd.prom'),
      HEARTBEAT_URL: runs.env.NOTIFY_WEBHOOK_URL,
      BACKUP_HEARTBEAT_URL: backups.env.NOTIFY_WEBHOOK_URL,
    });
    await backUpEarlier(env);
    const report = assertRunEnded(await runJob(env, BACKUP), 0, 'ok');
    const unchanged = ['skipped', 'step-disabled'] as const;
    assertSteps(report, {
      backup: 'done',
      prune: 'done',
      compact: unchanged,
      defragment: unchanged,
      disarm: unchanged,
    });
    assert.equal(report.copy?.status, 'done');
    assert.match(await proxied.cluster.etcdctl('alarm', 'list'), /NOSPACE/);
    await proxied.cluster.etcdctl('get', 'any', '--rev=1');
    await assertUnlocked(proxied.cluster);

    assert.deepEqual([runs.take().length, backups.take().length], [0, 2]);
    assertMentions(chat.take().at(-1)?.text, 'etcd-upkeep backup', 'NOSPACE');
    assert.deepEqual((await readdir(folder.path)).toSorted(), ['copy', 'etcd.backup.prom']);
    const metrics = await readFile(join(folder.path, 'etcd.backup.prom'), 'utf8');
    assert.match(metrics, /^etcd_upkeep_backup_last_success_timestamp_seconds\{cluster=/m);
    assert.doesNotMatch(metrics, /^etcd_upkeep_(?!backup_)/m);
  });

  test('backup exits with 2 if backups are off', async () => {
    const env = {
      ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1',
      BACKUP_ENABLED: 'false',
      BACKUP_SKIP_CONFIRMED: 'true',
    };
    assertMentions(
      assertRunEnded(await runJob(env, BACKUP), 2, 'failed', 'config-invalid').summary,
      'BACKUP_ENABLED',
    );
  });

  for (const isFull of [false, true]) {
    test(`backup skips with 0 only after the holder of the lock${isFull ? ' at NOSPACE' : ''} has stored a backup`, async () => {
      await using proxied = isFull ? await startFullCluster() : await startProxiedCluster();
      if (!isFull) await fill(proxied.cluster, HISTORY);
      const env = proxied.env({ ...SHORT_LOCK, ...QUOTA_RULE_ONLY });
      // An earlier backup does not count.
      await backUpEarlier(env);
      const snapshot = holdCalls(proxied, 'Maintenance/Snapshot');
      const compaction = holdCalls(proxied, 'KV/Compact');
      await using run = await startJob(env);
      await snapshot.reached();
      assertRunEnded(await runJob({ ...env, LOCK_WAIT: '1s' }, BACKUP), 6, 'busy', 'lock-held');

      snapshot.release();
      await compaction.reached();
      const [skipped, held] = await Promise.all([
        runJob(env, BACKUP),
        runJob({ ...env, LOCK_WAIT: '1s', BACKUP_HOLD: 'upgrade' }, BACKUP),
      ]);
      compaction.release();
      const { backup } = assertRunEnded(await run.finished, 0, 'ok');
      const report = assertRunEnded(skipped, 0, 'nothing-needed');
      assert.equal(report.backupOfOtherRun?.name, backup?.name);
      assertMentions(report.summary, backup?.name ?? assert.fail());
      assertRunEnded(held, 6, 'busy', 'lock-held');
      assert.equal((await listFiles(proxied.store)).length, 4);
    });
  }

  test('a run without LOCK_WAIT waits for a backup, and then does its maintenance', async () => {
    await using proxied = await startProxiedCluster();
    await fill(proxied.cluster, HISTORY);
    const env = proxied.env(SHORT_LOCK);
    const snapshot = holdCalls(proxied, 'Maintenance/Snapshot');
    await using backup = await startJob(env, BACKUP);
    await snapshot.reached();
    await using run = await startJob(env);
    // The second line shows that the run has found the backup alive, and still waits.
    await run.waitForLine((line) => isWaiting(line) && run.lines.filter(isWaiting).length > 1);
    snapshot.release();
    assertRunEnded(await backup.finished, 0, 'ok');
    assertSteps(assertRunEnded(await run.finished, 0, 'ok'), { backup: 'done', compact: 'done' });
  });

  test('backups wait for a slow backup without a message, and let a waiting run go first', async () => {
    await using proxied = await startProxiedCluster();
    await using chat = await startWebhook();
    await using folder = await scratchFolder('other-node');
    await fill(proxied.cluster, HISTORY);
    const env = proxied.env({ ...SHORT_LOCK, ...chat.env });
    const snapshot = holdCalls(proxied, 'Maintenance/Snapshot');
    await using slow = await startJob(env, BACKUP);
    await snapshot.reached();
    await using run = await startJob(env);
    await using next = await startJob({ ...env, LOCK_WAIT: '1s' }, BACKUP);
    // On another node's disk, no other backup can replace this one.
    await using elsewhere = await startJob({ ...env, BACKUP_STORE: `file://${folder.path}` }, BACKUP);
    for (const job of [run, next, elsewhere])
      await job.waitForLine(() => job.lines.filter(isWaiting).length > 1);
    snapshot.release();

    assertRunEnded(await slow.finished, 0, 'ok');
    const { revision } = assertRunEnded(await run.finished, 0, 'ok').backup ?? assert.fail();
    assert.ok(Number(assertRunEnded(await elsewhere.finished, 0, 'ok').backup?.revision) > revision);
    const { exitCode, backup } = getReport(await next.finished);
    assert.ok(exitCode === 0 && (backup === undefined || backup.revision > revision));
    assert.deepEqual(chat.take(), []);
  });
});
