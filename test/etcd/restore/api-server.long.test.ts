import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { startApiServer } from '../../../src/restore/host/control-plane.ts';
import { findK3sServer } from '../../../src/restore/host/k3s-server.ts';
import { openTarget } from '../../../src/restore/target.ts';
import { buildEncryptionConfig } from '../../e2e/objects.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { type FakeNode, STATIC_PODS, startFakeCluster, startFakeNode } from './fake-node.ts';
import { createHost } from './host-files.ts';
import {
  confirmOn,
  FORCE,
  restoreOn,
  resumeWhenStopped,
  saveSnapshot,
  startInteractiveRestore,
} from './operator.ts';
import { useRealApiServer } from './real-api-server.ts';
import { createPath } from './run-restore.ts';

// Restores with a real kube-apiserver that does not become ready.

const NOT_READY = /^warning: .*\[restore-not-ready\]$/m;
const findWarning = (output: string): string => NOT_READY.exec(output)?.[0] ?? assert.fail(output);

/** Runs the command that a warning advises. */
async function followOn(node: FakeNode, warning: string): Promise<string> {
  assertMentions(warning, node.name);
  const [, args = ''] = /etcd-upkeep restore (.*) \[/.exec(warning) ?? [];
  await using terminal = await confirmOn(node, ...args.split(' '));
  return await terminal.expectExit(0);
}

/** Runs a restore that may use up its five minutes. @returns both output streams */
async function restoreSlowly({ root }: FakeNode, exitCode: number, ...given: string[]): Promise<string> {
  const options = { args: ['restore', ...given, '--root', root], isCold: true, timeoutMs: 450_000 };
  const { stdout, stderr } = assertCommandEnded(
    await runJob({ PATH: await createPath(root) }, options),
    exitCode,
  );
  return `${stderr}${stdout}`;
}

const KEYS = '/etc/kubernetes/encryption.json';
const ENCRYPTION_FLAG = `--encryption-provider-config=${KEYS}`;
const [OLD_KEYS, ROTATED_KEYS] = [buildEncryptionConfig('aescbc'), buildEncryptionConfig('secretbox')];

/** Encrypts ServiceAccounts, because the plan would refuse a missing key of Secrets. */
const setKeys = (nodes: FakeNode[], text: string) =>
  Promise.all(
    nodes.map(({ root }) => writeFile(join(root, KEYS), text.replace('secrets', 'serviceaccounts'))),
  );

/** Makes the API servers of these nodes list all members. The ConfigMap `then` is only in the snapshot `file`. */
async function listAllMembers(nodes: FakeNode[], withServer: FakeNode[]) {
  const urls = nodes.map(({ clientUrl }) => clientUrl);
  const servers = await Promise.all(withServer.map((node) => useRealApiServer(node, urls)));
  await servers[0]?.kubectl('create', 'configmap', 'then');
  const file = await saveSnapshot(nodes[0] ?? assert.fail());
  await servers[0]?.kubectl('delete', 'configmap', 'then');
  async function assertServed(expected: string): Promise<void> {
    for (const { untilReady, kubectl } of servers) {
      await untilReady();
      assert.equal((await kubectl('get', 'configmaps', '--output=name')).trim(), expected);
    }
  }
  return { file, assertServed };
}

/** Makes the API server of the first node list all members, and removes a key that it needs for the snapshot `file`. */
async function loseKey(nodes: FakeNode[]) {
  const [first = assert.fail()] = nodes;
  await setKeys([first], OLD_KEYS);
  const urls = nodes.map(({ clientUrl }) => clientUrl);
  const server = await useRealApiServer(first, urls, ENCRYPTION_FLAG);
  await server.kubectl('create', 'serviceaccount', 'then');
  const file = await saveSnapshot(first);
  await setKeys([first], ROTATED_KEYS);
  return { file, server };
}

/** After a power cut, the second node stays off, and the third one boots without a quorum. */
async function cutPower({ nodes, node }: Awaited<ReturnType<typeof startFakeCluster>>): Promise<void> {
  await Promise.all(nodes.map((one) => one.pause('SIGKILL')));
  node(2).resume();
  await waitUntil('cp-3 responds to its peers', () =>
    fetch(`${node(2).peerUrl}/members`).then(
      ({ ok }) => ok,
      () => false,
    ),
  );
}

describe('a real API server', { concurrency: 2 }, () => {
  test('without its encryption key, a restore and a join exit with 3, and only --accept finishes them', async (t) => {
    await using cluster = await startFakeCluster(2);
    const [first, second] = [cluster.node(0), cluster.node(1)];
    await setKeys(cluster.nodes, OLD_KEYS);
    const servers = await Promise.all(
      cluster.nodes.map((node) => useRealApiServer(node, [node.clientUrl], ENCRYPTION_FLAG)),
    );
    await servers[0]?.kubectl('create', 'serviceaccount', 'then');
    const restore = [await saveSnapshot(first), ...FORCE, '--start', '--accept'];
    await setKeys(cluster.nodes, ROTATED_KEYS);

    for (const output of await Promise.all([
      restoreSlowly(first, 3, ...restore),
      restoreSlowly(second, 3, '--join', ...FORCE),
    ]))
      assert.match(output, /informer-sync.*restore --accept.*\[restore-not-ready\]/);
    for (const repeat of [restore, ['--yes']]) {
      await using terminal = await startInteractiveRestore(first, ...repeat);
      // Three reminders take longer than --accept waits.
      for (let reminder = 0; reminder < 3; reminder += 1) await terminal.expect(/waiting.*informer-sync/);
    }
    for (const node of cluster.nodes) {
      assert.deepEqual(node.running(), ['etcd', 'kube-apiserver']);
      const output = await restoreOn(node, '--accept');
      t.diagnostic(output);
      assertMentions(findWarning(output), 'informer-sync');
      await node.untilRunning(...STATIC_PODS);
    }

    await setKeys(cluster.nodes, OLD_KEYS);
    for (const node of cluster.nodes) await node.endPod('kube-apiserver');
    for (const { untilReady, kubectl } of servers) {
      await untilReady();
      await kubectl('get', 'serviceaccount', 'then');
    }
  });

  test('that lists all members lets a restore, a join and an undo finish, and they name the last node', async (t) => {
    await using cluster = await startFakeCluster(3);
    const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    const { file, assertServed } = await listAllMembers(cluster.nodes, cluster.nodes);
    await using restore = await confirmOn(first, file, '--replace-healthy');
    await using joining = await confirmOn(second, '--join', first.peerUrl);
    const [restored, joined] = [await restore.expectExit(0), await joining.expectExit(0)];
    t.diagnostic(restored + joined);
    assertMentions(findWarning(restored), third.name);
    assert.doesNotMatch(findWarning(restored), /cp-[12]/);
    assertMentions(await restoreOn(second), '--etcd-servers', third.name);

    assert.doesNotMatch(await followOn(third, findWarning(joined)), /--etcd-servers/);
    await assertServed('configmap/then');
    for (const node of cluster.nodes) {
      assert.deepEqual(node.running(), ['etcd', 'kube-apiserver']);
      assert.doesNotMatch(await restoreOn(node, '--accept'), NOT_READY);
      await node.untilRunning(...STATIC_PODS);
    }

    const [undone = ''] = await Promise.all(
      [first, second].map((node) => restoreSlowly(node, 0, '--undo', '--yes')),
    );
    t.diagnostic(undone);
    assert.doesNotMatch(await followOn(third, findWarning(undone)), NOT_READY);
    await assertServed('');
  });

  test('that lists a stopped and a silent member is waited for', async () => {
    await using cluster = await startFakeCluster(3);
    const { file, assertServed } = await listAllMembers(cluster.nodes, [cluster.node(0)]);
    await cluster.node(1).pause('SIGKILL');
    cluster.node(2).signalEtcd('SIGSTOP');
    assert.doesNotMatch(await restoreSlowly(cluster.node(0), 0, file, ...FORCE, '--start'), NOT_READY);
    await assertServed('configmap/then');
  });

  test('that lists a member that has booted without a quorum is waited for', async (t) => {
    await using cluster = await startFakeCluster(3);
    const first = cluster.node(0);
    const { file, assertServed } = await listAllMembers(cluster.nodes, [first]);
    await cutPower(cluster);
    await using restore = await confirmOn(first, file);
    await resumeWhenStopped(first);
    const output = (await restore.expectExit(0)) + (await restoreOn(first, '--accept'));
    t.diagnostic(output);
    assert.doesNotMatch(output, /restore-not-ready|--etcd-servers/);
    await assertServed('configmap/then');
    await first.untilRunning(...STATIC_PODS);
  });

  test('without its key is not excused by a member that has booted without a quorum', async () => {
    await using cluster = await startFakeCluster(3);
    const first = cluster.node(0);
    const { file } = await loseKey(cluster.nodes);
    await cutPower(cluster);
    await using restore = await startInteractiveRestore(first, file, '--yes', '--start');
    await resumeWhenStopped(first);
    for (let reminder = 0; reminder < 3; reminder += 1) await restore.expect(/waiting.*informer-sync/);
    assert.deepEqual(first.running(), ['etcd', 'kube-apiserver']);
  });

  test('is probed again by a repeated restore', async (t) => {
    await using cluster = await startFakeCluster(3);
    const first = cluster.node(0);
    const { file, server } = await loseKey(cluster.nodes);
    await cluster.node(1).pause('SIGKILL');
    await using restore = await confirmOn(first, file, '--replace-healthy');
    const restored = await restore.expectExit(0);
    t.diagnostic(restored);
    await followOn(cluster.node(2), findWarning(restored));
    await waitUntil('the API server fails for its key', () =>
      server.kubectl('get', '--raw=/readyz').then(
        () => false,
        (error: unknown) =>
          /\[-]informer-sync/.test(String(error)) && !/\[-]poststarthook\/rbac/.test(String(error)),
      ),
    );
    const repeated = await restoreOn(first);
    t.diagnostic(repeated);
    assertMentions(repeated, '/readyz', 'informer-sync');
    assert.doesNotMatch(repeated, /--etcd-servers/);

    await setKeys([first], OLD_KEYS);
    await first.endPod('kube-apiserver');
    await server.untilReady();
    assert.doesNotMatch(await restoreOn(first), /readyz/);
  });

  test('whose etcd for Events has no quorum lets a restore and an undo finish with a warning', async (t) => {
    await using node = await startFakeNode();
    await using events = await startCluster({ size: 2 });
    const flag = `--etcd-servers-overrides=/events#${events.endpoints.replaceAll(',', ';')}`;
    const server = await useRealApiServer(node, [node.clientUrl], flag);
    const file = await saveSnapshot(node);
    await events.member(1).kill();
    for (const args of [
      [file, ...FORCE],
      ['--undo', '--yes'],
    ]) {
      const output = await restoreSlowly(node, 0, ...args);
      t.diagnostic(output);
      assertMentions(findWarning(output), '--etcd-servers-overrides', 'etcd-override-');
      await node.untilRunning(...STATIC_PODS);
      await server.kubectl('create', 'configmap', 'written');
      assert.equal(await server.isReady(), false);
    }
    await events.member(1).start();
    await server.untilReady();
    assert.doesNotMatch(await restoreSlowly(node, 0, file, ...FORCE), NOT_READY);
  });
});

// Last, because this process keeps the lock on the directory's inode, which another directory could get.
test('--accept does not end the wait for a unit of RKE2', async ({ signal }) => {
  await using host = await createHost({
    '/usr/local/lib/systemd/system/rke2-server.service': '[Service]\nExecStart=/usr/local/bin/rke2 server',
    '/etc/rancher/rke2/config.yaml': 'node-ip: 127.0.0.1',
  });
  const notes: string[] = [];
  // Three reminders take longer than --accept waits for a static pod.
  const run = async () => ({ code: 0, output: '', stdout: notes.length < 3 ? 'activating' : 'active' });
  const caller = { signal, note: (text: string) => void notes.push(text), access: {}, isInteractive: false };
  const target = await openTarget({ ...host, run }, caller, await findK3sServer(host, 'rke2'));
  await startApiServer(target, { findBlocker: async () => undefined, acceptsUnready: true });
  assert.equal(notes.filter((text) => text.includes('activating')).length, 3);
});
