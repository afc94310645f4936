import assert from 'node:assert/strict';
import { copyFile, mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { buildCrd } from '../e2e/objects.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { restoreSnapshot } from '../support/etcd/restored-cluster.ts';
import { type ApiServer, startApiServer } from '../support/kubernetes/apiserver.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { runProgram } from '../support/process/run-program.ts';
import { helm, type HelmVersion, kubernetes } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { createNamespaces } from './server.ts';

// An application can be upgraded after each command of recover.sh. A second API server serves a snapshot of the first.

const SCRIPT = join(REPOSITORY, 'docs/browse/recover.sh');
const CRD = 'carts.shop.example.com';
const KINDS = `deployments,services,serviceaccounts,${CRD}`;
const CART = `{apiVersion: shop.example.com/v1, kind: Cart, metadata: {name: web}, spec: {{ toJson .Values.podLabels }} }`;
const FIRST = 'image.tag=1,service.port=81,podLabels.changed=one,podLabels.removed=one';
const SECOND = 'image.tag=2,service.port=82,podLabels.changed=two';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { path: home } = stack.use(await scratchFolder('home'));
const etcd = stack.use(await startCluster());
const live = stack.use(await startApiServer({ etcd }));
await symlink(await kubernetes('kubectl'), join(home, 'kubectl'));
const options = {
  cwd: home,
  env: { ...live.env, HOME: home, PATH: `${home}:${process.env.PATH}` },
  timeoutMs: 240_000,
};

const recover = (...args: string[]) => runProgram('bash', [SCRIPT, ...args], options);
const runHelm = async (version: HelmVersion, ...args: string[]) =>
  runProgram(await helm(version), args, options);

const withHelm = (version: HelmVersion) => (namespace: string, values: string) =>
  runHelm(version, 'upgrade', '--install', 'web', './web', '-n', namespace, '--set', values);

const withKubectl =
  (...flags: string[]) =>
  async (namespace: string, values: string) => {
    const objects = await runHelm('4.3', 'template', 'web', './web', '--skip-tests', '--set', values);
    return live.kubectlWithInput(objects, '-n', namespace, 'apply', '--filename=-', ...flags);
  };

/** Each tool deploys into the namespace of its name. */
const TOOLS = Object.entries({
  'helm-3': withHelm('3.22'),
  'helm-4': withHelm('4.3'),
  'client-side': withKubectl(),
  'server-side': withKubectl('--server-side'),
});

await runHelm('4.3', 'create', 'web');
await writeFile(join(home, 'web/templates/cart.yaml'), CART);
await apply(live, buildCrd('Cart', 'shop.example.com'));
await live.kubectl('wait', '--for=condition=Established', `crd/${CRD}`);
await createNamespaces(live, 'plain', ...TOOLS.map(([name]) => name));
for (const [namespace, deploy] of TOOLS) {
  await deploy(namespace, FIRST);
  await live.kubectl(
    '-n',
    namespace,
    'label',
    KINDS,
    '--all',
    'team=shop',
    '--field-manager=a "second" tool',
  );
}
for (const name of ['managed', 'unmanaged'])
  await live.kubectl('-n', 'plain', 'create', 'configmap', name, '--from-literal=a=1');
await live.kubectl(
  '-n',
  'plain',
  'patch',
  'configmap/unmanaged',
  '--type=merge',
  '-p={"metadata":{"managedFields":[{}]}}',
);
await etcd.etcdctl('snapshot', 'save', join(home, 'snapshot.db'));
const backup = stack.use(
  await startApiServer({ etcd: stack.use(await restoreSnapshot(join(home, 'snapshot.db'))) }),
);
await mkdir(join(home, 'recover'));
await copyFile(backup.kubeconfig, join(home, 'recover/kubeconfig'));

/** Reads who manages which fields, for server-side and client-side apply. */
async function readManagers(api: ApiServer, namespace: string, what: string) {
  const json = await api.kubectl('-n', namespace, 'get', what, '--output=json', '--show-managed-fields');
  const found = JSON.parse(json, (key, value) => (key === 'time' ? undefined : value));
  const items: { metadata: { annotations?: object; managedFields?: object[] } }[] = found.items ?? [found];
  return items.map(({ metadata }) => [metadata.annotations, new Set(metadata.managedFields)]);
}

async function assertManagers(namespace: string, what = KINDS): Promise<void> {
  assert.deepEqual(await readManagers(live, namespace, what), await readManagers(backup, namespace, what));
}

async function assertUpgraded(namespace: string): Promise<void> {
  const { items } = JSON.parse(await live.kubectl('-n', namespace, 'get', KINDS, '--output=json'));
  const [deployment, service, , cart] = items;
  const { metadata, spec } = deployment.spec.template;
  assert.equal(spec.containers[0].image, 'nginx:2');
  assert.deepEqual(
    [metadata.labels.changed, metadata.labels.removed, metadata.labels.added],
    ['two', undefined, undefined],
  );
  assert.deepEqual([service.spec.ports.length, service.spec.ports[0].port], [1, 82]);
  assert.deepEqual(cart.spec, { changed: 'two' });
  for (const item of items) assert.equal(item.metadata.labels.team, 'shop');
}

/** Does the work of the namespace controller, which does not run here. */
async function deleteNamespace(name: string): Promise<void> {
  await live.kubectl('-n', name, 'delete', `${KINDS},secrets`, '--all');
  await live.kubectl('delete', 'namespace', name, '--wait=false');
  const finalized = JSON.stringify({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } });
  await live.kubectlWithInput(
    finalized,
    'replace',
    `--raw=/api/v1/namespaces/${name}/finalize`,
    '--filename=-',
  );
  await live.kubectl('wait', '--for=delete', `namespace/${name}`);
}

