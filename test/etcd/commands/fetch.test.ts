import assert from 'node:assert/strict';
import { cp, mkdir, readdir, readFile, stat, writeFile, mkdtemp } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { after, test } from 'node:test';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { mountRefusing, WITH_FUSE } from '../../support/stores/mount-refusing.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { readKeys } from '../../support/etcd/read-keys.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import { assertCommandEnded, runJson, getPrintedCode } from '../../support/process/run-command.ts';
import { startJob, getJobScript } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitForTemporaryFile } from '../../support/stores/temporary-file.ts';
import { MIB } from '../../support/util/units.ts';
import { createAgeKey, readAgeIdentity } from '../../support/backups/age.ts';
import { buildManifest, deriveNameFields } from '../../support/backups/sample-manifest.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { createStore, pluck, refuse, run } from './helpers.ts';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const backedUp = stack.use(await startBackedUpCluster());
const { env } = backedUp;
const out = stack.use(await scratchFolder('out'));
const key = await createAgeKey(out.path, 'key');
await fill(backedUp.cluster, { keys: 100, valueBytes: 10_000, overwrites: 2, compressible: true });
const plain = await backedUp.backUp({ BACKUP_COMPRESSION: 'none' });
const encrypted = await backedUp.backUp({ BACKUP_AGE_RECIPIENTS: key.recipient });
const name = await backedUp.backUp();

const withKey = (file = key.file) => ({ ...env, BACKUP_AGE_IDENTITY_FILE: file });

const newFolder = (): Promise<string> => mkdtemp(join(out.path, 'folder-'));

test('fetch writes a snapshot that etcdutl restores, from a backup in any format', async () => {
  const expected = await readKeys(backedUp.cluster, '/registry/');
  for (const backup of [plain, encrypted, name]) {
    const folder = await newFolder();
    const file = join(folder, 'snapshot.db');
    const { manifest } = await runJson(['fetch', backup, file], withKey());
    const { mode, size } = await stat(file);
    assert.deepEqual([mode & 0o7777, size % 512, size], [0o600, 32, manifest.raw.size + 32]);
    assert.deepEqual(await readdir(folder), ['snapshot.db']);
    await using restored = await restoreSnapshot(file);
    assert.ok((await restored.member(0).status()).revision >= manifest.revision);
    assert.deepEqual(await readKeys(restored, '/registry/'), expected);
  }
});

test('fetch resolves a relative path against the working directory, and prints a table', async () => {
  const cwd = await newFolder();
  const args = [resolve(getJobScript()), 'fetch', name, 'here.db'];
  const stdout = await runProgram(process.execPath, args, { cwd, env: plainEnv(env) });
  assert.deepEqual(await readdir(cwd), ['here.db']);
  assert.match(stdout, new RegExp(`^FILE +${cwd}/here.db\n(.*\n)*BACKUP +.*/prod/${name}$`, 'm'));
  assert.match(stdout, /^REVISION +\d+\D+\d+/m);
});

test('fetch --receipt records the start time and the manifest', async () => {
  const folder = await newFolder();
  const [file, receipt] = [join(folder, 'snapshot.db'), join(folder, 'receipt.json')];
  const began = Date.now();
  const { stdout, stderr } = await run(['fetch', name, file, '--receipt', receipt, '-o', 'json'], env);
  const written = JSON.parse(await readFile(receipt, 'utf8'));
  assert.deepEqual([written, written.file, stderr], [JSON.parse(stdout), file, '']);
  assert.deepEqual(
    written.manifest,
    JSON.parse(await readFile(join(backedUp.folder, `${name}.json`), 'utf8')),
  );
  assert.ok(Date.parse(written.startedAt) >= began && Date.parse(written.finishedAt) <= Date.now());
  assert.equal((await stat(receipt)).mode & 0o7777, 0o600);
});

test('fetch reports the problems that the cluster had during the backup', async () => {
  await using store = await createStore(backedUp.folder);
  const path = join(store.folder, `${name}.json`);
  const manifest = JSON.parse(await readFile(path, 'utf8'));
  await writeFile(path, JSON.stringify({ ...manifest, problems: ['a recorded problem'] }));
  assertMentions(
    (await run(['fetch', name, join(store.path, 'out.db')], store.env)).stderr,
    'a recorded problem',
  );
});

test('fetch refuses an existing file or directory, a missing directory, and standard output', async () => {
  const folder = await newFolder();
  const file = join(folder, 'taken.db');
  await writeFile(file, 'precious');
  for (const path of [file, folder]) await refuse(['fetch', name, path], env, 2, 'file-unusable', path);
  await refuse(['fetch', name, join(folder, 'no/x.db')], env, 2, 'file-unusable', join(folder, 'no'));
  await refuse(['fetch', name, '-'], env, 2, 'argument-invalid');
  await refuse(['fetch', name, join(folder, 'new.db'), '--receipt', file], env, 2, 'file-unusable', file);
  assert.deepEqual(await readdir(folder), ['taken.db']);
  assert.equal(await readFile(file, 'utf8'), 'precious');
});

test('fetch writes nothing on a file system that is too small or read-only', async (t) => {
  await using mount = await mountTmpfs(join(out.path, 'small'), 'size=64k');
  const args = ['fetch', name, join(mount.path, 'snapshot.db')];
  t.assert.snapshot(await refuse(args, env, 4, 'disk-full', mount.path));
  assert.deepEqual(await readdir(mount.path), []);
  await mount.remount('ro,size=64m');
  await refuse(args, env, 4, 'file-unusable', mount.path);
});

