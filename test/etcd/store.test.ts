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
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { listFiles, readSingleBackup } from '../support/backups/stored-backup.ts';
import { startTcpProxy, type TcpProxy } from '../support/proxies/tcp-proxy.ts';
import { waitForTemporaryFile } from '../support/stores/temporary-file.ts';
import { LOW_THRESHOLDS } from '../support/run/settings.ts';
import { MIB } from '../support/util/units.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { assertMentions } from '../support/util/mentions.ts';
import type { Code } from '../../src/codes.ts';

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

  /** Runs the job on a store that fails: exit 4, and the store and the cluster are unchanged. Returns the reason. */
  async function assertRefused(root: string, code: Code, env = {}, during = async () => {}): Promise<string> {
    const state = await captureState(cluster);
    const files = await listFiles(root);
    const store = { CLUSTER_NAME: 'prod', BACKUP_STORE: pathToFileURL(root).href };
    const [result] = await Promise.all([
      runJob({ ...cluster.env, ...LOW_THRESHOLDS, ...store, ...env }),
      during(),
    ]);
    const report = assertRunEnded(result, 4, 'failed', code);
    assertSteps(report, { backup: 'failed', prune: 'skipped', compact: 'skipped', defragment: 'skipped' });
    assert.deepEqual(await listFiles(root), files);
    await assertUntouched(cluster, state, { locked: true });
    return report.steps.backup.reason;
  }

  test('a read-only store is refused', async () => {
    await using scratch = await scratchFolder('store');
    await using mount = await mountTmpfs(join(scratch.path, 'disk'), 'size=64m');
    await mount.remount('ro');
    assertMentions(await assertRefused(mount.path, 'store-access-denied'), mount.path);
  });

  test('the store must have room for the announced size plus 15 % before anything is written', async () => {
    await using scratch = await scratchFolder('store');
    await using mount = await mountTmpfs(join(scratch.path, 'disk'), `size=${Math.round(dbSize * 1.1)}`);
    await assertRefused(mount.path, 'store-full', { BACKUP_COMPRESSION: 'none' });
    await mount.remount(`size=${Math.round(dbSize * 1.2)}`);
    const env = { ...cluster.env, ...BACKUP_ONLY, BACKUP_STORE: `file://${mount.path}` };
    assertRunEnded(await runJob(env), 0, 'nothing-needed');
  });

  test('a store that fills up during the write gets all its space back', async () => {
    await using scratch = await scratchFolder('store');
    await using mount = await mountTmpfs(join(scratch.path, 'disk'), `size=${Math.round(dbSize * 1.3)}`);
    proxy.throttle(4 * MIB);
    const filler = join(mount.path, 'somebody-elses');
    await writeFile(filler, '');
    await assertRefused(mount.path, 'store-full', {}, async () => {
      await waitForTemporaryFile(mount.path, MIB);
      await fillDisk(filler);
    });
    const { blocks, bfree, bsize } = await statfs(mount.path);
    assert.equal((blocks - bfree) * bsize, (await stat(filler)).blocks * 512, 'only the filler takes space');
  });

  test('a store that fills up at the manifest keeps neither the backup nor the manifest', async () => {
    await using scratch = await scratchFolder('store');
    await using mount = await mountTmpfs(join(scratch.path, 'disk'), 'size=256m');
    proxy.throttle(4 * MIB);
    const reason = await assertRefused(mount.path, 'store-full', {}, async () => {
      await waitForTemporaryFile(mount.path, MIB);
      proxy.hang();
      await mount.remount('nr_inodes=3'); // its root, the directory and the data file
      await proxy.reset();
    });
    assertMentions(reason, '.db.zst.json');
  });

  test('a store is refused if its cluster directory is a file, or a symlink out of the store', async () => {
    await using scratch = await scratchFolder('store');
    await using elsewhere = await scratchFolder('elsewhere');
    await writeFile(join(scratch.path, 'prod'), 'a note');
    await symlink(elsewhere.path, join(scratch.path, 'link'));
    for (const env of [{}, { BACKUP_STORE: join(scratch.path, 'prod') }, { CLUSTER_NAME: 'link' }])
      await assertRefused(scratch.path, 'store-not-found', env);
    assert.equal(await readFile(join(scratch.path, 'prod'), 'utf8'), 'a note');
    assert.deepEqual(await readdir(elsewhere.path), []);
  });

  test('the store accepts a path with spaces, umlauts and percent signs, and unusual valid names', async () => {
    await using scratch = await scratchFolder('store');
    const root = join(scratch.path, 'nächtliche Sicherung #1 100%?', 'ein weiterer');
    const url = pathToFileURL(root).href;
    const name = `A.b_c-${'9'.repeat(57)}`;
    for (const written of [url, url.replaceAll('%20', ' ').replaceAll('%C3%A4', 'ä')]) {
      const env = { ...cluster.env, ...BACKUP_ONLY, BACKUP_STORE: written, CLUSTER_NAME: name };
      assertRunEnded(await runJob(env), 0, 'nothing-needed');
    }
    assert.deepEqual(await readdir(root), [name]);
    assert.equal((await listFiles(root)).length, 4);
  });

  test('the store is not accessed with an invalid CLUSTER_NAME', async () => {
    for (const CLUSTER_NAME of ['../elsewhere', '..', '.hidden', 'a/b', 'a b', '-x', 'ü', 'x'.repeat(64)]) {
      const result = await runInNewStore({ ...cluster.env, CLUSTER_NAME });
      assert.partialDeepStrictEqual(assertRunEnded(result, 2, 'failed').configuration, [
        { variable: 'CLUSTER_NAME' },
      ]);
      assert.deepEqual(await readdir(result.store), []);
    }
  });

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
    const deleted = result.lines.filter(hasMessage('temporary file of a dead run deleted'));
    assert.deepEqual(new Set(deleted.map(({ file }) => file)), new Set([old, oldManifest]));
  });

  test("the store and the directories that lead to it are private to the job's user, whatever the umask", async () => {
    await using scratch = await scratchFolder('store');
    const root = join(scratch.path, 'a', 'b');
    const env = { ...cluster.env, ...BACKUP_ONLY, BACKUP_STORE: `file://${root}` };
    assertRunEnded(
      await runJob(env, { nodeArgs: ['--import=data:text/javascript,process.umask(0)'] }),
      0,
      'nothing-needed',
    );
    const { file } = await readSingleBackup(root);
    for (const path of [file, `${file}.json`]) assert.equal(await readMode(path), 0o600, path);
    for (const path of [join(file, '..'), root, join(root, '..')])
      assert.equal(await readMode(path), 0o700, path);
  });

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
    const apart = [
      ...bothFiles(await readClusterId(cluster), first),
      ...bothFiles(await readClusterId(other), second),
    ];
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

const readMode = async (path: string): Promise<number> => (await stat(path)).mode & 0o7777;

const readClusterId = async (cluster: Cluster): Promise<string> =>
  (await cluster.member(0).status()).clusterId;

/** The paths of these backups and of their manifests. */
const bothFiles = (folder: string, ...names: string[]): string[] =>
  names.flatMap((name) => [`${folder}/${name}`, `${folder}/${name}.json`]);
