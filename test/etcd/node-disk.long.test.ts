import assert from 'node:assert/strict';
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { listFiles } from '../support/backups/stored-backup.ts';
import { setAlarm } from '../support/etcd/alarm.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { compactEveryMember, readRevision } from '../support/etcd/compaction.ts';
import { fill } from '../support/etcd/fill.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { runJson } from '../support/process/run-command.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { checkSpace, createPod } from '../support/run/node-disk.ts';
import { getReport } from '../support/run/report.ts';
import { BACKUP_ONLY, LOW_THRESHOLDS } from '../support/run/settings.ts';
import { createExt4Disk, WITH_LOOP } from '../support/stores/ext4-disk.ts';
import { mountSlow, WITH_FUSE } from '../support/stores/mount-refusing.ts';
import { waitForTemporaryFile } from '../support/stores/temporary-file.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { MIB } from '../support/util/units.ts';

// What a backup leaves free on a node's disk, and that it is taken whenever it fits.

const GIB = 1024 * MIB;
const cluster = await startCluster();
after(() => cluster[Symbol.asyncDispose]());
await fill(cluster, { keys: 200, valueBytes: 100_000 });
const dbSize = await waitForStableSize(cluster);

type Env = Record<string, string>;

const run = async (env: Env) => getReport(await runJob(env));

async function assertQuiet(env: Env): Promise<void> {
  const { exitCode, warnings, summary } = await run(env);
  assert.deepEqual([exitCode, warnings], [0, []], summary);
}

/** Runs until a run fails. @returns the reports of those that succeeded */
async function runUntilFull(env: Env, limit: number) {
  const reports = [];
  while (reports.length < limit) {
    const report = await run(env);
    if (report.exitCode !== 0) {
      assert.equal(report.errorCode, 'store-full', report.summary);
      return { reports, error: report.error };
    }
    reports.push(report);
  }
  return assert.fail(`all ${limit} runs have succeeded`);
}

