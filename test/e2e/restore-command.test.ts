import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { type Host, startNetwork } from '../support/kubernetes/network.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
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
  writePrograms,
} from './restore-setup.ts';

/** One control-plane node, restored by the one command, from the image, as the manual says. */

const stack = new AsyncDisposableStack();
let plane: ControlPlane;
let host: Host;
let programs: string;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 1, image: KUBEADM_ETCD, tags: TAGS }));
  const [first] = plane.hosts;
  assert.ok(first);
  host = first;
  programs = stack.use(await scratchFolder('programs')).path;
  await writePrograms(programs);
  await install(plane, { values: { suspend: true, lockTtl: '5s' } });
  await plane.kubectl('create', 'namespace', 'shop');
  await plane.kubectl('--namespace=shop', 'create', 'secret', 'generic', 'till', '--from-literal=key=value');
  await createConfigMap(plane, 'kept');
  await apply(plane, webhook('needed.example.com', 'Fail'));
  await apply(plane, webhook('optional.example.com', 'Ignore'));
  await createJob(plane, 'run');
  const { type, message } = await waitForJob(plane, 'run');
  assert.equal(type, 'Complete', message);
  await createConfigMap(plane, 'made-later');
  await plane.kubectl('delete', 'namespace', 'shop', '--timeout=60s');
  await installNodeScript(host);
});

after(() => stack.disposeAsync());

/** A webhook that matches only objects that do not exist. */
function webhook(name: string, failurePolicy: string): object {
  const rule = {
    apiGroups: ['example.com'],
    apiVersions: ['v1'],
    operations: ['CREATE'],
    resources: ['things'],
  };
  return {
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name },
    webhooks: [
      {
        name,
        failurePolicy,
        rules: [rule],
        clientConfig: { url: 'https://127.0.0.1:1/' },
        sideEffects: 'None',
        admissionReviewVersions: ['v1'],
      },
    ],
  };
}

/** Runs restore and returns its output. Throws if it fails. */
const restore = (...args: string[]): Promise<string> =>
  host.inside(
    'env',
    `PATH=${programs}:${process.env.PATH}`,
    '/usr/local/sbin/etcd-upkeep',
    'restore',
    ...args,
  );

test('restore leaves a healthy etcd alone', async () => {
  await assert.rejects(restore('--yes'), /--replace-healthy/);
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later']);
});

test('restore recovers a deleted namespace, and no controller acts before the restore is accepted', async (t) => {
  const old = await readRevisions(plane);
  await assert.rejects(restore('latest', '--replace-healthy'), /Add --yes/);
  const began = performance.now();
  const said = await restore('latest', '--replace-healthy', '--yes');
  await plane.kubectl('--namespace=shop', 'get', 'secret', 'till');
  t.diagnostic(
    `${((performance.now() - began) / 1000).toFixed(1)} s from the command to the first kubectl get`,
  );
  assert.match(said, /namespaces that come back: shop/);
  assert.match(said, /secrets that come back: .*shop\/till/);
  assert.match(said, /configmaps +1 /);
  assert.match(said, /Nothing can be created until these webhooks .*: needed\.example\.com$/m);
  assert.deepEqual(await listConfigMaps(plane), ['kept']);
  assert.ok((await readRevisions(plane)).etcd > old.etcd);
  await assertControllersWork(plane, 'new');
});

test('restore --undo brings back the previous data', async () => {
  await restore('--undo', '--yes');
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later']);
  await assert.rejects(plane.kubectl('get', 'namespace', 'shop'), /not found/);
});

test('a node with a damaged database is restored with one command', async (t) => {
  await damageEtcd(host);
  const began = performance.now();
  await using terminal = typeRestore(host);
  await terminal.answer(/The data of this member cannot be used[^]*Type its number/, '1');
  await terminal.answer(/Type yes:/, 'yes');
  await terminal.expectExit(0);
  await plane.kubectl('--namespace=shop', 'get', 'secret', 'till');
  t.diagnostic(`${((performance.now() - began) / 1000).toFixed(1)} s to the first kubectl get`);
  await restore('--accept');
});

test('a node with an empty disk is restored', async () => {
  await host.inside(
    'sh',
    '-c',
    'mv /etc/kubernetes/manifests/etcd.yaml /var/ && sleep 3; while pgrep -x etcd; do sleep 1; done',
  );
  await host.inside('sh', '-c', 'rm -r /var/lib/etcd/* && mkdir -p /etc/kubernetes/stopped-for-restore');
  await host.inside('mv', '/var/etcd.yaml', '/etc/kubernetes/stopped-for-restore/');
  const said = await restore('--yes');
  assert.match(said, /OLD DATA +none/);
  await plane.kubectl('--namespace=shop', 'get', 'secret', 'till');
});
