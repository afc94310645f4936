import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { poll } from './api.ts';
import {
  AFTER,
  assertControllersWork,
  assertThreeEqualMembers,
  backUpAndChange,
  BUILD,
  copyUnpacked,
  createPrograms,
  findNewestBackup,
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
} from './restore-setup.ts';
import { readRunbook, type Runbook } from './runbook.ts';

/** Three control-plane nodes, each with its etcd, restored by the runbook's own commands. */

const stack = new AsyncDisposableStack();
let plane: ControlPlane;
let runbook: Runbook;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 3, ...IMAGES }));
  runbook = await readRunbook(await createPrograms(stack));
  await backUpAndChange(plane);
});

after(() => stack.disposeAsync());

test('the runbook restores three members together from one file', async () => {
  const old = await readRevisions(plane);
  const clusterId = await readClusterIds();
  const [first, ...others] = plane.hosts;
  assert.ok(first);
  await runbook.follow(first, UNPACK, setUnpackVariables(await findNewestBackup(first), plane.hosts));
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
});

test('controllers resume, and the next backup is complete', async () => {
  await assertControllersWork(plane, 'new');
  // This run compares the members' data before it changes anything.
  await runbook.follow(getHost(plane), AFTER);
});

async function readClusterIds(): Promise<string[]> {
  const answer = await plane.etcdctl('endpoint', 'status', '--write-out=fields');
  return [...new Set(answer.match(/^"ClusterID" : \d+$/gm))];
}