describe("kubelet's disk", WITH_LOOP, () => {
  for (const threshold of [0.15, 0.1, 0.05])
    test(`no backup takes it below ${threshold * 100} %, and every night warns`, async () => {
      await using disk = await createExt4Disk(20 * GIB);
      const env = await createPod(cluster, disk);
      await disk.leaveFree(threshold * disk.size + 100 * MIB);
      for (let night = 0; night < 7; night += 1) {
        const { exitCode, warningCodes, warnings } = await run(env);
        assert.deepEqual([exitCode, warningCodes], [0, ['store-full']]);
        assertMentions(warnings[0], 'kubelet');
        assert.ok((await disk.readFree()) >= threshold * disk.size);
      }
      assert.equal(await checkSpace(env), 'warning');
      assert.equal((await runJson(['status'], env)).verdict.needsAction, false);
    });

  test("a failure names the node and its directory, and a volume's does not", async () => {
    await using disk = await createExt4Disk(20 * GIB);
    const env: Env = { ...(await createPod(cluster, disk)), NODE_NAME: 'cp-2' };
    const { NODE_BACKUP_DIR = '', ...onVolume } = env;
    await disk.leaveFree(dbSize / 10);
    assertMentions((await run(env)).error, 'cp-2', NODE_BACKUP_DIR);
    assert.doesNotMatch((await run(onVolume)).error ?? assert.fail('no error'), /cp-2/);
    assert.equal(await checkSpace(env), 'failed');
  });

  test('on another disk, runs fail, and the advised rules leave a margin for other writes', async () => {
    await using etcd = await startCluster();
    await fill(etcd, { keys: 100, valueBytes: 100_000 });
    await fill(etcd, { prefix: '/text/', keys: 100, valueBytes: 100_000, compressible: true });
    await using root = await createExt4Disk(GIB);
    await using disk = await createExt4Disk(20 * GIB);
    const env = await createPod(etcd, root, disk);
    const { storedBytes = 0, rawBytes = 0 } = (await run(env)).backup ?? {};
    await disk.leaveFree(0.15 * rawBytes + 3.05 * storedBytes);
    const { error = '' } = await runUntilFull(env, 5);
    assert.equal((await runJson(['status'], env)).verdict.needsAction, true);
    const BACKUP_KEEP_LAST = /BACKUP_KEEP_LAST=(\d+)/.exec(error)?.[1] ?? assert.fail(error);
    await writeFile(join(disk.path, 'log'), Buffer.alloc(MIB, 1));
    for (let night = 0; night < 4; night += 1) await assertQuiet({ ...env, BACKUP_KEEP_LAST });
  });

  test('a second copy does not take it below a threshold either', async () => {
    await using disk = await createExt4Disk(20 * GIB);
    await using first = await createExt4Disk(GIB);
    const env = { ...(await createPod(cluster, disk, first)), BACKUP_COPY_STORE: disk.path };
    await disk.leaveFree(0.15 * disk.size + dbSize / 2);
    const { exitCode, copy } = await run(env);
    assert.deepEqual([exitCode, copy?.code], [0, 'store-full']);
    await setAlarm(cluster, 'NOSPACE');
    const report = await run({ ...env, COMPACTION_ENABLED: '', DEFRAG_ENABLED: '' });
    assert.deepEqual([report.steps.disarm.status, report.copy?.code], ['done', 'store-full']);
  });

  for (const [what, size, free] of [
    ['20 of 100 GiB are free', 100 * GIB, 20 * GIB],
    ['it is between two thresholds', 20 * GIB, 2.5 * GIB],
    ['it is already below every threshold', 20 * GIB, 0.5 * GIB],
  ] as const)
    test(`runs and check are quiet if ${what}`, async () => {
      await using disk = await createExt4Disk(size);
      const env = await createPod(cluster, disk);
      await disk.leaveFree(free);
      await assertQuiet(env);
      assert.equal(await checkSpace(env), 'ok');
    });

  test('another disk of the same size has no threshold', async () => {
    await using root = await createExt4Disk(20 * GIB);
    await using volume = await createExt4Disk(20 * GIB);
    const env = await createPod(cluster, root, volume);
    for (const disk of [root, volume]) await disk.leaveFree(0.15 * disk.size + dbSize / 2);
    await assertQuiet(env);
  });

  test('a run at NOSPACE may cross a threshold', async () => {
    await using full = await startCluster();
    await fill(full, { keys: 100, valueBytes: 100_000 });
    await using disk = await createExt4Disk(20 * GIB);
    const env = { ...(await createPod(full, disk)), COMPACTION_ENABLED: '', DEFRAG_ENABLED: '' };
    await disk.leaveFree(0.15 * disk.size + 4 * MIB);
    await setAlarm(full, 'NOSPACE');
    assertSteps(assertRunEnded(await runJob(env), 0, 'ok'), { backup: 'done', disarm: 'done' });
    assert.ok((await disk.readFree()) < 0.15 * disk.size);
  });
});

for (const variable of ['ETCD_DEFAULT_DATA_DIR', 'ETCD_DATA_DIR'])
  test(`with ${variable}, backups leave room for etcd's WAL to reach its usual size`, WITH_LOOP, async () => {
    await using disk = await createExt4Disk(1e9);
    await using small = await startCluster({ dataDir: disk.path });
    const member = small.member(0);
    await fill(small, { keys: 200, valueBytes: 100_000 });
    await disk.leaveFree(450 * MIB);
    const env = {
      ...small.env,
      ...BACKUP_ONLY,
      BACKUP_STORE: join(disk.path, 'backups'),
      BACKUP_KEEP_LAST: '0',
    };
    const { reports } = await runUntilFull({ ...env, [variable]: member.dataDir }, 30);
    assert.ok(reports.length >= 3);

    // The compactions keep the database small, as kube-apiserver does.
    while ((await readdir(join(member.dataDir, 'member/wal'))).length < 6) {
      await fill(small, { prefix: '/registry/leases/', keys: 10, valueBytes: 100_000, overwrites: 7 });
      await compactEveryMember(small, await readRevision(small));
    }
    await member.waitHealthy(5000);
  });

