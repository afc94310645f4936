import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { RESTORE_KEY, withdrawNotice } from '../../../src/restore/cluster/old-cluster.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  confirmOn,
  findTicket,
  FORCE,
  KEY,
  loseDisk,
  readKey,
  restoreOn,
  saveSnapshot,
  startInteractiveRestore,
} from './operator.ts';
import { startRestore } from './run-restore.ts';

/** An undo removes the notice that lets healthy members stop for a restore. The tests build on each other. */

const cluster = await startFakeCluster(3);
after(() => cluster[Symbol.asyncDispose]());
const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
await first.etcdctl('put', KEY, 'then');
const file = await saveSnapshot(first);
await first.etcdctl('put', KEY, 'now');

const readNotice = () => readKey(third, RESTORE_KEY);

async function assertHealthyMemberStays(): Promise<void> {
  await second.untilHealthy();
  assert.equal(await readNotice(), '');
  await using terminal = await startInteractiveRestore(second);
  assert.match(await terminal.expectExit(5), /\[restore-cluster-healthy\]/);
}

test('if the first node fails after an undo, a healthy member is not told to join it', async (t) => {
  await Promise.all([restoreOn(first, file, ...FORCE, '--start'), restoreOn(second, '--join', '--yes')]);
  await Promise.all([first, second].map((node) => restoreOn(node, '--undo', '--yes')));
  await assertOneCluster(cluster.nodes, 'now');
  await first.pause('SIGKILL');
  t.after(() => first.resume());
  await assertHealthyMemberStays();
});

test("the other nodes remove the notice if the first node's undo is interrupted before there is a quorum", async () => {
  await assertOneCluster(cluster.nodes, 'now');
  const ticket = findTicket(await restoreOn(first, file, ...FORCE));
  for (const node of [second, third]) await restoreOn(node, '--ticket', ticket, '--yes');
  {
    await using _undoing = await startRestore(first.root, ['--undo', '--root', first.root], {});
    await waitUntil('the old data is back', () => existsSync(join(first.manifests, 'kube-scheduler.yaml')));
  }
  for (const node of [second, third]) await restoreOn(node, '--undo');
  assert.equal(await readNotice(), '');
});

test('a first node that still waits writes its notice again', async () => {
  await assertOneCluster(cluster.nodes, 'now');
  await using restoring = await confirmOn(first, file, '--replace-healthy');
  await restoring.expect(/waiting: /);
  await third.etcdctl('del', RESTORE_KEY); // as the undo of a join does
  await restoreOn(second, '--join', '--yes');
  await restoring.expectExit(0);
  await Promise.all([first, second].map((node) => restoreOn(node, '--undo', '--yes')));
});

test('a first node without old data removes the notice through its peers', async () => {
  await assertOneCluster(cluster.nodes, 'now');
  await loseDisk(first);
  await second.untilHealthy();
  await restoreOn(first, file, ...FORCE);
  assert.equal(await readNotice(), first.peerUrl);
  await restoreOn(first, '--undo');
  await assertHealthyMemberStays();
});

test('a notice that the user cannot delete is reported until it is gone', async (t) => {
  await using etcd = await startCluster();
  for (const command of [
    `put ${RESTORE_KEY} ${first.peerUrl}`,
    'user add root:secret',
    'user grant-role root root',
    'user add reader:secret',
    'role add reader',
    `role grant-permission reader read ${RESTORE_KEY}`,
    'user grant-role reader reader',
    'auth enable',
  ])
    await etcd.etcdctl(...command.split(' '));
  const notes: string[] = [];
  const target = Object({
    access: { credentials: { username: 'reader', password: 'secret' } },
    pods: new Map(),
    member: { clientUrls: [] },
    signal: t.signal,
    note: (text: string) => notes.push(text),
  });
  await withdrawNotice(target, [etcd.member(0).clientUrl]);
  assertMentions(notes.pop(), RESTORE_KEY, 'etcdctl del');
  await etcd.etcdctl('--user=root:secret', 'del', RESTORE_KEY);
  await withdrawNotice(target, [etcd.member(0).clientUrl]);
  assert.deepEqual(notes, []);
});
