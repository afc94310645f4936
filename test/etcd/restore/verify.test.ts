import assert from 'node:assert/strict';
import { readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { Etcd3 } from 'etcd3';
import { runJson } from '../../support/process/run-command.ts';
import { freePort } from '../../support/util/free-port.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { MIB } from '../../support/util/units.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { startFakeNode } from './fake-node.ts';
import { createHost } from './host-files.ts';
import {
  assertOneCluster,
  backUp,
  buildNodeEnv,
  CONFIRM_PROMPT,
  failOn,
  fillNode,
  FORCE,
  KEY,
  loseDisk,
  readKey,
  readStatus,
  restoreOn,
  saveSnapshot,
  startInteractiveRestore,
  startSavedNode,
} from './operator.ts';
import { runRestore } from './run-restore.ts';

/** What a restore of one node checks before it reports success. */

// A restore mostly waits.
describe('the restore of a single member', { concurrency: 3 }, () => {
  test('a backup with NOSPACE is restored without the alarm, or fails if its live data fills the quota', async () => {
    await using node = await startFakeNode({
      flags: { 'quota-backend-bytes': 8 * MIB, 'backend-batch-limit': 1 },
    });
    await node.etcdctl('put', KEY, 'then');
    await fillNode(node, MIB / 2, () => 'history');
    await restoreOn(node, await saveSnapshot(node), ...FORCE);
    await assertOneCluster([node], 'then');

    await fillNode(node, MIB / 2, (index) => `live-${index}`);
    const full = await saveSnapshot(node, 'full.db');
    await node.editManifest((text) => text.replace(`bytes=${8 * MIB}`, `bytes=${MIB}`));
    assertMentions(await failOn(node, 5, 'restore-not-verified', full, ...FORCE), '--quota-backend-bytes');
    assert.deepEqual(node.running(), ['etcd']);
    await node.editManifest((text) => text.replace(`bytes=${MIB}`, `bytes=${64 * MIB}`));
    await node.endPod('etcd');
    await restoreOn(node, full, ...FORCE);
    await assertOneCluster([node], 'then');
  });

  test('restores in a row keep the ID of a single member and a revision near the clock, and can be undone one by one', async () => {
    await using node = await startFakeNode({ host: '[::1]', flags: { 'initial-cluster-token': 'own' } });
    const { clusterId } = await readStatus(node);
    for (const value of ['1', '2']) {
      await node.etcdctl('put', KEY, 'then');
      const file = await saveSnapshot(node);
      await node.etcdctl('put', KEY, value);
      const old = await readStatus(node);
      await restoreOn(node, file, ...FORCE);
      const restored = await readStatus(node);
      assert.equal(restored.clusterId, clusterId);
      assert.ok(
        restored.revision > old.revision && restored.revision < Date.now() + 1e8,
        `${restored.revision}`,
      );
    }
    for (const value of ['2', '1']) {
      await restoreOn(node, '--undo', '--yes');
      assert.equal(await readKey(node), value);
    }
    await failOn(node, 2, 'restore-nothing-to-do', '--undo', '--yes');
  });

  test('an etcd that was started during the pause is stopped first, and one on other data is reported', async () => {
    await using node = await startSavedNode();
    const members = `cp-1=${node.peerUrl},cp-2=http://127.0.0.1:${await freePort()}`;
    const args = [node.file, ...FORCE, '--initial-cluster', members];
    await node.editManifest((text) => text.replace(/^( *)- --name=.*/m, '$&\n$1- --force-new-cluster'));
    await failOn(node, 5, 'restore-node-misconfigured', ...args);
    await node.editManifest((text) => text.replace(/.*--force-new-cluster\n/, ''));
    await restoreOn(node, ...args);
    await rename(join(node.manifests, '../stopped-for-restore/etcd.yaml'), join(node.manifests, 'etcd.yaml'));
    await node.untilHealthy();
    await restoreOn(node, '--start', '--yes');
    await assertOneCluster([node], 'then');

    await restoreOn(node, ...args);
    // The kubelet of the test maps only /var and /etc into the node, so it disagrees with the manifest's volumes.
    await node.editManifest((text) =>
      text
        .replace('--data-dir=/var/lib/etcd', '--data-dir=/var/lib/other')
        .replace('mountPath: /var/lib/etcd', 'mountPath: /var/lib/other'),
    );
    assertMentions(await failOn(node, 5, 'restore-not-verified', '--start', '--yes'), '--data-dir');
    assert.ok(!node.running().includes('kube-apiserver'));
  });

  test('with authentication, the files are verified unless a password is given', async () => {
    await using node = await startFakeNode();
    await node.etcdctl('user', 'add', 'root:secret');
    await node.etcdctl('user', 'grant-role', 'root', 'root');
    await node.etcdctl('auth', 'enable');
    const file = join(node.root, 'saved.db');
    await node.etcdctl('--user=root:secret', 'snapshot', 'save', file);
    assert.match(await restoreOn(node, file, ...FORCE), /ETCDCTL_USER/);
    const login = { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: 'secret' };
    const { code, stderr } = await runRestore(node.root, [file, ...FORCE, '--root', node.root], login);
    assert.deepEqual([code, stderr.includes('ETCDCTL_USER')], [0, false], stderr);
  });

  test('the same command takes over from one that waits at a prompt, and --before selects an older backup', async () => {
    await using node = await startFakeNode();
    await node.etcdctl('put', KEY, 'then');
    await backUp(node);
    const second = Math.ceil(Date.now() / 1000) * 1000;
    await waitUntil('the next second', () => Date.now() > second);
    await node.etcdctl('put', KEY, 'now');
    await backUp(node);
    await failOn(node, 4, 'backup-not-found', '--before', '2020-01-01', ...FORCE);
    const args = ['--before', new Date(second).toISOString(), '--replace-healthy'];
    await using dropped = await startInteractiveRestore(node, ...args);
    await dropped.expect(CONFIRM_PROMPT);
    await restoreOn(node, ...args, '--yes');
    assert.match(await dropped.expectExit(6), /\[lock-held\]/);
    await assertOneCluster([node], 'then');
  });

  test('a single member that lost its data and started empty is restored without --replace-healthy', async () => {
    await using node = await startFakeNode();
    await node.etcdctl('put', KEY, 'first');
    await node.etcdctl('put', KEY, 'then');
    const good = await backUp(node);
    await loseDisk(node);
    node.resume();
    await node.untilHealthy();
    // Runs go on, so the newest backup is one of the empty cluster.
    await backUp(node);
    assertMentions(await failOn(node, 2, 'not-confirmed', 'latest', '--replace-healthy'), good);
    await using terminal = await startInteractiveRestore(node);
    await terminal.answer(/\[2\]/, '');
    await terminal.answer(CONFIRM_PROMPT, 'yes');
    await terminal.expectExit(0);
    assert.equal(await readKey(node), 'then');
  });

  test('a restore of a much smaller backup is not a loss of data', async () => {
    await using node = await startFakeNode();
    const small = await saveSnapshot(node);
    const client = new Etcd3({ hosts: node.clientUrl });
    await Promise.all(
      Array.from({ length: 200 }, (_, index) => client.put(`/key/${index}`).value('x').exec()),
    );
    client.close();
    await backUp(node);
    await restoreOn(node, small, ...FORCE);
    await backUp(node);
    const { backups } = await runJson(['list'], buildNodeEnv(node));
    assert.deepEqual([backups.length, backups[0].held, backups[1].held], [2, undefined, undefined]);
  });

  test('on a node of k3s, --undo fetches nothing', async () => {
    await using node = await createHost({ '/var/lib/rancher/k3s/server/db/etcd/member/snap/db': 'data' });
    await failOn(node, 2, 'restore-layout-unsupported', '--undo');
    assert.deepEqual(await readdir(join(node.root, 'var/lib/rancher/k3s/server/db')), ['etcd']);
  });
});
