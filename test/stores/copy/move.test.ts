import assert from 'node:assert/strict';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { runPrintedCommand } from '../../etcd/restore/printed-command.ts';
import { runRestore } from '../../etcd/restore/run-restore.ts';
import { CLUSTER_NAME, createDatedStore } from '../../support/backups/dated-store.ts';
import { listFiles, restoreBackup } from '../../support/backups/stored-backup.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { QUOTA_RULE_ONLY, startFullCluster } from '../../support/etcd/full-cluster.ts';
import { readKeys } from '../../support/etcd/read-keys.ts';
import {
  assertCommandEnded,
  getPrintedCode,
  runCommand,
  runJson,
} from '../../support/process/run-command.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { HANG, injectAt } from '../faults.ts';
import { startProxiedS3 } from '../s3/setup.ts';

const BACKUPS = 4;
const REGISTRY = '/registry/';

test('backups move from a directory to a bucket, although the copy is killed and interrupted', async () => {
  await using cluster = await startCluster();
  // Random values: each backup is uploaded in two parts.
  await fill(cluster, { keys: 170, valueBytes: 32_768 });
  const content = await readKeys(cluster, REGISTRY);
  const { store, earlier } = await createDatedStore(
    cluster,
    ...Array.from({ length: BACKUPS }, (_, day) => day + 1),
  );
  await using folder = store;
  await using server = await startProxiedS3();
  const env = {
    BACKUP_STORE: `file://${folder.path}`,
    CLUSTER_NAME,
    BACKUP_COPY_STORE: 's3://backups?forcePathStyle=true',
    ...toCopyEnv(server.env),
  };

  /** Lets `copy` complete one backup, and sends the signal during the upload of the next one. */
  async function interruptCopy(signal: NodeJS.Signals) {
    const hang = injectAt('UploadPart', HANG, 3);
    server.proxy.reset();
    server.proxy.fail(hang);
    await using job = await startJob(env, { args: ['copy'] });
    await waitUntil('the second backup is being uploaded', () => server.proxy.requests.some(hang));
    job.kill(signal);
    return await job.finished;
  }
  await interruptCopy('SIGKILL');
  assert.equal((await server.uploads()).length, 1);
  assert.equal(getPrintedCode(assertCommandEnded(await interruptCopy('SIGTERM'), 143)), 'interrupted');

  server.proxy.reset();
  const { present, copied } = await runJson(['copy'], env);
  assert.deepEqual([present, copied], [earlier.slice(0, 2), earlier.slice(2)]);
  assert.deepEqual([await server.keys(), await server.uploads()], [await listFiles(folder.path), []]);

  // Only the copy is left.
  await rm(join(folder.path, CLUSTER_NAME), { recursive: true });
  const { backups } = await runJson(['verify', 'all', '--store', 'copy'], env);
  assert.equal(backups.filter(({ whole }: { whole: boolean }) => whole).length, BACKUPS);
  const file = join(folder.path, 'snapshot.db');
  const fetched = assertCommandEnded(await runCommand(['fetch', earlier[0] ?? '', file], env), 0);
  assertMentions(fetched.stderr, 's3://backups/prod');
  await using restored = await restoreBackup({ file });
  assert.deepEqual(await readKeys(restored, REGISTRY), content);
  const into = join(folder.path, 'member');
  const result = assertCommandEnded(await runRestore(folder.path, ['--into', into], env), 0);
  assertMentions(result.stderr, 's3://backups/prod');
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
