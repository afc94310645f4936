import assert from 'node:assert/strict';
import { cp, mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { type BackedUpCluster, startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { mountRefusing, WITH_FUSE } from '../../support/stores/mount-refusing.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { readKeys } from '../../support/etcd/read-keys.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runJson,
  runCommand,
} from '../../support/process/run-command.ts';
import { startJob } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitForTemporaryFile } from '../../support/stores/temporary-file.ts';
import { etcdutl } from '../../support/tools/tools.ts';
import { MIB } from '../../support/util/units.ts';

let backedUp: BackedUpCluster;
let name: string;
let out: Scratch;

before(async () => {
  backedUp = await startBackedUpCluster();
  out = await scratchFolder('out');
  await fill(backedUp.cluster, { keys: 100, valueBytes: 10_000, overwrites: 2, compressible: true });
  name = await backedUp.backUp();
});

after(async () => {
  await backedUp[Symbol.asyncDispose]();
  await out[Symbol.asyncDispose]();
});

/** A new folder below `out`. */
async function newFolder(named: string): Promise<string> {
  const path = join(out.path, named);
  await mkdir(path);
  return path;
}

describe('what fetch writes', () => {
  for (const compression of ['none', 'zstd']) {
    test(`fetch writes the same file as etcdctl snapshot save (${compression})`, async () => {
      const folder = await newFolder(compression);
      await backedUp.backUp({ BACKUP_COMPRESSION: compression });
      const [ours, theirs] = [join(folder, 'ours.db'), join(folder, 'theirs.db')];
      const fetched = await runJson(['fetch', 'latest', ours], backedUp.env);
      await backedUp.cluster.etcdctl('snapshot', 'save', theirs);
      assert.equal((await stat(ours)).mode & 0o7777, 0o600);
      assert.equal((await stat(ours)).size % 512, 32);
      assert.equal((await stat(ours)).size, fetched.manifest.raw.size + 32);

      const told = JSON.parse(
        await runProgram(await etcdutl(), ['snapshot', 'status', ours, '-w', 'json'], { env: plainEnv() }),
      );
      assert.ok(told.revision >= fetched.manifest.revision);
      assert.ok(told.totalSize > 0 && told.totalKey > 0);
      const [expected, found] = await Promise.all([theirs, ours].map(contentOf));
      assert.deepEqual(found, expected);
      assert.deepEqual((await readdir(folder)).toSorted(), ['ours.db', 'theirs.db']);
    });
  }

  test('fetch prints a table with the file and the facts of the backup', async () => {
    const file = join(await newFolder('table'), 'snapshot.db');
    const { stdout, stderr } = assertCommandEnded(await runCommand(['fetch', name, file], backedUp.env), 0);
    assert.match(stdout, new RegExp(`^FILE +${file}$`, 'm'));
    assert.match(stdout, new RegExp(`^BACKUP +.*/prod/${name}$`, 'm'));
    assert.match(stdout, /^REVISION +\d+, \d+ keys$/m);
    assert.equal(stderr, '');
  });

  test('fetch --receipt records the start time and the manifest', async () => {
    const folder = await newFolder('receipt');
    const [file, receipt] = [join(folder, 'snapshot.db'), join(folder, 'receipt.json')];
    const began = Date.now();
    const printed = await runJson(['fetch', name, file, '--receipt', receipt], backedUp.env);
    const written = JSON.parse(await readFile(receipt, 'utf8'));
    assert.deepEqual(written, printed);
    const manifest = JSON.parse(await readFile(join(backedUp.folder, `${name}.json`), 'utf8'));
    assert.deepEqual(written.manifest, manifest);
    assert.equal(written.file, file);
    assert.ok(Date.parse(written.startedAt) >= began && Date.parse(written.finishedAt) <= Date.now());
    assert.equal((await stat(receipt)).mode & 0o7777, 0o600);
  });

  test('fetch resolves a relative path against the working directory', async () => {
    const folder = await newFolder('relative');
    const main = join(process.cwd(), 'src/main.ts');
    await runProgram(process.execPath, [main, 'fetch', name, 'here.db'], {
      cwd: folder,
      env: plainEnv(backedUp.env),
    });
    assert.deepEqual(await readdir(folder), ['here.db']);
  });

  test('fetch reports the problems that the cluster had during the backup', async () => {
    const root = await newFolder('unwell');
    const folder = join(root, 'prod');
    await cp(backedUp.folder, folder, { recursive: true });
    const path = join(folder, `${name}.json`);
    const manifest = JSON.parse(await readFile(path, 'utf8'));
    await writeFile(path, JSON.stringify({ ...manifest, problems: ['the cluster has no leader'] }));
    const args = ['fetch', name, join(root, 'out.db')];
    const { stderr } = assertCommandEnded(await runCommand(args, { BACKUP_STORE: `file://${root}` }), 0);
    assert.match(stderr, /the cluster was unhealthy: the cluster has no leader/);
  });
});

