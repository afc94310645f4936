import assert from 'node:assert/strict';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { listBackups, CLUSTER_NAME, createDatedStore } from '../../support/backups/dated-store.ts';
import { QUOTA_RULE_ONLY, startFullCluster } from '../../support/etcd/full-cluster.ts';
import { readKeys } from '../../support/etcd/read-keys.ts';
import { assertCommandEnded, runJson, runCommand } from '../../support/process/run-command.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { runRestore } from '../../etcd/restore/run-restore.ts';
import { runPrintedCommand } from '../../etcd/restore/printed-command.ts';
import { listFiles, restoreBackup } from '../../support/backups/stored-backup.ts';

const BACKUPS = 50;
const REGISTRY = '/registry/';

test('50 backups move from a directory to a bucket, although the copy is killed and interrupted', async (context) => {
  await using cluster: Cluster = await startCluster();
  // Random values: each backup is uploaded in two parts.
  await fill(cluster, { keys: 200, valueBytes: 32_768 });
  const content = await readKeys(cluster, REGISTRY);
  const { store, earlier } = await createDatedStore(
    cluster,
    ...Array.from({ length: BACKUPS }, (_, day) => day + 1),
  );
  await using folder = store;
  await using server = await startS3();
  const env = {
    BACKUP_STORE: `file://${folder.path}`,
    CLUSTER_NAME,
    BACKUP_COPY_STORE: `s3://${server.bucket}?forcePathStyle=true`,
    ...toCopyEnv(server.env()),
  };
  const files = await listFiles(folder.path);
  assert.equal((await listBackups(folder)).length, BACKUPS);

  await using killed = await startJob(env, { args: ['copy'] });
  await waitUntil('a fifth is there, and the next one is on its way', async () => {
    const [keys, uploads] = [await server.keys(), await server.uploads()];
    return keys.length >= (2 * BACKUPS) / 5 && uploads.length > 0;
  });
  killed.kill('SIGKILL');
  await killed.finished;
  const left = { keys: (await server.keys()).length, uploads: await server.uploads() };
  context.diagnostic(
    `after SIGKILL: ${left.keys} files of ${files.length}, unfinished: ${left.uploads.join()}`,
  );

  await using ended = await startJob(env, { args: ['copy'] });
  await waitUntil('three fifths are there', async () => (await server.keys()).length >= (6 * BACKUPS) / 5);
  ended.kill('SIGTERM');
  const { code, stdout, stderr } = await ended.finished;
  assert.equal(code, 143, stderr);
  assert.match(stderr, /stopped after \d+ of 50 backups: ended by SIGTERM\n$/);
  context.diagnostic(
    `after SIGTERM: ${(await server.keys()).length} files, ${stdout.split('\n').length - 1} copied`,
  );

  const last = await runJson(['copy'], env);
  context.diagnostic(`at the end: ${last.copied.length} copied, ${last.present.length} were there`);
  assert.equal(last.copied.length + last.present.length, BACKUPS);
  assert.ok(last.present.length >= (3 * BACKUPS) / 5 - 1);
  assert.deepEqual(await server.keys(), files);
  assert.deepEqual(await server.uploads(), []);

  // The folder is gone. All that is left is the copy.
  await rm(join(folder.path, CLUSTER_NAME), { recursive: true });
  const { backups } = await runJson(['verify', 'all', '--store', 'copy'], env);
  assert.equal(backups.filter(({ whole }: { whole: boolean }) => whole).length, BACKUPS);
  const file = join(folder.path, 'snapshot.db');
  const fetched = assertCommandEnded(await runCommand(['fetch', earlier[0] ?? '', file], env), 0);
  assert.match(fetched.stderr, /the backup is read from the second store/);
  await using restored = await restoreBackup({ file });
  assert.deepEqual(await readKeys(restored, REGISTRY), content);
  const into = join(folder.path, 'member');
  const result = assertCommandEnded(await runRestore(folder.path, ['--into', into], env), 0);
  assert.match(result.stderr, /the backup is read from the second store/);
  await using etcd = await runPrintedCommand(result.stdout, folder.path);
  assert.match(await etcd.etcdctl('get', REGISTRY, '--prefix', '--keys-only', '--limit=1'), /configmaps/);
});

test('a backup of the guard is only in the first store until the next copy', async () => {
  await using full = await startFullCluster();
  await using folder = await scratchFolder('stores');
  for (const name of ['old', 'new']) await mkdir(join(folder.path, name));
  const env = full.env({
    ...QUOTA_RULE_ONLY,
    CLUSTER_NAME,
    BACKUP_STORE: `file://${join(folder.path, 'old')}`,
    BACKUP_COPY_STORE: `file://${join(folder.path, 'new')}`,
  });
  const { code, stdout, stderr } = await runJob(env, { args: ['guard'] });
  assert.equal(code, 0, `${stdout}\n${stderr}`);
  const namesIn = async (store: string): Promise<string[]> =>
    (await listFiles(join(folder.path, store))).filter((name) => name.endsWith('.json'));
  assert.deepEqual([(await namesIn('old')).length, await namesIn('new')], [1, []]);
  assertCommandEnded(await runCommand(['copy'], env), 0);
  assert.deepEqual(await namesIn('new'), await namesIn('old'));
});
