import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasMessage } from '../../support/run/log-lines.ts';
import { holdCalls, startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const waiting = hasMessage('another run is at work, waiting for its end');
const LOCK_TTL = '6s';

test('LOCK_WAIT lets a run wait for its turn until it expires or SIGTERM arrives, and the guard ignores it', async () => {
  await using proxied = await startProxiedCluster();
  const hold = holdCalls(proxied, 'Maintenance/Snapshot');
  const first = runJob(proxied.env({ LOCK_TTL }));
  await hold.reached();
  const patient = proxied.env({ LOCK_TTL, LOCK_WAIT: '1h' });
  await using second = await startJob(patient);
  await using terminated = await startJob(patient);

  const late = await runJob(proxied.env({ LOCK_TTL, LOCK_WAIT: '1s' }));
  assertMentions(assertRunEnded(late, 6, 'busy', 'lock-held').error, 'LOCK_WAIT');
  const { code, lines } = await runJob(patient, { args: ['guard'] });
  assert.deepEqual([code, ...lines.map(({ msg }) => msg)], [0, 'another run is at work']);
  await terminated.waitForLine(waiting);
  terminated.kill('SIGTERM');
  assertRunEnded(await terminated.finished, 143, 'aborted');

  await second.waitForLine(waiting);
  hold.release();
  assertRunEnded(await first, 0, 'ok');
  const result = await second.finished;
  assertSteps(assertRunEnded(result, 0, 'ok'), { lock: 'done', backup: 'done' });
  assert.equal(result.lines.filter(waiting).length, 1);
  assert.equal(result.lines.filter(hasMessage('plan')).length, 2, 'planned again after the wait');
  assert.equal((await listFiles(proxied.store)).length, 4);
});
