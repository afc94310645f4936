import assert from 'node:assert/strict';
import { mkdir, readdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  formatBackupName,
  isBackupFile,
  listBackupFiles,
  parseBackupName,
  toManifestName,
} from '../../../src/backup/catalog.ts';
import { removeBackups } from '../../../src/backup/prune.ts';
import { Interrupted } from '../../../src/errors.ts';
import { CLUSTER, putBackup } from '../../support/backups/sample-manifest.ts';
import { isStoreError, openFileStore, overrideMethods } from '../../support/stores/file-store.ts';
import { createEmptyStore, FIRST, readBackups, SECOND } from '../../support/stores/small-store.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { listNames } from './counting-store.ts';

async function createStoreWith(...names: string[]) {
  const place = await createEmptyStore();
  for (const name of names) await putBackup(place.store, name);
  return place;
}

test('backups are pairs of a data file and a manifest of this cluster', async () => {
  await using place = await createStoreWith(FIRST);
  await putBackup(place.store, SECOND, { compression: 'none' });
  const { backups, remnants, ignored } = await readBackups(place.store, CLUSTER);
  const complete = { encrypted: false, storedSize: 5, hasManifest: true, isReleased: false };
  assert.deepEqual(backups, [
    { ...complete, name: FIRST, at: new Date('2026-03-01T02:15:00Z'), revision: 100, compression: 'zstd' },
    { ...complete, name: SECOND, at: new Date('2026-03-02T02:15:00Z'), revision: 200, compression: 'none' },
  ]);
  assert.deepEqual(backups.map(listBackupFiles), [
    [FIRST, toManifestName(FIRST)],
    [SECOND, toManifestName(SECOND)],
  ]);
  assert.deepEqual([remnants, ignored], [[], []]);
});

test('the catalog of an unused store is empty', async () => {
  await using scratch = await scratchFolder('catalog');
  const store = openFileStore({ directory: join(scratch.path, 'missing'), cluster: CLUSTER.name });
  assert.deepEqual(await readBackups(store, CLUSTER), { backups: [], remnants: [], ignored: [] });
});

test('the catalog ignores other file names, and links and directories with the name of a backup', async () => {
  await using place = await createStoreWith(FIRST);
  await writeFile(join(place.folder, 'notes.txt'), 'mine');
  await writeFile(join(place.folder, 'notes.json'), '{}');
  await symlink(join(place.folder, FIRST), join(place.folder, SECOND));
  await mkdir(join(place.folder, '20260303T021500Z-300.db'));
  const { backups, ignored } = await readBackups(place.store, CLUSTER);
  assert.equal(backups.length, 1);
  assert.deepEqual(ignored, []);
});

test('our own manifest without a data file is a remnant that a later run can remove', async () => {
  await using place = await createStoreWith(FIRST);
  await place.store.remove(FIRST); // as far as a removal came before the pod was killed
  const { backups, remnants, ignored } = await readBackups(place.store, CLUSTER);
  assert.deepEqual(backups, []);
  assert.deepEqual(listNames(ignored), [toManifestName(FIRST)]);
  assert.deepEqual(
    remnants.map((remnant) => ({ name: remnant.name, files: listBackupFiles(remnant) })),
    [{ name: FIRST, files: [toManifestName(FIRST)] }],
  );
  assert.deepEqual(await removeBackups(place.store, remnants), { removed: [FIRST], failures: [] });
  assert.deepEqual(await readdir(place.folder), []);
});

test("another cluster's manifest without a data file is not our remnant", async () => {
  await using place = await createEmptyStore();
  await putBackup(place.store, FIRST, { cluster: { ...CLUSTER, id: 'cafe' } });
  await place.store.remove(FIRST);
  const { remnants, ignored } = await readBackups(place.store, CLUSTER);
  assert.deepEqual(remnants, []);
  assert.deepEqual(listNames(ignored), [toManifestName(FIRST)]);
});

const at = new Date('2026-03-05T02:15:07.987Z');

test('a backup name has the second in UTC, the revision and the compression', () => {
  assert.equal(formatBackupName({ at, revision: 4711, compression: 'zstd' }), '20260305T021507Z-4711.db.zst');
  assert.equal(formatBackupName({ at, revision: 1, compression: 'none' }), '20260305T021507Z-1.db');
});

test('parseBackupName reads every name of the pattern', () => {
  const second = new Date('2026-03-05T02:15:07Z');
  const cases = [
    ['', 'none', false],
    ['.zst', 'zstd', false],
    ['.age', 'none', true],
    ['.zst.age', 'zstd', true],
  ] as const;
  for (const [suffix, compression, encrypted] of cases) {
    assert.deepEqual(parseBackupName(`20260305T021507Z-4711.db${suffix}`), {
      at: second,
      revision: 4711,
      compression,
      encrypted,
    });
  }
});

