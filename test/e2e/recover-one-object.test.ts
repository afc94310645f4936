import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { copyFile, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { runProgram } from '../support/process/run-program.ts';
import { helm, kubernetes } from '../support/tools/tools.ts';
import { freePort } from '../support/util/free-port.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { addBallast, type FullRelease, installFullRelease } from './full-release.ts';
import { PAUSE } from './images.ts';
import { buildCrd, buildNamespace, buildSecret } from './objects.ts';
import { completeJob, NAMESPACE, RELEASE } from './release.ts';
import { readRunbook, type Runbook } from './runbook.ts';

/** Recovers deleted and changed objects with the commands of docs/recover-one-object.md, and full-values.yaml. */

const SHOP = 'shop';
const CRD = 'carts.shop.example.com';
const EXAMPLE = 'configmap prices';
const START = '2. Start an API server on the backup';
const END = 'Clean up';
const BLOCK_TIMEOUT_MS = 180_000;
const OWNED = 'made-by-an-owner';
const TOKEN = 'token';
/** In YAML, kubectl writes the first control character as a space, and the second in a form that it cannot read. */
const ODD = 'a\u0085b\u007fc';
const FINALIZERS = ['example.com/nobody-knows-it-any-more'];
const labels = { app: 'web' };

const stack = new AsyncDisposableStack();
let node: Node;
let home: string;
let programs: string;
let runbook: Runbook;
let release: FullRelease;

before(async () => {
  node = stack.use(await startNode({ taint: false, kubeApiServerImage: true }));
  programs = stack.use(await scratchFolder('programs')).path;
  await symlink(await kubernetes('kubectl'), join(programs, 'kubectl'));
  await symlink(await helm(), join(programs, 'helm'));
  home = node.folder;
  release = await installFullRelease(stack, node, node.address, {
    etcd: { dataDir: node.etcd.member(0).dataDir },
  });
  const env = { HOME: home, KUBECONFIG: node.kubeconfig, RECOVER_IDENTITY: release.keyFile };
  runbook = await readRunbook(programs, { page: 'docs/recover-one-object.md', env });
  await addBallast(node);
  await fillShop();
  await completeJob(node, 'run');
  await saveScript(home);
});

after(() => stack.disposeAsync());

test('a failed start prints only the message of the container that failed', async () => {
  await assert.rejects(
    runbook.follow(machine, START, { edit: (block) => `cd\n${block.trim()} 20200101T000000Z-1.db.zst` }),
    / created\nfetch failed .*\[backup-not-found\]\n--- FAILED/,
  );
});

test('a start that a LimitRange refuses fails with the reason, also if it is terminated', async () => {
  const limits = [{ type: 'Container', max: { memory: '20Mi' } }];
  await apply(node, {
    apiVersion: 'v1',
    kind: 'LimitRange',
    metadata: { name: 'small', namespace: NAMESPACE },
    spec: { limits },
  });
  try {
    const terminated = runbook.follow(machine, START, {
      edit: (block) => `cd\ntimeout --foreground 8 ${block}`,
    });
    await assert.rejects(terminated, /--- FAILED/);
    await assert.rejects(follow(START), /FailedCreate.*memory[^]*--- FAILED/);
    assert.deepEqual(await listBrowseJobs(), []);
  } finally {
    await node.kubectl('-n', NAMESPACE, 'delete', 'limitrange', 'small');
  }
});

test('on a cluster with only control-plane nodes, the server starts and a drill succeeds', async () => {
  const taint = 'node-role.kubernetes.io/control-plane:NoSchedule';
  await node.kubectl('taint', 'nodes', '--all', taint);
  try {
    assert.match(await follow(START), /^shop +Active/m);
    await completeJob(node, 'drill', `${RELEASE}-drill`);
  } finally {
    await node.kubectl('taint', 'nodes', '--all', `${taint}-`);
  }
});

test('the temporary API server serves the objects of the backup, and a second attempt needs no cleanup', async () => {
  for (const attempt of ['first', 'second']) assert.match(await follow(START), /^shop +Active/m, attempt);
});

test('another user can recover objects at the same time, and clean up first', async () => {
  const otherHome = stack.use(await scratchFolder('home')).path;
  const own = { HOME: otherHome, RECOVER_PORT: String(await freePort()) };
  const env = { ...own, KUBECONFIG: node.kubeconfig, RECOVER_IDENTITY: release.keyFile };
  const other = await readRunbook(programs, { page: 'docs/recover-one-object.md', env });
  await saveScript(otherHome);
  assert.match(await followAs(other, START), /^shop +Active/m);
  assert.equal((await listBrowseJobs()).length, 2);
  await followAs(other, END);
  assert.equal((await listBrowseJobs()).length, 1);
  assert.doesNotMatch(await follow('Changed objects'), /^[<>]/m);
});

test('a deleted ConfigMap is recovered, and no existing one is overwritten', async () => {
  await shop('delete', 'configmap', 'prices');
  const heading = 'Deleted objects';
  const output = await follow(heading);
  assert.match(output, /^configmap\/prices created$/m);
  assert.doesNotMatch(output, /^[<>]/m);
  assert.equal(await shop('get', 'configmap', 'prices', '--output=jsonpath={.data}'), '{"apple":"2"}');
  await assert.rejects(follow(heading), /"prices" already exists[^]*--- FAILED/);
});

test('a changed Secret is reset to its backed-up state, without the keys that were added since', async () => {
  const changed = { data: { added: 'bmV3', password: 'bmV3' } };
  await shop('patch', 'secret', 'db-password', `--patch=${JSON.stringify(changed)}`);
  const heading = 'Changed objects';
  await assert.rejects(follow(heading, 'secret db-pasword'), /"db-pasword" not found[^]*--- FAILED/);
  const difference = /^< +"password": "c2VjcmV0"\n---\n> +"added": "bmV3",\n> +"password": "bmV3"$/m;
  assert.match(await follow(heading, 'secret db-password'), difference);
  const data = await shop('get', 'secret', 'db-password', '--output=jsonpath={.data}');
  assert.equal(data, '{"password":"c2VjcmV0"}');
  assert.doesNotMatch(await follow(heading, 'secret db-password'), /^[<>]/m);
});

test('custom resources are recovered together with their deleted definition', async () => {
  await shop('patch', CRD, 'basket', '--type=merge', '--patch={"metadata":{"finalizers":null}}');
  await node.kubectl('delete', 'customresourcedefinition', CRD);
  const output = await follow('Deleted CRDs');
  assert.match(output, /^cart\.shop\.example\.com\/basket created$/m);
  assert.doesNotMatch(output, /^[<>]/m, 'the comparison');
  const { metadata, spec, status } = JSON.parse(await shop('get', CRD, 'basket', '--output=json'));
  assert.deepEqual({ spec, status }, { spec: { items: 3 }, status: undefined });
  assert.equal(metadata.finalizers, undefined);
  const defined = JSON.parse(await node.kubectl('get', 'crd', CRD, '--output=json'));
  assert.equal(defined.metadata.annotations.odd, ODD);
});

const A_NAMESPACE = 'Deleted namespaces';

test('a namespace is recovered, and its controllers recreate the objects that they own', async () => {
  const pods = await shop('get', 'pods', '--output=name');
  await node.kubectl('delete', 'namespace', SHOP);
  const output = await follow(A_NAMESPACE);
  assert.match(output, /^deployment\.apps\/web serverside-applied$/m);
  assert.doesNotMatch(output, /^---[^]*\bpod\//m);
  await shop('wait', '--for=condition=Available', 'deployment/web', '--timeout=60s');
  assert.notEqual(await shop('get', 'pods', '--output=name'), pods);
  assert.equal(await shop('get', 'secret', 'db-password', '--output=jsonpath={.data.password}'), 'c2VjcmV0');
  assert.equal(await shop('get', CRD, 'basket', '--output=jsonpath={.spec.items}'), '3');
  assert.equal(await shop('get', 'service', 'web', '--output=jsonpath={.spec.clusterIP}'), '10.96.0.77');
  assert.equal(await shop('get', 'service', 'headless', '--output=jsonpath={.spec.clusterIP}'), 'None');
  const pullSecrets = '--output=jsonpath={.imagePullSecrets[0].name}';
  assert.equal(await shop('get', 'serviceaccount', 'default', pullSecrets), 'db-password');
  await shop('wait', '--for=create', 'configmap/kube-root-ca.crt', '--timeout=60s');
});

test('owned objects and old service account tokens are not recovered, and the owned objects are listed', async () => {
  const names = await shop('get', 'secrets,jobs', '--output=name');
  assert.deepEqual(names.trim().split('\n'), ['secret/db-password']);
  assert.match(await follow('Generated Secrets'), new RegExp(`^Secret ${OWNED}$`, 'm'));
});

test('a repeated recovery resets changed objects; a Service whose IP is taken is reported, and recovered with another IP', async () => {
  await shop('delete', 'service', 'web');
  await apply(node, service('thief', { clusterIP: '10.96.0.77' }));
  await shop('scale', 'deployment', 'web', '--replicas=2');
  await assert.rejects(follow(A_NAMESPACE), /already allocated[^]* services\n.*\n--- FAILED/);
  assert.equal(await shop('get', 'deployment', 'web', '--output=jsonpath={.spec.replicas}'), '1');
  await follow('Service IP conflicts');
  const address = await shop('get', 'service', 'web', '--output=jsonpath={.spec.clusterIP}');
  assert.match(address, /^10\.96\.0\.(?!77$)\d+$/);
});

const withoutKey = (block: string) => `cd\nunset RECOVER_IDENTITY\n${block.trim()}`;

test('an encrypted backup opens with the advised option', async () => {
  await release.change({ drill: { enabled: false, ageIdentity: { existingSecret: '' } } });
  const failure = await runbook.follow(machine, START, { edit: withoutKey }).then(assert.fail, String);
  const [, option] = /\[backup-key-missing\][^]*(--\S+) FILE/.exec(failure) ?? assert.fail(failure);
  const edit = (block: string) => `${withoutKey(block)} ${option} ${release.keyFile}`;
  assert.match(await runbook.follow(machine, START, { edit }), /\.age is ready[^]*^shop +Active/m);
});

test('the cleanup after an object recovery leaves nothing behind', async () => {
  await follow(END);
  assert.ok(!existsSync(join(home, 'recover')));
  assert.deepEqual(await listBrowseJobs(), []);
  const cronJobs = await node.kubectl('-n', NAMESPACE, 'get', 'cronjobs', '--output=name');
  assert.doesNotMatch(cronJobs, /browse|read-backup/);
});

test('the tests have run every command of the object recovery page', () => {
  assert.equal(runbook.headings().length, 8, runbook.headings().join(', '));
});

const machine = {
  inside: (file: string, ...args: string[]) => runProgram(file, args, { timeoutMs: BLOCK_TIMEOUT_MS }),
};

/** Runs the blocks of a section in the user's home directory, optionally for another object than the page's example. */
const followAs = (user: Runbook, heading: string, object = EXAMPLE) =>
  user.follow(machine, heading, { edit: (block) => `cd\n${block.replace(EXAMPLE, object)}` });

const follow = (heading: string, object?: string) => followAs(runbook, heading, object);

const saveScript = (directory: string): Promise<void> =>
  copyFile(join(REPOSITORY, 'docs/browse/recover.sh'), join(directory, 'recover.sh'));

/** The names of the Jobs that serve a backup. */
async function listBrowseJobs(): Promise<string[]> {
  const selector = '--selector=app.kubernetes.io/component=browse';
  const names = await node.kubectl('-n', NAMESPACE, 'get', 'jobs', selector, '--output=name');
  return names.split('\n').filter(Boolean);
}

const shop = (...args: string[]) => node.kubectl(`--namespace=${SHOP}`, ...args);

function service(name: string, spec: object): object {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: SHOP },
    spec: { selector: labels, ports: [{ port: 80 }], ...spec },
  };
}

