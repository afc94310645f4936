import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { loadConfig } from '../../src/config/config.ts';
import { AdminClient } from '../../src/etcd/admin.ts';
import { Connection } from '../../src/etcd/client/connection.ts';
import { countKeys } from '../../src/etcd/client/keys.ts';
import { probeCluster } from '../../src/guard/observe/probe.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { runJson } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { hasMessage } from '../support/run/log-lines.ts';

const PASSWORD = { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: 'unused password' };
const { signal } = new AbortController();

const withStore = (cluster: Cluster) => ({
  ...cluster.env,
  BACKUP_STORE: `file://${join(cluster.folder, 'backups')}`,
});

test('a password without authentication is a warning in every client', async () => {
  await using cluster = await startCluster();
  await cluster.etcdctl('put', 'service/leader', 'a');
  const env = { ...withStore(cluster), ...PASSWORD };
  const report = assertRunEnded(await runJob(env), 0, 'nothing-needed');
  assertSteps(report, { backup: 'done' });
  assert.deepEqual(report.warningCodes, ['etcd-auth-disabled']);

  const { etcd } = loadConfig(env);
  assert.partialDeepStrictEqual((await probeCluster(etcd, undefined, signal)).warnings, [
    { code: 'etcd-auth-disabled' },
  ]);
  using admin = await AdminClient.connect(etcd.endpoints, etcd, signal);
  assert.deepEqual([await admin.get('service/leader'), admin.isPasswordUnused], ['a', true]);

  // Authentication is enabled while a connection is open.
  const connection = new Connection(cluster.endpoints, etcd, signal);
  using _ = { [Symbol.dispose]: () => connection.close() };
  assert.equal((await countKeys(connection, 60_000)).keys, 1);
  await cluster.etcdctl('user', 'add', `root:${PASSWORD.ETCDCTL_PASSWORD}`);
  await cluster.etcdctl('auth', 'enable');
  assert.equal((await countKeys(connection, 60_000)).keys, 1);
  assert.equal(connection.isPasswordUnused, false);
});

test('a backup without keys is a warning, although it contains the lock', async () => {
  await using cluster = await startCluster({ version: '3.4', extraArgs: ['--enable-v2'] });
  const put = await fetch(`${cluster.endpoints}/v2/keys/service/leader?value=a`, { method: 'PUT' });
  assert.equal(put.status, 201);
  const env = { ...withStore(cluster), ...PASSWORD };
  assert.ok(assertRunEnded(await runJob(env), 0, 'nothing-needed').warningCodes.includes('etcd-empty'));
  await cluster.etcdctl('put', 'etcd-upkeep/lock', 'another run');
  assert.ok((await runJson(['status'], env)).warningCodes.includes('etcd-empty'));
});

test('an idle etcd 3.4 that was compacted to its newest revision is compared without a warning', async () => {
  await using cluster = await startCluster({ version: '3.4', size: 3 });
  for (const key of ['kept', 'kept', 'deleted']) await cluster.etcdctl('put', key, 'value');
  await cluster.etcdctl('del', 'deleted');
  await cluster.etcdctl('compact', '5', '--physical');
  const env = { ...withStore(cluster), DEFRAG_ENABLED: 'false' };
  assert.equal((await runJson(['status'], env)).consistency, 'agreed');
  const run = await runJob(env);
  assert.deepEqual(assertRunEnded(run, 0, 'nothing-needed').warnings, []);
  assert.ok(!run.lines.some(hasMessage('hash of the backup not compared')));
});
