import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startAfterNight, watchBurst } from '../../support/etcd/burst.ts';
import { deleteAll, fillWithLiveData } from '../../support/etcd/fill.ts';
import { addHistory, floodUntilFull } from '../../support/etcd/nearly-full.ts';
import { startNearlyFullMember } from '../../support/etcd/stay.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { hasMessage, isNearlyFullWarning } from '../../support/run/log-lines.ts';
import { getReport } from '../../support/run/report.ts';

// All sizes are percent of the quota.

const isWatching = hasMessage('watching until the next check is due');
const isStillFull = hasMessage('etcd is full, and another run would not help');

/** The Job that a CronJob would have created for an hour ago. */
const OVERDUE_JOB = `kube-system/etcd-upkeep-guard-${Math.floor(Date.now() / 60_000) - 60}`;
const OVERDUE = ['guard', '--stay=10m', '--every=200ms', `--job=${OVERDUE_JOB}`];

describe('when a check leaves', { concurrency: 2 }, () => {
  test('a check does not stay if the next one is already due, or in a dry run', async () => {
    await using etcd = await startNearlyFullMember();
    const late = await runJob(etcd.env, { args: OVERDUE });
    const dry = await runJob(etcd.env, { args: ['guard', '--stay=1h', '--dry-run'] });
    for (const { code, lines } of [late, dry])
      assert.deepEqual([code, lines.filter(isNearlyFullWarning).length], [0, 1]);
  });

  test('at NOSPACE, an overdue check stays only if this etcd stores its Job', async () => {
    await using etcd = await startNearlyFullMember();
    await etcd.cluster.etcdctl('put', `/registry/jobs/${OVERDUE_JOB}`, 'x');
    await fillWithLiveData(etcd.cluster, '/filler/');
    // The first rescue frees the history, so etcd is filled again.
    await runJob(etcd.env, { args: ['guard'] });
    await fillWithLiveData(etcd.cluster, '/filler/more/');
    assert.equal((await runJob(etcd.env, { args: OVERDUE.with(3, `--job=other-${OVERDUE_JOB}`) })).code, 5);

    await using job = await startJob(etcd.env, { args: OVERDUE });
    await job.waitForLine(isStillFull);
    await etcd.cluster.member(0).stop();
    await job.waitForLine(hasMessage('could not look at the cluster'));
    await etcd.cluster.member(0).start();
    await deleteAll(etcd.cluster, '/filler/');
    assert.equal((await job.finished).code, 0);
    assert.equal(await etcd.cluster.etcdctl('alarm', 'list'), '');
  });

  test('after NOSPACE, an overdue check stays until the controllers renew their Leases', async () => {
    await using etcd = await startNearlyFullMember();
    const write = (key: string) => etcd.cluster.etcdctl('put', `/registry/${key}`, 'x');
    const leases = ['kube-controller-manager', 'kube-scheduler'].map((name) => `leases/kube-system/${name}`);
    for (const key of [`jobs/${OVERDUE_JOB}`, ...leases]) await write(key);
    await floodUntilFull(etcd.cluster);
    await using job = await startJob(etcd.env, { args: OVERDUE });
    await job.waitForLine(hasMessage('no run is needed'));
    for (const lease of leases) {
      assert.equal(await Promise.race([job.finished, sleep(3000, 'stays')]), 'stays');
      await write(lease);
    }
    assert.equal((await job.finished).code, 0);
  });

  test('only a failure of the first probe fails the check and posts to the chat', async () => {
    await using etcd = await startNearlyFullMember();
    const args = ['guard', '--stay=15s', '--every=200ms'];
    await using job = await startJob(etcd.env, { args });
    await job.waitForLine(isWatching);
    etcd.hook.take();
    await etcd.cluster.member(0).stop();
    assert.deepEqual([(await job.finished).code, etcd.hook.take().length], [0, 0]);
    assert.deepEqual([(await runJob(etcd.env, { args })).code, etcd.hook.take().length], [3, 1]);
  });

  test('after a failed backup, a check leaves with that exit code, so that its Job tries again', async () => {
    await using steady = await startAfterNight(54);
    await steady.write(30);
    await steady.passIntervals(2, 0);
    const BACKUP_STORE = `${steady.cluster.folder}/full`;
    await writeFile(BACKUP_STORE, '');
    const plain = await runJob({ ...steady.env, BACKUP_STORE }, { args: ['guard'] });
    const { code, lines } = await runJob(
      { ...steady.env, BACKUP_STORE },
      { args: ['guard', '--stay=1h', '--every=200ms'] },
    );
    assert.deepEqual([plain.code, code, lines.filter(hasMessage('report')).length], [4, 4, 1]);
  });

  test('a check that is due stays while the file is about to reach its quota', async () => {
    await using etcd = await startNearlyFullMember();
    await using job = await startJob(etcd.env, { args: ['guard', '--stay=6s', '--every=6s'] });
    await job.waitForLine(isWatching);
    // However long the writes take, the next probe is overdue and sees all of them.
    job.kill('SIGSTOP');
    await Promise.all([addHistory(etcd.cluster, 0.89), sleep(6000)]);
    job.kill('SIGCONT');
    await sleep(3000);
    job.kill('SIGTERM');
    assert.equal((await job.finished).code, 143);
  });
});