test('parseBackupName reads what formatBackupName wrote', () => {
  for (const compression of ['none', 'zstd'] as const) {
    const name = formatBackupName({ at, revision: Number.MAX_SAFE_INTEGER, compression });
    const read = parseBackupName(name);
    assert.equal(read?.at.getTime(), Math.floor(at.getTime() / 1000) * 1000);
    assert.equal(read?.revision, Number.MAX_SAFE_INTEGER);
    assert.equal(read?.compression, compression);
  }
});

const NO_NAMES = {
  'another compression': '20260305T021507Z-1.db.gz',
  'month 13': '20261305T021507Z-1.db',
  'day 0': '20260300T021507Z-1.db',
  '30 February': '20260230T021507Z-1.db',
  '29 February in a common year': '20260229T021507Z-1.db',
  'hour 24': '20260305T240000Z-1.db',
  'second 60': '20260305T021560Z-1.db',
  'a revision that no number holds': '20260305T021507Z-9007199254740993.db',
  'a negative revision': '20260305T021507Z--1.db',
  'a revision with a leading zero': '20260305T021507Z-01.db',
  'no revision': '20260305T021507Z-.db',
  'no Z': '20260305T021507-1.db',
  'suffixes in the wrong order': '20260305T021507Z-1.db.age.zst',
  'another suffix': '20260305T021507Z-1.db.bz2',
  'a manifest': '20260305T021507Z-1.db.json',
  'a path': '../20260305T021507Z-1.db',
  'a line feed at the end': '20260305T021507Z-1.db\n',
  'something before it': 'x20260305T021507Z-1.db',
  'digits of another script': '٢٠٢٦٠٣٠٥T٠٢١٥٠٧Z-1.db',
  nothing: '',
};

for (const [what, name] of Object.entries(NO_NAMES)) {
  test(`parseBackupName refuses: ${what}`, () => assert.equal(parseBackupName(name), undefined));
}

test('parseBackupName accepts 29 February of a leap year', () => {
  assert.equal(parseBackupName('20280229T000000Z-1.db')?.at.toISOString(), '2028-02-29T00:00:00.000Z');
});

test('the files of a backup are its data, its manifest and its archive', () => {
  const name = '20260305T021507Z-4711.db.zst';
  assert.equal(toManifestName(name), `${name}.json`);
  const own = [name, `${name}.json`, `${name}.files.tar.age`];
  const others = [
    '',
    '.json',
    'package.json',
    '20261305T021507Z-1.db.json',
    `${name}.held.json`,
    `${name}.json.json`,
  ];
  assert.deepEqual([...own, ...others].filter(isBackupFile), own);
});

test('pruning removes what it is given and nothing else', async () => {
  await using place = await createStoreWith(FIRST, SECOND);
  await writeFile(join(place.folder, 'notes.txt'), 'mine');
  const { backups } = await readBackups(place.store, CLUSTER);
  assert.deepEqual(await removeBackups(place.store, backups.slice(0, 1)), { removed: [FIRST], failures: [] });
  assert.deepEqual(
    (await readdir(place.folder)).toSorted(),
    [SECOND, toManifestName(SECOND), 'notes.txt'].toSorted(),
  );
});

test('a backup that cannot be removed keeps its manifest, is reported, and does not block the others', async () => {
  await using place = await createStoreWith(FIRST, SECOND);
  const { backups } = await readBackups(place.store, CLUSTER);
  await place.store.remove(FIRST);
  await mkdir(join(place.folder, FIRST)); // in the data file's place, and no regular file
  const { removed, failures } = await removeBackups(place.store, backups);
  assert.deepEqual(removed, [SECOND]);
  assert.deepEqual(listNames(failures), [FIRST]);
  isStoreError('not-a-file')(failures[0]?.error);
  assert.deepEqual((await readdir(place.folder)).toSorted(), [FIRST, toManifestName(FIRST)]);
});

test('a backup that is already gone counts as removed', async () => {
  await using place = await createStoreWith(FIRST);
  const { backups } = await readBackups(place.store, CLUSTER);
  await removeBackups(place.store, backups);
  assert.deepEqual(await removeBackups(place.store, backups), { removed: [FIRST], failures: [] });
});

test('an aborted run stops pruning immediately', async () => {
  await using place = await createStoreWith(FIRST, SECOND);
  const { backups } = await readBackups(place.store, CLUSTER);
  const end = new Interrupted('SIGTERM');
  const ending = overrideMethods(place.store, { remove: () => Promise.reject(end) });
  await assert.rejects(removeBackups(ending, backups), end);
});
