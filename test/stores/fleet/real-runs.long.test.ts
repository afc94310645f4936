import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { fakeManifest, putFakeBackups } from '../../support/backups/fake-manifests.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { runFleet } from '../../support/fleet/command.ts';
import { shiftClock } from '../../support/process/fake-clock.ts';
import { assertCommandEnded, runCommand, runJson } from '../../support/process/run-command.ts';
import { getReport } from '../../support/run/report.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { DAY_MS, MIB } from '../../support/util/units.ts';

// What a run records in its manifest for `fleet`.

const cluster = await startCluster();
after(() => cluster[Symbol.asyncDispose]());

async function backUp(store: string, daysAgo = 0) {
  const env = { ...cluster.env, CLUSTER_NAME: 'prod', BACKUP_STORE: store, QUOTA_BYTES: String(16 * MIB) };
  const result = await runCommand(['backup'], { ...env, ...(await shiftClock(-daysAgo)) });
  return getReport(assertCommandEnded(result, 0));
}

const grow = (day: number) => fill(cluster, { prefix: `/day-${day}/`, keys: 50, valueBytes: 10_000 });

test('fleet shows the forecast of the last run, which is that of history', async () => {
  await using store = await scratchFolder('fleet');
  const env = { BACKUP_STORE: store.path };
  for (const days of [4, 3, 2, 1]) await grow(days).then(() => backUp(store.path, days));
  assert.equal((await runFleet(env, 0)).find('prod').forecast, 'unknown');

  const { forecast } = await grow(0).then(() => backUp(store.path));
  assert.equal(forecast?.kind, 'days');
  assert.deepEqual((await runJson(['history'], env)).forecast, forecast);
  assert.equal((await runFleet(env, 0)).find('prod').daysUntilFull, forecast.days);
});

test('fleet finds a cluster with the same name even if the revisions rise together', async () => {
  await using store = await scratchFolder('fleet');
  const { backup } = await backUp(store.path, 6);
  const other = { cluster: { name: 'prod', id: 'abc' }, revision: Number(backup?.revision) };
  await putFakeBackups(join(store.path, 'prod'), [fakeManifest({ at: Date.now() - 5 * DAY_MS, ...other })]);
  await backUp(store.path);
  assert.partialDeepStrictEqual((await runFleet({ BACKUP_STORE: store.path }, 5)).find('prod'), {
    status: 'stale',
    clusterId: 'abc',
    warningCodes: ['cluster-ambiguous'],
  });
});
