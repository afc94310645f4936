import assert from 'node:assert/strict';
import { chmod, chown, link, mkdir, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { toFileError } from '../../../src/storage/file/system.ts';
import { StoreError, type StoreErrorCode } from '../../../src/storage/store.ts';
import { collect, failsWith, fileStore, NAME, refusedAs } from '../../support/stores/file-store.ts';
import { asOrdinaryUser, mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { newStore, readyStore } from '../../support/stores/scratch-store.ts';

describe('a store that cannot be written', () => {
  test('a read-only file store is refused, with and without its directory', async () => {
    await using place = await newStore('disk');
    await using disk = await mountTmpfs(place.directory, 'size=1m');
    const readOnly = refusedAs(
      'read-only',
      /the file system is read-only/,
      /EROFS/,
      /Mount the volume .* read-write/,
    );
    await disk.remount('ro');
    await assert.rejects(place.store.prepare(), readOnly);
    await disk.remount('rw');
    await place.store.prepare();
    await place.store.writeText(NAME, 'text');
    await disk.remount('ro');
    await assert.rejects(place.store.prepare(), readOnly);
    await assert.rejects(place.store.create(NAME), readOnly);
    await assert.rejects(
      place.store.remove(NAME),
      refusedAs('read-only', /could not remove .*: the file system is read-only/),
    );
    assert.equal(await place.store.readText(NAME), 'text');
  });

  test('a root below a read-only file system is reported as not mounted', async () => {
    await using place = await newStore('disk');
    await using disk = await mountTmpfs(place.directory, 'size=1m');
    await disk.remount('ro');
    const store = fileStore({ directory: join(disk.path, 'backups', 'etcd'), cluster: 'prod' });
    await assert.rejects(
      store.prepare(),
      failsWith(/could not create the directory .*\/backups\/etcd: .* read-only/),
    );
  });

  test('a file store that this user may not write is refused', async () => {
    await using place = await readyStore('root');
    await chmod(place.directory, 0o700);
    await asOrdinaryUser(async () => {
      const denied = refusedAs(
        'access',
        /permission denied/,
        /EACCES/,
        /Give the job's user read and write permission/,
      );
      await assert.rejects(place.store.prepare(), denied);
      await assert.rejects(place.store.create(NAME), denied);
      await assert.rejects(place.store.list(), failsWith(/permission denied/));
    });
  });

  test('a file store that is only readable is detected by a real write', async () => {
    await using place = await newStore('root');
    await place.store.prepare();
    for (const path of [join(place.directory, '..'), place.directory, place.folder]) await chmod(path, 0o755);
    await asOrdinaryUser(async () => {
      await assert.rejects(
        place.store.prepare(),
        refusedAs('access', /could not create .*\.part: permission denied/),
      );
    });
  });

  test('a store whose root, or a part of its path, is a file is refused', async () => {
    await using place = await newStore();
    await writeFile(join(place.directory, 'file'), '');
    const root = fileStore({ directory: join(place.directory, 'file'), cluster: 'prod' });
    await assert.rejects(root.prepare(), refusedAs('not-a-folder', /\/file is a file, not a directory/));
    await assert.rejects(root.list(), refusedAs('not-a-folder', /part of this path is a file/));
    const below = fileStore({ directory: join(place.directory, 'file', 'root'), cluster: 'prod' });
    await assert.rejects(
      below.prepare(),
      refusedAs('not-a-folder', /part of this path is a file/, /Move that file away/),
    );
  });

  test("a file in place of the cluster's directory is refused", async () => {
    await using place = await newStore();
    await writeFile(place.folder, 'of another');
    const blocked = refusedAs('not-a-folder', /\/prod is a file, not a directory/, /Move that file away/);
    await assert.rejects(place.store.prepare(), blocked);
    await assert.rejects(place.store.create(NAME), blocked);
    await assert.rejects(place.store.list(), blocked);
  });

  test("a dangling link as the store's root is refused", async () => {
    await using place = await newStore();
    await symlink('nowhere', join(place.directory, 'backups'));
    const store = fileStore({ directory: join(place.directory, 'backups'), cluster: 'prod' });
    await assert.rejects(store.prepare(), refusedAs('not-found', /it does not exist/, /mount the volume/));
    assert.deepEqual(await readdir(place.directory), ['backups']);
  });

  test('a directory that is gone after prepare is not created again, because the volume may be gone', async () => {
    await using place = await readyStore();
    await rm(place.folder, { recursive: true });
    await assert.rejects(place.store.create(NAME), refusedAs('not-found', /it does not exist/));
    assert.deepEqual(await readdir(place.directory), []);
  });

  test('a file name that is too long is refused', async () => {
    await using place = await newStore();
    const store = fileStore({ directory: place.directory, cluster: 'c'.repeat(256) });
    await assert.rejects(
      store.prepare(),
      refusedAs('invalid-name', /the name is too long/, /Shorten CLUSTER_NAME/),
    );
  });
});

test('without hard links a file is still published, and never overwrites another', async () => {
  await using place = await readyStore();
  const pending = await place.store.create(NAME);
  const second = await place.store.create(NAME);
  await pending.write(Buffer.from('first'));
  // Nobody may link to another user's file (fs.protected_hardlinks), but rename it in a directory open to all.
  for (const path of [place.directory, place.folder]) await chmod(path, 0o777);
  await asOrdinaryUser(async () => {
    const [temporary = ''] = await readdir(place.folder);
    const refusal = { code: 'EPERM' };
    await assert.rejects(link(join(place.folder, temporary), join(place.folder, 'link')), refusal);
    await pending.publish();
    await assert.rejects(second.publish(), refusedAs('taken', /could not publish .*: the name is taken/));
    await second.discard();
  });
  assert.deepEqual(await readdir(place.folder), [NAME]);
  assert.equal(await place.store.readText(NAME), 'first');
  await pending.discard();
  assert.deepEqual(await readdir(place.folder), []);
});

test("another user's directory that the job's group may write is used unchanged", async () => {
  await using place = await newStore();
  await mkdir(place.folder);
  await chown(place.folder, 1234, 65_534);
  await chmod(place.folder, 0o2777); // as fsGroup leaves it
  await chmod(place.directory, 0o755);
  await asOrdinaryUser(async () => {
    await place.store.prepare();
    const pending = await place.store.create(NAME);
    await pending.write(Buffer.from('bytes'));
    assert.equal((await collect(pending.read())).toString(), 'bytes');
    await pending.publish();
  });
  assert.deepEqual(await readdir(place.folder), [NAME]);
});

describe('errors of the operating system', () => {
  const ANSWERS: Record<string, [StoreErrorCode, RegExp]> = {
    EIO: ['other', /input\/output error .*Check the node's kernel log/],
    EDQUOT: ['no-space', /quota is exceeded .*raise the quota/],
    ESTALE: ['unreachable', /the network share is no longer available .*Mount it again/],
    EFBIG: ['too-large', /too large for this file system/],
    EBUSY: ['other', /the operating system refused it/],
  };
  for (const [system, [code, words]] of Object.entries(ANSWERS)) {
    test(`the system error ${system} is explained`, () => {
      const cause = Object.assign(new Error(`${system}: as the system says it, write`), {
        code: system,
        syscall: 'write',
      });
      const error = toFileError('write', '/backups/prod/x', cause);
      refusedAs(code, /^could not write \/backups\/prod\/x: /, words)(error);
      assert.ok(error instanceof StoreError);
      assert.equal(error.cause, cause);
      assert.equal(error.message.split(cause.message).length, 2, 'the words of the system, once');
    });
  }

  test('a bug is not converted into a store error', () => {
    const bug = new TypeError('undefined is not a function');
    assert.equal(toFileError('write', '/backups', bug), bug);
  });
});
