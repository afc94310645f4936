import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill, fillRevisions } from '../support/etcd/fill.ts';
import { hasHistoryAt } from '../support/etcd/read-keys.ts';
import { assertCommandEnded, runCommand } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { LOW_THRESHOLDS } from '../support/run/settings.ts';

// A warning that a healthy cluster gets every night teaches operators to ignore warnings.

const buildEnv = ({ env, folder }: Cluster) => ({ ...env, BACKUP_STORE: `${folder}/backups` });

/** Runs the job. @returns the codes of its warnings, which must be the same in the log and in the report */
async function listWarnings(cluster: Cluster, env: Record<string, string> = {}) {
  const result = assertCommandEnded(await runJob({ ...buildEnv(cluster), ...env }), 0);
  const warningCodes = result.report?.warningCodes;
  const first = result.lines.findIndex(({ msg }) => msg === 'member defragmenting');
  const logged = result.lines.slice(0, first).filter(({ level }) => level === 'warn');
  assert.deepEqual(
    logged.map(({ code }) => code),
    warningCodes,
    result.stdout,
  );
  return warningCodes;
}

for (const size of [1, 3] as const)
  test(`with ${size} of etcd 3.5.16, a run warns of a leader's snapshot only before it defragments a follower`, async () => {
    await using cluster = await startCluster({ version: '3.5.16', size });
    const isDefragmented = async () =>
      (await cluster.member(0).log(Infinity)).includes('starting defragment');
    const risks = size > 1 ? ['etcd-version-unsafe'] : [];
    await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 30 });
    for (let night = 0; night < 2; night += 1) assert.deepEqual(await listWarnings(cluster), []);
    assert.deepEqual(await listWarnings(cluster, { DRY_RUN: 'true' }), risks);
    for (const command of ['check', 'status']) {
      const { stdout } = await runCommand([command, '-o', 'json'], buildEnv(cluster));
      assert.equal(stdout.includes('etcd-version-unsafe'), size > 1, stdout);
    }
    assert.equal(await isDefragmented(), false);

    assert.deepEqual(await listWarnings(cluster, { ...LOW_THRESHOLDS, COMPACTION_RETENTION: '0' }), risks);
    assert.equal(await isDefragmented(), true);
    assert.deepEqual(await listWarnings(cluster, { COMPACTION_RETENTION: '1' }), ['config-suspicious']);
  });

test('if kube-apiserver keeps more than the default window, a run keeps that history without a warning', async () => {
  await using cluster = await startCluster();
  await fillRevisions(cluster, 10_200);
  await cluster.etcdctl('put', 'compact_rev_key', '100');
  assert.deepEqual(await listWarnings(cluster), []);
  assert.deepEqual([await hasHistoryAt(cluster, 99), await hasHistoryAt(cluster, 100)], [false, true]);
  assert.deepEqual(await listWarnings(cluster, { COMPACTION_RETENTION: '5000' }), ['retention-adjusted']);
});
