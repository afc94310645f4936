import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createChangeReader } from '../../random/member-logs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';

test('a compaction that a new member replays is not a new change', async () => {
  await using cluster = await startCluster();
  const readChanges = createChangeReader();
  const compactions = async () =>
    (await readChanges(cluster.members)).map(({ member, revision }) => `${member} ${revision}`).toSorted();
  for (const value of ['a', 'b', 'c']) await cluster.etcdctl('put', 'key', value);
  await cluster.etcdctl('compact', '--physical', '2');
  assert.deepEqual(await compactions(), ['m0 2']);

  const added = await cluster.addMember();
  await added.etcdctl('compact', '--physical', '3');
  await assert.rejects(cluster.member(0).etcdctl('compact', '--physical', '3'), /compacted/); // waits for it
  assert.deepEqual(await compactions(), ['m0 3', 'm1 3']);
});
