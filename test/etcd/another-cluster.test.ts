import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { after, test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';

/** Each member's flags, to which one is added before it is started anew. */
const flags: string[][] = [[], [], []];

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const cluster = stack.use(await startCluster({ size: 3, extraArgs: (index) => flags[index] ?? [] }));

test('a member that was restarted as a new cluster with its old ID does not count as a member', async () => {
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
  for (let put = 0; put < 60; put += 1) await lost.etcdctl('put', 'other', String(put));

  // Also where its endpoint is given, together with the others or first.
  for (const endpoints of [
    String(well[0]?.clientUrl),
    cluster.endpoints,
    `${lost.clientUrl},${cluster.endpoints}`,
  ]) {
    await using store = await scratchFolder('store');
    const result = await runJob({
      ...cluster.env,
      ETCDCTL_ENDPOINTS: endpoints,
      BACKUP_STORE: `file://${store.path}`,
      COMPACTION_RETENTION: '2',
      CONSISTENCY_CHECK: 'false',
    });
    const report = assertRunEnded(result, 5, 'partial');
    assertSteps(report, { backup: 'done', compact: 'refused', defragment: 'refused' });
    const [problem, ...others] = report.problems;
    const told = `^member ${lost.name} .*: a member of another cluster \\(${anew.clusterId}\\) responds there$`;
    assert.match(problem ?? '', new RegExp(told));
    assert.deepEqual(others, []);
    const { manifest } = await readSingleBackup(store.path);
    assert.notEqual(manifest.member.id, lost.id);
    assert.equal(manifest.cluster.id, before?.clusterId);
    assert.equal(manifest.keys, 20 + 1, 'with the lock');
  }
});
