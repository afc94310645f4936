import assert from 'node:assert/strict';
import { copyFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { after, before, test } from 'node:test';
import { listFiles } from '../support/backups/stored-backup.ts';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { GATEWAY, startNetwork } from '../support/kubernetes/network.ts';
import { runProgram } from '../support/process/run-program.ts';
import { poll } from './api.ts';
import { addBallast, type FullRelease, installFullRelease } from './full-release.ts';
import { runJob } from './release.ts';
import {
  AFTER,
  assertControllersWork,
  assertThreeEqualMembers,
  BUILD,
  changeAfterBackup,
  CHECK,
  checkMembers,
  copyUnpacked,
  createPrograms,
  getHost,
  IMAGES,
  listConfigMaps,
  readRevisions,
  setUnpackVariables,
  START,
  STOP,
  SWAP,
  UNPACK,
  waitForApiServer,
  waitForEtcdPod,
} from './restore-setup.ts';
import { readRunbook, type Runbook } from './runbook.ts';

/** Three control-plane nodes, each with its etcd, restored by the runbook's own commands, with full-values.yaml. */

const stack = new AsyncDisposableStack();
let plane: ControlPlane;
let programs: string;
let runbook: Runbook;
let release: FullRelease;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 3, ...IMAGES }));
  programs = await createPrograms(stack);
  runbook = await readRunbook(programs);
  release = await installFullRelease(stack, plane, GATEWAY, {
    nodeSelector: { 'kubernetes.io/hostname': 'cp-1' },
  });
  await addBallast(plane);
  await changeAfterBackup(plane);
});

after(() => stack.disposeAsync());

test('the runbook restores three members together from one file', async () => {
  const old = await readRevisions(plane);
  const clusterId = await readClusterIds();
  const [first, ...others] = plane.hosts;
  assert.ok(first);
  const { directory } = release.first.server;
  const key =
    (await listFiles(directory)).find((one) => one.endsWith('.zst.age')) ?? assert.fail('no backup');
  await copyFile(join(directory, key), join(first.folder, 'restore', basename(key)));
  await copyFile(release.keyFile, join(first.folder, 'restore/backup-key.txt'));
  await runbook.follow(first, UNPACK, setUnpackVariables(`/var/restore/${basename(key)}`, plane.hosts));
  await copyUnpacked(first, others);
  for (const host of plane.hosts) await runbook.follow(host, BUILD);
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later'], 'nothing was stopped so far');
  for (const heading of [STOP, SWAP, START])
    await Promise.all(plane.hosts.map((host) => runbook.follow(host, heading)));
  await waitForApiServer(plane);

  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
  const now = await readRevisions(plane);
  assert.ok(now.resourceVersion > old.resourceVersion && now.etcd > old.etcd, JSON.stringify({ old, now }));
  assert.notDeepEqual(await readClusterIds(), clusterId, 'no member of the old cluster could join');
});

test('after the restore, every node serves the same objects and the members hold the same data', async () => {
  for (const { address } of plane.hosts) {
    const server = `--server=https://${address}:6443`;
    await poll(server, async () =>
      (await plane.kubectl(server, 'get', 'configmaps')).includes('deleted-later'),
    );
  }
  await assertThreeEqualMembers(plane);
  for (const host of plane.hosts) await runbook.follow(host, CHECK);
});

test('controllers resume, and the next backup is complete', async () => {
  await assertControllersWork(plane, 'new');
  // This run compares the members' data before it changes anything.
  await runbook.follow(getHost(plane), AFTER);
});

const countCopies = async () => (await listFiles(release.second.server.directory)).length;
const setLink = (state: string) => runProgram('ip', ['link', 'set', 'to-cp-3', state]);
const onThird = (script: string) => getHost(plane, 2).inside('sh', '-ec', `cd /etc/kubernetes; ${script}`);

/** Rows of "Member logs" in docs/troubleshooting.md. */
const FAULTS = {
  network: [() => setLink('down'), () => setLink('up')],
  manifest: [
    () => onThird('mv manifests/etcd.yaml .; while pgrep -x etcd; do sleep 1; done'),
    () => onThird('mv etcd.yaml manifests/'),
  ],
} as const;

for (const [name, [cause, fix]] of Object.entries(FAULTS))
  test(`a member without its ${name} fails the run and the health check, until that is fixed`, async () => {
    const shell = (script: string) =>
      getHost(plane).inside('env', `PATH=${programs}:${process.env.PATH}`, 'bash', '-ec', script);
    await waitForEtcdPod(plane);
    await cause();
    await poll('a leader', () => plane.kubectl('label', 'node', 'cp-1', '--overwrite', `fault=${name}`));
    const known = await countCopies();
    assert.equal((await runJob(plane, name)).pods[0]?.exitCode, 5);
    assert.ok((await countCopies()) > known, 'both stores have a new backup');
    await assert.rejects(checkMembers(shell, 'cp-1'), /10\.0\.0\.3/);
    await fix();
    await poll('all members are healthy', () => checkMembers(shell, 'cp-1'));
    await runbook.follow(getHost(plane), AFTER);
  });

async function readClusterIds(): Promise<string[]> {
  const answer = await plane.etcdctl('endpoint', 'status', '--write-out=fields');
  return [...new Set(answer.match(/^"ClusterID" : \d+$/gm))];
}
