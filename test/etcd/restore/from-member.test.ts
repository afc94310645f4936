import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { readJournal } from '../../../src/restore/journal.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { runJson } from '../../support/process/run-command.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { MIB } from '../../support/util/units.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  backUp,
  buildNodeEnv,
  confirmOn,
  failOn,
  KEY,
  loseDisk,
  readStatus,
  restoreOn,
  restorePaused,
  resumeWhenStopped,
  startInteractiveRestore,
} from './operator.ts';
import { failDuringWrites } from './quorum-loss.ts';
import { startRestore } from './run-restore.ts';

/** The line that names a peer, and the command to run there. */
const WAITS_FOR_CLUSTER = /http:.*etcd-upkeep restore/;

// A restore mostly waits.
describe('restore --from-member', { concurrency: 2 }, () => {
  test('after a quorum loss, the last member is recovered without losing an acknowledged write', async (t) => {
    await using cluster = await startFakeCluster(3);
    await cluster.node(0).etcdctl('put', KEY, 'then');
    for (const node of cluster.nodes) await backUp(node);
    await cluster.node(0).etcdctl('put', KEY, 'now');
    const old = await readStatus(cluster.node(0));
    const { survivor, others, pendingEntries, assertNothingLost } = await failDuringWrites(cluster.nodes);
    t.diagnostic(`${pendingEntries} entries only in the WAL`);
    for (const node of others) await loseDisk(node);

    await using terminal = await confirmOn(survivor);
    await resumeWhenStopped(survivor);
    assert.match(await terminal.expectExit(0), /--from-member[^]*restore --join/);
    await assertNothingLost(survivor);
    const { backups } = await runJson(['list'], buildNodeEnv(survivor));
    assert.equal(backups.length, 2);
    await runJson(['verify', 'all'], buildNodeEnv(survivor));

    const kept = (await readdir(survivor.data)).filter((name) => name.startsWith('member-'));
    assert.equal(kept.length, 2);
    assertMentions(await restoreOn(survivor, '--accept'), ...kept);
    await Promise.all(others.map((node) => restorePaused(node, '--join', '--yes')));
    await assertOneCluster(cluster.nodes, 'now');
    assert.notEqual((await readStatus(survivor)).clusterId, old.clusterId);
  });

  test('a node with older data names the most up-to-date member, also one that restarted without a quorum', async () => {
    await using cluster = await startFakeCluster(3);
    const [stale, survivor] = [cluster.node(0), cluster.node(1)];
    await stale.pause();
    await survivor.untilHealthy();
    for (const value of ['1', '2', '3', '4', 'now']) await survivor.etcdctl('put', KEY, value);
    for (const node of cluster.nodes) await node.pause();
    survivor.resume();
    await waitUntil('its peer port is open', () =>
      fetch(`${survivor.peerUrl}/version`).then(Boolean, () => false),
    );
    await failOn(stale, 5, 'restore-newer-data', '--from-member', '--yes');
    await using terminal = await startInteractiveRestore(stale);
    await terminal.answer(/cp-2[^]*--from-member[^]*\byes\b/, 'yes');
    await terminal.expect(WAITS_FOR_CLUSTER);
    stale.resume();
    await restoreOn(survivor, '--from-member', '--yes');
    await terminal.expectExit(0);
    await restoreOn(stale, '--accept');
    await assertOneCluster([stale, survivor], 'now');
  });

  test('the last member with data does not join an empty cluster that the others have started', async () => {
    await using cluster = await startFakeCluster(3);
    const [survivor = assert.fail(), ...others] = cluster.nodes;
    await survivor.etcdctl('put', KEY, 'now');
    await survivor.pause();
    for (const node of others) {
      await loseDisk(node);
      await node.editManifest((text) =>
        text.replace(/^( *)- --name=.*/m, '$&\n$1- --initial-cluster-token=other'),
      );
    }
    for (const node of cluster.nodes) node.resume();
    for (const node of others) await node.untilHealthy();
    {
      await failOn(survivor, 5, 'restore-newer-data', '--from-member', '--yes');
      await using mistake = await startInteractiveRestore(
        survivor,
        '--join',
        cluster.node(1).peerUrl,
        '--yes',
      );
      await mistake.expect(/--join \S+ --replace-healthy/);
    }
    await Promise.all([
      restoreOn(survivor, '--from-member', '--yes', '--replace-healthy', '--start'),
      ...others.map((node) => restoreOn(node, '--join', '--yes')),
    ]);
    await assertOneCluster(cluster.nodes, 'now');
  });

  test('--join does not take the copy on which the WAL is applied, also if that WAL has several segments', async () => {
    await using cluster = await startFakeCluster(2);
    await cluster.node(0).etcdctl('put', KEY, 'now');
    const body = { key: btoa('large'), value: Buffer.alloc(MIB).toString('base64') };
    for (let count = 0; count < 70; count += 1)
      await callGateway(cluster.node(0).clientUrl, {}, 'kv/put', { body });
    const { survivor, others, assertNothingLost } = await failDuringWrites(cluster.nodes);
    const [joiner = assert.fail()] = others;
    assert.ok(
      (await readdir(join(survivor.data, 'member/wal'))).filter((name) => name.endsWith('.wal')).length > 1,
    );
    {
      const args = ['--from-member', '--yes', '--root', survivor.root];
      await using _killed = await startRestore(survivor.root, args, {});
      const isReplaying = async () =>
        (await readJournal(survivor.data))?.phase === 'replay' &&
        existsSync(join(survivor.manifests, 'etcd.yaml'));
      await waitUntil('the copy is in place', isReplaying);
    }
    survivor.resume();
    await survivor.untilHealthy();
    await using terminal = await startInteractiveRestore(joiner, '--join', survivor.peerUrl, '--yes');
    await terminal.expect(WAITS_FOR_CLUSTER);
    joiner.resume();
    await restoreOn(survivor, '--from-member', '--yes');
    await terminal.expectExit(0);
    await assertOneCluster([survivor, joiner], 'now');
    await assertNothingLost(joiner);
  });
});
