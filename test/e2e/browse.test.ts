import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { request } from '../support/util/http-request.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { type BackupApi, connectToBrowseJob, createBrowseJob, waitForDrillData } from './browse-job.ts';
import { buildEncryptionConfig, buildSecret } from './objects.ts';
import { completeJob, DRILL, install, NAMESPACE, runJob, upgrade, waitForJob } from './release.ts';

/** The drill's kube-apiserver and browse, on a kubeadm cluster that encrypts its Secrets. The tests build on each other. */

/** The key that the chart expects in the Secret. */
const KEYS = 'encryption-provider-config.yaml';

const release = (existingSecret: string, ttl = '1h') => ({
  values: {
    suspend: true,
    browse: { enabled: true, ttl },
    drill: { enabled: true, kubernetes: { enabled: true, encryptionConfig: { existingSecret } } },
  },
});

const stack = new AsyncDisposableStack();
let node: Node;
/** The name of the older of two backups. */
let older: string;
let latest: BackupApi;

before(async () => {
  const path = join(stack.use(await scratchFolder('encryption')).path, KEYS);
  const keys = buildEncryptionConfig();
  await writeFile(path, keys);
  node = stack.use(
    await startNode({ kubeApiServerImage: true, apiServerArgs: [`--encryption-provider-config=${path}`] }),
  );
  const otherKeys = buildSecret(NAMESPACE, 'other-keys', { [KEYS]: buildEncryptionConfig() });
  await apply(node, buildSecret(NAMESPACE, 'keys', { [KEYS]: keys }), otherKeys);
  await install(node, release('keys'));
  await apply(node, buildSecret('default', 'first', { key: 'of the first' }));
  await completeJob(node, 'run-1');
  older = (await readSingleBackup(join(node.backups, 'etcd-upkeep'))).manifest.name;
  await apply(node, buildSecret('default', 'second', { key: 'of the second' }));
  await completeJob(node, 'run-2');
  await node.kubectl('delete', 'secrets', 'first', 'second');
});

after(() => stack.disposeAsync());

test("with the cluster's encryption keys, the drill serves every stored resource", async () => {
  const logs = await completeJob(node, 'right', DRILL);
  for (const resource of ['secrets', 'configmaps', 'cronjobs', 'clusterroles'])
    assert.match(logs, new RegExp(`^${resource} +(\\d+) +\\1 +same$`, 'm'));
  // Two with keys, helm's, and the two that were deleted since.
  assert.match(logs, /^secrets +5 /m);
});

test('the browse Job serves the latest backup, with the values of deleted Secrets, and refuses writes', async () => {
  await createBrowseJob(node, 'yesterday');
  latest = stack.use(await connectToBrowseJob(node, 'yesterday'));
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
  assert.equal(await listSecrets(monday), 'secret/first\n');
  assert.equal(await listSecrets(latest), 'secret/first\nsecret/second\n');
  await assertUnreachable(monday.pod);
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
async function assertUnreachable(other: string): Promise<void> {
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
  const data = await waitForDrillData(node, 'some');
  assert.ok(
    data.some((file) => file.includes('/drill/etcd/member/')),
    data.join(', '),
  );
  await kubeSystem('delete', 'job', 'monday', '--wait=false');
  await kubeSystem('delete', 'pod', latest.pod, '--grace-period=0', '--force');
  assert.equal((await waitForJob(node, 'yesterday')).type, 'Failed');
  await waitForDrillData(node, 'none');
});

test('a browse pod that is killed during the restore leaves nothing behind', async () => {
  await createBrowseJob(node, 'killed');
  await waitForDrillData(node, 'some');
  await kubeSystem('delete', 'pods', '--selector=job-name=killed', '--grace-period=0', '--force');
  await waitForDrillData(node, 'none');
});

test('an unused browse pod exits on its own, and its data is deleted', async () => {
  await upgrade(node, release('keys', '3s'));
  await completeJob(node, 'unused', 'etcd-upkeep-browse');
  await waitForDrillData(node, 'none');
});

test('with other encryption keys, the drill fails its Job without a retry, and names the unreadable Secrets', async () => {
  await upgrade(node, release('other-keys'));
  const { reason, pods } = await runJob(node, 'wrong', DRILL);
  assert.deepEqual([reason, pods.length, pods[0]?.exitCode], ['PodFailurePolicy', 1, 4]);
  assert.match(pods[0]?.message ?? '', /default\/first|kube-system\/keys\b/);
});

const listSecrets = (api: BackupApi) => api.kubectl('get', 'secrets', '--output=name');

const kubeSystem = (...args: string[]) => node.kubectl('-n', NAMESPACE, ...args);
