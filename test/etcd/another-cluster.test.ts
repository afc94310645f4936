import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { callGateway } from '../support/etcd/gateway.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { assertMentions } from '../support/util/mentions.ts';

test('a member that was restarted as a new cluster with its old ID does not count as a member', async () => {
  const flags: string[][] = [[], [], []];
  await using cluster = await startCluster({ size: 3, extraArgs: (index) => flags[index] ?? [] });
  await fill(cluster, { keys: 20, valueBytes: 1_000 });
  const [lost] = await cluster.followers();
  assert.ok(lost);
  const well = cluster.members.filter((member) => member !== lost);
  const [before] = await Promise.all(well.map((member) => member.status()));
  await lost.stop();
  await rm(lost.dataDir, { recursive: true });
  flags[lost.index]?.push(`--initial-cluster=${lost.name}=${lost.peerUrl}`);
  await lost.start();
  const anew = await lost.status();
  assert.equal(anew.memberId, lost.id);
  assert.notEqual(anew.clusterId, before?.clusterId);
  // It has applied more than the others, so that its responses would take precedence.
  for (let put = 0; put < 60; put += 1)
    await callGateway(lost.clientUrl, {}, 'kv/put', { body: { key: btoa('other') } });

  // Also where its endpoint is given, together with the others or first.
  for (const endpoints of [
    String(well[0]?.clientUrl),
    cluster.endpoints,
    `${lost.clientUrl},${cluster.endpoints}`,
  ]) {
    const env = { ETCDCTL_ENDPOINTS: endpoints, COMPACTION_RETENTION: '2', CONSISTENCY_CHECK: 'false' };
    const result = await runInNewStore(env);
    const report = assertRunEnded(result, 5, 'partial');
    assertSteps(report, { backup: 'done', compact: 'refused', defragment: 'refused' });
    assert.deepEqual(report.problemCodes, ['member-of-other-cluster']);
    assertMentions(report.problems[0], lost.name, anew.clusterId);
    const { manifest } = await readSingleBackup(result.store);
    assert.notEqual(manifest.member.id, lost.id);
    assert.equal(manifest.cluster.id, before?.clusterId);
    assert.equal(manifest.keys, 20 + 1, 'with the lock');
  }
});
