import assert from 'node:assert/strict';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { toManifestName } from '../../src/backup/catalog.ts';
import { assertCommandRefused, runJson } from '../support/process/run-command.ts';
import { flipMiddleBit } from '../support/backups/three-backups.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import {
  getBackupName,
  listBackups,
  CLUSTER_NAME,
  runWithStore,
  createDatedStore,
} from '../support/backups/dated-store.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { listFiles } from '../support/backups/stored-backup.ts';

const cluster = await startCluster();
after(() => cluster[Symbol.asyncDispose]());
await fill(cluster, { keys: 50, valueBytes: 1_000 });

test('BACKUP_KEEP_LAST=2 keeps the last two of three backups, which verify and fetch then check', async () => {
  await using store = await scratchFolder('store');
  const made: string[] = [];
  for (let runs = 1; runs <= 3; runs += 1) {
    const result = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '2' });
    const report = assertRunEnded(result, 0, 'nothing-needed');
    made.push(getBackupName(result));
    // Compares sets: the names of two backups from one second differ by revision, which does not sort as a string.
    assert.deepEqual(new Set(await listBackups(store)), new Set(made.slice(-2)));
    assert.equal((await listFiles(store.path)).length, 2 * Math.min(runs, 2));
    assertSteps(report, { prune: runs > 2 ? 'done' : 'skipped' });
    const deleted = result.lines.filter(({ msg }) => msg === 'old backup deleted');
    assert.deepEqual(
      deleted.map((line) => line.backupName),
      made.slice(0, -2),
    );
  }

  const env = { BACKUP_STORE: `file://${store.path}` };
  const [, older = '', newest = ''] = made;
  const files = await listFiles(store.path);
  for (const [args, ...names] of [
    [[], newest],
    [['latest'], newest],
    [[older], older],
    [['all'], newest, older],
  ] as const) {
    const { backups } = await runJson(['verify', ...args], env);
    assert.deepEqual(
      backups.map(({ name, whole }: { name: string; whole: boolean }) => whole && name),
      names,
    );
  }
  assert.deepEqual(await listFiles(store.path), files);

  // A damaged newest backup is refused, and not replaced with an older one.
  await flipMiddleBit(join(store.path, CLUSTER_NAME, newest));
  await using output = await scratchFolder('output');
  await assertCommandRefused(['fetch', 'latest', join(output.path, 'db')], env, 4, 'backup-damaged', newest);
  assert.deepEqual(await listFiles(output.path), []);
});

test('retention never deletes a backup of another cluster, or one whose manifest is damaged or missing', async () => {
  const { store, earlier } = await createDatedStore(cluster, 9, 8, 7, 6, 5);
  await using _ = store;
  const [foreignId = '', foreignName = '', broken = '', missing = '', ours = ''] = earlier;
  const manifest = (name: string) => join(store.path, CLUSTER_NAME, toManifestName(name));
  const change = async (name: string, whose: object) => {
    const text = JSON.parse(await readFile(manifest(name), 'utf8'));
    await writeFile(manifest(name), JSON.stringify({ ...text, cluster: { ...text.cluster, ...whose } }));
  };
  await change(foreignId, { id: 'abcdef' });
  await change(foreignName, { name: 'staging' });
  await writeFile(manifest(broken), '{"format": 1, ');
  await rm(manifest(missing));
  const files = await listFiles(store.path);
  const result = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '1' });
  assertRunEnded(result, 0, 'nothing-needed');
  const own = getBackupName(result);
  const expected = [...files, `${CLUSTER_NAME}/${own}`, `${CLUSTER_NAME}/${toManifestName(own)}`];
  assert.deepEqual(await listFiles(store.path), expected.filter((path) => !path.includes(ours)).toSorted());
  const kept = result.lines.filter(({ msg }) => msg === 'file in the store left alone');
  assert.deepEqual(
    kept.map(({ file }) => file),
    [foreignId, foreignName, broken, missing],
  );
});
