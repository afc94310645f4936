import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { LOW_THRESHOLDS } from '../support/run/settings.ts';

const NODE_ADDRESS = '127.0.0.7';

test("the only member is found through its data directory if it listens on the node's address alone", async () => {
  await using cluster = await startCluster({ tls: true, host: NODE_ADDRESS });
  await fill(cluster, { keys: 20, valueBytes: 100_000, overwrites: 2 });
  const member = cluster.member(0);
  const env = {
    ...cluster.env,
    ...LOW_THRESHOLDS,
    COMPACTION_RETENTION: '0',
    ETCDCTL_ENDPOINTS: member.clientUrl.replace(NODE_ADDRESS, '127.0.0.1'),
    ETCDCTL_DIAL_TIMEOUT: '1s',
    ETCD_DEFAULT_DATA_DIR: member.dataDir,
  };
  const report = assertRunEnded(await runInNewStore(env), 0, 'ok');
  assertSteps(report, { backup: 'done', compact: 'done', defragment: 'done' });
  assert.deepEqual(report.warningCodes, ['etcd-endpoint-unusable']);
  const guard = await runInNewStore(env, { args: ['guard'] });
  assert.equal(guard.code, 0, guard.stdout);

  await member.stop();
  assertRunEnded(await runInNewStore(env), 3, 'failed', 'etcd-unreachable');
});
