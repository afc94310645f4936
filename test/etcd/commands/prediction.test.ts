import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import {
  listBackups,
  CLUSTER_NAME,
  runWithStore,
  createDatedStore,
} from '../../support/backups/dated-store.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { type JobResult, runJob } from '../../support/process/run-job.ts';
import { getReport } from '../../support/run/report.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { runJson } from '../../support/process/run-command.ts';
import { mask, run } from './helpers.ts';

// Compares what `status` and the dry run predict with what the run then does.

const cluster = await startCluster();
after(() => cluster[Symbol.asyncDispose]());
await cluster.etcdctl('put', 'key', 'value');

const listLogged = ({ lines }: JobResult, message: string, store?: string): unknown[] =>
  lines
    .filter(({ msg, store: location }) => msg === message && (!store || String(location).startsWith(store)))
    .map(({ backupName }) => String(backupName))
    .toSorted();

test('on a small database, no defragmentation and no pause is announced', async (t) => {
  await using store = await scratchFolder('store');
  // The fragmentation of so small a file changes with every commit, and would become the reason.
  const env = { ...cluster.env, BACKUP_STORE: store.path, DEFRAG_MIN_FRAGMENTATION: '0' };
  const { steps } = await runJson(['status'], env);
  const dry = await runJob({ ...env, DRY_RUN: 'true' });
  assert.partialDeepStrictEqual(steps.defragment, { would: 'skip', code: 'step-not-needed' });
  t.assert.snapshot([steps.defragment.reason, mask(getReport(dry).summary)]);
  const [predicted, real] = [getReport(dry), getReport(await runJob(env))];
  for (const step of ['compact', 'defragment', 'disarm'] as const)
    assert.deepEqual({ ...predicted.steps[step], durationMs: 0 }, { ...real.steps[step], durationMs: 0 });
  assert.equal(predicted.members[0]?.reason, real.members[0]?.reason);
});

test('a defragmentation that depends on the compaction is a maybe, and old history is not announced twice', async () => {
  await fill(cluster, { keys: 10, valueBytes: 10_000, overwrites: 20 });
  const env = {
    ...cluster.env,
    COMPACTION_RETENTION: '10',
    DEFRAG_MIN_DB_SIZE: '0',
    DEFRAG_MIN_FRAGMENTATION: '0.99',
  };
  assert.match((await run(['status'], env)).stdout, /^defragment +maybe +.*m0/m);
  await cluster.etcdctl('compact', '--physical', String((await cluster.member(0).status()).revision - 5));
  const skip = { would: 'skip', code: 'step-not-needed' };
  assert.partialDeepStrictEqual((await runJson(['status'], env)).steps, { compact: skip, defragment: skip });
});

test('a dry run names the backups that the run then deletes, in both stores', async () => {
  const { store, earlier } = await createDatedStore(cluster, 1, 2, 3, 4, 5);
  await using _ = store;
  await using second = await scratchFolder('copy');
  const BACKUP_COPY_STORE = `file://${second.path}`;
  await run(['copy'], { BACKUP_STORE: store.path, BACKUP_COPY_STORE, BACKUP_COPY_KEEP_LAST: '0' });
  // The run copies this one again, which pushes out an older copy.
  for (const suffix of ['', '.json']) await rm(join(second.path, CLUSTER_NAME, `${earlier[0]}${suffix}`));
  const env = { BACKUP_COPY_STORE, BACKUP_KEEP_LAST: '4', BACKUP_COPY_KEEP_LAST: '3' };
  const before = [await listFiles(store.path), await listFiles(second.path)];

  const dry = await runWithStore(cluster, store, { ...env, DRY_RUN: 'true' });
  assert.deepEqual([await listFiles(store.path), await listFiles(second.path)], before);
  const [, , third, fourth, fifth] = earlier;
  const named = getReport(dry).steps.prune.reason.match(/\w+-\d+\.db\.zst/g);
  assert.deepEqual(named, [fifth, fourth, fifth, fourth, third]);
  const real = await runWithStore(cluster, store, env);
  const message = 'old backup would be deleted';
  assert.deepEqual(listLogged(dry, message, store.path), listLogged(real, 'old backup deleted'));
  assert.deepEqual(listLogged(dry, message, second.path), listLogged(real, 'old copy deleted'));
  assert.equal((await listBackups(second)).length, 3);

  const hold = { BACKUP_KEEP_LAST: '4', BACKUP_HOLD: 'test', DRY_RUN: 'true' };
  assert.deepEqual(
    listLogged(await runWithStore(cluster, store, hold), message),
    [],
    'a held backup is not counted',
  );
});
