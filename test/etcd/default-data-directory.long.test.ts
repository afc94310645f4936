import assert from 'node:assert/strict';
import { chmod, chown, cp, mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Finding } from '../../src/check/finding.ts';
import { setAlarm } from '../support/etcd/alarm.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { getJobScript, runJob } from '../support/process/run-job.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { getMember, getReport } from '../support/run/report.ts';
import { LOW_THRESHOLDS } from '../support/run/settings.ts';
import { createExt4Disk, WITH_LOOP } from '../support/stores/ext4-disk.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { MIB } from '../support/util/units.ts';
import { freePort } from '../support/util/free-port.ts';

// ETCD_DEFAULT_DATA_DIR, which the chart sets unless the operator names a directory.

const HISTORY = { keys: 100, valueBytes: 100_000, overwrites: 1 };
const EAGER = { ...LOW_THRESHOLDS, COMPACTION_RETENTION: '0' };

const CHECK = ['check', '-o', 'json'];
function listDiskRows(printed: string): string[] {
  const { checks }: { checks: Finding[] } = JSON.parse(printed);
  return checks.filter(({ name }) => name === 'etcd disk').map(({ status }) => status);
}

/** Three members on three disks, each with less free space than the size in use. */
async function startOnShortDisks() {
  const stack = new AsyncDisposableStack();
  const disks = [];
  for (let index = 0; index < 3; index += 1) disks.push(stack.use(await createExt4Disk(1e9)));
  const directories = disks.map(({ path }) => join(path, 'etcd'));
  const extraArgs = (index: number) => [`--data-dir=${directories[index]}`];
  const cluster = stack.use(await startCluster({ size: 3, extraArgs }));
  await fill(cluster, HISTORY);
  await waitForStableSize(cluster);
  for (const disk of disks) await disk.leaveFree(5 * MIB);
  const countCopies = () =>
    Promise.all(
      directories.map(
        async (path) =>
          (await readdir(join(path, 'member/snap'))).filter((name) => name.startsWith('db.tmp')).length,
      ),
    );
  return Object.assign(stack, { cluster, disks, own: String(directories[0]), countCopies });
}

describe("if the disk of the run's node is short", WITH_LOOP, () => {
  for (const variable of ['ETCD_DEFAULT_DATA_DIR', 'ETCD_DATA_DIR'])
    test(`with ${variable}, no member is defragmented until there is room`, async () => {
      await using short = await startOnShortDisks();
      const env = { ...short.cluster.env, ...EAGER, [variable]: short.own };
      const report = assertRunEnded(await runInNewStore(env), 5, 'partial');
      assert.deepEqual(await short.countCopies(), [0, 0, 0]);
      assertSteps(report, { backup: 'done', compact: 'done', defragment: ['refused', 'etcd-disk-full'] });
      assertMentions(getMember(report, 'm1').reason, 'm0');

      for (const disk of short.disks) await disk.leaveFree(20 * MIB);
      const { members } = assertRunEnded(await runInNewStore(env), 0, 'ok');
      assert.ok(members.every(({ defragmented }) => defragmented));
    });

  test("a directory of another user, which the pod's root cannot read, is still checked", async () => {
    await using short = await startOnShortDisks();
    await chown(short.own, 65_534, 65_534);
    await chmod(short.own, 0o700);
    await using store = await scratchFolder('store');
    const files = { BACKUP_STORE: store.path, TERMINATION_LOG: join(store.path, 'log') };
    const env = plainEnv({ ...short.cluster.env, ...EAGER, ...files, ETCD_DEFAULT_DATA_DIR: short.own });
    const command = 'setpriv --bounding-set=-all --inh-caps=-all "$@" || true';
    const runUnprivileged = (...args: string[]) =>
      runProgram('sh', ['-c', command, '-', process.execPath, getJobScript(), ...args], {
        cwd: REPOSITORY,
        env,
      });
    const run = async () => JSON.parse(String((await runUnprivileged()).trim().split('\n').at(-1)));
    assertSteps(await run(), { backup: 'done', defragment: ['refused', 'etcd-disk-full'] });
    assert.deepEqual(await short.countCopies(), [0, 0, 0]);

    for (const disk of short.disks) await disk.leaveFree(50 * MIB);
    assertSteps(await run(), { defragment: 'done' });
    const checked = await runUnprivileged(...CHECK);
    assert.deepEqual(listDiskRows(checked), ['ok']);
    assertMentions(checked, 'EACCES');
  });

  test('a run at NOSPACE leaves the others alone if its own file keeps the alarm on', async () => {
    await using short = await startOnShortDisks();
    await setAlarm(short.cluster, 'NOSPACE');
    const QUOTA_BYTES = String((await short.cluster.member(0).status()).dbSize);
    const env = { ...short.cluster.env, ...EAGER, QUOTA_BYTES, ETCD_DEFAULT_DATA_DIR: short.own };
    assertSteps(getReport(await runInNewStore(env)), { defragment: ['refused', 'etcd-disk-full'] });
    assert.deepEqual(await short.countCopies(), [0, 0, 0]);
  });

  test('a run at NOSPACE tries the others, and stops at the first full disk', async () => {
    await using short = await startOnShortDisks();
    await setAlarm(short.cluster, 'NOSPACE');
    const env = { ...short.cluster.env, ...EAGER, ETCD_DEFAULT_DATA_DIR: short.own };
    assertSteps(getReport(await runInNewStore(env)), { defragment: ['failed', 'etcd-disk-full'] });
    const [own, ...others] = await short.countCopies();
    assert.deepEqual([own, others.toSorted((a, b) => a - b)], [0, [0, 1]]);
  });

  test("at NOSPACE, a backup on etcd's disk needs only room for the WAL", async () => {
    await using short = await startOnShortDisks();
    for (const disk of short.disks) await disk.leaveFree(100 * MIB);
    const store = { BACKUP_STORE: join(short.own, '../backups'), ETCD_DEFAULT_DATA_DIR: short.own };
    await setAlarm(short.cluster, 'NOSPACE');
    const report = assertRunEnded(await runJob({ ...short.cluster.env, ...EAGER, ...store }), 0, 'ok');
    assertSteps(report, { backup: 'done', defragment: 'done', disarm: 'done' });
  });
});

