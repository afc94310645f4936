import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, stat, statfs, symlink, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, beforeEach, describe, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { mountTmpfs } from '../support/stores/mount-tmpfs.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { type Job, runJob, startJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { listFiles, readSingleBackup } from '../support/backups/stored-backup.ts';
import { startTcpProxy, type TcpProxy } from '../support/proxies/tcp-proxy.ts';
import { waitForTemporaryFile } from '../support/stores/temporary-file.ts';
import { LOW_THRESHOLDS } from '../support/run/settings.ts';
import { MIB } from '../support/util/units.ts';

/** Sizes in messages have one decimal. */
const ROUNDING = 0.05 * MIB;

const BACKUP_ONLY = { COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false', BACKUP_COMPRESSION: 'none' };

describe('the store', () => {
  let proxy: TcpProxy;
  let cluster: Cluster;
  let dbSize: number;

  before(async () => {
    cluster = await startCluster({
      advertise: async ({ clientUrl }) => {
        proxy = await startTcpProxy(clientUrl);
        return proxy.url;
      },
    });
    await fill(cluster, { keys: 100, valueBytes: 16_384, overwrites: 4 });
    dbSize = await waitForStableSize(cluster);
  });

  beforeEach(() => proxy.reset());

  after(async () => {
    await cluster[Symbol.asyncDispose]();
    await proxy[Symbol.asyncDispose]();
  });

  /** Runs the job on a store that fails: exit 4, and the store and the cluster are unchanged. */
  async function refused(
    root: string,
    env: Record<string, string> = {},
    during: (job: Job) => Promise<void> = async () => {},
  ): Promise<string> {
    const traces = await captureState(cluster);
    const files = await listFiles(root);
    await using job = await startJob({
      ...cluster.env,
      ...LOW_THRESHOLDS,
      CLUSTER_NAME: 'prod',
      BACKUP_STORE: pathToFileURL(root).href,
      ...env,
    });
    await during(job);
    const report = assertRunEnded(await job.finished, 4, 'failed');
    assertSteps(report, { backup: 'failed', prune: 'skipped', compact: 'skipped', defragment: 'skipped' });
    assert.match(report.steps.backup.reason, /nothing was changed/i);
    assert.deepEqual(await listFiles(root), files);
    await assertUntouched(cluster, traces, { locked: true });
    return report.steps.backup.reason;
  }

  test('a read-only store is refused, and the error says what to do', async () => {
    await using scratch = await scratchFolder('store');
    await using mount = await mountTmpfs(join(scratch.path, 'disk'), 'size=64m');
    await mount.remount('ro');
    assert.match(
      await refused(mount.path),
      /prod.*the file system is read-only.*Mount the volume of the store read-write/,
    );
  });

  test('the store must have room for the announced size plus 15 % before anything is written', async () => {
    await using scratch = await scratchFolder('store');
    await using mount = await mountTmpfs(join(scratch.path, 'disk'), `size=${Math.round(dbSize * 1.1)}`);
    const reason = await refused(mount.path, { BACKUP_COMPRESSION: 'none' });
    const [free = 0, needed = 0] = [...reason.matchAll(/([\d.]+) MiB/g)].map(([, mib]) => Number(mib) * MIB);
    assert.ok(free > dbSize && free <= dbSize * 1.1 + ROUNDING, reason);
    assert.ok(needed >= dbSize * 1.15 - ROUNDING && needed < dbSize * 1.2, reason);
    assert.match(reason, /keep fewer backups/);
    await mount.remount(`size=${Math.round(dbSize * 1.2)}`);
    const env = { ...cluster.env, ...BACKUP_ONLY, BACKUP_STORE: `file://${mount.path}` };
    assertRunEnded(await runJob(env), 0, 'nothing-needed');
  });

  for (const compression of ['none', 'zstd']) {
    test(`a store that fills up during the write gets all its space back (${compression})`, async () => {
      await using scratch = await scratchFolder('store');
      await using mount = await mountTmpfs(join(scratch.path, 'disk'), `size=${Math.round(dbSize * 1.3)}`);
      proxy.throttle(4 * MIB);
      const filler = join(mount.path, 'somebody-elses');
      await writeFile(filler, '');
      const reason = await refused(mount.path, { BACKUP_COMPRESSION: compression }, async () => {
        await waitForTemporaryFile(mount.path, MIB);
        await fillDisk(filler);
      });
      assert.match(reason, /could not write .*no space .*left.*Free up space, enlarge the volume/);
      const { blocks, bfree, bsize } = await statfs(mount.path);
      assert.equal(
        (blocks - bfree) * bsize,
        (await stat(filler)).blocks * 512,
        'only the filler takes space',
      );
    });
  }

  test('a store that fills up at the manifest keeps neither the backup nor the manifest', async () => {
    await using scratch = await scratchFolder('store');
    await using mount = await mountTmpfs(join(scratch.path, 'disk'), 'size=256m');
    proxy.throttle(4 * MIB);
    const reason = await refused(mount.path, {}, async () => {
      await waitForTemporaryFile(mount.path, MIB);
      await mount.remount('nr_inodes=3'); // its root, the directory and the data file
    });
    assert.match(reason, /could not create .*\.db\.zst\.json.*no space or no inodes left/);
  });

  test('a store is refused if a file is in the place of its directory', async () => {
    await using scratch = await scratchFolder('store');
    await writeFile(join(scratch.path, 'prod'), 'a note');
    assert.match(await refused(scratch.path), /prod is a file, not a directory.*Move that file away/);
    assert.equal(await readFile(join(scratch.path, 'prod'), 'utf8'), 'a note');
    const below = pathToFileURL(join(scratch.path, 'prod')).href;
    assert.match(await refused(scratch.path, { BACKUP_STORE: below }), /is a file, not a directory/);
  });

  test('a cluster directory that is a symlink out of the store is refused, and nothing is written there', async () => {
    await using scratch = await scratchFolder('store');
    await using elsewhere = await scratchFolder('elsewhere');
    await symlink(elsewhere.path, join(scratch.path, 'prod'));
    assert.match(
      await refused(scratch.path),
      /prod is a symbolic link.*Remove the link, or set BACKUP_STORE/,
    );
    assert.deepEqual(await readdir(elsewhere.path), []);
  });

  test('the store itself may be a symlink, as mount points often are', async () => {
    await using scratch = await scratchFolder('store');
    await mkdir(join(scratch.path, 'real'));
    await symlink(join(scratch.path, 'real'), join(scratch.path, 'link'));
    const env = { ...cluster.env, ...BACKUP_ONLY, BACKUP_STORE: `file://${scratch.path}/link` };
    assertRunEnded(await runJob(env), 0, 'nothing-needed');
    await readSingleBackup(join(scratch.path, 'real'));
  });

  test('the store accepts a path with spaces, umlauts and percent signs, and unusual valid names', async () => {
    await using scratch = await scratchFolder('store');
    const root = join(scratch.path, 'nächtliche Sicherung #1 100%?', 'ein weiterer');
    const url = pathToFileURL(root).href;
    assert.match(url, /n%C3%A4chtliche%20Sicherung%20%231%20100%25%3F/);
    const name = `A.b_c-${'9'.repeat(57)}`;
    for (const written of [url, url.replaceAll('%20', ' ').replaceAll('%C3%A4', 'ä')]) {
      const env = { ...cluster.env, ...BACKUP_ONLY, BACKUP_STORE: written, CLUSTER_NAME: name };
      assertRunEnded(await runJob(env), 0, 'nothing-needed');
    }
    assert.deepEqual(await readdir(root), [name]);
    assert.equal((await listFiles(root)).length, 4);
  });

  for (const name of ['../elsewhere', '..', '.hidden', 'a/b', 'a b', '-x', 'ü', 'x'.repeat(64)]) {
    test(`the store is not accessed with CLUSTER_NAME ${JSON.stringify(name)}`, async () => {
      await using scratch = await scratchFolder('store');
      const root = join(scratch.path, 'root');
      const traces = await captureState(cluster);
      const env = { ...cluster.env, BACKUP_STORE: `file://${root}`, CLUSTER_NAME: name };
      const report = assertRunEnded(await runJob(env), 2, 'failed');
      assert.deepEqual(
        report.configuration?.map(({ variable }) => variable),
        ['CLUSTER_NAME'],
      );
      assert.deepEqual(await readdir(scratch.path), []);
      await assertUntouched(cluster, traces);
    });
  }

  test('a run deletes old temporary files of dead runs, and no other files', async () => {
    await using scratch = await scratchFolder('store');
    const folder = join(scratch.path, 'prod');
    const mark = '0123456789abcdef';
    const old = `.20200101T000000Z-5.db.zst.etcd-upkeep-${mark}.part`;
    const oldManifest = `.20200101T000000Z-5.db.zst.json.etcd-upkeep-${mark}.part`;
    const young = `.20200101T000000Z-6.db.etcd-upkeep-${mark}.part`;
    const foreign = [
      '.20200101T000000Z-5.db.zst.part',
      '20200101T000000Z-5.db.zst.etcd-upkeep-0123456789abcdef.part',
      `.x.etcd-upkeep-${mark.toUpperCase()}.part`,
      'snapshot.db.part',
      'notes.txt',
      'snapshot.db',
    ];
    await mkdir(folder);
    for (const name of [old, oldManifest, young, ...foreign]) await writeFile(join(folder, name), name);
    const hourAgo = new Date(Date.now() - 3_600_000);
    for (const name of [old, oldManifest, ...foreign]) await utimes(join(folder, name), hourAgo, hourAgo);
    const env = {
      ...cluster.env,
      ...BACKUP_ONLY,
      BACKUP_STORE: `file://${scratch.path}`,
      CLUSTER_NAME: 'prod',
    };
    const result = await runJob(env);
    const { backup } = assertRunEnded(result, 0, 'nothing-needed');
    const own = backup?.name ?? '';
    assert.deepEqual((await readdir(folder)).toSorted(), [young, ...foreign, own, `${own}.json`].toSorted());
    const told = result.lines.filter(({ msg }) => msg === 'temporary file of a dead run deleted');
    assert.deepEqual(told.map(({ file }) => String(file)).toSorted(), [old, oldManifest].toSorted());
  });

  for (const umask of [0o000, 0o077, 0o777]) {
    test(`the store is private to the job's user with a umask of ${umask.toString(8)}`, async () => {
      await using scratch = await scratchFolder('store');
      const root = join(scratch.path, 'a', 'b');
      const usual = process.umask(umask);
      const starting = startJob({ ...cluster.env, ...BACKUP_ONLY, BACKUP_STORE: `file://${root}` });
      try {
        await starting;
      } finally {
        process.umask(usual);
      }
      await using job = await starting;
      assertRunEnded(await job.finished, 0, 'nothing-needed');
      const { file } = await readSingleBackup(root);
      for (const path of [file, `${file}.json`]) assert.equal(await modeOf(path), 0o600, path);
      for (const path of [join(file, '..'), root, join(root, '..')]) {
        assert.equal(await modeOf(path), 0o700, path);
      }
    });
  }

  test('the store keeps two clusters apart, even if they have the same name', async () => {
    await using other = await startCluster();
    await using scratch = await scratchFolder('store');
    const run = async (of: Cluster, env: Record<string, string> = {}) => {
      const store = { BACKUP_STORE: `file://${scratch.path}`, BACKUP_KEEP_LAST: '1' };
      const result = await runJob({ ...of.env, ...BACKUP_ONLY, ...store, ...env });
      return assertRunEnded(result, 0, 'nothing-needed').backup?.name ?? '';
    };
    await run(cluster);
    const first = await run(cluster);
    await run(other);
    const second = await run(other);
    const apart = [...bothFiles(await idOf(cluster), first), ...bothFiles(await idOf(other), second)];
    assert.deepEqual(await listFiles(scratch.path), apart.toSorted());

    const named = { CLUSTER_NAME: 'prod' };
    const third = await run(cluster, named);
    await run(other, named);
    const fourth = await run(other, named);
    // The first run of the other cluster looks like that of a recreated one.
    const together = [...apart, ...bothFiles('prod', third, fourth), `prod/${third}.held.json`];
    assert.deepEqual(await listFiles(scratch.path), together.toSorted());
  });
});

/** Takes the space that is free now, and no more: the job may meet the full disk first, and give its own space back. */
async function fillDisk(path: string): Promise<void> {
  const { bavail, bsize } = await statfs(path);
  await writeFile(path, Buffer.alloc(bavail * bsize)).catch((error) => assert.equal(error.code, 'ENOSPC'));
}

const modeOf = async (path: string): Promise<number> => (await stat(path)).mode & 0o7777;

const idOf = async (cluster: Cluster): Promise<string> => (await cluster.member(0).status()).clusterId;

/** The paths of these backups and of their manifests. */
const bothFiles = (folder: string, ...names: string[]): string[] =>
  names.flatMap((name) => [`${folder}/${name}`, `${folder}/${name}.json`]);
