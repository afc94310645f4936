import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { floodUntilFull } from '../../support/etcd/nearly-full.ts';
import { startNearlyFullMember } from '../../support/etcd/stay.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { hasMessage, isNearlyFullWarning } from '../../support/run/log-lines.ts';

describe('guard --stay', { concurrency: 2 }, () => {
  test('a check ends at once below the threshold, and otherwise warns once and stays until it is due', async () => {
    await using etcd = await startNearlyFullMember();
    const below = await runJob({ ...etcd.env, GUARD_QUOTA_USAGE: '0.9' }, { args: ['guard', '--stay=1h'] });
    assert.deepEqual([below.code, below.lines.length], [0, 1]);

    const { code, lines, seconds } = await runJob(etcd.env, {
      args: ['guard', '--stay=5s', '--every=100ms'],
    });
    assert.deepEqual([code, lines.filter(isNearlyFullWarning).length, etcd.hook.take().length], [0, 1, 1]);
    assert.ok(seconds >= 5);
  });

  test('a check ends NOSPACE on a single member, and leaves when the file is small', async () => {
    await using etcd = await startNearlyFullMember();
    await using job = await startJob(etcd.env, { args: ['guard', '--stay=1h', '--every=1s'] });
    await job.waitForLine(hasMessage('watching until the next check is due'));
    await floodUntilFull(etcd.cluster);
    const { code, report } = await job.finished;
    assert.deepEqual([code, Object(report?.steps).disarm.status], [0, 'done']);
    await etcd.cluster.etcdctl('put', 'a', 'b');
  });
});
