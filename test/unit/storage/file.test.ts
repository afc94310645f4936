import assert from 'node:assert/strict';
import fs, {
  lstat,
  readdir,
  rm,
  stat,
  symlink,
  writeFile,
  mkdir,
  readFile,
  rename,
  truncate,
  utimes,
} from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { describe, test, mock } from 'node:test';
import { verifyText } from '../../../src/storage/store.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { collect, NAME, isStoreError, openFileStore } from '../../support/stores/file-store.ts';
import {
  assertNoOpenFiles,
  createStore,
  listOpenFiles,
  createPreparedStore,
} from '../../support/stores/scratch-store.ts';
import { MIB, HOUR_MS } from '../../support/util/units.ts';

const readMode = async (path: string) => (await stat(path)).mode & 0o7777;

describe('a file', () => {
  test('a pending file is read back from the disk, so a change there is seen', async () => {
    await using place = await createPreparedStore();
    const pending = await place.store.create(NAME);
    await pending.write(Buffer.from('what was written'));
    await pending.flush();
    const [temporary = ''] = await readdir(place.folder);
    await writeFile(join(place.folder, temporary), 'what rotted');
    assert.equal((await collect(pending.read())).toString(), 'what rotted');
    await pending.discard();
    assert.deepEqual(await readdir(place.folder), []);
  });

  test('a text file is read back before it is published', async () => {
    await using place = await createPreparedStore();
    const pending = await place.store.create('text');
    await pending.write(Buffer.from('written'));
    await verifyText(pending, 'written', '/text');
    const [temporary = ''] = await readdir(place.folder);
    await writeFile(join(place.folder, temporary), 'rotten!');
    await assert.rejects(verifyText(pending, 'written', '/text'), isStoreError('damaged'));
    await pending.discard();
  });

  test('a pending file is not read back through a link that was put in its place', async () => {
    await using place = await createPreparedStore();
    const pending = await place.store.create(NAME);
    const [temporary = ''] = await readdir(place.folder);
    await writeFile(join(place.directory, 'other'), 'of another');
    await pending.discard();
    await symlink(join(place.directory, 'other'), join(place.folder, temporary));
    await assert.rejects(collect(pending.read()), isStoreError('not-a-file'));
  });

  test('a stored file has mode 0600 and its directory 0700, whatever the umask', async () => {
    for (const umask of [0o000, 0o022, 0o777]) {
      await using place = await createStore('made');
      const before = process.umask(umask);
      try {
        await place.store.prepare();
        const pending = await place.store.create(NAME);
        await pending.publish();
        await place.store.writeText('text', 'text');
      } finally {
        process.umask(before);
      }
      assert.equal(await readMode(place.directory), 0o700);
      assert.equal(await readMode(place.folder), 0o700);
      assert.equal(await readMode(join(place.folder, NAME)), 0o600);
      assert.equal(await readMode(join(place.folder, 'text')), 0o600);
    }
  });

  test('a pending file never replaces a link either, nor what it points to', async () => {
    await using place = await createPreparedStore();
    await symlink(join(place.directory, 'elsewhere'), join(place.folder, NAME));
    const pending = await place.store.create(NAME);
    await pending.write(Buffer.from('bytes'));
    await assert.rejects(pending.publish(), isStoreError('taken'));
    await pending.discard();
    assert.ok((await lstat(join(place.folder, NAME))).isSymbolicLink());
    assert.deepEqual(await readdir(place.directory), ['prod']);
  });

  test('discard succeeds if the files or their directory are already gone', async () => {
    await using place = await createPreparedStore();
    const pending = await place.store.create(NAME);
    await rm(place.folder, { recursive: true });
    await pending.discard();
    assert.deepEqual(await place.store.list(), []);
  });

  test('a pending file leaves no descriptor open, even if a reader stopped half-way', async () => {
    await using place = await createPreparedStore();
    // Node closes what was forgotten when it collects garbage, and says so: that would hide the mistake here.
    const warnings: Error[] = [];
    process.on('warning', (warning) => warnings.push(warning));
    const pending = await place.store.create(NAME);
    for (let count = 0; count < 4; count += 1) await pending.write(Buffer.alloc(MIB));
    const abandoned = pending.read();
    await abandoned[Symbol.asyncIterator]().next();
    pending.read(); // never started
    assert.equal((await listOpenFiles(place.folder)).length, 2);
    await pending.discard();
    await assertNoOpenFiles(place.folder);

    await place.store.writeText('text', 'text');
    await assert.rejects(place.store.writeText('text', 'again'));
    await place.store.readText('text');
    const published = await place.store.create(NAME);
    await collect(published.read());
    await published.publish();
    await assertNoOpenFiles(place.folder);
    assert.deepEqual(warnings, []);
  });
});

