import assert from 'node:assert/strict';
import { after, before, type TestContext, test } from 'node:test';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { type Host, startNetwork } from '../support/kubernetes/network.ts';
import { createJob, install, waitForJob } from './release.ts';
import {
  assertControllersWork,
  listConfigMaps,
  createConfigMap,
  damageEtcd,
  installNodeScript,
  KUBEADM_ETCD,
  readRevisions,
  TAGS,
  typeRestore,
} from './restore-setup.ts';
import { waitUntil } from '../support/util/wait.ts';

/** Three control-plane nodes, restored in a terminal as the manual says. Only the first one has the backup. */

const stack = new AsyncDisposableStack();
let plane: ControlPlane;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 3, image: KUBEADM_ETCD, tags: TAGS }));
  const nodeSelector = { 'kubernetes.io/hostname': 'cp-1' };
  await install(plane, { values: { suspend: true, lockTtl: '5s', nodeSelector } });
  await createConfigMap(plane, 'kept');
  await createConfigMap(plane, 'deleted-later');
  await createJob(plane, 'run');
  const { type, message } = await waitForJob(plane, 'run');
  assert.equal(type, 'Complete', message);
  await plane.kubectl('delete', 'configmap', 'deleted-later');
  await createConfigMap(plane, 'made-later');
  for (const host of plane.hosts) await installNodeScript(host);
});

after(() => stack.disposeAsync());

const YES = /Type yes:/;
const getHost = (index: number): Host => plane.hosts[index] ?? assert.fail();

/** Types a command, and confirms its plan. */
async function restoreOn(index: number, ...args: string[]): Promise<string> {
  await using terminal = typeRestore(getHost(index), ...args);
  await terminal.answer(YES, 'yes');
  return await terminal.expectExit(0);
}

async function acceptEverywhere(): Promise<void> {
  await Promise.all(
    plane.hosts.map((host) => host.inside('/usr/local/sbin/etcd-upkeep', 'restore', '--accept')),
  );
}

function startClock(t: TestContext): (event: string) => void {
  const began = performance.now();
  return (event) => t.diagnostic(`${((performance.now() - began) / 1000).toFixed(1)} s: ${event}`);
}

async function assertThreeEqualMembers(): Promise<void> {
  const { etcd: revision } = await readRevisions(plane);
  assert.equal((await plane.etcdctl('member', 'list')).match(/started, .*, false/g)?.length, 3);
  const answer = await plane.etcdctl('endpoint', 'hashkv', `--rev=${revision}`, '--write-out=fields');
  const hashes = answer.match(/^"Hash" : \d+$/gm) ?? [];
  assert.equal(hashes.length, 3);
  assert.equal(new Set(hashes).size, 1, hashes.join(', '));
}

test('three healthy nodes are restored with one command each, although the joins start first', async (t) => {
  const report = startClock(t);
  const joins = Promise.all([restoreOn(1, '--join'), restoreOn(2, '--join')]);
  t.diagnostic(await restoreOn(0, 'latest', '--replace-healthy'));
  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
  report('the first kubectl get');
  t.diagnostic((await joins).join('\n'));
  report('all nodes have joined');
  await acceptEverywhere();
  await assertControllersWork(plane, 'new');
  await assertThreeEqualMembers();
});

test('one broken member rejoins with one command', async (t) => {
  await damageEtcd(getHost(0));
  const report = startClock(t);
  assert.match(await restoreOn(0, '--join'), /restored cp-1/);
  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
  report('the first kubectl get on that node');
  await assertThreeEqualMembers();
});

test('after a quorum loss under load, no acknowledged write is lost', async (t) => {
  const acknowledged: string[] = [];
  const writer = (async () => {
    for (let index = 0; ; index += 1) {
      await plane.kubectl('create', 'configmap', `write-${index}`, '--request-timeout=3s');
      acknowledged.push(`write-${index}`);
    }
  })().catch(() => undefined);
  await waitUntil('some writes', () => acknowledged.length > 20);
  await Promise.all([damageEtcd(getHost(1)), damageEtcd(getHost(2))]);
  await writer;
  const report = startClock(t);
  const joins = Promise.all([restoreOn(1, '--join'), restoreOn(2, '--join')]);
  const output = await restoreOn(0);
  t.diagnostic(output);
  assert.match(output, /Proposed: --from-member[^]*stored it as the backup/);
  const found = await listConfigMaps(plane);
  report(`the first kubectl get, after ${acknowledged.length} acknowledged writes`);
  assert.deepEqual(
    acknowledged.filter((name) => !found.includes(name)),
    [],
  );
  await joins;
  report('all nodes have joined');
  await acceptEverywhere();
  await assertControllersWork(plane, 'newer');
  await assertThreeEqualMembers();
});
