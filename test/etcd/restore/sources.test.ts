import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { copyFile, cp, mkdir, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { Failure } from '../../../src/errors.ts';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { listRestorableBackups } from '../../../src/restore/backups.ts';
import { findSnapshot } from '../../../src/restore/source.ts';
import { storeSnapshot } from '../../../src/restore/store-snapshot.ts';
import { createAgeKey, encryptWithAge } from '../../support/backups/age.ts';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { installMissing } from '../../support/tools/debian.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { assertCommandEnded, runCommand } from '../../support/process/run-command.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { flipBit } from '../../support/util/chunks.ts';
import { createContext } from './command-context.ts';
import { runRestore } from './run-restore.ts';
import { runPrintedCommand } from './printed-command.ts';

const { signal } = new AbortController();
let counter = 0;
const newPath = (): string => join(out.path, `file-${(counter += 1)}`);

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
await installMissing('this test', { zip: '/usr/bin/zip' });
const backedUp = stack.use(await startBackedUpCluster());
const out = stack.use(await scratchFolder('restore'));
const key = await createAgeKey(out.path, 'key');
await fill(backedUp.cluster, { keys: 50, valueBytes: 10_000, overwrites: 2, compressible: true });
await backedUp.cluster.etcdctl('put', 'kept', 'value');
const plain = await backedUp.backUp();
await backedUp.cluster.etcdctl('put', 'later', 'value');
const encrypted = await backedUp.backUp({ BACKUP_AGE_RECIPIENTS: key.recipient });
const saved = join(out.path, 'saved.db');
await backedUp.cluster.etcdctl('snapshot', 'save', saved);
const live = join(backedUp.cluster.member(0).dataDir, 'member/snap/db');

async function save(bytes: Uint8Array | string): Promise<string> {
  const path = newPath();
  await writeFile(path, bytes);
  return path;
}

async function zip(...args: string[]): Promise<string> {
  const path = `${newPath()}.zip`;
  await runProgram('zip', ['--quiet', '--junk-paths', path, ...args]);
  return path;
}

/** Fetches a file, and asserts that the result has the announced size and etcd's checksum, and that the input is unchanged. */
async function fetchFile(path: string, env: Record<string, string> = {}) {
  const input = await readFile(path);
  const context = createContext(env);
  const snapshot = await findSnapshot({ which: path }, context);
  const bytes = await readFile(await snapshot.fetch(newPath(), signal));
  assert.equal(bytes.length, snapshot.bytes);
  assert.deepEqual(createHash('sha256').update(bytes.subarray(0, -32)).digest(), bytes.subarray(-32));
  assert.ok(input.equals(await readFile(path)));
  return { bytes, notes: context.notes };
}

const changeByte = (bytes: Buffer, offset: number): Buffer => flipBit(bytes, 8 * offset);

describe('restore FILE', () => {
  test('restore FILE unpacks gzip, zip, zstd and age, whatever the file is called', async () => {
    const original = await readFile(saved);
    const zstd = await save(zstdCompressSync(original));
    const gzip = await save(gzipSync(original));
    // `-fd` writes a data descriptor, as k3s does. `-fz` writes zip64 records.
    const zips = [await zip(saved), await zip('-fd', saved), await zip('-fz', saved), await zip('-0', saved)];
    const ages = [await encryptWithAge(saved, key), await encryptWithAge(gzip, key)];
    for (const path of [saved, gzip, zstd, ...zips, ...ages]) {
      const { bytes, notes } = await fetchFile(path, { BACKUP_AGE_IDENTITY_FILE: key.file });
      assert.ok(bytes.equals(original) && notes.length === 1, path);
    }
  });

  test('restore FILE takes a backup that was copied out of its store, with or without the manifest', async () => {
    for (const name of [plain, encrypted]) {
      await copyFile(join(backedUp.folder, name), join(out.path, name));
      await fetchFile(join(out.path, name), { BACKUP_AGE_IDENTITY_FILE: key.file });
    }
    await copyFile(join(backedUp.folder, `${plain}.json`), join(out.path, `${plain}.json`));
    await fetchFile(join(out.path, plain));
  });

  for (const version of ['3.4', '3.6'] as const)
    test(`restore FILE takes a copy of member/snap/db of etcd ${version}`, async () => {
      await using cluster = await startCluster({ version });
      await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 2 });
      await cluster.etcdctl('put', 'kept', 'last');
      await cluster.members[0]?.stop();
      const database = join(cluster.members[0]?.dataDir ?? '', 'member/snap/db');
      await truncate(database, 2 ** 24); // etcd preallocates like this, except with --unsafe-no-fsync
      const { bytes } = await fetchFile(database);
      assert.ok(bytes.length < (await stat(database)).size, 'the preallocated space is dropped');
      const packed = await save(gzipSync(await readFile(database)));
      const { stdout } = assertCommandEnded(await runRestore(out.path, [packed, '--into', newPath()], {}), 0);
      await using etcd = await runPrintedCommand(stdout, out.path, version);
      assert.match(await etcd.etcdctl('get', 'kept', '--print-value-only'), /^last$/m);
    });

  test('restore FILE uses the intact meta page of a database, and says which checks were impossible', async (t) => {
    for (const page of [0, 1])
      t.assert.snapshot(
        (await fetchFile(await save(changeByte(await readFile(live), page * 4096 + 40)))).notes,
      );
  });

  test('restore FILE refuses a database that etcd writes to meanwhile', async () => {
    const snapshot = await findSnapshot({ which: live }, createContext());
    await backedUp.cluster.etcdctl('put', 'meanwhile', 'value');
    await backedUp.cluster.etcdctl('snapshot', 'save', newPath()); // makes etcd commit
    await assert.rejects(snapshot.fetch(newPath(), signal), { errorCode: 'file-unusable' });
  });

  test('restore FILE refuses everything else with the reason, and leaves no file', async (t) => {
    const original = await readFile(saved);
    const tar = newPath();
    await runProgram('tar', ['--create', '--gzip', '--file', tar, '--directory', out.path, 'saved.db']);
    const backup = await readFile(join(backedUp.folder, plain));
    const ciphertext = await readFile(join(backedUp.folder, encrypted));
    const identity = { BACKUP_AGE_IDENTITY_FILE: key.file };
    const other = { BACKUP_AGE_IDENTITY_FILE: (await createAgeKey(out.path, 'other')).file };
    const stored = await readFile(await zip('-0', live));
    const cases: Record<string, [string, Record<string, string>?]> = {
      empty: [await save('')],
      text: [await save('apiVersion: v1\n'.repeat(1000))],
      'text in gzip': [await save(gzipSync('text'))],
      directory: [out.path],
      tar: [tar],
      'cut in a meta page': [await save(original.subarray(0, 5000))],
      'cut after a page': [await save(original.subarray(0, 40_960))],
      'cut in the checksum': [await save(original.subarray(0, -1))],
      'changed data': [await save(changeByte(original, 100_000))],
      'changed meta page': [await save(changeByte(original, 4096 + 40))],
      'changed padding': [await save(changeByte(original, 3000))],
      zeros: [await save(Buffer.concat([original.subarray(0, 8192), Buffer.alloc(original.length - 32)]))],
      'cut gzip': [await save(gzipSync(original).subarray(0, -100))],
      'cut zstd': [await save(backup.subarray(0, -100))],
      'cut zip': [await save((await readFile(await zip(saved))).subarray(0, -30))],
      'changed zip': [await save(changeByte(stored, stored.length - 1000))],
      'zip of two files': [await zip(saved, key.file)],
      'zip with a password': [await zip('--password', 'secret', saved)],
      'no identity': [await save(ciphertext)],
      'another identity': [await save(ciphertext), other],
      'cut age': [await save(ciphertext.subarray(0, -100)), identity],
    };
    const refusals: Record<string, string> = {};
    for (const [title, [path, env]] of Object.entries(cases)) {
      const target = newPath();
      const fetching = async () =>
        (await findSnapshot({ which: path }, createContext(env))).fetch(target, signal);
      const error: unknown = await fetching().catch((thrown: unknown) => thrown);
      assert.ok(error instanceof Failure, title);
      await assert.rejects(stat(target), { code: 'ENOENT' });
      // Where a compressed stream ends decides which check notices the cut.
      const message = title === 'cut zstd' ? '' : error.message.replaceAll(path, 'FILE');
      refusals[title] = `${error.errorCode}: ${message.replaceAll(/\b([\da-f]{8,}|\d+)\b/g, 'N')}`;
    }
    t.assert.snapshot(refusals);
  });

  test('restore FILE compares the unpacked size with the free space before it writes', async () => {
    await using disk = await mountTmpfs(newPath(), 'size=512k');
    const snapshot = await findSnapshot(
      { which: await save(gzipSync(await readFile(saved))) },
      createContext(),
    );
    await assert.rejects(snapshot.fetch(join(disk.path, 'snapshot.db'), signal), { errorCode: 'disk-full' });
  });
});

