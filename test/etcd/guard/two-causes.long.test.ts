import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import type { Cluster } from '../../support/etcd/cluster-handle.ts';
import { COMPACT_REV_KEY } from '../../support/etcd/compaction.ts';
import { deleteAll, fill, fillRevisions } from '../../support/etcd/fill.ts';
import { runJob } from '../../support/process/run-job.ts';
import { isNearlyFullWarning } from '../../support/run/log-lines.ts';
import { MIB } from '../../support/util/units.ts';

// Both new keys and history have been added since the last backup.

const SECRETS = { prefix: '/registry/secrets/shop/', valueBytes: 20_000 };

async function checkAfter(isKubernetes: boolean, write: (cluster: Cluster) => Promise<void>) {
  await using cluster = await startCluster({ size: 3, quotaBytes: 48 * MIB });
  const env = {
    ...cluster.env,
    BACKUP_STORE: `file://${cluster.folder}`,
    GUARD_QUOTA_USAGE: '0.4',
    DEFRAG_MIN_RECLAIM: '8Mi',
    COMPACTION_RETENTION: '100',
  };
  await fill(cluster, { ...(!isKubernetes && { prefix: '/app/items/m' }), keys: 1200, valueBytes: 200 });
  if (isKubernetes) {
    await cluster.etcdctl('put', COMPACT_REV_KEY, '10');
    await cluster.etcdctl('compact', '--physical', '10');
  }
  assert.equal((await runJob(env, { args: ['backup'] })).code, 0);
  await write(cluster);
  await cluster.etcdctl('defrag', '--cluster'); // Free pages alone would start a run.

  const { code, lines, stdout } = await runJob(env, { args: ['guard'] });
  assert.equal(code, 0, stdout);
  const [{ dbSize } = assert.fail()] = await cluster.status();
  const warning = lines.find(isNearlyFullWarning);
  return { dbSize, warning, stdout };
}

/** Leaves history that no sample shows, and that a run can compact. */
async function createAndDelete(cluster: Cluster, prefix: string, keys: number): Promise<void> {
  await fill(cluster, { prefix, keys, valueBytes: 100_000 });
  await deleteAll(cluster, prefix);
  await fillRevisions(cluster, 150, { prefix, keys: 1 });
}

for (const keys of [10, 30, 150])
  test(`${keys} large keys before many small ones do not prevent a rescue`, async () => {
    const { dbSize, stdout } = await checkAfter(false, async (cluster) => {
      await fill(cluster, { prefix: '/app/items/a', keys, valueBytes: 20_000 });
      await fill(cluster, { prefix: '/app/items/z', keys: 2000, valueBytes: 200 });
      await createAndDelete(cluster, '/app/queue/', 250);
    });
    assert.ok(dbSize < 8 * MIB, stdout);
  });

test('recent overwrites of large values do not stand for older history', async () => {
  const { dbSize, stdout } = await checkAfter(false, async (cluster) => {
    await createAndDelete(cluster, '/app/queue/', 250);
    await fill(cluster, { prefix: '/app/config/', keys: 8, valueBytes: 300_000, overwrites: 4 });
  });
  assert.ok(dbSize < 18 * MIB, stdout);
});

test('deleted objects are not taken for a part of the new Secrets', async () => {
  const { dbSize, stdout } = await checkAfter(true, async (cluster) => {
    await fill(cluster, { ...SECRETS, keys: 700 });
    await createAndDelete(cluster, '/registry/configmaps/ci/', 120);
  });
  assert.ok(dbSize < 18 * MIB, stdout);
});

for (const [writes, isBlamed] of [
  [80, true],
  [3, false],
] as const)
  test(`a key with ${writes} writes beside new Secrets is ${isBlamed ? '' : 'not '}blamed`, async () => {
    const { warning, stdout } = await checkAfter(true, async (cluster) => {
      await fill(cluster, { ...SECRETS, keys: 520, overwrites: isBlamed ? 0 : 1 });
      await fill(cluster, { keys: 1, valueBytes: 200_000, overwrites: writes });
    });
    assert.equal(
      String((warning ?? assert.fail(stdout)).nextStep).startsWith('Stop the client'),
      isBlamed,
      stdout,
    );
  });
