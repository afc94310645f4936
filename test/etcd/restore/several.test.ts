import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { waitUntil } from '../../support/util/wait.ts';
import { STATIC_PODS, startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  failOn,
  findTicket,
  FORCE,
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
const cluster = await startFakeCluster(3);
const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
const others = [second, third];
await first.etcdctl('put', KEY, 'then');
await first.etcdctl('put', SYSTEM, '{"metadata":{"uid":"then"}}');
const file = await saveSnapshot(first);
await first.etcdctl('put', KEY, 'now');
after(() => cluster[Symbol.asyncDispose]());

const startAll = (...more: string[]) =>
  Promise.all(cluster.nodes.map((node) => restoreOn(node, '--start', ...more)));

test('a healthy member stops neither for --join nor for a ticket while no restore is in progress', async () => {
  const undone = findTicket(await restoreOn(first, file, ...FORCE));
  await restoreOn(first, '--undo');
  await failOn(second, 5, 'restore-nothing-to-do', '--ticket', undone, '--yes');
  await failOn(second, 5, 'restore-cluster-healthy', '--join', '--yes');
  assert.deepEqual(second.running(), STATIC_PODS);
});

test('all nodes stop, and start as one new cluster with equal data', async () => {
  const ticket = findTicket(await restoreOn(first, file, ...FORCE));
  assert.equal(findTicket(await restoreOn(first, file)), ticket);
  assert.match(await failOn(first, 5, 'restore-second-cluster', '--start'), /cp-2 .*cp-3 /);
  for (const node of others) await restoreOn(node, '--ticket', ticket, '--yes');
  for (const node of cluster.nodes) assert.deepEqual(node.running(), []);
  for (const output of await startAll()) assert.match(output, /restore --accept/);
  for (const node of cluster.nodes) assert.deepEqual(node.running(), ['etcd', 'kube-apiserver']);
  for (const node of cluster.nodes) await restoreOn(node, '--accept');
  await assertOneCluster(cluster.nodes, 'then');
});

test('of nodes that were each restored on their own, at most one starts', async () => {
  for (const node of cluster.nodes) await restoreOn(node, file, ...FORCE);
  await restoreOn(first, '--start', '--yes');
  await Promise.all(others.map((node) => failOn(node, 5, 'restore-second-cluster', '--start')));
  await Promise.all(others.map((node) => restoreOn(node, '--join', '--yes')));
  await assertOneCluster(cluster.nodes, 'then');
});

test('a member that lost its data and began a new cluster takes its members from the backup', async () => {
  for (const node of others) await node.pause();
  await loseDisk(first);
  await forgetPeers(first);
  first.resume();
  await first.untilHealthy();
  // What an API server creates by itself.
  await first.etcdctl('put', SYSTEM, '{"metadata":{"uid":"new"}}');
  const output = await restoreOn(first, file, ...FORCE);
  assert.match(output, /^MEMBERS +cp-1=\S+,cp-2=\S+,cp-3=/m);
  await restoreOn(first, '--undo', '--yes');
  // Somebody uses it: now it is a cluster of its own.
  await first.etcdctl('put', '/registry/deployments/default/web', 'new');
  await failOn(first, 5, 'restore-other-cluster', file, ...FORCE);
});

test('with one node empty and two damaged, --undo leads to another restore', async () => {
  const empty = third;
  for (const node of cluster.nodes) await node.pause();
  for (const node of [first, second]) await writeFile(join(node.data, 'member/snap/db'), 'damaged');
  await rm(empty.data, { recursive: true });
  await mkdir(empty.data);
  const restoreAll = async (...more: string[]): Promise<void> => {
    const next = findTicket(await restoreOn(first, file, '--yes'));
    for (const node of [second, empty]) await restoreOn(node, '--ticket', next, '--yes');
    for (const node of cluster.nodes) node.resume();
    await startAll(...more);
  };
  await restoreAll();
  await restoreOn(empty, '--undo');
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
  const next = findTicket(await restoreOn(first, file, ...FORCE));
  for (const node of [second, third]) await restoreOn(node, '--ticket', next, '--yes');
  await startAll();
  for (const node of [first, second]) await restoreOn(node, '--accept');
  await Promise.all([restoreOn(second, file, ...FORCE, '--start'), restoreOn(first, '--join', '--yes')]);
  await failOn(third, 5, 'restore-not-ready', '--accept');
  await restoreOn(third, '--join', '--yes');
  await assertOneCluster(cluster.nodes, 'then');
});