/** Copies the named backups into a new store. */
async function createStore(...names: string[]): Promise<string> {
  const root = newPath();
  await mkdir(join(root, 'prod'), { recursive: true });
  for (const file of names.flatMap((name) => [name, `${name}.json`]))
    await cp(join(backedUp.folder, file), join(root, 'prod', file));
  return root;
}

const readManifest = async (root: string, name: string) =>
  JSON.parse(await readFile(join(root, 'prod', `${name}.json`), 'utf8'));

describe('the backups of two stores', () => {
  test('backups of two stores are listed once each, and one that only the second store has is found by its name', async () => {
    const env = {
      BACKUP_STORE: await createStore(plain),
      BACKUP_COPY_STORE: await createStore(plain, encrypted),
    };
    const listed = await listRestorableBackups(createContext(env));
    assert.deepEqual(
      listed.map(({ name, store }) => `${name} ${store}`),
      [`${encrypted} copy`, `${plain} both`],
    );
    const snapshot = await findSnapshot(
      { which: encrypted },
      createContext({ ...env, BACKUP_AGE_IDENTITY_FILE: key.file }),
    );
    assert.equal((await stat(await snapshot.fetch(newPath(), signal))).size, listed[0]?.bytes);
  });

  test('backups of two stores are listed as long as one store can be read', async () => {
    const context = createContext({ BACKUP_STORE: saved, BACKUP_COPY_STORE: await createStore(plain) });
    assert.equal((await listRestorableBackups(context))[0]?.store, 'copy');
    assert.ok(context.notes.join().includes(saved));
    await assert.rejects(listRestorableBackups(createContext({ BACKUP_STORE: saved })), { name: 'Failure' });
  });
});

