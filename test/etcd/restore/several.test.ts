import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { copyFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../../support/free-port.ts';
import { assertCommandEnded } from '../../support/run-command.ts';
import { type Scratch, scratchFolder } from '../../support/scratch-folder.ts';
import { ALL, type FakeNode, startFakeNode } from './fake-node.ts';
import { runRestore, startRestore } from './run-restore.ts';

/** Three control-plane nodes, each with its etcd, restored from one snapshot. */

/** The command looks after each request for etcd's health, which takes up to 3 s. */
const LOOKS_MS = 10_000;
const KEY = '/registry/configmaps/default/one';
const SYSTEM = '/registry/namespaces/kube-system';
const stack = new AsyncDisposableStack();
let out: Scratch;
let nodes: FakeNode[];
let file: string;

before(async () => {
  out = stack.use(await scratchFolder('restore'));
  file = join(out.path, 'saved.db');
  const ports = [await freePort(), await freePort(), await freePort()];
  const initialCluster = ports.map((port, index) => `cp-${index + 1}=http://127.0.0.1:${port}`).join(',');
  nodes = await Promise.all(
    ports.map((peerPort, index) => startFakeNode({ name: `cp-${index + 1}`, peerPort, initialCluster })),
  );
  for (const node of nodes) stack.use(node);
  const [first] = nodes;
  assert.ok(first);
  await first.untilHealthy();
  await first.etcdctl('put', KEY, 'then');
  await first.etcdctl('put', SYSTEM, '{"metadata":{"uid":"then"}}');
  await first.etcdctl('snapshot', 'save', file);
  await first.etcdctl('put', KEY, 'now');
});

after(() => stack.disposeAsync());

const on = (node: FakeNode, ...args: string[]) => runRestore(out.path, [...args, '--root', node.root], {});

test('a node refuses a ticket that is cut, and another snapshot', async () => {
  const [first, second] = nodes;
  assert.ok(first && second);
  const { stdout } = assertCommandEnded(await on(first, file, '--replace-healthy', '--yes'), 0);
  const [, ticket = ''] = /--ticket (\S+)/.exec(stdout) ?? [];
  assertCommandEnded(await on(second, file, '--ticket', ticket.slice(0, -20), '--yes'), 2);
  const other = join(out.path, 'other.db');
  await second.etcdctl('snapshot', 'save', other);
  const { stderr } = assertCommandEnded(await on(second, other, '--ticket', ticket, '--yes'), 5);
  assert.match(stderr, /is not the snapshot of the first node/);
  assert.deepEqual(second.running(), ALL);
  const early = assertCommandEnded(await on(second, '--start'), 2);
  assert.match(early.stderr, /no restore on this node/);
});

test('all nodes stop, and start as one new cluster with equal data', async () => {
  const [first, ...others] = nodes;
  assert.ok(first);
  // The same command prints the ticket again.
  const { stdout } = assertCommandEnded(await on(first, file), 0);
  const [, ticket = ''] = /--ticket (\S+)/.exec(stdout) ?? [];
  const early = assertCommandEnded(await on(first, '--start'), 5);
  assert.match(early.stderr, /still runs on the old data of cp-2 \(http\S+\) and cp-3 .*repeat --start/);
  assert.deepEqual(first.running(), []);
  const copy = join(out.path, 'copy.db');
  await copyFile(file, copy);
  for (const node of others) assertCommandEnded(await on(node, copy, '--ticket', ticket, '--yes'), 0);
  for (const node of nodes) assert.deepEqual(node.running(), []);
  const starting = on(first, '--start');
  // Alone it cannot get ready, as an etcd that is slow. kubelet ends it, and starts it again.
  await first.untilRunning('etcd');
  await sleep(LOOKS_MS);
  await first.endPod('etcd');
  await first.untilRunning('etcd');
  const ends = await Promise.all([starting, ...others.map((node) => on(node, '--start'))]);
  assert.match(
    ends[0]?.stderr ?? '',
    /etcd ended after \d+ s.* startupProbe in \S+\/etcd\.yaml gives it 1 s/,
  );
  for (const end of ends) assert.match(assertCommandEnded(end, 0).stdout, /restore --accept/);
  for (const node of nodes) assert.deepEqual(node.running(), ['etcd', 'kube-apiserver']);
  for (const node of nodes) assertCommandEnded(await on(node, '--accept'), 0);
  for (const node of nodes) await node.untilRunning(...ALL);

  assert.equal((await first.etcdctl('member', 'list')).trim().split('\n').length, 3);
  const answers = nodes.map(async (node) => {
    assert.match(await node.etcdctl('get', KEY, '--print-value-only'), /then/);
    const revision = /"Revision" : (\d+)/.exec(
      await first.etcdctl('endpoint', 'status', '-w', 'fields'),
    )?.[1];
    return /"Hash" : (\d+)/.exec(
      await node.etcdctl('endpoint', 'hashkv', `--rev=${revision}`, '-w', 'fields'),
    )?.[1];
  });
  const hashes = await Promise.all(answers);
  assert.ok(hashes[0]);
  assert.equal(new Set(hashes).size, 1, hashes.join());
});

const takePart = async (node: FakeNode, ticket: string) =>
  assertCommandEnded(await on(node, file, '--ticket', ticket, '--yes'), 0);

const ticketOf = (stdout: string): string => /--ticket (\S+)/.exec(stdout)?.[1] ?? '';

test('a member that lost its data and began a new cluster takes its members from the backup', async () => {
  const [first] = nodes;
  assert.ok(first);
  await first.pause();
  await rm(join(first.data, 'member'), { recursive: true });
  // On its first node kubeadm names no other member.
  const manifest = join(first.manifests, 'etcd.yaml');
  const text = await readFile(manifest, 'utf8');
  await writeFile(manifest, text.replace(/(--initial-cluster=cp-1=[^,\s]+)\S*/, '$1'));
  first.resume();
  await first.untilHealthy();
  // What an API server creates by itself.
  await first.etcdctl('put', SYSTEM, '{"metadata":{"uid":"new"}}');
  const { stdout } = assertCommandEnded(await on(first, file, '--replace-healthy', '--yes'), 0);
  assert.match(stdout, /^MEMBERS +cp-1=\S+,cp-2=\S+,cp-3=/m);
  assert.match(stdout, /lost its data/);
  assert.match(stdout, /run this on cp-2 and cp-3/);
  assertCommandEnded(await on(first, '--undo', '--yes'), 0);
  // Somebody uses it: now it is a cluster of its own.
  await first.etcdctl('put', '/registry/deployments/default/web', 'new');
  const { stderr } = assertCommandEnded(await on(first, file, '--replace-healthy', '--yes'), 5);
  assert.match(stderr, /backup of another cluster/);
  const alone = [file, '--replace-healthy', '--another-cluster', '--yes'];
  const planned = assertCommandEnded(await on(first, ...alone), 0).stdout;
  assert.match(planned, /The backup has 3 members, and MEMBERS has 1\..*--initial-cluster cp-1=\S+,cp-2=/s);
});

test('with one node empty and two damaged, --undo leads to another restore', async () => {
  const [first, second, empty] = nodes;
  assert.ok(first && second && empty);
  for (const node of nodes) await node.pause();
  for (const node of [first, second]) await writeFile(join(node.data, 'member/snap/db'), 'damaged');
  await rm(empty.data, { recursive: true });
  await mkdir(empty.data);
  const begin = async () => ticketOf(assertCommandEnded(await on(first, file, '--yes'), 0).stdout);
  const undoEmpty = async () =>
    assert.match(assertCommandEnded(await on(empty, '--undo'), 0).stdout, /no data on this node/);

  const ticket = await begin();
  await takePart(empty, ticket);
  await undoEmpty();
  await takePart(empty, ticket);
  await takePart(second, ticket);
  for (const node of nodes) node.resume();
  const alone = await startRestore(out.path, ['--start', '--root', empty.root], {});
  await empty.untilRunning('etcd');
  alone.kill('SIGTERM'); // it waits for the others
  await alone.finished;
  await undoEmpty();
  await takePart(empty, ticket);
  for (const end of await Promise.all(nodes.map((node) => on(node, '--start')))) assertCommandEnded(end, 0);

  await undoEmpty();
  assert.deepEqual(empty.running(), []);
  for (const node of [first, second]) {
    const undoing = await startRestore(out.path, ['--undo', '--root', node.root], {});
    while (existsSync(join(node.data, 'restore'))) await sleep(100);
    undoing.kill('SIGTERM'); // it waits for an etcd that cannot start
    await undoing.finished;
  }
  const again = await begin();
  for (const node of [second, empty]) await takePart(node, again);
  const ends = await Promise.all(nodes.map((node) => on(node, '--start', '--yes')));
  for (const end of ends) assertCommandEnded(end, 0);
  for (const node of nodes) assert.match(await node.etcdctl('get', KEY, '--print-value-only'), /then/);
});
