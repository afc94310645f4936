import assert from 'node:assert/strict';
import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { startNetwork } from '../support/kubernetes/network.ts';
import { runProgram } from '../support/process/run-program.ts';
import { age } from '../support/tools/tools.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { waitUntil } from '../support/util/wait.ts';
import { connectTo, initNode, installKubeadm, joinNode } from './kubeadm-nodes.ts';
import {
  assertControllersWork,
  assertThreeEqualMembers,
  BACKUP_PROMPT,
  backUpAndChange,
  CONFIRM_PROMPT,
  damageEtcd,
  findNewestBackup,
  getHost,
  installNodeScript,
  listConfigMaps,
  typeRestore,
} from './restore-setup.ts';

// Three nodes that kubeadm has set up, restored in a terminal as the manual says. Only the first one has the backup.
// Each test continues with the state that the previous one has left.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const network = stack.use(await startNetwork());
const first = stack.use(await installKubeadm(network, 1));
const others = [stack.use(await installKubeadm(network, 2)), stack.use(await installKubeadm(network, 3))];
await initNode(first);
for (const host of others) await joinNode(host, first);
const plane = await connectTo([first, ...others]);
const key = await runProgram(await age('age-keygen'), []);
await writeFile(join(first.folder, 'restore/backup-key.txt'), key);
await backUpAndChange(plane, {
  backup: { ageRecipients: key.match(/age1\w+/), files: ['/etc/kubernetes/pki'] },
});
for (const host of plane.hosts) await installNodeScript(host);

/** Types a command, and confirms its plan. */
function restoreOn(index: number, ...args: string[]): Promise<string> {
  const host = [first, ...others][index] ?? assert.fail();
  return host.watch(async () => {
    await using terminal = typeRestore(host, ...args);
    await terminal.answer(CONFIRM_PROMPT, 'yes');
    return await terminal.expectExit(0);
  });
}

async function acceptEverywhere(): Promise<void> {
  await Promise.all(
    plane.hosts.map((host) => host.inside('/usr/local/sbin/etcd-upkeep', 'restore', '--accept')),
  );
}

test('three healthy nodes are restored with one command each, although the joins start first', async (t) => {
  const joins = Promise.all([restoreOn(1, '--join'), restoreOn(2, '--join')]);
  const output = await restoreOn(0, 'latest', '--replace-healthy');
  t.diagnostic(output); // the example in docs/restore.md
  assertMentions(
    await first.shell(/kubectl .*--server .*--all-namespaces/.exec(output)?.[0] ?? 'false'),
    'cp-3',
  );
  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
  await joins;
  await acceptEverywhere();
  await assertControllersWork(plane, 'new');
  await assertThreeEqualMembers(plane);
});

test('one broken member rejoins with one command', async () => {
  await damageEtcd(getHost(plane, 0));
  await restoreOn(0, '--join');
  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
  await assertThreeEqualMembers(plane);
});

test('after a quorum loss under load, no acknowledged write is lost, and only the first node needs --accept', async () => {
  const acknowledged: string[] = [];
  const writer = (async () => {
    for (let index = 0; ; index += 1) {
      await plane.kubectl('create', 'configmap', `write-${index}`, '--request-timeout=15s');
      acknowledged.push(`write-${index}`);
    }
  })().catch(() => undefined);
  await waitUntil('some writes', () => acknowledged.length > 10);
  await Promise.all([damageEtcd(getHost(plane, 1)), damageEtcd(getHost(plane, 2))]);
  await writer;
  const known = await findNewestBackup(getHost(plane));
  assertMentions(await restoreOn(0), '--from-member');
  assert.notEqual(await findNewestBackup(getHost(plane)), known, "the member's data is stored as a backup");
  const found = await listConfigMaps(plane);
  assert.deepEqual(
    acknowledged.filter((name) => !found.includes(name)),
    [],
  );
  await first.shell('etcd-upkeep restore --accept');
  await Promise.all([restoreOn(1, '--join'), restoreOn(2, '--join')]);
  for (const host of others) assert.equal(await host.shell('ls /etc/kubernetes/stopped-for-restore'), '');
  await assertControllersWork(plane, 'newer');
  await assertThreeEqualMembers(plane);
});

test('after the loss of all nodes, the recovered backup and the age key are enough for kubeadm init on a new machine', async () => {
  const expected = await listConfigMaps(plane);
  const host = stack.use(await installKubeadm(network, 4));
  for (const path of ['backups', 'restore/backup-key.txt'])
    await cp(join(first.folder, path), join(host.folder, path), { recursive: true });
  for (const lost of [first, ...others]) await lost[Symbol.asyncDispose]();
  await installNodeScript(host);
  await using terminal = typeRestore(host);
  await terminal.answer(BACKUP_PROMPT, '');
  await terminal.answer(CONFIRM_PROMPT, 'yes');
  assertMentions(
    await terminal.expectExit(0),
    'kubeadm init',
    '--node-name=cp-4',
    '--apiserver-advertise-address=10.0.0.4',
  );
  await initNode(host);
  const restored = await connectTo([host]);
  assert.deepEqual(await listConfigMaps(restored), expected);
  await assertControllersWork(restored, 'newest');
});
