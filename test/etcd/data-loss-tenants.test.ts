import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { deleteAll, fill } from '../support/etcd/fill.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

const TENANTS = ['/default_tenant-0/', '/default_tenant-1/', '/team_shop/'];
const OBJECTS = { clusterroles: 70, deployments: 20, secrets: 20, configmaps: 20, jobs: 150, pods: 150 };

test("with Kamaji's tenants, the end of Jobs raises no alarm, and the loss of one tenant's applications does", async () => {
  await using cluster = await startCluster();
  await using store = await scratchFolder('store');
  const env = { ...cluster.env, ...BACKUP_ONLY, OBJECT_COUNTS: 'false', BACKUP_STORE: store.path };
  const run = async () => assertRunEnded(await runJob(env), 0, 'nothing-needed');
  for (const tenant of TENANTS)
    for (const [resource, keys] of Object.entries(OBJECTS))
      await fill(cluster, { prefix: `${tenant}${resource}/shop/`, keys, valueBytes: 100 });
  await run();

  for (const tenant of TENANTS)
    for (const resource of ['jobs', 'pods']) await deleteAll(cluster, `${tenant}${resource}/`);
  const good = await run();
  assert.deepEqual(good.suspectedLosses, []);

  for (const resource of ['deployments', 'secrets', 'configmaps'])
    await deleteAll(cluster, `${TENANTS[0]}${resource}/`);
  const { suspectedLosses, warnings } = await run();
  assert.partialDeepStrictEqual(suspectedLosses, [{ backup: good.backup?.name }]);
  assert.doesNotMatch(String(warnings), /tenant-0/);
});
