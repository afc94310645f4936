import assert from 'node:assert/strict';
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { readJournal } from '../../../src/restore/journal.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { runCommand, runJson } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { STATIC_PODS, type FakeNode, startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  backUp,
  buildNodeEnv,
  CONFIRM_PROMPT,
  confirmOn,
  failOn,
  FORCE,
  forgetPeers,
  KEY,
  loseDisk,
  readKey,
  readStatus,
  restoreOn,
  restorePaused,
  startInteractiveRestore,
} from './operator.ts';

/** Three nodes: one is restored, and the others join. The tests build on each other. */

const cluster = await startFakeCluster(3);
await cluster.node(0).etcdctl('put', KEY, 'then');
const backup = await backUp(cluster.node(0));
await cluster.node(0).etcdctl('put', KEY, 'now');
after(() => cluster[Symbol.asyncDispose]());

async function raiseAlarm({ clientUrl }: FakeNode, alarm: string): Promise<void> {
  const { header } = await callGateway(clientUrl, {}, 'maintenance/status');
  const body = { action: 'ACTIVATE', alarm, memberID: Object(header).member_id };
  await callGateway(clientUrl, {}, 'maintenance/alarm', { body });
}

const env = { ...buildNodeEnv(cluster.node(0)), ETCDCTL_ENDPOINTS: cluster.node(0).clientUrl };

async function listUnaccepted(command: string): Promise<string[]> {
  const { stdout, code } = await runCommand([command], env);
  assert.equal(code, 0, stdout);
  const lines = stdout.split('\n').filter((line) => line.includes('restore-not-accepted'));
  return lines.flatMap((line) => /cp-\d/.exec(line) ?? []).toSorted();
}

test('on the one broken node, restore refuses a backup, and proposes to rejoin', async () => {
  const broken = cluster.node(0);
  await broken.pause('SIGKILL');
  await writeFile(join(broken.data, 'member/snap/db'), 'damaged');
  broken.resume();
  await failOn(broken, 5, 'restore-join-instead', 'latest', '--yes');
  await using terminal = await confirmOn(broken);
  await terminal.expectExit(0);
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
  assert.match(await restorePaused(broken, '--join', '--yes'), /NOSPACE.*etcd-upkeep run/);
  await broken.etcdctl('alarm', 'disarm');
  await assertOneCluster(cluster.nodes, 'now');
});

test('a member that the CORRUPT alarm names is replaced, and its alarm is cleared', async () => {
  const corrupt = cluster.node(1);
  await raiseAlarm(corrupt, 'CORRUPT');
  await using terminal = await confirmOn(corrupt);
  await terminal.expectExit(0);
  await assertOneCluster(cluster.nodes, 'now');
});

test('a healthy cluster goes back with three commands, although the joins start first', async () => {
  const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const old = await readStatus(first);
  await using early = await confirmOn(second, '--join');
  await early.expect(/^yes\n.+\n/m); // the first line after the answer
  assert.deepEqual([second.running(), (await readJournal(second.data))?.phase], [STATIC_PODS, 'done']);
  await using restoring = await startInteractiveRestore(first, '--replace-healthy');
  await restoring.answer(new RegExp(`1 +${backup}[^]*\\[1\\]`), '');
  await restoring.answer(CONFIRM_PROMPT, 'yes');
  await restoring.expect(/cp-3 \(http.*etcd-upkeep restore --join 127/);
  await restoring.expectExit(0);
  assert.equal(await first.etcdctl('get', 'etcd-upkeep/lock'), ''); // of the restored backup's own run
  await early.expectExit(0);
  for (const node of [first, second]) assert.deepEqual(node.running(), ['etcd', 'kube-apiserver']);
  await restoreOn(first, '--accept');

  // A node that joins now starts its controllers by itself.
  await using late = await confirmOn(third);
  await late.expectExit(0);
  await third.untilRunning(...STATIC_PODS);
  for (const command of ['status', 'check', 'guard'])
    assert.deepEqual(await listUnaccepted(command), ['cp-2']);
  await failOn(second, 2, 'not-confirmed', '--undo');
  for (const node of [second, third]) await restoreOn(node, '--accept');
  await assertOneCluster(cluster.nodes, 'then');
  const restored = await readStatus(third);
  assert.notEqual(restored.clusterId, old.clusterId);
  assert.ok(restored.revision > old.revision);
});

test('the restored cluster continues the old backups without a warning, and diff compares across the restore', async () => {
  const node = cluster.node(0);
  const { report } = await runJob({
    ...env,
    BACKUP_KEEP_LAST: '1',
    BACKUP_COPY_STORE: `file://${node.root}/copies`,
    BACKUP_COPY_KEEP_LAST: '1',
    COMPACTION_ENABLED: 'false',
    DEFRAG_ENABLED: 'false',
  });
  assert.deepEqual(report?.warnings, []);
  assert.partialDeepStrictEqual(report?.copy, { copied: 2, backups: 2 });
  const { restored, created, changed, deleted } = await runJson(['diff', backup, 'latest'], env);
  assert.deepEqual([restored, created, changed, deleted], [true, ['test'], [], []]);
  const old = (await readdir(node.data))
    .filter((name) => name.startsWith('member-before-'))
    .toSorted()
    .at(-1);
  const lost = await runJson(['diff', `${node.data}/${old}/snap/db`, 'latest'], env);
  assert.deepEqual([lost.restored, lost.changed, lost.deleted], [true, [KEY, 'test'], []]);
});

test('--undo on every node brings back the old cluster', async () => {
  await Promise.all(cluster.nodes.map((node) => restoreOn(node, '--undo', '--yes')));
  await assertOneCluster(cluster.nodes, 'now');
});

test('old members that come back cannot take over a node that was restored alone', async () => {
  const [first = assert.fail(), ...others] = cluster.nodes;
  for (const node of others) await node.pause('SIGKILL');
  await restoreOn(first, backup, ...FORCE, '--initial-cluster', `cp-1=${first.peerUrl}`);
  for (const node of others) node.resume();
  for (const node of others) await node.untilHealthy();
  assert.equal(await readKey(first), 'then');
  // They have a quorum again, but their cluster is the older one.
  await Promise.all(others.map((node) => restoreOn(node, '--join', '--yes')));
  await assertOneCluster(cluster.nodes, 'then');
  assert.equal((await readJournal(first.data))?.phase, 'done');
});
