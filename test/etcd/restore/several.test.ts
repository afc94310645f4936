import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { waitUntil } from '../../support/util/wait.ts';
import { STATIC_PODS, startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  forgetPeers,
  KEY,
  loseDisk,
  readKey,
  restoreOn,
  saveSnapshot,
} from './operator.ts';
import { startRestore } from './run-restore.ts';

/** Three nodes, restored by a script with --ticket and --start. The tests build on each other. */

const SYSTEM = '/registry/namespaces/kube-system';
let cluster: Awaited<ReturnType<typeof startFakeCluster>>;
let file: string;
let ticket: string;

before(async () => {
  cluster = await startFakeCluster(3);
  await cluster.node(0).etcdctl('put', KEY, 'then');
  await cluster.node(0).etcdctl('put', SYSTEM, '{"metadata":{"uid":"then"}}');
  file = await saveSnapshot(cluster.node(0));
  await cluster.node(0).etcdctl('put', KEY, 'now');
});

after(() => cluster[Symbol.asyncDispose]());

const findTicket = (output: string): string => /--ticket (\S+)/.exec(output)?.[1] ?? assert.fail(output);
const startAll = (...more: string[]) =>
  Promise.all(cluster.nodes.map((node) => restoreOn(node, 0, '--start', ...more)));

test('--join does not stop a healthy member while no restore is in progress', async () => {
  assert.match(await restoreOn(cluster.node(1), 5, '--join', '--yes'), /is healthy.*Nothing was changed/);
  assert.deepEqual(cluster.node(1).running(), STATIC_PODS);
});

test('a ticket that is incomplete, or whose restore was undone, stops nothing', async () => {
  const [first, second] = [cluster.node(0), cluster.node(1)];
  const undone = findTicket(await restoreOn(first, 0, file, '--replace-healthy', '--yes'));
  await restoreOn(second, 2, '--ticket', undone.slice(0, -20), '--yes');
  await restoreOn(first, 0, '--undo');
  assert.match(await restoreOn(second, 5, '--ticket', undone, '--yes'), /no node has stopped/);
  assert.match(await restoreOn(second, 2, '--start'), /no restore on this node/);
  assert.deepEqual(second.running(), STATIC_PODS);
});

test('all nodes stop, and start as one new cluster with equal data', async () => {
  const [first, ...others] = cluster.nodes;
  assert.ok(first);
  ticket = findTicket(await restoreOn(first, 0, file, '--replace-healthy', '--yes'));
  assert.equal(findTicket(await restoreOn(first, 0, file)), ticket);
  assert.match(
    await restoreOn(first, 5, '--start'),
    /still runs on the old data of cp-2 \(http\S+\) and cp-3 .*repeat --start/,
  );
  for (const node of others) await restoreOn(node, 0, file, '--ticket', ticket, '--yes');
  for (const node of cluster.nodes) assert.deepEqual(node.running(), []);
  for (const output of await startAll()) assert.match(output, /restore --accept/);
  for (const node of cluster.nodes) assert.deepEqual(node.running(), ['etcd', 'kube-apiserver']);
  for (const node of cluster.nodes) await restoreOn(node, 0, '--accept');
  await assertOneCluster(cluster.nodes, 'then');
});

test('a used ticket does not stop a healthy member again, even while another node is down', async () => {
  await cluster.node(0).pause();
  await cluster.node(1).untilHealthy();
  assert.match(
    await restoreOn(cluster.node(1), 5, '--ticket', ticket, '--yes'),
    /already runs on restored data/,
  );
  cluster.node(0).resume();
  await assertOneCluster(cluster.nodes, 'then');
});

test('of nodes that were each restored on their own, at most one starts, and the others name the cause', async () => {
  for (const node of cluster.nodes) await restoreOn(node, 0, file, '--replace-healthy', '--yes');
  const [first, ...others] = cluster.nodes;
  assert.ok(first);
  await restoreOn(first, 0, '--start', '--yes');
  for (const output of await Promise.all(others.map((node) => restoreOn(node, 5, '--start'))))
    assert.match(output, /cp-1 \(\S+\) runs its own cluster: it was restored separately.*--join here/);
  await Promise.all(others.map((node) => restoreOn(node, 0, '--join', '--yes')));
  await assertOneCluster(cluster.nodes, 'then');
});

test('a member that lost its data and began a new cluster takes its members from the backup', async () => {
  const [first, ...others] = cluster.nodes;
  assert.ok(first);
  for (const node of others) await node.pause();
  await loseDisk(first);
  await forgetPeers(first);
  first.resume();
  await first.untilHealthy();
  // What an API server creates by itself.
  await first.etcdctl('put', SYSTEM, '{"metadata":{"uid":"new"}}');
  const output = await restoreOn(first, 0, file, '--replace-healthy', '--yes');
  assert.match(output, /^MEMBERS +cp-1=\S+,cp-2=\S+,cp-3=[^]*lost its data[^]*run this on cp-2 and cp-3/m);
  await restoreOn(first, 0, '--undo', '--yes');
  // Somebody uses it: now it is a cluster of its own.
  await first.etcdctl('put', '/registry/deployments/default/web', 'new');
  assert.match(await restoreOn(first, 5, file, '--replace-healthy', '--yes'), /backup of another cluster/);
});

test('with one node empty and two damaged, --undo leads to another restore', async () => {
  const [first, second, empty] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  for (const node of cluster.nodes) await node.pause();
  for (const node of [first, second]) await writeFile(join(node.data, 'member/snap/db'), 'damaged');
  await rm(empty.data, { recursive: true });
  await mkdir(empty.data);
  const restoreAll = async (...more: string[]): Promise<void> => {
    const next = findTicket(await restoreOn(first, 0, file, '--yes'));
    for (const node of [second, empty]) await restoreOn(node, 0, '--ticket', next, '--yes');
    for (const node of cluster.nodes) node.resume();
    await startAll(...more);
  };
  await restoreAll();
  assert.match(await restoreOn(empty, 0, '--undo'), /no data on this node/);
  assert.deepEqual(empty.running(), []);
  for (const node of [first, second]) {
    await using _undoing = await startRestore(node.root, ['--undo', '--root', node.root], {});
    // It then waits for an etcd that cannot start.
    const isBack = () => existsSync(join(node.manifests, 'kube-scheduler.yaml'));
    await waitUntil('the old data is back', isBack);
  }
  await restoreAll('--yes');
  for (const node of cluster.nodes) assert.equal(await readKey(node), 'then');
});

test('a node on which --accept was forgotten takes part in the next restore, and is not reported as restored', async () => {
  const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const next = findTicket(await restoreOn(first, 0, file, '--replace-healthy', '--yes'));
  for (const node of [second, third]) await restoreOn(node, 0, '--ticket', next, '--yes');
  await startAll();
  for (const node of [first, second]) await restoreOn(node, 0, '--accept');
  await Promise.all([
    restoreOn(second, 0, file, '--replace-healthy', '--yes', '--start'),
    restoreOn(first, 0, '--join', '--yes'),
  ]);
  assert.match(await restoreOn(third, 5, '--accept'), /not healthy/);
  await restoreOn(third, 0, '--join', '--yes');
  await assertOneCluster(cluster.nodes, 'then');
});