async function storeRecovered(env: Record<string, string>): Promise<string> {
  const { cluster, member, etcdVersion } = await readManifest(backedUp.root, plain);
  const source = { clusterId: cluster.id, member, etcdVersion, raftTerm: 2, raftAppliedIndex: 100 };
  return storeSnapshot(saved, source, createContext(env));
}

describe('a snapshot that was recovered from a member', () => {
  test('a recovered snapshot becomes the latest backup, which list, verify and restore accept', async () => {
    const env = { BACKUP_STORE: await createStore(plain) };
    const name = await storeRecovered({ ...env, BACKUP_FILES: key.file });
    const { keys, problems, files } = await readManifest(env.BACKUP_STORE, name);
    assert.deepEqual([keys, problems.length, files], [52, 1, undefined]);
    assert.ok(assertCommandEnded(await runCommand(['list'], env), 0).stdout.includes(name));
    assertCommandEnded(await runCommand(['verify', name], env), 0);
    const { stdout } = assertCommandEnded(
      await runRestore(out.path, ['latest', '--into', newPath()], env),
      0,
    );
    assert.ok(stdout.includes(name));
    assert.equal((await readdir(join(env.BACKUP_STORE, 'prod'))).length, 4);
  });

  test('a recovered snapshot and its files are encrypted for the recipients of the newest backup if none are configured', async () => {
    const env = { BACKUP_STORE: await createStore(encrypted), BACKUP_COMPRESSION: 'none' };
    const name = await storeRecovered({ ...env, BACKUP_FILES: key.file });
    assert.match(name, /\.db\.age$/);
    assert.deepEqual((await readManifest(env.BACKUP_STORE, name)).files?.paths, [key.file]);
    assertCommandEnded(await runCommand(['verify', name], { ...env, BACKUP_AGE_IDENTITY_FILE: key.file }), 0);
    await writeFile(join(env.BACKUP_STORE, 'prod', `${name}.json`), '{}');
    await rm(join(env.BACKUP_STORE, 'prod', encrypted));
    await assert.rejects(storeRecovered(env), {
      errorCode: 'config-invalid',
      message: /BACKUP_AGE_RECIPIENTS/,
    });
  });

  test('a recovered snapshot goes to the second store if the first is missing, unreadable or full', async () => {
    await using full = await mountTmpfs(newPath(), 'size=512k');
    await cp(await createStore(plain), full.path, { recursive: true });
    for (const first of [newPath(), saved, full.path]) {
      const copy = await createStore(plain);
      const name = await storeRecovered({ BACKUP_STORE: first, BACKUP_COPY_STORE: copy });
      assert.equal((await readManifest(copy, name)).name, name);
    }
    await assert.rejects(storeRecovered({ BACKUP_STORE: saved }), { name: 'Failure' });
  });
});