test('a backup is published where hard links are refused with 524, which Node has no name for', async () => {
  // NFS reports it. No file system that a test can mount does: FUSE allows no number above 511.
  const code = 'Unknown system error -524';
  const { mock: calls } = mock.method(fs, 'link', async () => {
    throw Object.assign(new Error(`${code}: ${code}, link`), { code, errno: -524, syscall: 'link' });
  });
  syncBuiltinESMExports();
  try {
    await using place = await createStore();
    await place.store.prepare();
    await place.store.writeText(NAME, 'text');
    assert.equal(calls.callCount(), 2, 'prepare tries it, too');
    await assert.rejects(place.store.writeText(NAME, 'other'), isStoreError('taken'));
    assert.equal(await place.store.readText(NAME), 'text');
    assert.deepEqual(await readdir(place.folder), [NAME]);
  } finally {
    calls.restore();
    syncBuiltinESMExports();
  }
});

const anyName = (): boolean => true;

describe('listing, reading and removing', () => {
  test('a file store lists only regular files, sorted by name', async () => {
    await using place = await createPreparedStore();
    await place.store.writeText('b', 'four');
    await place.store.writeText('a', '');
    await symlink(join(place.folder, 'a'), join(place.folder, 'link'));
    await symlink('/etc', join(place.folder, 'folder-link'));
    await mkdir(join(place.folder, 'folder'));
    await runProgram('mkfifo', [join(place.folder, 'pipe')]);
    const files = await place.store.list();
    assert.deepEqual(
      files.map(({ name, size }) => ({ name, size })),
      [
        { name: 'a', size: 0 },
        { name: 'b', size: 4 },
      ],
    );
  });

  test('a file store neither reads nor removes a link, and leaves its target alone', async () => {
    await using place = await createPreparedStore();
    const target = join(place.directory, 'target');
    await writeFile(target, 'of another');
    await symlink(target, join(place.folder, NAME));
    await assert.rejects(place.store.readText(NAME), isStoreError('not-a-file'));
    await assert.rejects(place.store.remove(NAME), isStoreError('not-a-file'));
    assert.equal(await readFile(target, 'utf8'), 'of another');
    assert.deepEqual(await readdir(place.folder), [NAME]);
  });

  test('a file store refuses a directory or a pipe instead of a file, and does not hang', async () => {
    await using place = await createPreparedStore();
    await mkdir(join(place.folder, 'folder'));
    await runProgram('mkfifo', [join(place.folder, 'pipe')]);
    for (const name of ['folder', 'pipe']) {
      await assert.rejects(place.store.readText(name), isStoreError('not-a-file'));
      await assert.rejects(place.store.remove(name), isStoreError('not-a-file'));
    }
  });

  test('a file store does not read a file that is too large for a manifest', async () => {
    await using place = await createPreparedStore();
    await place.store.writeText('large', '');
    await truncate(join(place.folder, 'large'), 2 ** 20);
    assert.equal((await place.store.readText('large'))?.length, 2 ** 20);
    await truncate(join(place.folder, 'large'), 2 ** 20 + 1);
    await assert.rejects(place.store.readText('large'), isStoreError('too-large'));
  });

  test('a file store treats special characters in names literally', async () => {
    const odd = ['a b', '100%25', 'ünïcödé 名前 😀', '*?[a]', '$(id);`id`', '-rf', 'a\nb', '"\'\\', '..a'];
    for (const name of odd) {
      await using place = await createPreparedStore(name);
      const store = openFileStore({ directory: place.directory, cluster: name });
      await store.prepare();
      await store.writeText(name, name);
      const pending = await store.create(`${name}.db`);
      await pending.write(Buffer.from(name));
      assert.equal((await collect(pending.read())).toString(), name);
      await pending.publish();
      assert.deepEqual(
        (await store.list()).map((file) => file.name),
        [name, `${name}.db`].toSorted(),
      );
      assert.equal(await store.readText(name), name);
      assert.deepEqual((await readdir(join(place.directory, name))).length, 2);
    }
  });

  test('a file store skips a name that is not UTF-8', async () => {
    await using place = await createPreparedStore();
    await place.store.writeText('good', 'text');
    await writeFile(Buffer.concat([Buffer.from(`${place.folder}/`), Buffer.from([0xff, 0xfe])]), 'odd');
    assert.deepEqual(
      (await place.store.list()).map(({ name }) => name),
      ['good'],
    );
  });

  test('an unused file store lists nothing and creates nothing', async () => {
    await using place = await createPreparedStore();
    const store = openFileStore({ directory: join(place.directory, 'missing'), cluster: 'prod' });
    assert.deepEqual(await store.list(), []);
    assert.equal(await store.readText(NAME), undefined);
    assert.deepEqual(await store.removeLeftovers(0, anyName), []);
    await store.remove(NAME);
    assert.deepEqual(await readdir(place.directory), ['prod']);
  });
});

