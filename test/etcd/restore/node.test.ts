import assert from 'node:assert/strict';
import { chmod, chown, copyFile, mkdir, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Code } from '../../../src/codes.ts';
import { prepareWork } from '../../../src/restore/journal.ts';
import { shiftClock } from '../../support/process/fake-clock.ts';
import { runOnTerminal } from '../../support/process/on-terminal.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { STATIC_PODS } from './fake-node.ts';
import {
  assertRunsOn,
  backUp,
  buildNodeEnv,
  CONFIRM_PROMPT,
  confirmOn,
  FORCE,
  failOn,
  loseDisk,
  readKey,
  readStatus,
  restoreOn,
  restorePaused,
  saveSnapshot,
  startInteractiveRestore,
  startSavedNode,
} from './operator.ts';
import { createPath } from './run-restore.ts';

/** One control-plane node. The tests build on each other. */

const OWNER = 4711;
const node = await startSavedNode();
const { file } = node;
after(() => node[Symbol.asyncDispose]());

async function assertRefused(exitCode: number, code: Code, ...args: string[]): Promise<string> {
  const output = await failOn(node, exitCode, code, ...args);
  assert.deepEqual([node.running(), await readdir(node.data)], [STATIC_PODS, ['member']]);
  return output;
}

const showPlan = () => assertRefused(2, 'not-confirmed', 'latest', '--replace-healthy');

test('the checks get their facts from the node and the backup, and refuse before anything changes', async () => {
  await assertRefused(5, 'restore-cluster-healthy', file, '--yes');
  await assertRefused(2, 'restore-nothing-to-do', '--accept');
  await node.editManifest((text) => text.replace('etcd:3.6', 'etcd:3.5'));
  await assertRefused(5, 'restore-version-mismatch', file, ...FORCE);
  await node.editManifest((text) => text.replace('etcd:3.5', 'etcd:3.6'));

  await node.etcdctl('put', '/registry/secrets/default/one', 'k8s:enc:aescbc:v1:key1:?');
  await node.etcdctl('put', '/registry/namespaces/kube-system', '{"metadata":{"uid":"elsewhere"}}');
  const foreign = await saveSnapshot(node, 'foreign.db');
  await node.etcdctl('put', '/registry/namespaces/kube-system', '{"metadata":{"uid":"here"}}');
  await assertRefused(5, 'restore-other-cluster', foreign, ...FORCE);
  assertMentions(
    await assertRefused(5, 'restore-keys-missing', foreign, ...FORCE, '--another-cluster'),
    'aescbc:key1',
  );
  await node.etcdctl('del', '/registry/secrets/default/one');
});

test('an etcd for Events and the main etcd are different clusters, in both directions', async () => {
  const main = await saveSnapshot(node, 'main.db');
  await node.etcdctl('del', '/registry/namespaces/kube-system');
  await node.etcdctl('put', '/registry/events/default/one', 'event');
  const events = await saveSnapshot(node, 'events.db');
  await node.etcdctl('put', '/registry/deployments/default/one', 'in use');
  await assertRefused(5, 'restore-other-cluster', main, ...FORCE);
  await node.etcdctl('put', '/registry/namespaces/kube-system', '{"metadata":{"uid":"here"}}');
  await assertRefused(5, 'restore-other-cluster', events, ...FORCE);
  await node.etcdctl('del', '/registry/namespaces/kube-system');
});

test('the plan counts what is removed, restored and reverted, and waits for a yes', async () => {
  await node.etcdctl('put', '/registry/configmaps/default/deleted', 'then');
  const saved = await saveSnapshot(node, 'plan.db');
  await node.etcdctl('del', '/registry/configmaps/default/deleted');
  await node.etcdctl('put', '/registry/configmaps/default/one', 'now');
  await node.etcdctl('put', '/registry/persistentvolumes/pv-later', 'now');
  await using terminal = await startInteractiveRestore(node, saved, '--replace-healthy');
  await terminal.answer(CONFIRM_PROMPT, 'no');
  assert.match(await terminal.expectExit(4), /configmaps +0 +1 +1[^]*pv-later[^]*\[not-confirmed\]/);
  assert.deepEqual(await readdir(node.data), ['member']);
});

test("an operator's files in the restore's directory are not deleted, but those of a killed restore are", async () => {
  const work = join(node.data, 'restore');
  const own = join(work, 'snapshot.db');
  await mkdir(work);
  await copyFile(file, own);
  for (const source of [own, '--join', '--from-member'])
    await failOn(node, 2, 'restore-node-misconfigured', source, ...FORCE);
  assert.deepEqual(await readdir(work), ['snapshot.db']);
  await rm(own);

  await prepareWork(node.data);
  await copyFile(file, own);
  await assertRefused(2, 'not-confirmed', file, '--replace-healthy');
});

test("the plan has the age of an old backup, and the Kubespray preset's directory is preferred", async () => {
  await backUp(node, await shiftClock(-30));
  assertMentions(await showPlan(), '30d', '/var/backups/etcd-upkeep', 'restore.md#find-the-backups');
  const directory = `${node.root}/var/backups/upkeep`;
  const name = await backUp(node, { BACKUP_STORE: directory });
  assertMentions(await showPlan(), name, '--store /var/backups/etcd-upkeep');
  await rm(directory, { recursive: true });
});

test('an input that ends between two prompts confirms nothing', async () => {
  const args = ['restore', '--replace-healthy', '--root', node.root];
  const { code, shown } = await runOnTerminal(args, { PATH: await createPath(node.root) }, '1\nno\n');
  assert.equal(code, 4, shown);
  assertMentions(shown, '[not-confirmed]');
});

test('the new data has the owner and mode of the old, and controllers start only with --accept', async () => {
  const member = join(node.data, 'member');
  await chown(member, OWNER, OWNER);
  await chmod(member, 0o750);
  await using terminal = await confirmOn(node, file, '--replace-healthy');
  assertMentions(await terminal.expectExit(0), 'get nodes,pods');
  assert.deepEqual(node.running(), ['etcd', 'kube-apiserver']);
  await failOn(node, 5, 'restore-unfinished', join(node.root, 'other.db'));
  assertMentions(await restoreOn(node, '--accept'), '/var/lib/etcd/member-before-restore-');
  await assertRunsOn(node, 'then');
  for (const path of ['', 'snap', 'snap/db', 'wal'])
    assert.partialDeepStrictEqual(await stat(join(member, path)), { uid: OWNER, gid: OWNER }, path);
  assert.equal((await stat(member)).mode & 0o777, 0o750);
});

test('a node without data is restored, and has nothing to go back to', async () => {
  await loseDisk(node);
  for (const name of await readdir(node.data)) await rm(join(node.data, name), { recursive: true });
  await restorePaused(node, file, '--yes');
  await failOn(node, 5, 'restore-nothing-to-do', '--undo', '--yes');
  await assertRunsOn(node, 'then');
});

test('a clone does not inherit the backups of the cluster that it was restored from', async () => {
  await using production = await startSavedNode();
  const backup = await backUp(production, buildNodeEnv(node));
  const replaced = BigInt((await readStatus(node)).clusterId).toString(16);
  await restoreOn(node, backup, ...FORCE);
  await assertRunsOn(node, 'now');
  const lineage = JSON.parse(await readKey(node, 'etcd-upkeep/restore/lineage'));
  assert.deepEqual([lineage.backup, lineage.predecessors], [backup, [replaced]]);
});
