import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  confirmOn,
  KEY,
  restoreOn,
  restorePaused,
  resumeWhenStopped,
  saveSnapshot,
} from './operator.ts';

test('a join that does not know the restored node first advises to name it, and that gives one cluster', async () => {
  await using cluster = await startFakeCluster(3);
  const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  await third.etcdctl('put', KEY, 'then');
  const file = await saveSnapshot(third);
  await third.etcdctl('put', KEY, 'now');
  for (const node of [first, second]) await node.pause('SIGKILL');
  await writeFile(join(second.data, 'member/snap/db'), 'damaged');
  // kubeadm names only the members that existed when the node was added.
  const known = `--initial-cluster=cp-1=${first.peerUrl},cp-2=${second.peerUrl}`;
  await second.editManifest((text) => text.replace(/--initial-cluster=\S+/, known));
  await restoreOn(third, file, '--yes', '--start');

  await using waiting = await confirmOn(second, '--join');
  await resumeWhenStopped(second);
  const advice = await waiting.expect(/waiting: no restored etcd.*\n/);
  const [, command = ''] = /etcd-upkeep restore([^.]*)/.exec(advice) ?? assert.fail(advice);
  waiting.interrupt();
  await waiting.expectExit(130);

  const args = command.trim().replace('HOST', new URL(third.peerUrl).host).split(' ');
  await restoreOn(second, ...args, '--yes');
  await restorePaused(first, '--join', '--yes');
  await assertOneCluster(cluster.nodes, 'then');
});
