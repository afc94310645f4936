import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { readRevision } from '../support/etcd/compaction.ts';
import { fillRevisions } from '../support/etcd/fill.ts';
import { applyTwice, dropKeyPages, locateDatabase, loseWrites } from '../support/etcd/lost-data.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { assertAvoided, listAdvised, maintain } from '../support/run/diverged.ts';
import { getReport } from '../support/run/report.ts';

// Members that have lost data. diverged.long.test.ts has the other versions, kube-apiserver, and the clusters that must pass.

test('a member that has lost writes differs, also after it has refused a compaction', async () => {
  await using cluster = await startCluster({ size: 3 });
  const [odd = assert.fail()] = await cluster.followers();
  await loseWrites(odd, () => fillRevisions(cluster, 20));
  await assertAvoided(cluster, 'members-differ', odd.id);

  const leader = await cluster.leader();
  await leader.etcdctl('compact', String((await leader.status()).revision));
  const { compared, warningCodes } = await assertAvoided(cluster, 'members-differ', odd.id);
  assert.deepEqual([compared?.method, warningCodes], ['revisions', []]);
  const unchecked = await runJob({ ...maintain(cluster), CONSISTENCY_CHECK: 'false', DRY_RUN: 'true' });
  assert.deepEqual(getReport(unchecked).problemCodes, []);
});

test('a member that is ahead does not outvote two, and without one of them nobody is named', async () => {
  await using cluster = await startCluster({ size: 3 });
  const [odd = assert.fail(), other = assert.fail()] = await cluster.followers();
  await applyTwice(odd, () => fillRevisions(cluster, 7));
  assert.deepEqual(listAdvised(await assertAvoided(cluster, 'members-differ', odd.id)), [odd.name]);

  await other.stop();
  const report = assertRunEnded(
    await runJob({ ...maintain(cluster), ETCDCTL_DIAL_TIMEOUT: '1s' }),
    5,
    'partial',
  );
  assert.deepEqual([report.problemCodes.includes('members-differ'), listAdvised(report)], [true, []]);
});

test('a member that has only lost a compaction differs', async () => {
  await using cluster = await startCluster({ size: 3 });
  await fillRevisions(cluster, 20);
  const [odd = assert.fail()] = await cluster.followers();
  await loseWrites(odd, async () => cluster.etcdctl('compact', String((await readRevision(cluster)) - 5)));
  await assertAvoided(cluster, 'members-differ', odd.id);
});

test('a member that has lost pages of its recent history is not backed up', async () => {
  await using cluster = await startCluster();
  await fillRevisions(cluster, 500);
  const member = cluster.member(0);
  await member.stop();
  await dropKeyPages(locateDatabase(member), (position) => position !== 2);
  await member.start();
  assertRunEnded(await runJob(maintain(cluster)), 4, 'failed', 'database-damaged');
});