describe('a store with little space', WITH_LOOP, () => {
  test('a large file that compresses well is backed up, and then defragmented', async () => {
    await using cleaned = await startCluster();
    await using disk = await createExt4Disk(GIB);
    const env = { ...cleaned.env, ...LOW_THRESHOLDS, BACKUP_STORE: disk.path, BACKUP_KEEP_LAST: '2' };
    await fill(cleaned, { keys: 200, valueBytes: 20_000, compressible: true });
    await run(env);
    await fill(cleaned, { keys: 200, valueBytes: 20_000, compressible: true, overwrites: 8 });
    await compactEveryMember(cleaned, await readRevision(cleaned));
    await disk.leaveFree(await waitForStableSize(cleaned));
    assert.equal(await checkSpace(env), 'ok');
    assertSteps(await run(env), { backup: 'done', defragment: 'done' });
  });

  test('a backup that does not compress stops before the reserve, and leaves nothing', async () => {
    await using disk = await createExt4Disk(GIB);
    await disk.leaveFree(0.9 * dbSize);
    const env = { ...cluster.env, BACKUP_STORE: join(disk.path, 'backups') };
    assert.equal(await checkSpace(env), 'warning');
    const { error } = assertRunEnded(await runJob(env), 4, 'failed', 'store-full');
    assert.doesNotMatch(error ?? '', /ENOSPC/);
    assert.deepEqual(await listFiles(env.BACKUP_STORE), []);
  });

  test("a killed run's temporary file does not block the retry", async () => {
    await using disk = await createExt4Disk(GIB);
    const env = { ...cluster.env, ...BACKUP_ONLY, BACKUP_STORE: join(disk.path, 'backups'), LOCK_TTL: '2s' };
    await disk.leaveFree(1.5 * dbSize);
    {
      await using job = await startJob({ ...env, BACKUP_COMPRESSION: 'none' });
      await waitForTemporaryFile(disk.path, 0.6 * dbSize);
      job.kill('SIGKILL');
    }
    assert.match((await listFiles(env.BACKUP_STORE)).join(), /\.part$/);
    assertSteps(await run({ ...env, LOCK_WAIT: '30s' }), { backup: 'done' });
    assert.doesNotMatch((await listFiles(env.BACKUP_STORE)).join(), /\.part/);
  });

  test('a new temporary file stays if there is room, or if the run has no lock', async () => {
    await using three = await startCluster({ size: 3 });
    await fill(three, { keys: 20, valueBytes: 100_000 });
    await using disk = await createExt4Disk(GIB);
    const env = { ...three.env, ...BACKUP_ONLY, BACKUP_STORE: disk.path, CLUSTER_NAME: 'prod' };
    await run(env);
    const name = '.20260301T021500Z-100.db.zst.etcd-upkeep-0123456789abcdef.part';
    await writeFile(join(disk.path, 'prod', name), 'in progress');
    assertSteps(await run(env), { lock: 'done', backup: 'done' });
    await disk.leaveFree(10 * MIB);
    for (const index of [1, 2]) await three.member(index).kill();
    const impatient = { ETCDCTL_DIAL_TIMEOUT: '1s', ETCDCTL_COMMAND_TIMEOUT: '2s' };
    assertSteps(await run({ ...env, ...impatient }), { lock: 'skipped', backup: 'done' });
    assert.ok((await readdir(join(disk.path, 'prod'))).includes(name));
  });

  test(
    'the free space is right if the best size of a transfer is not the block size',
    WITH_FUSE,
    async () => {
      await using disk = await createExt4Disk(GIB);
      await using scratch = await scratchFolder('share');
      await using _ = await mountSlow(disk.path, scratch.path, GIB, MIB);
      await disk.leaveFree(dbSize / 2);
      assert.equal(
        await checkSpace({ ...cluster.env, BACKUP_STORE: scratch.path, BACKUP_COMPRESSION: 'none' }),
        'failed',
      );
    },
  );
});
