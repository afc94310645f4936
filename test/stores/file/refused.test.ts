import assert from 'node:assert/strict';
import { chmod, chown, link, mkdir, open, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { toFileError } from '../../../src/storage/file/system.ts';
import { collect, isStoreError, NAME, openFileStore } from '../../support/stores/file-store.ts';
import { mountRefusing, WITH_FUSE } from '../../support/stores/mount-refusing.ts';
import { mountTmpfs, runAsNonRoot } from '../../support/stores/mount-tmpfs.ts';
import { createPreparedStore, createStore } from '../../support/stores/scratch-store.ts';
import { assertExplained } from '../errors.ts';

describe('a store that cannot be written', () => {
  test('a read-only file store is refused, with and without its directory', async (t) => {
    await using place = await createStore('disk');
    await using disk = await mountTmpfs(place.directory, 'size=1m');
    const readOnly = isStoreError('read-only', 'EROFS');
    await disk.remount('ro');
    await assert.rejects(place.store.prepare(), readOnly);
    await disk.remount('rw');
    await place.store.prepare();
    await place.store.writeText(NAME, 'text');
    await disk.remount('ro');
    await assert.rejects(place.store.prepare(), readOnly);
    await assert.rejects(place.store.create(NAME), readOnly);
    await assertExplained(t, place.store.remove(NAME), 'read-only');
    assert.equal(await place.store.readText(NAME), 'text');
  });

  test('a root below a read-only file system is reported as not mounted', async (t) => {
    await using place = await createStore('disk');
    await using disk = await mountTmpfs(place.directory, 'size=1m');
    await disk.remount('ro');
    const store = openFileStore({ directory: join(disk.path, 'backups', 'etcd'), cluster: 'prod' });
    await assertExplained(t, store.prepare(), 'read-only', '/backups/etcd');
  });

  test('a file store that this user may not write is refused', async () => {
    await using place = await createPreparedStore('root');
    await chmod(place.directory, 0o700);
    await runAsNonRoot(async () => {
      const denied = isStoreError('access', 'EACCES');
      await assert.rejects(place.store.prepare(), denied);
      await assert.rejects(place.store.create(NAME), denied);
      await assert.rejects(place.store.list(), denied);
    });
  });

  test('a file store that is only readable is detected by a real write', async () => {
    await using place = await createStore('root');
    await place.store.prepare();
    for (const path of [join(place.directory, '..'), place.directory, place.folder]) await chmod(path, 0o755);
    await runAsNonRoot(async () => {
      await assert.rejects(place.store.prepare(), isStoreError('access', '.part'));
    });
  });

  test('a store whose root, or a part of its path, is a file is refused', async (t) => {
    await using place = await createStore();
    await writeFile(join(place.directory, 'file'), '');
    const root = openFileStore({ directory: join(place.directory, 'file'), cluster: 'prod' });
    await assertExplained(t, root.prepare(), 'not-a-folder');
    await assertExplained(t, root.list(), 'not-a-folder');
    const below = openFileStore({ directory: join(place.directory, 'file', 'root'), cluster: 'prod' });
    await assertExplained(t, below.prepare(), 'not-a-folder');
  });

  test("a file in place of the cluster's directory is refused", async () => {
    await using place = await createStore();
    await writeFile(place.folder, 'of another');
    const blocked = isStoreError('not-a-folder', place.folder);
    await assert.rejects(place.store.prepare(), blocked);
    await assert.rejects(place.store.create(NAME), blocked);
    await assert.rejects(place.store.list(), blocked);
  });

  test("a dangling link as the store's root is refused", async (t) => {
    await using place = await createStore();
    await symlink('nowhere', join(place.directory, 'backups'));
    const store = openFileStore({ directory: join(place.directory, 'backups'), cluster: 'prod' });
    await assertExplained(t, store.prepare(), 'no-store');
    assert.deepEqual(await readdir(place.directory), ['backups']);
  });

  test('a directory that is gone after prepare is not created again, because the volume may be gone', async () => {
    await using place = await createPreparedStore();
    await rm(place.folder, { recursive: true });
    await assert.rejects(place.store.create(NAME), isStoreError('no-store'));
    assert.deepEqual(await readdir(place.directory), []);
  });

  test('a file name that is too long is refused', async () => {
    await using place = await createStore();
    const store = openFileStore({ directory: place.directory, cluster: 'c'.repeat(256) });
    await assert.rejects(store.prepare(), isStoreError('invalid-name', 'CLUSTER_NAME'));
  });
});

test('without hard links a file is still published, and never overwrites another', async () => {
  await using place = await createPreparedStore();
  const pending = await place.store.create(NAME);
  const second = await place.store.create(NAME);
  await pending.write(Buffer.from('first'));
  // Nobody may link to another user's file (fs.protected_hardlinks), but rename it in a directory open to all.
  for (const path of [place.directory, place.folder]) await chmod(path, 0o777);
  await runAsNonRoot(async () => {
    const [temporary = ''] = await readdir(place.folder);
    const refusal = { code: 'EPERM' };
    await assert.rejects(link(join(place.folder, temporary), join(place.folder, 'link')), refusal);
    await pending.publish();
    await assert.rejects(second.publish(), isStoreError('taken'));
    await second.discard();
  });
  assert.deepEqual(await readdir(place.folder), [NAME]);
  assert.equal(await place.store.readText(NAME), 'first');
  await pending.discard();
  assert.deepEqual(await readdir(place.folder), []);
});

test("another user's directory that the job's group may write is used unchanged", async () => {
  await using place = await createStore();
  await mkdir(place.folder);
  await chown(place.folder, 1234, 65_534);
  await chmod(place.folder, 0o2777); // as fsGroup leaves it
  await chmod(place.directory, 0o755);
  await runAsNonRoot(async () => {
    await place.store.prepare();
    const pending = await place.store.create(NAME);
    await pending.write(Buffer.from('bytes'));
    assert.equal((await collect(pending.read())).toString(), 'bytes');
    await pending.publish();
  });
  assert.deepEqual(await readdir(place.folder), [NAME]);
});

test('a denial that the mode does not explain names the value for SELinux', WITH_FUSE, async () => {
  await using place = await createStore();
  await using mounted = await createStore();
  await using _mount = await mountRefusing(place.directory, mounted.directory, {
    link: 'EACCES',
    rename: 'EACCES',
  });
  await assert.rejects(mounted.store.prepare(), isStoreError('access', 'seLinuxOptions.type=spc_t'));
});

const SYSTEM_ERRORS = [
  ['EIO', 'other'],
  ['EDQUOT', 'no-space'],
  ['ESTALE', 'unreachable'],
  ['EFBIG', 'too-large'],
  ['EBUSY', 'other'],
] as const;
for (const [system, code] of SYSTEM_ERRORS) {
  test(`the system error ${system} is explained`, WITH_FUSE, async (t) => {
    await using place = await createStore();
    await using mounted = await createStore();
    await using _mount = await mountRefusing(place.directory, mounted.directory, { fsyncdir: system });
    await using directory = await open(mounted.directory);
    const cause = await directory.sync().catch((error: unknown) => error);
    const failure = Promise.reject(toFileError('write', '/backups/prod/x', cause));
    await assertExplained(t, failure, code, '/backups/prod/x', system);
    await assert.rejects(failure, { cause });
  });
}

test('a bug is not converted into a store error', () => {
  const bug = new TypeError('undefined is not a function');
  assert.equal(toFileError('write', '/backups', bug), bug);
});
