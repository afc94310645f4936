import assert from 'node:assert/strict';
import { mkdir, open, readdir, readFile, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { withReserve } from '../../src/run/steps/backup/reserve.ts';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { isBackupFailure, openFileStore, NAME } from '../support/stores/file-store.ts';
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

/** Too little for a second copy of the database, but enough for etcd's other writes. */
const LEFT = 2 * MIB;

/** The versions that remove the leftover copy at startup. etcd 3.7 no longer does. */
const REMOVED_AT_START: ReadonlySet<string> = new Set(['3.5', '3.6']);

for (const version of ['3.5', '3.6', '3.7'] as const) {
  test(`if the disk of etcd ${version} fills up during defragmentation, the report names the leftover file`, async () => {
    await using folder = await scratchFolder('small');
    await using disk = await mountTmpfs(join(folder.path, 'disk'), 'size=200m');
    await using proxied = await startProxiedCluster({ version, dataDir: disk.path });
    const { cluster } = proxied;
    await fill(cluster, { keys: 200, valueBytes: 60_000 });
    proxied.before('Maintenance/Defragment', () => fillDisk(disk.path));
    const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
    assertSteps(report, {
      backup: 'done',
      defragment: [
        'failed',
        /^m0 \([0-9a-f]+\): its defragmentation failed: its disk is full \(.*no space left on device\), and its file is no smaller than before .* A second copy \(db\.tmp\.\*\) .*member\/snap of its data directory\. Remove it/,
      ],
    });
    assert.equal(getMember(report, 'm0').defragmented, false);
    const left = () => copiesOf(cluster.member(0).dataDir);
    assert.equal((await left()).length, 1, 'this is what the words are about');
    await disk.remount('size=400m');
    await cluster.restart(cluster.member(0));
    const gone = REMOVED_AT_START.has(version);
    assert.equal((await left()).length, gone ? 0 : 1, 'what docs/troubleshooting.md says of a start');
  });
}

describe('with ETCD_DATA_DIR', () => {
  const TOO_FULL = /^m0 \([0-9a-f]+\): its disk has .* MiB free, and a defragmentation needs .* MiB/;

  test('no defragmentation starts without room for the second copy', async () => {
    await using small = await smallCluster();
    const { cluster, disk, env } = small;
    await fillDisk(disk.path);
    const report = assertRunEnded(await runJob(env), 5, 'partial');
    assertSteps(report, {
      backup: 'done',
      compact: 'done',
      defragment: ['refused', TOO_FULL],
      disarm: 'skipped',
    });
    assert.deepEqual(await copiesOf(cluster.member(0).dataDir), []);
  });

  test('members whose disks are unknown are still defragmented', async () => {
    await using proxied = await startProxiedCluster({ size: 3 });
    await using folder = await scratchFolder('small');
    await using disk = await mountTmpfs(join(folder.path, 'disk'), 'size=1m');
    const { cluster } = proxied;
    await fill(cluster, { keys: 200, valueBytes: 60_000 });
    // What a run sees of m0, on a disk that is smaller than its database.
    await mkdir(join(disk.path, 'member', 'snap'), { recursive: true });
    await mkdir(join(disk.path, 'member', 'wal'));
    const log = join('member', 'wal', '0000000000000000-0000000000000000.wal');
    const head = (await readFile(join(cluster.member(0).dataDir, log))).subarray(0, 4096);
    await writeFile(join(disk.path, log), head);
    const report = assertRunEnded(await runJob(proxied.env({ ETCD_DATA_DIR: disk.path })), 5, 'partial');
    assertSteps(report, { defragment: ['refused', TOO_FULL] });
    assert.match(report.steps.defragment.reason, /; 2 of 3 members defragmented$/);
    assert.deepEqual(
      cluster.members.map(({ name }) => getMember(report, name).defragmented),
      [false, true, true],
    );
  });

  test("a backup on etcd's disk leaves room for the second copy, and a backup on another disk need not", async () => {
    await using small = await smallCluster();
    const { cluster, disk, env } = small;
    const { dbSize } = await cluster.member(0).status();
    // Enough for the backup alone.
    await fillDisk(disk.path, 2 * dbSize);
    const here = { ...env, BACKUP_STORE: `file://${disk.path}/backups` };
    const report = assertRunEnded(await runJob(here), 4, 'failed');
    assert.match(
      report.error ?? '',
      /does not have enough space for .* it is on the disk of m0 .*are reserved for etcd/,
    );
    assert.deepEqual(await listFiles(join(disk.path, 'backups')), []);
    const copying = { ...env, DEFRAG_ENABLED: 'false', BACKUP_COPY_STORE: here.BACKUP_STORE };
    const { copy } = assertRunEnded(await runJob(copying), 0, 'ok');
    assert.match(
      copy?.reason ?? '',
      /does not have enough space for .*are reserved for etcd.*BACKUP_COPY_STORE/,
    );
    assert.deepEqual(await listFiles(join(disk.path, 'backups')), []);
    const withoutPath = { ...here, ETCD_DATA_DIR: '', DEFRAG_ENABLED: 'false' };
    assertSteps(assertRunEnded(await runJob(withoutPath), 0, 'ok'), { backup: 'done' });
  });

  test('a wrong ETCD_DATA_DIR: backed up with a warning, and not defragmented', async () => {
    await using proxied = await startProxiedCluster();
    const report = assertRunEnded(await runJob(proxied.env({ ETCD_DATA_DIR: '/nowhere' })), 5, 'partial');
    assert.match(report.warnings.join(), /ETCD_DATA_DIR \(\/nowhere\) is not the data directory of a member/);
    assertSteps(report, { backup: 'done', defragment: ['refused', /ETCD_DATA_DIR could not be checked/] });
  });

  for (const [size, refusal] of [
    [1, TOO_FULL],
    [3, /: the disk of ETCD_DATA_DIR, which may be its own, has .*; 0 of 3 members defragmented$/],
  ] as const) {
    test(`with --wal-dir and ${size} member(s), neither backup nor defragmentation fills the disk`, async () => {
      await using wal = await scratchFolder('wal');
      await using small = await smallCluster({
        size,
        extraArgs: (index) => [`--wal-dir=${wal.path}/${index}`],
      });
      const { cluster, disk, env } = small;
      await fillDisk(disk.path, 2 * (await cluster.member(0).status()).dbSize);
      const failed = assertRunEnded(
        await runJob({ ...env, BACKUP_STORE: `file://${disk.path}/b` }),
        4,
        'failed',
      );
      assert.match(failed.error ?? '', /does not have enough space for .*are reserved for etcd/);
      await fillDisk(join(disk.path, 'b'));
      const report = assertRunEnded(await runJob(env), 5, 'partial');
      assertSteps(report, { backup: 'done', defragment: ['refused', refusal] });
      assert.deepEqual(report.warnings, []);
      assert.deepEqual(await copiesOf(cluster.member(0).dataDir), []);
    });
  }
});

test('a backup stops if other processes fill the disk that it shares with etcd', async () => {
  await using folder = await scratchFolder('small');
  await using disk = await mountTmpfs(join(folder.path, 'disk'), 'size=32m');
  const store = openFileStore({ directory: disk.path, cluster: 'prod' });
  await store.prepare();
  const reserve = { bytes: 16 * MIB, member: 'm0' };
  const pending = withReserve(await store.create(NAME), store, reserve);
  await pending.write(Buffer.alloc(8 * MIB));
  await writeFile(join(disk.path, 'other data'), Buffer.alloc(6 * MIB));
  await pending.write(Buffer.alloc(MIB));
  await assert.rejects(
    pending.write(Buffer.alloc(2 * MIB)),
    isBackupFailure(/16\.0 MiB are reserved for etcd/),
  );
  await pending.discard();
});

/** A cluster whose data is on a small disk, and the settings that point a run at its first member. */
async function smallCluster(options: ClusterOptions = {}) {
  const stack = new AsyncDisposableStack();
  const folder = stack.use(await scratchFolder('small'));
  const disk = stack.use(await mountTmpfs(join(folder.path, 'disk'), 'size=300m'));
  const proxied = stack.use(await startProxiedCluster({ ...options, dataDir: disk.path }));
  const { cluster } = proxied;
  await fill(cluster, { keys: 200, valueBytes: 60_000, overwrites: 1 });
  await waitForStableSize(cluster);
  const env = proxied.env({ ETCD_DATA_DIR: cluster.member(0).dataDir });
  return { cluster, disk, env, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

/** Second copies that a defragmentation left. */
const copiesOf = async (dataDir: string): Promise<string[]> =>
  (await readdir(join(dataDir, 'member', 'snap'))).filter((name) => name.startsWith('db.tmp.'));

/** Fills the disk, except for `free` bytes. */
async function fillDisk(path: string, free = LEFT): Promise<void> {
  const { bavail, bsize } = await statfs(path);
  await using file = await open(join(path, 'other data'), 'w');
  const piece = Buffer.alloc(MIB);
  for (let left = bavail * bsize - free; left > 0; left -= MIB) await file.write(piece);
}
