import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setAlarm } from '../support/etcd/alarm.ts';
import { fill } from '../support/etcd/fill.ts';
import { QUOTA_RULE_ONLY, startFullCluster } from '../support/etcd/full-cluster.ts';
import { COMPACTIONS, countDuring } from '../support/etcd/metrics.ts';
import { runJob } from '../support/process/run-job.ts';
import { startPeerProxy } from '../support/proxies/peer-proxy.ts';
import { countCalls, findMember, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';

// A run at NOSPACE repeats no work, and waits only for conditions.

for (const [version, compactions] of [
  ['3.4', 3],
  ['3.5', 1],
  ['3.6', 1],
  ['3.7', 1],
] as const)
  test(`idle members of etcd ${version} report the freed space after ${compactions} compaction(s)`, async () => {
    await using proxied = await startProxiedCluster({ version, size: 3 });
    const { cluster } = proxied;
    // So few revisions are deleted in one commit.
    await fill(cluster, { keys: 1, valueBytes: 100_000, overwrites: 100 });
    await setAlarm(cluster, 'NOSPACE');
    const env = proxied.env({ DEFRAG_ENABLED: 'false', ALARM_DISARM: 'false' });
    const { result, counts } = await countDuring(cluster, [COMPACTIONS], () => runJob(env));
    // On 3.4, the pages that the last two compactions rewrote still count: up to 12 % of this file.
    for (const { dbSize, dbSizeInUse } of await cluster.status())
      assert.ok(dbSizeInUse < dbSize / 4, `${dbSizeInUse} of ${dbSize}`);
    assertSteps(assertRunEnded(result, 0, 'ok'), { compact: 'done' });
    assert.deepEqual(counts, [[compactions, compactions, compactions]]);
  });

test('at NOSPACE, the next member waits until the last one applies a new entry, and not for DEFRAG_WAIT', async () => {
  await using stack = new AsyncDisposableStack();
  const peers: Awaited<ReturnType<typeof startPeerProxy>>[] = [];
  const proxied = stack.use(
    await startFullCluster({
      size: 3,
      async advertisePeer({ peerUrl }) {
        const proxy = stack.use(await startPeerProxy(peerUrl));
        peers.push(proxy);
        return proxy.url;
      },
    }),
  );
  const env = proxied.env({ ...QUOTA_RULE_ONLY, DEFRAG_WAIT: '1h', DEFRAG_TIMEOUT: '5s', LOCK_TTL: '5m' });
  proxied.before('Maintenance/Defragment', (name) => {
    for (const peer of peers) peer.starve(findMember(proxied, name).id, 0);
  });
  const report = assertRunEnded(await runJob(env), 5, 'partial');
  assert.equal(report.steps.defragment.status, 'refused');
  assert.equal(countCalls(proxied, 'Maintenance/Defragment'), 1);

  for (const proxy of proxied.proxies) proxy.reset();
  for (const peer of peers) peer.feed();
  await proxied.cluster.waitHealthy();
  assertSteps(assertRunEnded(await runJob(env), 0, 'ok'), { defragment: 'done', disarm: 'done' });
});