describe('a check that stays, on the day of a defragmentation', { concurrency: 3 }, () => {
  test('it stops a burst that it meets early', async (t) => {
    await using steady = await startAfterNight(72);
    const { isRefused, pauses, backups } = await watchBurst(t, steady, 28, 4);
    assert.deepEqual([isRefused, pauses], [false, 0]);
    assert.ok(backups >= 1 && backups <= 3, `${backups} backups`);
  });

  test('if the clock leaves it no time, it compacts only a file that grows', async () => {
    await using steady = await startAfterNight(72);
    await steady.write(16);
    assert.equal((await runJob(steady.env, { args: OVERDUE })).report, undefined);

    await using job = await startJob(steady.env, { args: OVERDUE.with(2, '--every=15s') });
    while (!job.lines.some(hasMessage('starting a run'))) await Promise.all([steady.write(0.1), sleep(1000)]);
    const { compaction } = getReport(await job.finished);
    assert.notEqual(compaction?.windowFrom, 'write-loop');
  });

  for (const live of [20, 40, 60])
    for (const store of ['other-node', 'store'])
      test(`it stops a burst in its eighth minute, with live data at ${live} and the backups of ${store}`, async (t) => {
        await using steady = await startAfterNight(live, store === 'store' ? 92 : undefined);
        const BACKUP_STORE = `${steady.cluster.folder}/${store}`;
        const { isRefused, pauses, backups } = await watchBurst(t, steady, 100 - live, 7.4, { BACKUP_STORE });
        assert.equal(isRefused, false);
        assert.ok(pauses === 0 || pauses === 3, `${pauses} pauses of three members`);
        assert.ok(backups >= 1 && backups <= 3, `${backups} backups`);
      });

  test("it starts no run on a steady file at 93, also at the end of kube-apiserver's interval", async (t) => {
    await using steady = await startAfterNight(83.5);
    await steady.passIntervals(4, 4);
    const backups = [];
    for (let check = 0; check < 10; check += 1) {
      await steady.write(3.6);
      await using job = await startJob(steady.env, { args: ['guard', '--stay=12s', '--every=200ms'] });
      await job.waitForLine(isWatching);
      await steady.write(0.4);
      await steady.compact();
      await steady.passIntervals(1, 4);
      const { code, lines, stdout, seconds } = await job.finished;
      backups.push(lines.filter(hasMessage('report')).length);
      assert.deepEqual([code, seconds >= 12], [0, true], stdout);
    }
    const usage = await steady.readUsage();
    t.diagnostic(`at ${usage.toFixed(1)}, backups: ${backups.join()}`);
    assert.ok(usage > 92 && usage < 96, `the file is at ${usage}`);
    assert.deepEqual(new Set(backups), new Set([0]));
  });
});
