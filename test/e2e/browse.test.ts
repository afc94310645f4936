import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, type TestContext, test } from 'node:test';
import { request } from '../support/util/http-request.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { createBrowseJob, connectToBrowseJob, waitForData, type BackupApi } from './browse-job.ts';
import { buildSecret } from './objects.ts';
import { createJob, install, waitForJob, readPodLog, NAMESPACE, upgrade } from './release.ts';

/** Tests how a user reaches the Kubernetes API of a backup. */

const release = (ttl: string) => ({ values: { suspend: true, browse: { enabled: true, ttl } } });

const stack = new AsyncDisposableStack();
let node: Node;
/** The name of the older of two backups. */
let older: string;
let latest: BackupApi;

before(async () => {
  node = stack.use(await startNode({ kubeApiServerImage: true }));
  await install(node, release('1h'));
  await apply(node, buildSecret('default', 'first', { key: 'of the first' }));
  await backUp('run-1');
  older = (await readSingleBackup(join(node.backups, 'etcd-upkeep'))).manifest.name;
  await apply(node, buildSecret('default', 'second', { key: 'of the second' }));
  await backUp('run-2');
  await node.kubectl('delete', 'secrets', 'first', 'second');
});

after(() => stack.disposeAsync());

test('the browse Job serves the objects of the latest backup', async (t) => {
  const startedAt = Date.now();
  await createBrowseJob(node, 'yesterday');
  latest = stack.use(await connectToBrowseJob(node, 'yesterday'));
  assert.equal(await names(latest), 'secret/first\nsecret/second\n');
  t.diagnostic(`the first answer came after ${((Date.now() - startedAt) / 1000).toFixed(1)} s; of these`);
  await tellShares(t, latest.pod);
});

test('browse serves a deleted Secret with its value, and refuses writes', async () => {
  assert.equal(
    await latest.kubectl('get', 'secret', 'second', '--output=jsonpath={.data.key}'),
    Buffer.from('of the second').toString('base64'),
  );
  await assert.rejects(latest.kubectl('create', 'configmap', 'new'), /forbidden/i);
  await assert.rejects(latest.kubectl('delete', 'secret', 'first'), /forbidden/i);
  await assert.rejects(latest.kubectl('patch', 'secret', 'first', '--patch={"data":null}'), /forbidden/i);
  await assert.rejects(latest.kubectl('get', 'secrets', '--as=system:admin'), /forbidden/i);
});

test('a user with the Role of docs/browse/role.yaml can browse another backup at the same time', async () => {
  const reader = await withRole('reader');
  await createBrowseJob(reader, 'monday', older);
  await using monday = await connectToBrowseJob(reader, 'monday');
  await assert.rejects(reader.kubectl('-n', NAMESPACE, 'get', 'secrets'), /forbidden/);
  assert.equal(await names(monday), 'secret/first\n');
  assert.equal(await names(latest), 'secret/first\nsecret/second\n');
  await refusesOthers(monday.pod);
});

/** The node as seen by a user who has the documented Role. */
async function withRole(user: string): Promise<Node> {
  const role = await readFile(join(REPOSITORY, 'docs/browse/role.yaml'), 'utf8');
  const input = role.replace('namespace: etcd-browse', `namespace: ${NAMESPACE}`);
  await node.kubectlWithInput(input, 'create', '--validate=strict', '--filename=-');
  await kubeSystem('create', 'rolebinding', user, '--role=browse-backups', `--user=${user}`);
  const kubeconfig = await node.api.kubeconfigFor({ name: user, user });
  return {
    ...node,
    env: { ...node.env, KUBECONFIG: kubeconfig },
    kubectl: (...args) => node.kubectl(`--kubeconfig=${kubeconfig}`, ...args),
  };
}

/** Checks that the browse pod is reachable neither from the node nor from the given pod. */
async function refusesOthers(other: string): Promise<void> {
  const address = await kubeSystem('get', 'pod', latest.pod, '--output=jsonpath={.status.podIP}');
  assert.match(address, /^10\.244\./);
  for (const port of [2379, 2380, 6443]) {
    await assert.rejects(request(`http://${address}:${port}/`, { tls: undefined }), /ECONNREFUSED/);
    const dial = `fetch('http://${address}:${port}').catch((error) => console.log(error.cause.code))`;
    const seen = await kubeSystem('exec', other, '--container=browse', '--', 'node', '-e', dial);
    assert.equal(seen, 'ECONNREFUSED\n');
  }
}

test('deleting the browse pod deletes its data, and the Job creates no other pod', async () => {
  const data = await waitForData(node, 'some');
  assert.ok(
    data.some((file) => file.includes('/drill/etcd/member/')),
    data.join(', '),
  );
  await kubeSystem('delete', 'job', 'monday', '--wait=false');
  await kubeSystem('delete', 'pod', latest.pod, '--grace-period=0', '--force');
  assert.equal((await waitForJob(node, 'yesterday')).type, 'Failed');
  await waitForData(node, 'none');
});

test('a browse pod that is killed during the restore leaves nothing behind', async () => {
  await createBrowseJob(node, 'killed');
  await kubeSystem('wait', '--for=create', 'pod', '--selector=job-name=killed', '--timeout=60s');
  await waitForData(node, 'some');
  await kubeSystem('delete', 'pods', '--selector=job-name=killed', '--grace-period=0', '--force');
  await waitForData(node, 'none');
});

test('an unused browse pod exits on its own, and its data is deleted', async () => {
  await upgrade(node, release('3s'));
  await createBrowseJob(node, 'unused');
  const { type, pods } = await waitForJob(node, 'unused');
  assert.equal(type, 'Complete', JSON.stringify(pods));
  await waitForData(node, 'none');
});

async function backUp(name: string): Promise<void> {
  await createJob(node, name);
  const { type, pods } = await waitForJob(node, name);
  assert.equal(type, 'Complete', (await readPodLog(node, pods[0]?.name ?? '')).text);
}

const names = (day: BackupApi) => day.kubectl('get', 'secrets', '--output=name');

const kubeSystem = (...args: string[]) => node.kubectl('-n', NAMESPACE, ...args);

/** Prints when each container started, and when the first ones ended. */
async function tellShares(t: TestContext, pod: string): Promise<void> {
  const { metadata, status }: PodTimes = JSON.parse(await kubeSystem('get', 'pod', pod, '--output=json'));
  const since = (time = '') => (Date.parse(time) - Date.parse(metadata.creationTimestamp)) / 1000;
  for (const { name, state } of [...status.initContainerStatuses, ...status.containerStatuses]) {
    const { startedAt, finishedAt } = state.running ?? state.terminated ?? {};
    t.diagnostic(`${name}: from ${since(startedAt)} s${finishedAt ? ` to ${since(finishedAt)} s` : ''}`);
  }
  const log = await kubeSystem('logs', pod, '--container=browse', '--timestamps');
  t.diagnostic(`it said how it is reached at ${since(log.split(' ', 1)[0])} s`);
}

interface PodTimes {
  metadata: { creationTimestamp: string };
  status: { initContainerStatuses: ContainerTimes[]; containerStatuses: ContainerTimes[] };
}

interface ContainerTimes {
  name: string;
  state: Partial<Record<'running' | 'terminated', { startedAt: string; finishedAt?: string }>>;
}