describe('fetch writes nothing', () => {
  test('fetch refuses an existing file, link or directory, a missing directory, and standard output', async () => {
    const folder = await newFolder('taken');
    const file = join(folder, 'taken.db');
    await writeFile(file, 'precious');
    await assertCommandRefused(['fetch', name, file], backedUp.env, 2, /taken\.db already exists/);
    await assertCommandRefused(['fetch', name, folder], backedUp.env, 2, /exists/);
    await assertCommandRefused(
      ['fetch', name, join(folder, 'no/x.db')],
      backedUp.env,
      2,
      /no is not a directory/,
    );
    await assertCommandRefused(['fetch', name, '-'], backedUp.env, 2, /cannot write to standard output/);
    const args = ['fetch', name, join(folder, 'new.db'), '--receipt', file];
    await assertCommandRefused(args, backedUp.env, 2, /taken\.db already exists/);
    assert.deepEqual(await readdir(folder), ['taken.db']);
    assert.equal(await readFile(file, 'utf8'), 'precious');
  });

  test('fetch writes nothing if there is not enough space', async () => {
    await using mount = await mountTmpfs(join(out.path, 'small'), 'size=64k');
    const file = join(mount.path, 'snapshot.db');
    await assertCommandRefused(
      ['fetch', name, file],
      backedUp.env,
      4,
      /not enough space in \S+small: .* free, .* needed/,
    );
    assert.deepEqual(await readdir(mount.path), []);
  });

  test('fetch removes what it wrote if the file cannot be published', WITH_FUSE, async () => {
    const [folder, share] = [await newFolder('unnamed'), join(out.path, 'share')];
    await using _ = await mountRefusing(folder, share, { link: 'ENOSPC', rename: 'ENOSPC' });
    const words =
      /could not write .*share\/snapshot\.db: ENOSPC.*; no partial file remains\. Free space there/;
    await assertCommandRefused(['fetch', name, join(share, 'snapshot.db')], backedUp.env, 4, words);
    assert.deepEqual(await readdir(folder), []);
  });

  test('fetch leaves neither snapshot nor receipt if the receipt cannot be written', async () => {
    const folder = await newFolder('neither');
    await using mount = await mountTmpfs(join(out.path, 'receipt-full'), 'size=64m,nr_inodes=1');
    const args = ['fetch', name, join(folder, 'snapshot.db'), '--receipt', join(mount.path, 'receipt.json')];
    await assertCommandRefused(args, backedUp.env, 4, /could not write .*receipt\.json/);
    assert.deepEqual([...(await readdir(folder)), ...(await readdir(mount.path))], []);
  });

  test('fetch writes nothing on a read-only file system', async () => {
    await using mount = await mountTmpfs(join(out.path, 'read-only'), 'size=64m');
    await mount.remount('ro');
    await assertCommandRefused(
      ['fetch', name, join(mount.path, 'x.db')],
      backedUp.env,
      4,
      /could not write .*read-only/,
    );
  });
});

test('an interrupted fetch leaves no file', async () => {
  await using large = await startBackedUpCluster();
  await fill(large.cluster, { keys: 3200, valueBytes: 65_536 });
  await large.backUp();
  for (const [signal, code] of [
    ['SIGTERM', 143],
    ['SIGINT', 130],
  ] as const) {
    const folder = await newFolder(signal);
    const args = ['fetch', 'latest', join(folder, 'snapshot.db'), '--receipt', join(folder, 'receipt.json')];
    await using job = await startJob(large.env, { args });
    await waitForTemporaryFile(folder, MIB);
    job.kill(signal);
    const { stdout, stderr } = assertCommandEnded(await job.finished, code);
    assert.equal(stdout, '');
    assert.equal(stderr, `etcd-upkeep: ended by ${signal}\n`);
    assert.deepEqual(await readdir(folder), []);
  }
});

test('a store that is mounted read-only is enough for list, verify and fetch', async () => {
  await using mount = await mountTmpfs(join(out.path, 'mounted'), 'size=64m');
  await cp(backedUp.folder, join(mount.path, 'prod'), { recursive: true });
  await mount.remount('ro');
  const env = { BACKUP_STORE: `file://${mount.path}` };
  assertCommandEnded(await runCommand(['list'], env), 0);
  assertCommandEnded(await runCommand(['verify', 'all'], env), 0);
  assertCommandEnded(
    await runCommand(['fetch', 'latest', join(await newFolder('from-read-only'), 'x.db')], env),
    0,
  );
});

async function contentOf(file: string): Promise<unknown> {
  await using restored = await restoreSnapshot(file);
  return await readKeys(restored, '/registry/'); // before it is gone
}
