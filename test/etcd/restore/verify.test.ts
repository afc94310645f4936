import assert from 'node:assert/strict';
import { mkdir, readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { Etcd3 } from 'etcd3';
import { runJson } from '../../support/process/run-command.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { freePort } from '../../support/util/free-port.ts';
import { MIB } from '../../support/util/units.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { type FakeNode, startFakeNode } from './fake-node.ts';
import {
  assertOneCluster,
  backUp,
  KEY,
  loseDisk,
  buildNodeEnv,
  readKey,
  readStatus,
  restoreOn,
  saveSnapshot,
  startInteractiveRestore,
  CONFIRM_PROMPT,
} from './operator.ts';

/** What a restore of one node checks before it reports success. */

const SURE = ['--replace-healthy', '--yes'];

async function fillUntilFull(node: FakeNode, nameKey: (index: number) => string): Promise<void> {
  const value = Buffer.alloc(MIB / 2).toString('base64');
  const put = (index: number) =>
    callGateway(node.clientUrl, {}, 'kv/put', { body: { key: btoa(nameKey(index)), value } }).then(
      () => true,
      () => false,
    );
  for (let index = 0; await put(index); ) index += 1;
  assert.match(await node.etcdctl('alarm', 'list'), /NOSPACE/);
}

test('a backup with NOSPACE is restored without the alarm, or fails if its live data fills the quota', async () => {
  await using node = await startFakeNode({
    flags: { 'quota-backend-bytes': 8 * MIB, 'backend-batch-limit': 1 },
  });
  await node.etcdctl('put', KEY, 'then');
  await fillUntilFull(node, () => 'history');
  assert.match(await restoreOn(node, 0, await saveSnapshot(node), ...SURE), /clearing the alarm NOSPACE/);
  await assertOneCluster([node], 'then');

  await fillUntilFull(node, (index) => `live-${index}`);
  const full = await saveSnapshot(node, 'full.db');
  await node.editManifest((text) => text.replace(`bytes=${8 * MIB}`, `bytes=${MIB}`));
  const output = await restoreOn(node, 5, full, ...SURE);
  assert.match(output, /could not be verified.*Raise --quota-backend-bytes/);
  assert.doesNotMatch(output, /^restored/m);
  assert.deepEqual(node.running(), ['etcd']);
  await node.editManifest((text) => text.replace(`bytes=${MIB}`, `bytes=${64 * MIB}`));
  await node.endPod('etcd');
  await restoreOn(node, 0, full, ...SURE);
  await assertOneCluster([node], 'then');
});

test('restores in a row keep the ID of a single member and a revision near the clock, and can be undone one by one', async () => {
  await using node = await startFakeNode({ host: '[::1]', flags: { 'initial-cluster-token': 'own' } });
  const { clusterId } = await readStatus(node);
  for (const value of ['1', '2', '3']) {
    await node.etcdctl('put', KEY, 'then');
    const file = await saveSnapshot(node);
    await node.etcdctl('put', KEY, value);
    const old = await readStatus(node);
    await restoreOn(node, 0, file, ...SURE);
    const restored = await readStatus(node);
    assert.equal(restored.clusterId, clusterId);
    assert.ok(
      restored.revision > old.revision && restored.revision < Date.now() + 1e8,
      `${restored.revision}`,
    );
  }
  for (const value of ['3', '2', '1']) {
    await restoreOn(node, 0, '--undo', '--yes');
    assert.equal(await readKey(node), value);
  }
  await restoreOn(node, 2, '--undo', '--yes');
});

test('an etcd that was started during the pause is stopped before its data is renamed', async () => {
  await using node = await startFakeNode();
  await node.etcdctl('put', KEY, 'then');
  const members = `cp-1=${node.peerUrl},cp-2=http://127.0.0.1:${await freePort()}`;
  const args = [await saveSnapshot(node), ...SURE, '--initial-cluster', members];
  await node.etcdctl('put', KEY, 'now');
  await node.editManifest((text) => text.replace(/^( *)- --name=.*/m, '$&\n$1- --force-new-cluster'));
  assert.match(await restoreOn(node, 5, ...args), /has --force-new-cluster/);
  await node.editManifest((text) => text.replace(/.*--force-new-cluster\n/, ''));

  await restoreOn(node, 0, ...args);
  await rename(
    join(node.root, 'etc/kubernetes/stopped-for-restore/etcd.yaml'),
    join(node.manifests, 'etcd.yaml'),
  );
  await node.untilHealthy();
  await restoreOn(node, 0, '--start', '--yes');
  await assertOneCluster([node], 'then');
});

test('an etcd that runs on other data than the restored is reported', async () => {
  await using node = await startFakeNode();
  const members = `cp-1=${node.peerUrl},cp-2=http://127.0.0.1:${await freePort()}`;
  await restoreOn(node, 0, await saveSnapshot(node), ...SURE, '--initial-cluster', members);
  // The kubelet of the test maps only /var and /etc into the node, so it disagrees with the manifest's volumes.
  await node.editManifest((text) =>
    text
      .replace('--data-dir=/var/lib/etcd', '--data-dir=/var/lib/other')
      .replace('mountPath: /var/lib/etcd', 'mountPath: /var/lib/other'),
  );
  const output = await restoreOn(node, 5, '--start', '--yes');
  assert.match(output, /etcd responds, but it does not use \/var\/lib\/etcd\/member/);
  assert.ok(!node.running().includes('kube-apiserver'));
});

test('with authentication, the files are verified if no password is given', async () => {
  await using node = await startFakeNode();
  await node.etcdctl('user', 'add', 'root:secret');
  await node.etcdctl('user', 'grant-role', 'root', 'root');
  await node.etcdctl('auth', 'enable');
  const file = join(node.root, 'saved.db');
  await node.etcdctl('--user=root:secret', 'snapshot', 'save', file);
  assert.match(await restoreOn(node, 0, file, ...SURE), /A write could not be tested.*ETCDCTL_USER/);
});

test('the same command takes over from one that waits at a prompt, and --before selects an older backup', async () => {
  await using node = await startFakeNode();
  await node.etcdctl('put', KEY, 'then');
  const older = await backUp(node);
  const second = Math.ceil(Date.now() / 1000) * 1000;
  await waitUntil('the next second', () => Date.now() > second);
  await node.etcdctl('put', KEY, 'now');
  await backUp(node);
  assert.match(await restoreOn(node, 4, '--before', '2020-01-01', ...SURE), /no backup from before 2020/);
  const args = ['--before', new Date(second).toISOString(), '--replace-healthy'];
  await using dropped = await startInteractiveRestore(node, ...args);
  await dropped.expect(CONFIRM_PROMPT);
  assert.match(await restoreOn(node, 0, ...args, '--yes'), new RegExp(`^restored ${older}`, 'm'));
  assert.match(await dropped.expectExit(6), /has taken over/);
  await assertOneCluster([node], 'then');
});

test('a single member that lost its data and started empty is restored without --replace-healthy', async () => {
  await using node = await startFakeNode();
  await node.etcdctl('put', KEY, 'first');
  await node.etcdctl('put', KEY, 'then');
  const good = await backUp(node);
  await using refused = await startInteractiveRestore(node);
  assert.match(await refused.expectExit(5), /is healthy/);
  await loseDisk(node);
  node.resume();
  await node.untilHealthy();
  // Runs go on, so the newest backup is one of the empty cluster.
  await backUp(node);
  assert.match(await restoreOn(node, 2, 'latest', '--replace-healthy'), new RegExp(`warning: .*${good}`));
  await using terminal = await startInteractiveRestore(node);
  await terminal.answer(/it has lost its data[^]*Type its number or name \[2\]/, '');
  await terminal.answer(CONFIRM_PROMPT, 'yes');
  await terminal.expectExit(0);
  assert.equal(await readKey(node), 'then');
});

test('a restore of a much smaller backup is not a loss of data', async () => {
  await using node = await startFakeNode();
  const small = await saveSnapshot(node);
  const client = new Etcd3({ hosts: node.clientUrl });
  await Promise.all(Array.from({ length: 200 }, (_, index) => client.put(`/key/${index}`).value('x').exec()));
  client.close();
  await backUp(node);
  await restoreOn(node, 0, small, '--replace-healthy', '--yes');
  await backUp(node);
  const { backups } = await runJson(['list'], buildNodeEnv(node));
  assert.deepEqual(
    backups.map(({ held }: { held?: string }) => held),
    [undefined, undefined],
  );
});

test('on a node of k3s, --undo fetches nothing', async () => {
  await using node = await startFakeNode();
  await node.pause();
  await rename(join(node.root, 'etc/kubernetes'), join(node.root, 'unused'));
  const server = join(node.root, 'var/lib/rancher/k3s/server');
  await mkdir(join(server, 'db/etcd'), { recursive: true });
  assert.match(await restoreOn(node, 2, '--undo'), /belongs to k3s/);
  assert.deepEqual(await readdir(join(server, 'db')), ['etcd']);
});