/** Fills a namespace with one object of every kind that needs special care. */
async function fillShop(): Promise<void> {
  await apply(node, buildNamespace(SHOP, 'restricted'), buildCrd('Cart', 'shop.example.com', { odd: ODD }));
  await node.kubectl('wait', '--for=condition=Established', `crd/${CRD}`, '--timeout=60s');
  await apply(
    node,
    buildSecret(SHOP, 'db-password', { password: 'secret' }),
    inShop('v1', 'ConfigMap', 'prices', { data: { apple: '2' } }),
    inShop('v1', 'ServiceAccount', 'default', { imagePullSecrets: [{ name: 'db-password' }] }),
    inShop('shop.example.com/v1', 'Cart', 'basket', { spec: { items: 3 }, status: { total: 6 } }, FINALIZERS),
    service('web', { clusterIP: '10.96.0.77' }),
    service('headless', { clusterIP: 'None' }),
    inShop('apps/v1', 'Deployment', 'web', {
      spec: { replicas: 1, selector: { matchLabels: labels }, template: template('Always') },
    }),
    inShop('batch/v1', 'Job', 'once', { spec: { suspend: true, template: template('Never') } }),
  );
  await shop('wait', '--for=condition=Available', 'deployment/web', '--timeout=60s');
  const uid = await shop('get', 'deployment', 'web', '--output=jsonpath={.metadata.uid}');
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', uid }];
  const annotations = { 'kubernetes.io/service-account.name': 'default' };
  await apply(
    node,
    { apiVersion: 'v1', kind: 'Secret', metadata: { name: OWNED, namespace: SHOP, ownerReferences } },
    {
      apiVersion: 'v1',
      kind: 'Secret',
      type: 'kubernetes.io/service-account-token',
      metadata: { name: TOKEN, namespace: SHOP, annotations },
    },
  );
  await shop('wait', '--for=jsonpath={.data.token}', `secret/${TOKEN}`, '--timeout=60s');
}

function inShop(apiVersion: string, kind: string, name: string, rest: object, finalizers?: string[]): object {
  return {
    apiVersion,
    kind,
    ...rest,
    metadata: { name, namespace: SHOP, ...(finalizers && { finalizers }) },
  };
}

const template = (restartPolicy: 'Always' | 'Never') => ({
  metadata: { labels },
  spec: {
    restartPolicy,
    terminationGracePeriodSeconds: 1,
    securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
    containers: [
      {
        name: 'web',
        image: PAUSE,
        imagePullPolicy: 'Never',
        securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
      },
    ],
  },
});
