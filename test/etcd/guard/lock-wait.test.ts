import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { hasMessage } from '../../support/run/log-lines.ts';
import { holdCalls, startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';

const waiting = hasMessage('another run is at work, waiting for its end');
const LOCK_TTL = '3s';

describe('LOCK_WAIT', { concurrency: 3 }, () => {
  test('LOCK_WAIT lets a second run wait for its turn and complete', async () => {
    await using proxied = await startProxiedCluster();
    const hold = holdCalls(proxied, 'Maintenance/Snapshot');
    await using first = await startJob(proxied.env({ LOCK_TTL }));
    await hold.reached();
    await using second = await startJob(proxied.env({ LOCK_TTL, LOCK_WAIT: '1m' }));
    await second.waitForLine(waiting);
    hold.release();
    assertRunEnded(await first.finished, 0, 'ok');
    const result = await second.finished;
    assertSteps(assertRunEnded(result, 0, 'ok'), { lock: 'done', backup: 'done' });
    assert.equal(result.lines.filter(waiting).length, 1);
    assert.equal(result.lines.filter(hasMessage('plan')).length, 2, 'planned again after the wait');
    assert.equal((await listFiles(proxied.store)).length, 4);
  });

  test('a run exits with 6 when LOCK_WAIT expires, and with 143 on SIGTERM during the wait', async () => {
    await using proxied = await startProxiedCluster();
    const hold = holdCalls(proxied, 'Maintenance/Snapshot');
    await using first = await startJob(proxied.env({ LOCK_TTL }));
    await hold.reached();
    await using ended = await startJob(proxied.env({ LOCK_TTL, LOCK_WAIT: '1h' }));
    const late = await runJob(proxied.env({ LOCK_TTL, LOCK_WAIT: '1s' }));
    const report = assertRunEnded(late, 6, 'busy');
    assertSteps(report, { lock: ['refused', /that run is still renewing its lease.*LOCK_WAIT \(1 s\)/] });
    await ended.waitForLine(waiting);
    ended.kill('SIGTERM');
    assertRunEnded(await ended.finished, 143, 'aborted');
    hold.release();
    assertRunEnded(await first.finished, 0, 'ok');
  });

  test('guard ignores LOCK_WAIT: it sees the other run and exits with 0', async () => {
    await using proxied = await startProxiedCluster();
    const hold = holdCalls(proxied, 'Maintenance/Snapshot');
    await using first = await startJob(proxied.env({ LOCK_TTL }));
    await hold.reached();
    const { code, lines } = await runJob(proxied.env({ LOCK_WAIT: '1h' }), { args: ['guard'] });
    assert.equal(code, 0);
    assert.deepEqual(
      lines.map(({ msg }) => msg),
      ['another run is at work'],
    );
    hold.release();
    assertRunEnded(await first.finished, 0, 'ok');
  });
});
