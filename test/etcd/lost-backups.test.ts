import assert from 'node:assert/strict';
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Finding } from '../../src/check/finding.ts';
import { locateRelease } from '../support/contract/contract.ts';
import { setAlarm } from '../support/etcd/alarm.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { getJobScript, runJob } from '../support/process/run-job.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { getReport, listStoreWarnings } from '../support/run/report.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitForNextSecond } from '../support/util/wait.ts';

// The warnings about a node's directory that a reboot erases, or that has lost its backups.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const cluster = stack.use(await startCluster());
// The usual scratch directory is a tmpfs.
const { path: disk } = stack.use(await scratchFolder('nodes', join(REPOSITORY, '.cache')));

const mountOverlay = (base: string, target = '/var', lower = target): string =>
  `mkdir -p ${base}/upper ${base}/work ${target} ${lower}
  mount -t overlay -o lowerdir=${lower},upperdir=${base}/upper,workdir=${base}/work overlay ${target}`;
const ELEMENTAL = mountOverlay('/run/elemental/overlay/var.overlay');
const PERSISTENT = mountOverlay(
  '/run/elemental/persistent/.state/backups.overlay',
  '/var/backups',
  '/run/empty',
);

/** Runs a command after these mounts, which only it sees. @returns the JSON of `check`, or the report */
async function runWithMounts(mounts: string, more: Record<string, string>, ...args: string[]) {
  const script = `mount -t tmpfs none /run\n${mounts}\nexec "$@"`;
  const env = { ...cluster.env, BACKUP_STORE: '/var/backups/etcd', NODE_BACKUP_DIR: '/on/node', ...more };
  const command = ['--mount', 'sh', '-ec', script, 'sh', process.execPath, getJobScript(), ...args];
  const printed = await runProgram('unshare', command, { cwd: REPOSITORY, env: plainEnv(env) });
  return JSON.parse(args[0] === 'check' ? printed : String(printed.trim().split('\n').at(-1)));
}

for (const [what, mounts, count, env = {}] of [
  ["Elemental's /var", ELEMENTAL, 1],
  ["Kairos' /var", mountOverlay('/run/overlay/var/.overlay'), 1],
  ['a ramfs', 'mount -t ramfs none /var/backups', 1],
  [
    'a tmpfs with a space in its path',
    `${ELEMENTAL}\n${PERSISTENT}\nmkdir "$BACKUP_STORE"; mount -t tmpfs none "$BACKUP_STORE"`,
    1,
    { BACKUP_STORE: '/var/backups/my etcd/' },
  ],
  [
    'a tmpfs that is listed before its parent',
    `mkdir /run/early; mount -t tmpfs none /run/early; mount --bind ${disk} /var/backups
    mkdir -p "$BACKUP_STORE"; mount --move /run/early "$BACKUP_STORE"`,
    1,
  ],
  [
    'a disk that is listed before its parent, a tmpfs',
    `mkdir /run/early; mount --bind ${disk} /run/early; mount -t tmpfs none /var/backups
    mkdir "$BACKUP_STORE"; mount --move /run/early "$BACKUP_STORE"`,
    0,
  ],
  ['a tmpfs that covers a disk', `mount --bind ${disk} /var/backups; mount -t tmpfs none /var/backups`, 1],
  ['a disk that covers a tmpfs', `mount -t tmpfs none /var/backups; mount --bind ${disk} /var/backups`, 0],
  [
    'a tmpfs that covers a deeper disk',
    `mount -t tmpfs none /var/backups; mkdir "$BACKUP_STORE"; mount --bind ${disk} "$BACKUP_STORE"
    mount -t tmpfs none /var/backups; mkdir "$BACKUP_STORE"`,
    1,
  ],
  [
    'a disk that covers a deeper tmpfs',
    `mount -t tmpfs none /var/backups; mkdir "$BACKUP_STORE"; mount -t tmpfs none "$BACKUP_STORE"
    mount --bind ${disk} /var/backups; mkdir -p "$BACKUP_STORE"`,
    0,
  ],
  [
    'a tmpfs, after a mount on the root that the process does not see',
    'mount --bind / /; mount -t tmpfs none /var/backups',
    1,
  ],
  ["a persistent overlay below Elemental's /var", `${ELEMENTAL}\n${PERSISTENT}`, 0],
  [
    'a disk beside a tmpfs with a similar name',
    `mount --bind ${disk} /var/backups; mkdir -p /var/backups/et; mount -t tmpfs none /var/backups/et`,
    0,
  ],
  [
    'a disk, with a second store in memory',
    `mount --bind ${disk} /var/backups`,
    0,
    { BACKUP_COPY_STORE: '/run/copy' },
  ],
  ['an overlay that is no directory of the node', ELEMENTAL, 0, { NODE_BACKUP_DIR: '' }],
] as const)
  test(`check and a run have ${count} warnings for a store on ${what}`, async () => {
    const { checks }: { checks: Finding[] } = await runWithMounts(mounts, env, 'check', '-o', 'json');
    assert.equal(checks.filter(({ code }) => code === 'store-misplaced').length, count);
    const warnings = listStoreWarnings(await runWithMounts(mounts, env, 'run'));
    assert.equal(warnings.length, count);
    for (const warning of warnings) assertMentions(warning, '/on/node', 'backup.hostPath');
  });