const ACCIDENTS: Record<string, (namespace: string) => Promise<void>> = {
  async namespace(namespace) {
    await deleteNamespace(namespace);
    await recover('namespace', namespace);
  },
  async 'create and service'(namespace) {
    await live.kubectl('-n', namespace, 'delete', KINDS, '--all');
    await recover('create', namespace, `deployments,serviceaccounts,${CRD}`);
    await recover('service', namespace, 'web');
  },
  async replace(namespace) {
    await live.kubectl('-n', namespace, 'set', 'image', 'deployment/web', 'web=wrong');
    await live.kubectl('-n', namespace, 'label', KINDS, '--all', '--overwrite', 'team=wrong', 'more=wrong');
    await recover('replace', namespace, `deployments,serviceaccounts,${CRD}`);
    await live.kubectl('-n', namespace, 'delete', 'service', 'web');
    await recover('create', namespace, 'service', 'web');
  },
  async crd() {
    await live.kubectl('delete', 'crd', CRD);
    await recover('crd', CRD);
  },
};

for (const [namespace, deploy] of TOOLS) {
  for (const [command, loseAndRecover] of Object.entries(ACCIDENTS)) {
    test(`${namespace} changes and removes fields after recover.sh ${command}`, async () => {
      await deploy(namespace, FIRST);
      await loseAndRecover(namespace);
      await assertManagers(namespace, command === 'crd' ? CRD : KINDS);
      await assertManagers(namespace, `namespace/${namespace}`);
      await deploy(namespace, SECOND);
      await assertUpgraded(namespace);
    });
  }
}

test('in a namespace that exists, a field that was added since the backup stays, and Helm can still remove it', async () => {
  const [namespace, deploy] = ['helm-4', withHelm('4.3')];
  await deploy(namespace, 'image.tag=3,service.port=81,podLabels.added=three');
  await recover('namespace', namespace);
  const { spec } = JSON.parse(await live.kubectl('-n', namespace, 'get', CRD, 'web', '--output=json'));
  assert.deepEqual(spec, { added: 'three', changed: 'one', removed: 'one' });
  await deploy(namespace, SECOND);
  await assertUpgraded(namespace);
});

