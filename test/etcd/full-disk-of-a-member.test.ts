import assert from 'node:assert/strict';
import { mkdir, open, readdir, readFile, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { withReserve } from '../../src/run/space/reserve.ts';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { openFileStore, NAME } from '../support/stores/file-store.ts';
import { fill } from '../support/etcd/fill.ts';
import { mountTmpfs } from '../support/stores/mount-tmpfs.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { getMember } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { MIB } from '../support/util/units.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** Too little for a second copy of the database, but enough for etcd's other writes. */
const LEFT = 2 * MIB;

// etcd 3.5 and 3.6 remove the leftover copy at startup. etcd 3.7 no longer does.
for (const version of ['3.5', '3.7'] as const) {
  test(`if the disk of etcd ${version} fills up during defragmentation, the report names the leftover file`, async () => {
    await using folder = await scratchFolder('small');
    await using disk = await mountTmpfs(join(folder.path, 'disk'), 'size=200m');
    await using proxied = await startProxiedCluster({ version, dataDir: disk.path });
    const { cluster } = proxied;
    await fill(cluster, { keys: 100, valueBytes: 60_000 });
    proxied.before('Maintenance/Defragment', () => fillDisk(disk.path));
    const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
    assertSteps(report, { backup: 'done', defragment: ['failed', 'etcd-disk-full'] });
    assertMentions(report.steps.defragment.reason, 'm0', 'db.tmp.*', 'member/snap');
    assert.equal(getMember(report, 'm0').defragmented, false);
    const left = () => listCopies(cluster.member(0).dataDir);
    assert.equal((await left()).length, 1);
    await disk.remount('size=400m');
    await cluster.restart(cluster.member(0));
    assert.equal(
      (await left()).length,
      version === '3.7' ? 1 : 0,
      'what docs/troubleshooting.md says of a start',
    );
  });
}

describe('with ETCD_DATA_DIR', () => {
  test('a short disk keeps members whose disks are unknown from being defragmented', async () => {
    await using proxied = await startProxiedCluster({ size: 3 });
    await using folder = await scratchFolder('small');
    await using disk = await mountTmpfs(join(folder.path, 'disk'), 'size=1m');
    const { cluster } = proxied;
    await fill(cluster, { keys: 40, valueBytes: 60_000 });
    // What a run sees of m0, on a disk that is smaller than its database.
    await mkdir(join(disk.path, 'member', 'snap'), { recursive: true });
    await mkdir(join(disk.path, 'member', 'wal'));
    const log = join('member', 'wal', '0000000000000000-0000000000000000.wal');
    const head = (await readFile(join(cluster.member(0).dataDir, log))).subarray(0, 4096);
    await writeFile(join(disk.path, log), head);
    const report = assertRunEnded(await runJob(proxied.env({ ETCD_DATA_DIR: disk.path })), 5, 'partial');
    assertSteps(report, { defragment: ['refused', 'etcd-disk-full'] });
    assert.deepEqual(
      cluster.members.map(({ name }) => getMember(report, name).defragmented),
      [false, false, false],
    );
  });

  test("a backup on etcd's disk leaves room for the second copy, and a backup on another disk need not", async () => {
    await using small = await startOnSmallDisk();
    const { cluster, disk, env } = small;
    const { dbSize } = await cluster.member(0).status();
    // Enough for the backup alone.
    await fillDisk(disk.path, 2 * dbSize);
    const here = { ...env, BACKUP_STORE: `file://${disk.path}/backups` };
    assertMentions(assertRunEnded(await runJob(here), 4, 'failed', 'store-full').error, 'm0');
    assert.deepEqual(await listFiles(join(disk.path, 'backups')), []);
    const copying = { ...env, DEFRAG_ENABLED: 'false', BACKUP_COPY_STORE: here.BACKUP_STORE };
    const { copy } = assertRunEnded(await runJob(copying), 0, 'ok');
    assert.equal(copy?.code, 'store-full');
    assertMentions(copy.reason, 'BACKUP_COPY_STORE');
    assert.deepEqual(await listFiles(join(disk.path, 'backups')), []);
    const withoutPath = { ...here, ETCD_DATA_DIR: '', DEFRAG_ENABLED: 'false' };
    assertSteps(assertRunEnded(await runJob(withoutPath), 0, 'ok'), { backup: 'done' });

    await fillDisk(join(disk.path, 'backups'));
    const report = assertRunEnded(await runJob(env), 5, 'partial');
    assertSteps(report, { backup: 'done', compact: 'done', defragment: ['refused', 'etcd-disk-full'] });
    assert.deepEqual(await listCopies(cluster.member(0).dataDir), []);
  });

  test('a wrong ETCD_DATA_DIR: backed up with a warning, and not defragmented', async () => {
    await using proxied = await startProxiedCluster();
    const report = assertRunEnded(await runJob(proxied.env({ ETCD_DATA_DIR: '/nowhere' })), 5, 'partial');
    assert.ok(report.warningCodes.includes('etcd-disk-unknown'));
    assertSteps(report, { backup: 'done', defragment: ['refused', 'etcd-disk-unknown'] });
  });

  for (const size of [1, 3]) {
    test(`with --wal-dir and ${size} member(s), neither backup nor defragmentation fills the disk`, async () => {
      await using wal = await scratchFolder('wal');
      await using small = await startOnSmallDisk({
        size,
        extraArgs: (index) => [`--wal-dir=${wal.path}/${index}`],
      });
      const { cluster, disk, env } = small;
      await fillDisk(disk.path, 2 * (await cluster.member(0).status()).dbSize);
      assertRunEnded(
        await runJob({ ...env, BACKUP_STORE: `file://${disk.path}/b` }),
        4,
        'failed',
        'store-full',
      );
      await fillDisk(join(disk.path, 'b'));
      const report = assertRunEnded(await runJob(env), 5, 'partial');
      assertSteps(report, { backup: 'done', defragment: ['refused', 'etcd-disk-full'] });
      assert.ok(report.members.every(({ code }) => code === 'etcd-disk-full'));
      assert.deepEqual(report.warnings, []);
      assert.deepEqual(await listCopies(cluster.member(0).dataDir), []);
    });
  }
});

test('a backup stops if other processes fill the disk that it shares with etcd', async () => {
  await using folder = await scratchFolder('small');
  await using disk = await mountTmpfs(join(folder.path, 'disk'), 'size=32m');
  const store = openFileStore({ directory: disk.path, cluster: 'prod' });
  await store.prepare();
  const reserve = { bytes: 16 * MIB, reason: 'for etcd' };
  const pending = withReserve(await store.create(NAME), store, reserve);
  await pending.write(Buffer.alloc(8 * MIB));
  await writeFile(join(disk.path, 'other data'), Buffer.alloc(6 * MIB));
  await pending.write(Buffer.alloc(MIB));
  await assert.rejects(pending.write(Buffer.alloc(2 * MIB)), { kind: 'backup', errorCode: 'store-full' });
  await pending.discard();
});

/** A cluster whose data is on a small disk, and the settings that point a run at its first member. */
async function startOnSmallDisk(options: ClusterOptions = {}) {
  const stack = new AsyncDisposableStack();
  const folder = stack.use(await scratchFolder('small'));
  const disk = stack.use(await mountTmpfs(join(folder.path, 'disk'), 'size=300m'));
  const proxied = stack.use(await startProxiedCluster({ ...options, dataDir: disk.path }));
  const { cluster } = proxied;
  await fill(cluster, { keys: 100, valueBytes: 60_000, overwrites: 1 });
  await waitForStableSize(cluster);
  const env = proxied.env({ ETCD_DATA_DIR: cluster.member(0).dataDir });
  return { cluster, disk, env, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

/** Second copies that a defragmentation left. */
const listCopies = async (dataDir: string): Promise<string[]> =>
  (await readdir(join(dataDir, 'member', 'snap'))).filter((name) => name.startsWith('db.tmp.'));

/** Fills the disk, except for `free` bytes. */
async function fillDisk(path: string, free = LEFT): Promise<void> {
  const { bavail, bsize } = await statfs(path);
  await using file = await open(join(path, 'other data'), 'w');
  const chunk = Buffer.alloc(MIB);
  for (let left = bavail * bsize - free; left > 0; left -= MIB) await file.write(chunk);
}