/** The settings of a pod on this node. */
const on = (node: string, CLUSTER_NAME: string) => ({
  CLUSTER_NAME,
  NODE_NAME: node,
  NODE_BACKUP_DIR: '/on/node',
  BACKUP_STORE: join(disk, node),
});

async function run(env: Record<string, string>, ...args: string[]) {
  await waitForNextSecond();
  const report = getReport(await runJob({ ...cluster.env, ...env }, { args }));
  assert.equal(report.exitCode, 0, report.summary);
  return { name: String(report.backup?.name), warnings: listStoreWarnings(report) };
}

test('only the node whose backups are gone warns, and only until it has a new one', async () => {
  const [first, second] = [on('cp-1', 'gone'), on('cp-2', 'gone')];
  const runs = [await run(first), await run(second), await run(on('cp-3', 'gone')), await run(first)];
  assert.deepEqual(
    runs.flatMap(({ warnings }) => warnings),
    [],
  );
  await rm(join(disk, 'cp-1'), { recursive: true });
  assert.deepEqual((await run(second)).warnings, []);
  for (const env of [{ ...first, DRY_RUN: 'true' }, first]) {
    const { warnings } = await run(env);
    assert.equal(warnings.length, 1);
    assertMentions(warnings[0], '/on/node/gone', String(runs[3]?.name));
  }
  assert.deepEqual((await run(first)).warnings, []);
});

test('an older store has no warning, but manifests without their snapshots have one', async () => {
  const env = on('cp-1', 'older');
  const directory = join(disk, 'cp-1/older');
  await run(env, 'backup');
  const { name } = await run(env, 'backup');
  for (const file of [name, `${name}.json`]) await rm(join(directory, file));
  assert.deepEqual((await run(env, 'backup')).warnings, []);
  for (const file of await readdir(directory)) if (!file.endsWith('.json')) await rm(join(directory, file));
  assert.equal((await run(env, 'backup')).warnings.length, 1);
});

/** The settings of a pod on this node, with a volume that all nodes share. */
const withVolume = (node: string, CLUSTER_NAME: string) => ({
  CLUSTER_NAME,
  NODE_NAME: node,
  KUBERNETES_SERVICE_HOST: '127.0.0.1',
  BACKUP_STORE: join(disk, 'volume'),
});

test('an emptied PVC has one warning, also on a node that has had no run', async () => {
  for (const node of ['cp-1', 'cp-2']) assert.deepEqual((await run(withVolume(node, 'claim'))).warnings, []);
  await rm(join(disk, 'volume/claim'), { recursive: true });
  const env = withVolume('cp-3', 'claim');
  for (const more of [{ DRY_RUN: 'true' }, { DRY_RUN: 'false' }])
    assert.equal((await run({ ...env, ...more })).warnings.length, 1);
  assert.deepEqual((await run(env)).warnings, []);
});

test('the record of a store by 0.6.0 still shows that its volume was emptied', async () => {
  const key = 'etcd-upkeep/stores/prod';
  const records = JSON.parse(await readFile(join(locateRelease('0.6.0'), 'store-record.json'), 'utf8'));
  const env = { CLUSTER_NAME: 'prod', KUBERNETES_SERVICE_HOST: '127.0.0.1', NODE_BACKUP_DIR: '' };
  const countWarnings = async () =>
    listStoreWarnings(await runWithMounts('mount -t tmpfs none /var/backups', env, 'run')).length;
  assert.equal(await countWarnings(), 0);
  await cluster.etcdctl('put', key, JSON.stringify(records[key]));
  assert.equal(await countWarnings(), 1);
});

test("a move from the nodes' disks to a PVC has no warning", async () => {
  await run({
    ...on('cp-1', 'moved'),
    KUBERNETES_SERVICE_HOST: '127.0.0.1',
    BACKUP_STORE: join(disk, 'volume'),
  });
  await rm(join(disk, 'volume/moved'), { recursive: true });
  assert.deepEqual((await run(withVolume('cp-1', 'moved'))).warnings, []);
});

test('without Kubernetes, a directory has no warning, because each machine can have its own', async () => {
  const env = { CLUSTER_NAME: 'machines', BACKUP_STORE: join(disk, 'local') };
  await run(env);
  await rm(env.BACKUP_STORE, { recursive: true });
  assert.deepEqual((await run(env)).warnings, []);
});

test("a rescue by the guard's CronJob warns too", async () => {
  const env = on('cp-1', 'rescue');
  await run(env);
  await rm(join(disk, 'cp-1/rescue'), { recursive: true });
  await setAlarm(cluster, 'NOSPACE');
  assert.equal((await run(env, 'guard')).warnings.length, 1);
});
