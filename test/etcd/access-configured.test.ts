import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { freePort } from '../support/util/free-port.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { startTcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';
import { startTcpProxy } from '../support/proxies/tcp-proxy.ts';
import { MIB } from '../support/util/units.ts';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const store = stack.use(await scratchFolder('store'));
const policy = {
  COMPACTION_RETENTION: '2',
  DEFRAG_WAIT: '0s',
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_MIN_FRAGMENTATION: '0',
};

// The IDs follow from the peer URL and the token. etcd 3.5 reports its quota only in /metrics.
const peerUrl = `http://127.0.0.1:${await freePort()}`;
const twin = {
  version: '3.5' as const,
  advertisePeer: () => peerUrl,
  extraArgs: ['--initial-cluster-token=etcd-cluster'],
};
const other = stack.use(await startCluster({ ...twin, quotaBytes: 32 * MIB }));
const toOther = stack.use(await startTcpProxy(other.endpoints));
const ours = stack.use(await startCluster({ ...twin, quotaBytes: 64 * MIB, advertise: () => toOther.url }));

describe('a member that advertises the address of another etcd with the same IDs', () => {
  const env = {
    ...policy,
    ETCDCTL_ENDPOINTS: ours.member(0).clientUrl,
    BACKUP_STORE: `file://${store.path}/twin`,
  };

  test('a run backs up, compacts and defragments the configured etcd, not the advertised one', async () => {
    const [mine, theirs] = await Promise.all([ours.member(0).status(), other.member(0).status()]);
    assert.deepEqual([mine.clusterId, mine.memberId], [theirs.clusterId, theirs.memberId]);
    await fill(ours, { keys: 7, valueBytes: 10_000, overwrites: 5 });
    await fill(other, { keys: 3, valueBytes: 10_000, overwrites: 5 });
    const before = await captureState(other);
    const report = assertRunEnded(await runJob(env), 0, 'ok');
    assertSteps(report, { backup: 'done', compact: 'done', defragment: 'done' });
    const { manifest } = await readSingleBackup(`${store.path}/twin`);
    assert.equal(manifest.keys, 7 + 1, 'with the lock');
    assert.equal(manifest.database?.quota, 64 * MIB);
    await assertUntouched(other, before);
    assert.equal(toOther.bytesFromServer, 0);
  });

  for (const args of [['status'], ['guard']]) {
    test(`${args.join(' ')} reads the configured etcd, not the advertised one`, async () => {
      const { code, stdout, stderr } = await runJob(env, { args });
      assert.equal(code, 0, stdout + stderr);
      assert.match(stdout, /64\.0 MiB/);
      assert.equal(toOther.bytesFromServer, 0);
    });
  }
});

test('with an endpoint for each of three members, no command uses an advertised address', async () => {
  await using proxied = await startTcpProxiedCluster();
  const { cluster, proxies } = proxied;
  const env = {
    ...policy,
    ETCDCTL_ENDPOINTS: cluster.members.map(({ clientUrl }) => clientUrl).join(),
    BACKUP_STORE: `file://${store.path}/three`,
  };
  for (const command of ['run', 'status', 'guard']) {
    const { code, stdout, stderr } = await runJob(env, { args: [command] });
    assert.equal(code, 0, stdout + stderr);
    assert.deepEqual(
      proxies.map(({ bytesFromServer }) => bytesFromServer),
      [0, 0, 0],
      command,
    );
  }
});