test('fetch removes what it wrote if the file cannot be published', WITH_FUSE, async () => {
  const [folder, share] = [await newFolder(), join(out.path, 'share')];
  await using _ = await mountRefusing(folder, share, { link: 'ENOSPC', rename: 'ENOSPC' });
  await refuse(
    ['fetch', name, join(share, 'snapshot.db')],
    env,
    4,
    'disk-full',
    'share/snapshot.db',
    'ENOSPC',
  );
  assert.deepEqual(await readdir(folder), []);
});

test('fetch leaves neither snapshot nor receipt if the receipt cannot be written', async () => {
  const folder = await newFolder();
  await using mount = await mountTmpfs(join(out.path, 'receipt-full'), 'size=64m,nr_inodes=1');
  const args = ['fetch', name, join(folder, 'snapshot.db'), '--receipt', join(mount.path, 'receipt.json')];
  await refuse(args, env, 4, 'disk-full', 'receipt.json');
  assert.deepEqual([...(await readdir(folder)), ...(await readdir(mount.path))], []);
});

test('a store that is mounted read-only is enough for list, verify and fetch, and list needs no key', async () => {
  await using mount = await mountTmpfs(join(out.path, 'mounted'), 'size=64m');
  await cp(backedUp.folder, join(mount.path, 'prod'), { recursive: true });
  await mount.remount('ro');
  const store = { BACKUP_STORE: mount.path };
  const { backups } = await runJson(['list'], { ...withKey(join(out.path, 'missing')), ...store });
  assert.partialDeepStrictEqual(backups, [{ name: encrypted, encrypted: true, complete: true }]);
  const verified = await runJson(['verify', 'all'], { ...withKey(), ...store });
  assert.deepEqual(pluck(verified.backups, 'whole'), [true, true, true]);
  await run(['fetch', 'latest', join(await newFolder(), 'x.db')], store);
});

test('a missing or wrong age identity is reported, and nothing is written', async (t) => {
  const folder = await newFolder();
  for (const given of [env, withKey((await createAgeKey(out.path, 'other')).file)]) {
    assertMentions(
      (await runJson(['verify', encrypted], given, 2)).backups[0].problem,
      key.recipient.slice(0, 32),
    );
    t.assert.snapshot(
      await refuse(['fetch', encrypted, join(folder, 'x.db')], given, 2, 'backup-key-missing'),
    );
  }
  assert.deepEqual(await readdir(folder), []);
});

test('an unusable identity file is a configuration error, and no secret is printed', async () => {
  const identity = await readAgeIdentity(key);
  const truncated = join(out.path, 'truncated');
  await writeFile(truncated, identity.slice(0, -1));
  for (const given of [join(out.path, 'missing'), truncated, identity]) {
    const result = await run(['verify'], withKey(given), 2);
    assert.equal(getPrintedCode(result), 'config-invalid');
    assert.ok(!result.stderr.includes(identity.slice(20, 40)), 'the key is in the message');
  }
});

/** A store whose only backup decompresses to 1 GiB, mostly zeros, and whose manifest claims `rawBytes`. */
async function createBombStore(rawBytes: number) {
  // A zstd frame (RFC 8878) with blocks of 128 KiB. The first has the start of a database, and the others repeat one byte.
  const start = (await readFile(join(backedUp.folder, plain))).toString('hex', 0, 128 * 1024);
  const bomb = Buffer.from(`28b52ffd0038000010${start}${'02001000'.repeat(8190)}03001000`, 'hex');
  const [raw, stored] = [rawBytes, bomb.length].map((size) => ({ size, sha256: 'a'.repeat(64) }));
  const manifest = { ...buildManifest(deriveNameFields(name)), raw, stored };
  const store = await createStore();
  await mkdir(store.folder);
  await writeFile(join(store.folder, name), bomb);
  await writeFile(join(store.folder, `${name}.json`), JSON.stringify(manifest));
  return store;
}

test('a decompression bomb neither fills the disk nor leaves a file', async () => {
  await using mount = await mountTmpfs(join(out.path, 'bomb'), 'size=64m');
  const args = ['fetch', name, join(mount.path, 'snapshot.db')];
  await using small = await createBombStore(20_480);
  await refuse(args, small.env, 4, 'backup-damaged', '20512');
  assertMentions((await runJson(['verify', 'all'], small.env, 4)).backups[0].problem, 20_512);
  await using huge = await createBombStore(Number.MAX_SAFE_INTEGER);
  await refuse(args, huge.env, 4, 'disk-full');
  assert.deepEqual(await readdir(mount.path), []);
});

test('an interrupted fetch leaves no file', async () => {
  await using store = await createBombStore(1024 * MIB);
  for (const [signal, code] of [
    ['SIGTERM', 143],
    ['SIGINT', 130],
  ] as const) {
    const folder = await newFolder();
    const args = ['fetch', 'latest', join(folder, 'snapshot.db'), '--receipt', join(folder, 'receipt.json')];
    await using job = await startJob(store.env, { args });
    await waitForTemporaryFile(folder, MIB);
    job.kill(signal);
    const result = assertCommandEnded(await job.finished, code);
    assert.deepEqual([result.stdout, getPrintedCode(result), await readdir(folder)], ['', 'interrupted', []]);
  }
});
