import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { createJob, install, waitForJob } from './release.ts';
import {
  AFTER,
  assertControllersWork,
  BUILD,
  listConfigMaps,
  createConfigMap,
  KUBEADM_ETCD,
  findNewestBackup,
  readRevisions,
  copyUnpacked,
  START,
  STOP,
  SWAP,
  TAGS,
  UNPACK,
  setUnpackVariables,
  waitForApiServer,
  writePrograms,
} from './restore-setup.ts';
import { type Runbook, readRunbook } from './runbook.ts';

/** Three control-plane nodes, each with its etcd, restored by the runbook's own commands. */

const stack = new AsyncDisposableStack();
let plane: ControlPlane;
let runbook: Runbook;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 3, image: KUBEADM_ETCD, tags: TAGS }));
  const { path: programs } = stack.use(await scratchFolder('programs'));
  await writePrograms(programs);
  runbook = await readRunbook(programs);
  const nodeSelector = { 'kubernetes.io/hostname': 'cp-1' };
  await install(plane, { values: { suspend: true, lockTtl: '5s', nodeSelector } });
  await createConfigMap(plane, 'kept');
  await createConfigMap(plane, 'deleted-later');
  await createJob(plane, 'run');
  const { type, message } = await waitForJob(plane, 'run');
  assert.equal(type, 'Complete', message);
  await plane.kubectl('delete', 'configmap', 'deleted-later');
  await createConfigMap(plane, 'made-later');
});

after(() => stack.disposeAsync());

test('the runbook restores three members together from one file', async (t) => {
  const old = await readRevisions(plane);
  const clusterId = await clusterIds();
  const [first, ...others] = plane.hosts;
  assert.ok(first);
  await runbook.follow(first, UNPACK, setUnpackVariables(await findNewestBackup(first), plane.hosts));
  await copyUnpacked(first, others);
  for (const host of plane.hosts) await runbook.follow(host, BUILD);
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later'], 'nothing was stopped so far');
  const stoppedAt = Date.now();
  for (const heading of [STOP, SWAP, START]) await everywhere(heading);
  await waitForApiServer(plane);
  t.diagnostic(`no API server for ${((Date.now() - stoppedAt) / 1000).toFixed(1)} s`);

  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
  const now = await readRevisions(plane);
  assert.ok(now.resourceVersion > old.resourceVersion && now.etcd > old.etcd, JSON.stringify({ old, now }));
  assert.notDeepEqual(await clusterIds(), clusterId, 'no member of the old cluster could join');
});

test('after the restore, every node serves the same objects and the members hold the same data', async () => {
  for (const { address } of plane.hosts) {
    const server = `--server=https://${address}:6443`;
    await waitForApiServer({ kubectl: (...args) => plane.kubectl(server, ...args) });
    assert.match(await plane.kubectl(server, 'get', 'configmaps', '--output=name'), /deleted-later/);
  }
  const members = (await plane.etcdctl('member', 'list')).trim().split('\n');
  assert.equal(members.length, 3);
  const { revision, hashes } = await hashKv();
  assert.equal(hashes.length, 3);
  assert.equal(new Set(hashes).size, 1, `at ${revision}: ${hashes.join(', ')}`);
});

test('controllers resume, and the next backup is complete', async () => {
  await assertControllersWork(plane, 'new');
  const [first] = plane.hosts;
  assert.ok(first);
  // This run compares the members' data before it changes anything.
  await runbook.follow(first, AFTER);
});

/** Follows a runbook section on all nodes concurrently. */
async function everywhere(heading: string): Promise<void> {
  await Promise.all(plane.hosts.map((host) => runbook.follow(host, heading)));
}

async function clusterIds(): Promise<string[]> {
  const answer = await plane.etcdctl('endpoint', 'status', '--write-out=fields');
  return [...new Set(answer.match(/^"ClusterID" : \d+$/gm))];
}

async function hashKv(): Promise<{ revision: number; hashes: string[] }> {
  const { etcd: revision } = await readRevisions(plane);
  const answer = await plane.etcdctl('endpoint', 'hashkv', `--rev=${revision}`, '--write-out=fields');
  return { revision, hashes: answer.match(/^"Hash" : \d+$/gm) ?? [] };
}
