import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fill } from '../support/etcd/fill.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { startJob } from '../support/process/run-job.ts';
import { LOCK_KEY } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';

// Warnings a minute apart: too slow for `npm test`.
test('a member that never comes back is waited for three times DEFRAG_TIMEOUT, with the lock held and a warning a minute', async () => {
  // Slow heartbeats save CPU time during the wait.
  await using proxied = await startProxiedCluster({ size: 3, heartbeatMs: 300, electionMs: 3_000 });
  const { cluster } = proxied;
  await fill(cluster, { keys: 20, valueBytes: 16_384, overwrites: 15 });
  let victim: string | undefined;
  proxied.before('Maintenance/Defragment', async (name) => {
    victim = name;
    await cluster.members.find((member) => member.name === name)?.pause();
  });
  const env = proxied.env({ DEFRAG_TIMEOUT: '40s', ETCDCTL_COMMAND_TIMEOUT: '5s', LOCK_TTL: '30s' });
  await using job = await startJob(env, { timeoutMs: 300_000 });
  const waits = hasMessage('member does not answer yet, waiting for it');
  await job.waitForLine(waits, 180_000);
  const other = cluster.members.find(({ name }) => name !== victim) ?? assert.fail();
  assert.match(await other.etcdctl('get', LOCK_KEY), /holder/);
  const result = await job.finished;
  const report = assertRunEnded(result, 5, 'partial');
  assertSteps(report, { defragment: ['failed', 'defrag-unresponsive'] });
  const warnings = result.lines.filter(waits);
  assert.deepEqual(
    warnings.map(({ member }) => member),
    [victim, victim],
  );
  const [first = 0, second = 0] = warnings.map(({ seconds }) => Number(seconds));
  assert.ok(first >= 40 && second >= first + 59.9, `${first} s and ${second} s`);
  const { defragmented, unavailableSeconds = 0, after } = getMember(report, String(victim));
  assert.deepEqual([defragmented, after], [false, undefined]);
  assert.ok(unavailableSeconds >= 120, `${unavailableSeconds} s`);
});
