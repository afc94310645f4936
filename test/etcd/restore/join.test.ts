import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { readJournal } from '../../../src/restore/journal.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { STATIC_PODS, type FakeNode, startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  backUp,
  forgetPeers,
  KEY,
  loseDisk,
  readKey,
  readStatus,
  restoreOn,
  restorePaused,
  startInteractiveRestore,
  CONFIRM_PROMPT,
} from './operator.ts';

/** Three nodes: one is restored, and the others join. The tests build on each other. */

let cluster: Awaited<ReturnType<typeof startFakeCluster>>;
let backup: string;

before(async () => {
  cluster = await startFakeCluster(3);
  await cluster.node(0).etcdctl('put', KEY, 'then');
  backup = await backUp(cluster.node(0));
  await cluster.node(0).etcdctl('put', KEY, 'now');
});

after(() => cluster[Symbol.asyncDispose]());

async function raiseAlarm({ clientUrl }: FakeNode, alarm: string): Promise<void> {
  const { header } = await callGateway(clientUrl, {}, 'maintenance/status');
  const body = { action: 'ACTIVATE', alarm, memberID: Object(header).member_id };
  await callGateway(clientUrl, {}, 'maintenance/alarm', { body });
}

test('on the one broken node, restore refuses a backup, and proposes to rejoin', async () => {
  const broken = cluster.node(0);
  await broken.pause('SIGKILL');
  await writeFile(join(broken.data, 'member/snap/db'), 'damaged');
  broken.resume();
  assert.match(await restoreOn(broken, 5, 'latest', '--yes'), /only this member is not.*restore --join/);
  await using terminal = await startInteractiveRestore(broken);
  await terminal.answer(/Proposed: --join, because .* only this member is broken[^]*Type yes:/, 'yes');
  assert.match(await terminal.expectExit(0), /verified: .*one write[^]*restored cp-1: it is a voting member/);
  await assertOneCluster(cluster.nodes, 'now');
});

test('a first node that lost its disk finds the members that its settings do not name', async () => {
  const lost = cluster.node(0);
  await loseDisk(lost);
  await forgetPeers(lost);
  await restorePaused(lost, '--join', '--yes');
  await assertOneCluster(cluster.nodes, 'now');
});

test('a broken member rejoins a full cluster, which cannot be defragmented without it', async () => {
  const [full, broken] = [cluster.node(0), cluster.node(2)];
  await raiseAlarm(full, 'NOSPACE');
  await loseDisk(broken);
  await full.etcdctl('get', KEY); // waits for a leader
  assert.match(await restorePaused(broken, '--join', '--yes'), /still has NOSPACE/);
  await broken.etcdctl('alarm', 'disarm');
  await assertOneCluster(cluster.nodes, 'now');
});

test('a member that the CORRUPT alarm names is replaced, and its alarm is cleared', async () => {
  const corrupt = cluster.node(1);
  await raiseAlarm(corrupt, 'CORRUPT');
  await using other = await startInteractiveRestore(cluster.node(0));
  assert.match(await other.expectExit(5), /CORRUPT alarm is raised for cp-2/);
  await using terminal = await startInteractiveRestore(corrupt);
  await terminal.answer(/Proposed: --join, because the CORRUPT alarm[^]*Type yes:/, 'yes');
  await terminal.expectExit(0);
  await assertOneCluster(cluster.nodes, 'now');
});

test('a healthy cluster goes back with three commands, although the joins start first', async () => {
  const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const old = await readStatus(first);
  await using early = await startInteractiveRestore(second, '--join');
  await early.answer(CONFIRM_PROMPT, 'yes');
  await early.expect(/waiting: etcd on this node is healthy, so it keeps running until a restore begins/);
  assert.deepEqual(second.running(), STATIC_PODS);
  await using restoring = await startInteractiveRestore(first, '--replace-healthy');
  await restoring.answer(new RegExp(`1 +${backup}[^]*Type its number`), '');
  await restoring.answer(/Kubelets and operators do not[^]*Type yes:/, 'yes');
  await restoring.expect(/waiting: etcd still runs on the old data of .* run etcd-upkeep restore --join 127/);
  await restoring.expectExit(0);
  await early.expectExit(0);
  await using late = await startInteractiveRestore(third);
  await late.answer(/Proposed: --join[^]*Type yes:/, 'yes');
  await late.expectExit(0);
  for (const node of cluster.nodes) {
    assert.deepEqual(node.running(), ['etcd', 'kube-apiserver']);
    await restoreOn(node, 0, '--accept');
  }
  await assertOneCluster(cluster.nodes, 'then');
  const restored = await readStatus(third);
  assert.notEqual(restored.clusterId, old.clusterId);
  assert.ok(restored.revision > old.revision);
});

test('--undo on every node brings back the old cluster', async () => {
  await Promise.all(cluster.nodes.map((node) => restoreOn(node, 0, '--undo', '--yes')));
  await assertOneCluster(cluster.nodes, 'now');
});

test('old members that come back cannot take over a node that was restored alone', async () => {
  const [first, ...others] = cluster.nodes;
  assert.ok(first);
  for (const node of others) await node.pause('SIGKILL');
  await restoreOn(
    first,
    0,
    backup,
    '--yes',
    '--replace-healthy',
    '--initial-cluster',
    `cp-1=${first.peerUrl}`,
  );
  for (const node of others) node.resume();
  for (const node of others) await node.untilHealthy();
  assert.equal(await readKey(first), 'then');
  // They have a quorum again, but their cluster is the older one.
  await Promise.all(others.map((node) => restoreOn(node, 0, '--join', '--yes')));
  await assertOneCluster(cluster.nodes, 'then');
  assert.equal((await readJournal(first.data))?.phase, 'done');
});
