import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { waitUntil } from '../support/util/wait.ts';
import {
  assertControllersWork,
  assertThreeEqualMembers,
  backUpAndChange,
  CONFIRM_PROMPT,
  damageEtcd,
  findNewestBackup,
  getHost,
  IMAGES,
  installNodeScript,
  listConfigMaps,
  typeRestore,
} from './restore-setup.ts';

/** Three control-plane nodes, restored in a terminal as the manual says. Only the first one has the backup. */

const stack = new AsyncDisposableStack();
let plane: ControlPlane;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 3, ...IMAGES }));
  await backUpAndChange(plane);
  for (const host of plane.hosts) await installNodeScript(host);
});

after(() => stack.disposeAsync());

/** Types a command, and confirms its plan. */
async function restoreOn(index: number, ...args: string[]): Promise<string> {
  await using terminal = typeRestore(getHost(plane, index), ...args);
  await terminal.answer(CONFIRM_PROMPT, 'yes');
  return await terminal.expectExit(0);
}

async function acceptEverywhere(): Promise<void> {
  await Promise.all(
    plane.hosts.map((host) => host.inside('/usr/local/sbin/etcd-upkeep', 'restore', '--accept')),
  );
}

test('three healthy nodes are restored with one command each, although the joins start first', async () => {
  const joins = Promise.all([restoreOn(1, '--join'), restoreOn(2, '--join')]);
  await restoreOn(0, 'latest', '--replace-healthy');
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

test('after a quorum loss under load, no acknowledged write is lost', async () => {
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
  const joins = Promise.all([restoreOn(1, '--join'), restoreOn(2, '--join')]);
  const known = await findNewestBackup(getHost(plane));
  assertMentions(await restoreOn(0), '--from-member');
  assert.notEqual(await findNewestBackup(getHost(plane)), known, "the member's data is stored as a backup");
  const found = await listConfigMaps(plane);
  assert.deepEqual(
    acknowledged.filter((name) => !found.includes(name)),
    [],
  );
  await joins;
  await acceptEverywhere();
  await assertControllersWork(plane, 'newer');
  await assertThreeEqualMembers(plane);
});