describe("a link or a file in place of the cluster's directory", () => {
  test("every operation refuses a link as the cluster's directory, and leaves its target alone", async () => {
    await using place = await createPreparedStore();
    await place.store.writeText(NAME, 'of another');
    await rename(place.folder, join(place.directory, 'elsewhere'));
    await symlink('elsewhere', place.folder);
    const refused = isStoreError('not-a-folder');
    await assert.rejects(place.store.prepare(), refused);
    await assert.rejects(place.store.create('new'), refused);
    await assert.rejects(place.store.writeText('new', 'text'), refused);
    await assert.rejects(place.store.list(), refused);
    await assert.rejects(place.store.readText(NAME), refused);
    await assert.rejects(place.store.remove(NAME), refused);
    await assert.rejects(place.store.removeLeftovers(0, anyName), refused);
    await assert.rejects(place.store.readFreeBytes(), refused);
    assert.deepEqual(await readdir(join(place.directory, 'elsewhere')), [NAME]);
  });

  test("a dangling link as the cluster's directory is refused", async () => {
    await using place = await createPreparedStore();
    await rm(place.folder, { recursive: true });
    await symlink('nowhere', place.folder);
    await assert.rejects(place.store.prepare(), isStoreError('not-a-folder'));
    assert.deepEqual(await readdir(place.directory), ['prod']);
  });

  test('the root of a file store may be a link', async () => {
    await using place = await createPreparedStore();
    await mkdir(join(place.directory, 'volume'));
    await symlink('volume', join(place.directory, 'backups'));
    const store = openFileStore({ directory: join(place.directory, 'backups'), cluster: 'prod' });
    await store.prepare();
    await store.writeText(NAME, 'text');
    assert.deepEqual(await readdir(join(place.directory, 'volume', 'prod')), [NAME]);
  });
});

/** A run that is killed while it writes. */
async function killWhileWriting(directory: string): Promise<void> {
  const file = new URL('../../../src/storage/file/store.ts', import.meta.url).href;
  const script = `
    const { FileStore } = await import(${JSON.stringify(file)});
    const { signal } = new AbortController();
    const store = new FileStore({ directory: ${JSON.stringify(directory)}, cluster: 'prod', signal });
    const pending = await store.create('${NAME}');
    await pending.write(Buffer.from('half'));
    process.kill(process.pid, 'SIGKILL');`;
  await assert.rejects(runProgram(process.execPath, ['--input-type=module', '-e', script]), /SIGKILL/);
}

const openWithClockOffset = (directory: string, offsetMs: number) =>
  openFileStore({ directory, cluster: 'prod', now: () => Date.now() + offsetMs });

describe('temporary files of dead runs', () => {
  test('temporary files of killed runs are not listed, and are removed once they are old enough', async () => {
    await using place = await createPreparedStore();
    await killWhileWriting(place.directory);
    const [leftover = ''] = await readdir(place.folder);
    assert.match(leftover, /^\.20260305T021500Z-4711\.db\.zst\.etcd-upkeep-[0-9a-f]{16}\.part$/);
    assert.deepEqual(await place.store.list(), []);
    assert.deepEqual(await place.store.removeLeftovers(HOUR_MS, anyName), []);
    assert.deepEqual(
      await openWithClockOffset(place.directory, -24 * HOUR_MS).removeLeftovers(HOUR_MS, anyName),
      [],
      'a clock that is behind',
    );
    assert.deepEqual(await readdir(place.folder), [leftover]);
    assert.deepEqual(
      await openWithClockOffset(place.directory, 2 * HOUR_MS).removeLeftovers(HOUR_MS, anyName),
      [leftover],
    );
    assert.deepEqual(await readdir(place.folder), []);
  });

  test('removing temporary files spares similar names, links and directories', async () => {
    await using place = await createPreparedStore();
    const hex = '0123456789abcdef';
    const similar = [
      NAME,
      `${NAME}.json`,
      `.${NAME}.part`,
      `.${NAME}.${hex}.part`,
      `${NAME}.etcd-upkeep-${hex}.part`,
      `.${NAME}.etcd-upkeep-${hex}.part.txt`,
      `.${NAME}.etcd-upkeep-${hex.toUpperCase()}.part`,
      `.${NAME}.etcd-upkeep-${hex}0.part`,
      `.${NAME}.etcd-upkeep-.part`,
      `..etcd-upkeep-${hex}.part`,
    ];
    for (const name of similar) {
      await writeFile(join(place.folder, name), 'of another');
      await utimes(join(place.folder, name), 0, 0);
    }
    await writeFile(join(place.directory, 'target'), 'of another');
    await symlink('../target', join(place.folder, `.link.etcd-upkeep-${hex}.part`));
    await mkdir(join(place.folder, `.folder.etcd-upkeep-${hex}.part`));
    const before = await readdir(place.folder);
    assert.deepEqual(
      await openWithClockOffset(place.directory, 2 * HOUR_MS).removeLeftovers(HOUR_MS, anyName),
      [],
    );
    assert.deepEqual(await readdir(place.folder), before);
    assert.equal(await readFile(join(place.directory, 'target'), 'utf8'), 'of another');
  });

  test('two runs can remove temporary files at the same time', async () => {
    await using place = await createPreparedStore();
    for (let count = 0; count < 20; count += 1) {
      const path = join(place.folder, `.x.etcd-upkeep-${String(count).padStart(16, '0')}.part`);
      await writeFile(path, '');
      await utimes(path, 0, 0);
    }
    await Promise.all([
      place.store.removeLeftovers(HOUR_MS, anyName),
      place.store.removeLeftovers(HOUR_MS, anyName),
    ]);
    assert.deepEqual(await readdir(place.folder), []);
  });
});
