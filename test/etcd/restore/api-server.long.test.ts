import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { buildEncryptionConfig } from '../../e2e/objects.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { type FakeNode, STATIC_PODS, startFakeCluster, startFakeNode } from './fake-node.ts';
import { confirmOn, FORCE, restoreOn, saveSnapshot, startInteractiveRestore } from './operator.ts';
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

describe('a real API server', { concurrency: 2 }, () => {
  test('without its encryption key, a restore and a join exit with 3, and only --accept finishes them', async (t) => {
    await using cluster = await startFakeCluster(2);
    const [first, second] = [cluster.node(0), cluster.node(1)];
    const KEYS = '/etc/kubernetes/encryption.json';
    const [old, rotated] = [buildEncryptionConfig('aescbc'), buildEncryptionConfig('secretbox')];
    // The plan would refuse a missing key of Secrets.
    const setKeys = (text: string) =>
      Promise.all(
        cluster.nodes.map(({ root }) =>
          writeFile(join(root, KEYS), text.replace('secrets', 'serviceaccounts')),
        ),
      );
    await setKeys(old);
    const servers = await Promise.all(
      cluster.nodes.map((node) =>
        useRealApiServer(node, [node.clientUrl], `--encryption-provider-config=${KEYS}`),
      ),
    );
    await servers[0]?.kubectl('create', 'serviceaccount', 'then');
    const restore = [await saveSnapshot(first), ...FORCE, '--start', '--accept'];
    await setKeys(rotated);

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

    await setKeys(old);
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
