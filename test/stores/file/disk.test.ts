import assert from 'node:assert/strict';
import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { isStoreError, NAME, openFileStore } from '../../support/stores/file-store.ts';
import { type Mount, mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { assertNoOpenFiles, createStore } from '../../support/stores/scratch-store.ts';
import { MIB } from '../../support/util/units.ts';
import { assertExplained } from '../errors.ts';

/** Uses up the disk's bytes. */
async function fillBytes(disk: Mount): Promise<void> {
  await assert.rejects(writeFile(join(disk.path, 'filler'), Buffer.alloc(MIB)), { code: 'ENOSPC' });
}

/** Uses up the disk's inodes, so that not even an empty file can be made. */
async function fillInodes(disk: Mount): Promise<void> {
  await assert.rejects(
    async () => {
      for (let count = 0; count < 100; count += 1) await writeFile(join(disk.path, `filler-${count}`), '');
    },
    { code: 'ENOSPC' },
  );
}

describe('a full disk', () => {
  const full = isStoreError('no-space', 'ENOSPC');

  test('a full disk is detected before anything is read from etcd', async () => {
    await using place = await createStore('disk');
    await using disk = await mountTmpfs(place.directory, 'size=256k');
    await fillBytes(disk);
    await assert.rejects(place.store.prepare(), full);
    assert.deepEqual(await readdir(place.folder), []);
    await rm(join(disk.path, 'filler'));
    await place.store.prepare();
  });

  test('a full disk is reported if the directory cannot be created', async (t) => {
    await using place = await createStore('disk');
    await using disk = await mountTmpfs(place.directory, 'nr_inodes=5');
    await fillInodes(disk);
    await assertExplained(t, place.store.prepare(), 'no-space', place.folder);
  });

  test('a full disk is reported if the temporary file cannot be created', async () => {
    await using place = await createStore('disk');
    await using disk = await mountTmpfs(place.directory, 'nr_inodes=5');
    await place.store.prepare();
    await fillInodes(disk);
    await assert.rejects(place.store.create(NAME), full);
    assert.deepEqual(await readdir(place.folder), []);
  });

  test('discarding frees all space after the disk fills up during a write', async () => {
    await using place = await createStore('disk');
    await using _disk = await mountTmpfs(place.directory, 'size=2560k');
    await place.store.prepare();
    const before = await place.store.readFreeBytes();
    const pending = await place.store.create(NAME);
    await pending.write(Buffer.alloc(MIB));
    await pending.write(Buffer.alloc(MIB));
    await assert.rejects(pending.write(Buffer.alloc(MIB)), full); // half of it fits
    await pending.discard();
    assert.deepEqual(await readdir(place.folder), []);
    assert.equal(await place.store.readFreeBytes(), before);
    await assertNoOpenFiles(place.folder);
  });

  test('a file is renamed if a full disk has no room for a link', async () => {
    await using place = await createStore('disk');
    await using disk = await mountTmpfs(place.directory, 'nr_inodes=8');
    await place.store.prepare();
    const pending = await place.store.create(NAME);
    await pending.write(Buffer.from('bytes'));
    await fillInodes(disk); // a second name needs one on a tmpfs
    await pending.publish();
    assert.deepEqual(await readdir(place.folder), [NAME]);
    await assertNoOpenFiles(place.folder);
  });

  test('a manifest on a full disk is complete or absent', async () => {
    await using place = await createStore('disk');
    await using disk = await mountTmpfs(place.directory, 'size=256k');
    await place.store.prepare();
    await fillBytes(disk);
    await assert.rejects(place.store.writeText(`${NAME}.json`, 'text'), full);
    assert.deepEqual(await readdir(place.folder), []);
    await assertNoOpenFiles(place.folder);
  });

  test('leftovers and old backups can be removed from a full disk', async () => {
    await using place = await createStore('disk');
    await using disk = await mountTmpfs(place.directory, 'size=256k');
    await place.store.prepare();
    await place.store.writeText(NAME, 'old');
    await writeFile(join(place.folder, '.x.etcd-upkeep-0123456789abcdef.part'), Buffer.alloc(100_000));
    await fillBytes(disk);
    const later = openFileStore({ directory: disk.path, cluster: 'prod', now: () => Date.now() + 5000 });
    assert.equal((await later.removeLeftovers(1000, () => true)).length, 1);
    await later.prepare();
    await later.remove(NAME);
  });
});

describe('free space', () => {
  test('free space is what the file system reports, with and without the directory', async () => {
    await using place = await createStore('disk');
    await using disk = await mountTmpfs(place.directory, 'size=1m');
    assert.equal(await place.store.readFreeBytes(), MIB);
    await place.store.prepare();
    await writeFile(join(disk.path, 'file'), Buffer.alloc(MIB / 4));
    assert.equal(await place.store.readFreeBytes(), (MIB * 3) / 4);
  });

  test('free space is unknown if the file system has no size', async () => {
    await using place = await createStore('disk');
    await using _disk = await mountTmpfs(place.directory, 'size=0');
    assert.equal(await place.store.readFreeBytes(), undefined);
  });
});
