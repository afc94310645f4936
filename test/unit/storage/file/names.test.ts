import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, rename, rm, symlink, truncate, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { collect, isBackupFailure, openFileStore, NAME } from '../../../support/stores/file-store.ts';
import { createPreparedStore } from '../../../support/stores/scratch-store.ts';
import { runProgram } from '../../../support/process/run-program.ts';
import { HOUR_MS } from '../../../support/util/units.ts';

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
    await assert.rejects(place.store.readText(NAME), isBackupFailure(/it is a symbolic link/));
    await assert.rejects(
      place.store.remove(NAME),
      isBackupFailure(/was not removed: it is not a regular file/),
    );
    assert.equal(await readFile(target, 'utf8'), 'of another');
    assert.deepEqual(await readdir(place.folder), [NAME]);
  });

  test('a file store refuses a directory or a pipe in place of a file, and does not hang', async () => {
    await using place = await createPreparedStore();
    await mkdir(join(place.folder, 'folder'));
    await runProgram('mkfifo', [join(place.folder, 'pipe')]);
    for (const name of ['folder', 'pipe']) {
      await assert.rejects(place.store.readText(name), isBackupFailure(/is not a regular file/));
      await assert.rejects(place.store.remove(name), isBackupFailure(/is not a regular file/));
    }
  });

  test('a file store does not read a file that is too large for a manifest', async () => {
    await using place = await createPreparedStore();
    await place.store.writeText('large', '');
    await truncate(join(place.folder, 'large'), 2 ** 20);
    assert.equal((await place.store.readText('large'))?.length, 2 ** 20);
    await truncate(join(place.folder, 'large'), 2 ** 20 + 1);
    await assert.rejects(place.store.readText('large'), isBackupFailure(/too large for a manifest/));
  });

  test('a file store treats special characters in names literally', async () => {
    const odd = [
      'with blank',
      '100%25',
      'ünïcödé 名前 😀',
      '*?[a]',
      '$(id);`id`',
      '-rf',
      'line\nfeed',
      '"\'\\',
      '..a',
    ];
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
    const refused = isBackupFailure(/\/prod is a symbolic link/, /Remove the link/);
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
    await assert.rejects(place.store.prepare(), isBackupFailure(/is a symbolic link/));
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
async function killedRun(directory: string): Promise<void> {
  const file = new URL('../../../../src/storage/file/store.ts', import.meta.url).href;
  const script = `
    const { FileStore } = await import(${JSON.stringify(file)});
    const { signal } = new AbortController();
    const store = new FileStore({ directory: ${JSON.stringify(directory)}, cluster: 'prod', signal });
    const pending = await store.create('${NAME}');
    await pending.write(Buffer.from('half'));
    process.kill(process.pid, 'SIGKILL');`;
  await assert.rejects(runProgram(process.execPath, ['--input-type=module', '-e', script]), /SIGKILL/);
}

const storeAt = (directory: string, offsetMs: number) =>
  openFileStore({ directory, cluster: 'prod', now: () => Date.now() + offsetMs });

describe('temporary files of dead runs', () => {
  test('temporary files of killed runs are not listed, and are removed once they are old enough', async () => {
    await using place = await createPreparedStore();
    await killedRun(place.directory);
    const [leftover = ''] = await readdir(place.folder);
    assert.match(leftover, /^\.20260305T021500Z-4711\.db\.zst\.etcd-upkeep-[0-9a-f]{16}\.part$/);
    assert.deepEqual(await place.store.list(), []);
    assert.deepEqual(await place.store.removeLeftovers(HOUR_MS, anyName), []);
    assert.deepEqual(
      await storeAt(place.directory, -24 * HOUR_MS).removeLeftovers(HOUR_MS, anyName),
      [],
      'a clock that is behind',
    );
    assert.deepEqual(await readdir(place.folder), [leftover]);
    assert.deepEqual(await storeAt(place.directory, 2 * HOUR_MS).removeLeftovers(HOUR_MS, anyName), [
      leftover,
    ]);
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
    assert.deepEqual(await storeAt(place.directory, 2 * HOUR_MS).removeLeftovers(HOUR_MS, anyName), []);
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