describe('a guess on a full disk refuses nothing', WITH_LOOP, async () => {
  if (WITH_LOOP.skip) return;
  const stack = new AsyncDisposableStack();
  after(() => stack.disposeAsync());
  const disk = stack.use(await createExt4Disk(1e9));
  const cluster = stack.use(await startCluster());
  const other = stack.use(await startCluster({ dataDir: disk.path }));
  await cp(cluster.member(0).dataDir, join(disk.path, 'moved'), { recursive: true });
  await mkdir(join(disk.path, 'empty'));
  await mkdir(join(disk.path, 'damaged/member/wal'), { recursive: true });
  await writeFile(join(disk.path, 'damaged/member/wal/0.wal'), 'not a log');
  await disk.leaveFree(MIB);
  await sleep(1000); // the resolution of a file's time

  for (const [what, path] of Object.entries({
    'a missing directory': join(disk.path, 'missing'),
    'an empty directory': join(disk.path, 'empty'),
    'a damaged WAL': join(disk.path, 'damaged'),
    "another cluster's data": other.member(0).dataDir,
    'the old copy of a member whose data has moved': join(disk.path, 'moved'),
  }))
    test(what, async () => {
      await fill(cluster, HISTORY);
      const report = assertRunEnded(
        await runInNewStore({ ...cluster.env, ...EAGER, ETCD_DEFAULT_DATA_DIR: path }),
        0,
        'ok',
      );
      assertSteps(report, { defragment: 'done' });
      assert.deepEqual(report.warnings, []);
      const checked = await runInNewStore({ ...cluster.env, ETCD_DEFAULT_DATA_DIR: path }, { args: CHECK });
      assert.deepEqual(listDiskRows(checked.stdout), ['skipped']);
    });

  test('ETCD_DATA_DIR wins over a right guess', async () => {
    await fill(cluster, HISTORY);
    const paths = {
      ETCD_DEFAULT_DATA_DIR: cluster.member(0).dataDir,
      ETCD_DATA_DIR: join(disk.path, 'empty'),
    };
    const report = assertRunEnded(await runInNewStore({ ...cluster.env, ...EAGER, ...paths }), 5, 'partial');
    assertSteps(report, { defragment: ['refused', 'etcd-disk-unknown'] });
  });
});

/** The settings of a pod that knows only the first member, on loopback. */
const onFirstNode = (cluster: Cluster, variable = 'ETCD_DEFAULT_DATA_DIR') => ({
  ...cluster.env,
  ETCDCTL_ENDPOINTS: cluster.member(0).clientUrl.replace('127.0.0.1', 'localhost'),
  ETCDCTL_DIAL_TIMEOUT: '1s',
  [variable]: cluster.member(0).dataDir,
});

async function assertBackedUpElsewhere(env: Record<string, string>): Promise<void> {
  const report = assertRunEnded(await runInNewStore(env), 5, 'partial');
  assertSteps(report, { backup: 'done', compact: 'refused', defragment: 'refused' });
  assert.match(report.backup?.member.name ?? '', /^m[12]$/);
}

const assertUnreachable = async (env: Record<string, string>) =>
  assertRunEnded(await runInNewStore(env), 3, 'failed', 'etcd-unreachable');

describe("if the member of the run's node is down", () => {
  for (const version of ['3.4', '3.5', '3.6', '3.7'] as const)
    test(`another member of etcd ${version} is backed up`, async () => {
      await using cluster = await startCluster({ size: 3, version, tls: true });
      await fill(cluster, HISTORY);
      await cluster.member(0).kill();
      await cluster.waitHealthy();
      await assertBackedUpElsewhere(onFirstNode(cluster));
    });

  test('a member that hangs counts too, and status and the guard reach the others', async () => {
    await using cluster = await startCluster({ size: 3 });
    await fill(cluster, HISTORY);
    await cluster.moveLeaderTo(cluster.member(1));
    await cluster.member(0).pause();
    await assertBackedUpElsewhere(onFirstNode(cluster, 'ETCD_DATA_DIR'));
    await cluster.member(0).kill();
    assert.equal((await runInNewStore(onFirstNode(cluster), { args: ['status'] })).code, 5);
    const guard = await runInNewStore(onFirstNode(cluster), { args: ['guard'] });
    assert.equal(guard.code, 0, guard.stdout);
  });

  test("the directory is ignored unless it is the silent endpoint's, and its member is still in the cluster", async () => {
    await using cluster = await startCluster({ size: 3 });
    await fill(cluster, HISTORY);
    const env = onFirstNode(cluster);
    await cluster.member(0).stop();
    await cluster.waitHealthy();
    await assertUnreachable({ ...env, ETCDCTL_ENDPOINTS: `http://127.0.0.1:${await freePort()}` });
    await assertUnreachable({ ...env, DISCOVER_MEMBERS: 'false' });
    await assertUnreachable({ ...env, ETCD_DEFAULT_DATA_DIR: cluster.folder });
    await cluster.etcdctl('member', 'remove', cluster.member(0).id);
    await assertUnreachable(env);
  });
});
