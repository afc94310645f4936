import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { openDatabase } from '../../../src/bolt/database.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { startFakeCluster, startFakeNode } from './fake-node.ts';
import {
  assertOneCluster,
  assertRunsOn,
  backUp,
  failOn,
  FORCE,
  KEY,
  loseDisk,
  restoreOn,
  restorePaused,
} from './operator.ts';
import { failDuringWrites } from './quorum-loss.ts';

/** `--from-member` and `--join` write WAL records, which each version of etcd has to accept. */

for (const [version, host] of [
  ['3.4', '127.0.0.1'],
  ['3.5.4', '127.0.0.1'],
  ['3.5', '127.0.0.1'],
  ['3.7', '[::1]'],
] as const)
  test(`etcd ${version} on ${host} recovers from one member, and the others join`, async (t) => {
    await using cluster = await startFakeCluster(3, { version, host });
    await cluster.node(0).etcdctl('put', KEY, 'now');
    // The log of this cluster is not compacted, so the learner replays it from the first entry.
    await loseDisk(cluster.node(2));
    await cluster.node(0).untilHealthy();
    await restorePaused(cluster.node(2), '--join', '--yes');
    await assertOneCluster(cluster.nodes, 'now');

    const { survivor, others, pendingEntries, assertNothingLost } = await failDuringWrites(cluster.nodes);
    t.diagnostic(`${pendingEntries} entries only in the WAL`);
    await Promise.all([
      restorePaused(survivor, '--from-member', '--yes'),
      ...others.map((node) => restorePaused(node, '--join', '--yes')),
    ]);
    await assertOneCluster(cluster.nodes, 'now');
    for (const node of cluster.nodes) await assertNothingLost(node);
  });

test('a member of etcd 3.5.16 that joined as a learner is recovered with its last write', async () => {
  await using cluster = await startFakeCluster(3, { version: '3.5.16' });
  const [survivor, lost] = [cluster.node(2), cluster.nodes.slice(0, 2)];
  await loseDisk(survivor);
  await cluster.node(0).untilHealthy();
  await restorePaused(survivor, '--join', '--yes');
  await survivor.etcdctl('put', KEY, 'now');
  await survivor.pause();
  for (const node of lost) await loseDisk(node);
  await using database = await openDatabase(join(survivor.data, 'member/snap/db'));
  assert.match([...(await database.readBucket('members')).values()].join(), /"isLearner":true/);
  await Promise.all([
    restorePaused(survivor, '--from-member', '--yes'),
    ...lost.map((node) => restorePaused(node, '--join', '--yes')),
  ]);
  await assertOneCluster(cluster.nodes, 'now');
});

test('a backup of a 3.6 member restores on 3.5 until the cluster has finished its upgrade', async () => {
  await using node = await startFakeNode({ version: '3.5' });
  await using cluster = await startCluster({ size: 3, version: '3.5' });
  const [old = assert.fail(), ...upgraded] = cluster.members;
  await cluster.etcdctl('put', KEY, 'then');
  for (const member of upgraded) await cluster.restart(member, '3.6');
  await cluster.moveLeaderTo(old); // a follower serves the backup
  const flags = ['--another-cluster', ...FORCE];

  assertMentions(await restoreOn(node, await backUp(node, cluster.env), ...flags), 'with etcd 3.6');
  await assertRunsOn(node, 'then');

  await cluster.restart(old, '3.6');
  for (const { clientUrl } of cluster.members)
    await waitUntil('the cluster has upgraded', async () =>
      (await (await fetch(`${clientUrl}/version`)).text()).includes('"etcdcluster":"3.6'),
    );
  await failOn(node, 5, 'restore-version-mismatch', await backUp(node, cluster.env), ...flags);
  await assertRunsOn(node, 'then');
});
