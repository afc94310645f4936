import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { describe, test } from 'node:test';
import { addHistory, floodUntilFull } from '../../support/etcd/nearly-full.ts';
import { startNearlyFullMember } from '../../support/etcd/stay.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { hasMessage, isNearlyFullWarning } from '../../support/run/log-lines.ts';
import type { Payload } from '../../support/run/webhook.ts';
import { waitUntil } from '../../support/util/wait.ts';

const isWatching = hasMessage('watching until the next check is due');
const isQuiet = hasMessage('no run is needed');
const isReport = hasMessage('report');

describe('guard --stay', { concurrency: 2 }, () => {
  test('a check leaves a quiet etcd, and otherwise warns once and stays until it is due', async () => {
    await using etcd = await startNearlyFullMember();
    const below = await runJob(
      { ...etcd.env, GUARD_QUOTA_USAGE: '0.9' },
      { args: ['guard', '--stay=1h', '--every=500ms'] },
    );
    assert.deepEqual([below.code, below.lines.length], [0, 1]);

    const { code, lines, seconds } = await runJob(etcd.env, {
      args: ['guard', '--stay=5s', '--every=100ms'],
    });
    assert.deepEqual([code, lines.filter(isNearlyFullWarning).length, etcd.hook.take().length], [0, 1, 1]);
    assert.ok(seconds >= 5);
  });

  test('a check ends NOSPACE on a single member, and stays for the next one, of which the chat hears again', async () => {
    await using etcd = await startNearlyFullMember();
    await using job = await startJob(etcd.env, { args: ['guard', '--stay=1h', '--every=1s'] });
    await job.waitForLine(isWatching);
    for (const count of [1, 2]) {
      const from = job.lines.length;
      const messages: Payload[] = [];
      if (count === 2) {
        await addHistory(etcd.cluster, 0.81);
        await waitUntil('a warning after the rescue', () => messages.push(...etcd.hook.take()) > 0);
        assert.deepEqual(
          messages.map(({ report }) => report?.['errorCode']),
          ['quota-nearly-full'],
        );
      }
      await floodUntilFull(etcd.cluster);
      await job.waitForLine(() => {
        const lines = job.lines.slice(from);
        return lines.some(isReport) && lines.findLastIndex(isQuiet) > lines.findIndex(isReport);
      });
      await etcd.cluster.etcdctl('put', 'a', 'b');
      assert.equal(job.lines.filter(isReport).length, count);
      etcd.hook.take();
    }
  });

  test('below the threshold, a check stays for a flood, but opens no store and posts nothing', async () => {
    await using etcd = await startNearlyFullMember(0.3, 0.3);
    await using job = await startJob(etcd.env, { args: ['guard', '--stay=1h'] });
    await job.waitForLine(isQuiet);
    await addHistory(etcd.cluster, 0.35);
    await job.waitForLine(isWatching, 30_000);
    job.kill('SIGTERM');
    const { code, lines } = await job.finished;
    assert.deepEqual(
      [code, lines.length, etcd.hook.take(), existsSync(etcd.env.BACKUP_STORE)],
      [143, 2, [], false],
    );
  });
});
