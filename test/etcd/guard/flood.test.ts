import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Message } from '../../../src/etcd/grpc/message.ts';
import { setAlarm } from '../../support/etcd/alarm.ts';
import { chooseQuota, fillNamespaces, FLOODED_NAMESPACE, floodWithEvents } from '../../support/etcd/flood.ts';
import { runJob } from '../../support/process/run-job.ts';
import { startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { isNearlyFullWarning } from '../../support/run/log-lines.ts';
import { getReport } from '../../support/run/report.ts';

const EVENTS = Number(process.env.TEST_EVENTS ?? 40_000);

test('during a flood, no command makes etcd count more than 25 times its keys', {
  timeout: 900_000,
}, async (t) => {
  await using proxied = await startProxiedCluster();
  const { cluster, proxies } = proxied;
  await fillNamespaces(cluster);
  const quota = await floodWithEvents(cluster, EVENTS);

  async function run(command: string, env = {}) {
    let counted = 0;
    // A gRPC frame has a header of 5 bytes, and field 4 of a RangeResponse is `count`.
    proxies[0]?.after(
      'KV/Range',
      (frame) => (counted += Number(new Message(frame.subarray(5)).getSigned(4))),
    );
    const result = await runJob(proxied.env({ ...quota, ...env }), { args: [command], timeoutMs: 600_000 });
    const cost = `${command} ${JSON.stringify(env)}: ${(counted / EVENTS).toFixed(1)} times the Events`;
    t.diagnostic(cost);
    assert.equal(result.code, 0, result.stdout + result.stderr);
    assert.ok(counted <= 25 * EVENTS, cost);
    return { result, counted };
  }

  const check = await run('guard');
  assert.ok(check.counted >= EVENTS);
  assert.partialDeepStrictEqual(check.result.lines.find(isNearlyFullWarning), {
    resource: 'events',
    namespace: FLOODED_NAMESPACE,
    count: EVENTS + 1100,
  });
  assert.ok((await run('run', { DRY_RUN: 'true' })).counted < 2 * EVENTS);
  await run('status');
  await run('backup', { BACKUP_CHECK_STRUCTURE: 'false' });
  await run('run');

  await setAlarm(cluster, 'NOSPACE');
  const full = { ...(await chooseQuota(cluster, 1)), GUARD_EXPENDABLE: 'events', DEFRAG_MIN_RECLAIM: '1Mi' };
  assert.ok(Number(getReport((await run('guard', full)).result).deleted?.[0]?.count) > 0);
});
