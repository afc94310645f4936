import assert from 'node:assert/strict';
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { toManifestName } from '../../../src/backup/catalog.ts';
import { removeBackups } from '../../../src/backup/prune.ts';
import { Interrupted } from '../../../src/errors.ts';
import { overrideMethods } from '../../support/stores/file-store.ts';
import { CLUSTER, putBackup } from '../../support/backups/sample-manifest.ts';
import { createEmptyStore, FIRST, readBackups, SECOND } from '../../support/stores/small-store.ts';

test('pruning removes what it is given and nothing else', async () => {
  await using place = await createEmptyStore();
  await putBackup(place.store, FIRST);
  await putBackup(place.store, SECOND);
  await writeFile(join(place.folder, 'notes.txt'), 'mine');
  const { backups } = await readBackups(place.store, CLUSTER);
  assert.deepEqual(await removeBackups(place.store, backups.slice(0, 1)), { removed: [FIRST], failures: [] });
  assert.deepEqual(
    (await readdir(place.folder)).toSorted(),
    [SECOND, toManifestName(SECOND), 'notes.txt'].toSorted(),
  );
});

test('a backup that cannot be removed keeps its manifest, is reported, and does not block the others', async () => {
  await using place = await createEmptyStore();
  await putBackup(place.store, FIRST);
  await putBackup(place.store, SECOND);
  const { backups } = await readBackups(place.store, CLUSTER);
  await place.store.remove(FIRST);
  await mkdir(join(place.folder, FIRST)); // in the data file's place, and no regular file
  const { removed, failures } = await removeBackups(place.store, backups);
  assert.deepEqual(removed, [SECOND]);
  assert.deepEqual(
    failures.map(({ name }) => name),
    [FIRST],
  );
  assert.match(failures[0]?.error.message ?? '', /was not removed: it is not a regular file/);
  assert.deepEqual((await readdir(place.folder)).toSorted(), [FIRST, toManifestName(FIRST)]);
});

test('a backup that is already gone counts as removed', async () => {
  await using place = await createEmptyStore();
  await putBackup(place.store, FIRST);
  const { backups } = await readBackups(place.store, CLUSTER);
  await removeBackups(place.store, backups);
  assert.deepEqual(await removeBackups(place.store, backups), { removed: [FIRST], failures: [] });
});

test('an aborted run stops pruning immediately', async () => {
  await using place = await createEmptyStore();
  await putBackup(place.store, FIRST);
  await putBackup(place.store, SECOND);
  const { backups } = await readBackups(place.store, CLUSTER);
  const end = new Interrupted('SIGTERM');
  const ending = overrideMethods(place.store, { remove: () => Promise.reject(end) });
  await assert.rejects(removeBackups(ending, backups), end);
});