for (const [namespace, deploy] of TOOLS)
  test(`after ${namespace} has changed a port, the command that recover.sh namespace advises resets it`, async () => {
    await deploy(namespace, SECOND);
    const command = ['-c', 'exec bash "$0" namespace "$1" 2>&1', SCRIPT, namespace];
    const failure = await runProgram('bash', command, options).then(assert.fail, String);
    const [, advised = ''] = /: bash recover\.sh (.*) RESOURCE NAME/.exec(failure) ?? assert.fail(failure);
    for (const resource of ['service', 'deployment']) await recover(...advised.split(' '), resource, 'web');
    const ports = '--output=jsonpath={..ports[*].containerPort} {.items[*].spec.ports[*].port}';
    assert.equal(await live.kubectl('-n', namespace, 'get', 'deployments,services', ports), '81 81');
    await recover('namespace', namespace);
    // Helm 3 computes its patch from its newest revision, which the recovery has not removed.
    if (namespace === 'helm-3') await runHelm('3.22', 'rollback', 'web', '1', '-n', namespace);
    await deploy(namespace, SECOND);
    await assertUpgraded(namespace);
  });

test('a create that partly fails leaves the existing object alone, and an object without managers gets none', async () => {
  await live.kubectl('-n', 'plain', 'delete', 'configmap/unmanaged');
  await live.kubectl('-n', 'plain', 'patch', 'configmap/managed', '-p={"data":{"a":"2"}}');
  const before = await readManagers(live, 'plain', 'configmap/managed');
  await assert.rejects(recover('create', 'plain', 'configmaps'), /AlreadyExists/);
  assert.deepEqual(await readManagers(live, 'plain', 'configmap/managed'), before);
  await assertManagers('plain', 'configmap/unmanaged');
});

test('if the managers cannot be restored, the command fails, and running it again restores them', async () => {
  await live.kubectl(
    '-n',
    'plain',
    'create',
    'role',
    'creator',
    '--verb=get,create',
    '--resource=configmaps',
  );
  await live.kubectl('-n', 'plain', 'create', 'rolebinding', 'creator', '--role=creator', '--user=creator');
  await live.kubectl('-n', 'plain', 'delete', 'configmap/managed');
  const env = { ...options.env, KUBECONFIG: await live.kubeconfigFor({ name: 'creator', user: 'creator' }) };
  const args = ['create', 'plain', 'configmap/managed'];
  await assert.rejects(runProgram('bash', [SCRIPT, ...args], { ...options, env }), /cannot patch/);
  await assert.rejects(recover(...args), /AlreadyExists/);
  await assertManagers('plain', 'configmap/managed');
});

test('if the managers of a CRD cannot be restored, the advised commands finish its recovery', async () => {
  await live.kubectl(
    'create',
    'clusterrole',
    'definer',
    '--verb=get,create',
    '--resource=customresourcedefinitions',
  );
  await live.kubectl('create', 'clusterrolebinding', 'definer', '--clusterrole=definer', '--user=definer');
  await live.kubectl('delete', 'crd', CRD);
  const env = { ...options.env, KUBECONFIG: await live.kubeconfigFor({ name: 'definer', user: 'definer' }) };
  const command = ['-c', 'exec bash "$0" crd "$1" 2>&1', SCRIPT, CRD];
  const failure = await runProgram('bash', command, { ...options, env }).then(assert.fail, String);
  const [, advised = ''] = /: bash recover\.sh (.*)/.exec(failure) ?? assert.fail(failure);
  await assert.rejects(recover('crd', CRD), /AlreadyExists/);
  await recover(...advised.split(' '));
  await assertManagers('helm-4', `crd/${CRD}`);
  await assertManagers('helm-4', CRD);
});
