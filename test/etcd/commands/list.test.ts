import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { readdir, readFile, copyFile, cp, mkdir, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { assertCommandEnded, runJson } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { formatBackupName } from '../../../src/backup/catalog.ts';
import type { Manifest } from '../../../src/backup/manifest.ts';
import { DAY_MS } from '../../support/util/units.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { createStore, mask, pluck, refuse, run } from './helpers.ts';

const backedUp = await startBackedUpCluster();
after(() => backedUp[Symbol.asyncDispose]());
await fill(backedUp.cluster, { keys: 20, valueBytes: 10_000, overwrites: 2, compressible: true });
const began = Date.now();
const first = await backedUp.backUp();
await fill(backedUp.cluster, { keys: 1, valueBytes: 10 });
const second = await backedUp.backUp({ BACKUP_COMPRESSION: 'none' });

const MINUTE = 60_000;
const OTHER_ID = 'deadbeefcafe0123';
const manifest: Manifest = JSON.parse(await readFile(join(backedUp.folder, `${first}.json`), 'utf8'));
const OTHER_CLUSTER = { cluster: { ...manifest.cluster, id: OTHER_ID } };

test('list shows the newest backup first, with both sizes', async () => {
  const listed = await runJson(['list'], backedUp.env);
  assert.deepEqual([listed.store, listed.cluster], [backedUp.folder, 'prod']);
  assert.deepEqual(pluck(listed.backups, 'name'), [second, first]);
  const [newest, oldest] = listed.backups;
  assert.deepEqual(
    [newest.compression, newest.encrypted, newest.complete, oldest.compression],
    ['none', false, true, 'zstd'],
  );
  assert.equal(newest.storedBytes, newest.rawBytes + 32);
  assert.ok(oldest.storedBytes < oldest.rawBytes);
  assert.ok(newest.revision > oldest.revision);
  assert.match(newest.clusterId, /^[0-9a-f]{1,16}$/);
  assert.equal(oldest.clusterId, newest.clusterId);
  assert.equal(newest.revision, Number(/-(\d+)\.db$/.exec(second)?.[1]));
  const time = Date.parse(newest.time);
  assert.ok(time > began - 1000 && newest.ageSeconds >= 0 && time + newest.ageSeconds * 1000 <= Date.now());
});

test('list prints a table and, separately, the location of the store, and needs no etcd settings', async (t) => {
  const invalid = { ETCDCTL_CACERT: '/no/such/file', ETCDCTL_ENDPOINTS: 'nonsense', QUOTA_BYTES: 'much' };
  const { stdout, stderr } = await run(['list'], { ...backedUp.env, ...invalid });
  t.assert.snapshot({ stdout: mask(stdout), stderr: mask(stderr) });
});

test('list reports incomplete backups with the reason', async (t) => {
  await using store = await createStore(backedUp.folder);
  const { folder } = store;
  await copyFile(join(folder, first), join(folder, '20260101T000000Z-1.db.zst'));
  await copyFile(join(folder, `${first}.json`), join(folder, '20260101T000000Z-2.db.json'));
  await copyFile(join(folder, first), join(folder, '20260101T000000Z-3.db.zst'));
  await copyFile(join(folder, `${first}.json`), join(folder, '20260101T000000Z-3.db.zst.json'));
  await writeFile(join(folder, '20260101T000000Z-4.db.zst.age'), 'x');
  await writeFile(join(folder, '20260101T000000Z-4.db.zst.age.json'), '{}');
  await truncate(join(folder, second), 1000);
  for (const name of ['notes.txt', '.hidden', 'snapshot.db', '20260230T000000Z-5.db'])
    await writeFile(join(folder, name), name);
  const { backups } = await runJson(['list'], store.env);
  const odd = ['4.db.zst.age', '3.db.zst', '2.db', '1.db.zst'].map((end) => `20260101T000000Z-${end}`);
  assert.deepEqual(pluck(backups, 'name'), [second, first, ...odd]);
  assert.deepEqual(pluck(backups, 'complete'), [false, true, false, false, false, false]);
  t.assert.snapshot(mask(pluck(backups, 'problem').join('\n')));
});

test('without CLUSTER_NAME, list selects the only cluster, or names all if there are several', async () => {
  await using scratch = await createStore();
  const { env } = scratch;
  await refuse(['verify'], env, 4, 'backup-not-found', 'BACKUP_STORE');
  assert.equal((await run(['list'], env)).stdout, '');
  assert.deepEqual(await runJson(['list'], env), { backups: [] });
  await cp(backedUp.folder, join(scratch.path, 'blue'), { recursive: true });
  for (const other of ['lost+found', '@eaDir', '#recycle', 'empty']) await mkdir(join(scratch.path, other));
  assert.equal((await runJson(['list'], env)).cluster, 'blue');
  await cp(backedUp.folder, join(scratch.path, 'green'), { recursive: true });
  for (const args of [['list'], ['verify'], ['fetch', 'latest', join(scratch.path, 'out')]])
    await refuse(args, env, 2, 'cluster-ambiguous', 'CLUSTER_NAME', 'blue, green');
  assert.equal((await runJson(['list'], { ...env, CLUSTER_NAME: 'blue' })).backups.length, 2);
  for (const name of ['empty', 'red']) {
    const { stdout, stderr } = await run(['list'], { ...env, CLUSTER_NAME: name });
    assert.equal(stdout, '');
    assertMentions(stderr, `/${name}`, 'blue');
    await refuse(['verify'], { ...env, CLUSTER_NAME: name }, 4, 'backup-not-found', `/${name}`, 'blue');
  }
});

test('list reports all problems of the store settings at once', async () => {
  const env = { BACKUP_STORE: 'file://relative', CLUSTER_NAME: '../up' };
  await refuse(['list'], env, 2, 'config-invalid', 'BACKUP_STORE', 'CLUSTER_NAME');
  await refuse(['list'], { BACKUP_STORE: '/no/such/folder' }, 4, 'store-not-found', '/no/such/folder');
});

test('list reads at most 400 manifests, and prints more than a pipe holds before it exits', async () => {
  await using store = await createStore();
  await mkdir(store.folder);
  for (let revision = 0; revision < 2000; revision += 1) {
    const name = formatBackupName({
      at: new Date(Date.UTC(1999, 0, revision)),
      revision,
      compression: 'none',
    });
    for (const file of [name, `${name}.json`]) writeFileSync(join(store.folder, file), '{}');
  }
  const { stdout } = assertCommandEnded(
    await runJob(store.env, { args: ['list', '-o', 'json'], isCold: true }),
    0,
  );
  const { backups } = JSON.parse(stdout);
  assert.deepEqual([backups.length, pluck(backups, 'problem').filter(Boolean).length], [2000, 400]);
});

/** Copies the first backup to a name that is `offsetMs` later. Its manifest agrees with that name, except for `changes`. */
async function copyBackup({ folder }: { folder: string }, offsetMs: number, changes = {}): Promise<string> {
  const at = new Date(Date.parse(manifest.startedAt) + offsetMs);
  const name = formatBackupName({ at, revision: manifest.revision, compression: 'zstd' });
  await copyFile(join(folder, first), join(folder, name));
  await writeFile(
    join(folder, `${name}.json`),
    JSON.stringify({ ...manifest, name, startedAt: at, ...changes }),
  );
  return name;
}

/** Asserts the backup that `latest` means to verify and to fetch. Returns the notes of verify. */
async function assertLatest(env: Record<string, string>, name: string): Promise<string> {
  const { stdout, stderr } = await run(['verify', '-o', 'json'], env);
  await using out = await scratchFolder('out');
  const fetched = await runJson(['fetch', 'latest', join(out.path, 'db')], env);
  assert.deepEqual([JSON.parse(stdout).backups[0].name, fetched.manifest.name], [name, name]);
  return stderr;
}

test('latest skips a backup that was copied under a newer name or is dated in the future, and says so', async (t) => {
  await using store = await createStore(backedUp.folder);
  const renamed = await copyBackup(store, Date.now() - began + MINUTE, { startedAt: manifest.startedAt });
  const future = await copyBackup(store, 9999 * DAY_MS);
  const notes = await assertLatest(store.env, second);
  assertMentions(notes, renamed, future);
  const { backups } = await runJson(['list'], store.env);
  assert.partialDeepStrictEqual(backups, [
    { name: future, complete: true },
    { name: renamed, complete: false },
  ]);
  const refusal = await refuse(
    ['fetch', renamed, join(store.path, 'never.db')],
    store.env,
    4,
    'backup-damaged',
  );
  const [, problems = ''] = (await run(['list'], store.env)).stdout.split('\n\n');
  t.assert.snapshot([mask(notes), refusal, mask(problems)]);
});

test("latest of a recreated cluster is the new cluster's backup, with a note that names the old one", async () => {
  await using store = await createStore(backedUp.folder);
  await copyBackup(store, -2 * MINUTE, OTHER_CLUSTER);
  const old = await copyBackup(store, -MINUTE, OTHER_CLUSTER);
  assertMentions(await assertLatest(store.env, second), OTHER_ID, old);
});

test('latest exits with 2 if two clusters share a name, until CLUSTER_ID selects one', async () => {
  await using store = await createStore(backedUp.folder);
  const other = await copyBackup(store, -MINUTE, OTHER_CLUSTER);
  const oldest = await copyBackup(store, -2 * MINUTE);
  const { id } = manifest.cluster;
  assert.deepEqual(pluck((await runJson(['list'], store.env)).backups, 'clusterId'), [id, id, OTHER_ID, id]);
  for (const args of [['verify'], ['fetch', 'latest', join(store.path, 'db')]])
    await refuse(args, store.env, 2, 'cluster-ambiguous', id, second, OTHER_ID, other, 'CLUSTER_ID');
  assert.deepEqual(await readdir(store.path), ['prod']);

  const withId = (CLUSTER_ID: string) => ({ ...store.env, CLUSTER_ID });
  await assertLatest(withId(id), second);
  assertMentions(await assertLatest(withId(OTHER_ID.toUpperCase()), other), second, id);
  assert.deepEqual(pluck((await runJson(['verify', 'all'], withId(id))).backups, 'name'), [
    second,
    first,
    oldest,
  ]);
  await refuse(['verify'], withId('prod'), 2, 'config-invalid', 'CLUSTER_ID');
  await refuse(['verify'], withId('abc'), 4, 'backup-not-found', 'abc');
});
