import assert from 'node:assert/strict';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { waitUntil } from '../../support/util/wait.ts';
import { startFakeCluster } from './fake-node.ts';
import { assertOneCluster, KEY, restoreOn } from './operator.ts';

test('a survivor that has restarted without a quorum is compared by its file, and restored from a copy of it', async () => {
  await using cluster = await startFakeCluster(3);
  const survivor = cluster.node(0);
  await survivor.etcdctl('put', KEY, 'now');
  await survivor.pause();
  for (const lost of cluster.nodes.slice(1)) await lost.pause('SIGKILL');
  const copy = join(survivor.root, 'copy.db');
  await copyFile(join(survivor.data, 'member/snap/db'), copy);

  // etcd now accepts connections of clients, but does not respond to them.
  survivor.resume();
  await waitUntil('etcd has started', () => fetch(`${survivor.peerUrl}/version`).then(Boolean, () => false));
  const output = await restoreOn(survivor, copy, '--initial-cluster', `cp-1=${survivor.peerUrl}`, '--yes');

  await assertOneCluster([survivor], 'now');
  assert.match(output, /\/var\/lib\/etcd\/member\/snap\/db/);
});
