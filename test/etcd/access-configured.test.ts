import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { freePort } from '../support/util/free-port.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { startTcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';
import { startTcpProxy } from '../support/proxies/tcp-proxy.ts';
import { MIB } from '../support/util/units.ts';
import { assertCommandEnded } from '../support/process/run-command.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { assertMentions } from '../support/util/mentions.ts';

const POLICY = {
  COMPACTION_RETENTION: '2',
  DEFRAG_WAIT: '0s',
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_MIN_FRAGMENTATION: '0',
};

test('if a member advertises the address of another etcd with the same IDs, commands use the configured one', async () => {
  // The IDs follow from the peer URL and the token. etcd 3.5 reports its quota only in /metrics.
  const peerUrl = `http://127.0.0.1:${await freePort()}`;
  const twin = {
    version: '3.5' as const,
    advertisePeer: () => peerUrl,
    extraArgs: ['--initial-cluster-token=etcd-cluster'],
  };
  await using other = await startCluster({ ...twin, quotaBytes: 32 * MIB });
  await using toOther = await startTcpProxy(other.endpoints);
  await using ours = await startCluster({ ...twin, quotaBytes: 64 * MIB, advertise: () => toOther.url });
  const [mine, theirs] = await Promise.all([ours.member(0).status(), other.member(0).status()]);
  assert.deepEqual([mine.clusterId, mine.memberId], [theirs.clusterId, theirs.memberId]);
  await fill(ours, { keys: 7, valueBytes: 10_000, overwrites: 5 });

  const env = { ...POLICY, ETCDCTL_ENDPOINTS: ours.member(0).clientUrl };
  const result = await runInNewStore(env);
  assertSteps(assertRunEnded(result, 0, 'ok'), { backup: 'done', compact: 'done', defragment: 'done' });
  const { manifest } = await readSingleBackup(result.store);
  assert.deepEqual([manifest.keys, manifest.database?.quota], [7 + 1, 64 * MIB], 'with the lock');
  for (const command of ['status', 'guard'])
    assertMentions(assertCommandEnded(await runInNewStore(env, { args: [command] }), 0).stdout, '64.0 MiB');
  assert.equal(toOther.bytesFromServer, 0);
});

test('with an endpoint for each of three members, no command uses an advertised address', async () => {
  await using proxied = await startTcpProxiedCluster();
  const env = {
    ...POLICY,
    ETCDCTL_ENDPOINTS: proxied.cluster.members.map(({ clientUrl }) => clientUrl).join(),
  };
  assertRunEnded(await runInNewStore({ ...env, DISCOVER_MEMBERS: 'false' }), 0, 'ok');
  for (const command of ['run', 'status', 'guard'])
    assertCommandEnded(await runInNewStore(env, { args: [command] }), 0);
  for (const proxy of proxied.proxies) assert.equal(proxy.bytesFromServer, 0);
});
