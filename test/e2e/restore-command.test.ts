import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { type Host, startNetwork } from '../support/kubernetes/network.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { assertMentions } from '../support/util/mentions.ts';
import {
  assertControllersWork,
  BACKUP_PROMPT,
  backUpAndChange,
  CONFIRM_PROMPT,
  createPrograms,
  damageEtcd,
  getHost,
  IMAGES,
  installNodeScript,
  listConfigMaps,
  readRevisions,
  typeRestore,
} from './restore-setup.ts';

/** One control-plane node, restored by the one command, from the image, as the manual says. */

const stack = new AsyncDisposableStack();
let plane: ControlPlane;
let host: Host;
let programs: string;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 1, ...IMAGES }));
  host = getHost(plane);
  programs = await createPrograms(stack);
  await plane.kubectl('create', 'namespace', 'shop');
  await plane.kubectl('--namespace=shop', 'create', 'secret', 'generic', 'till', '--from-literal=key=value');
  await apply(plane, webhook('needed.example.com', 'Fail'), webhook('optional.example.com', 'Ignore'));
  await backUpAndChange(plane);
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
  await assert.rejects(restore('--yes'), /\[restore-cluster-healthy\]/);
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later']);
});

test('restore recovers a deleted namespace, and its plan names the Secrets and the webhooks that must respond', async () => {
  const old = await readRevisions(plane);
  await assert.rejects(restore('latest', '--replace-healthy'), /\[not-confirmed\]/);
  const output = await restore('latest', '--replace-healthy', '--yes');
  await plane.kubectl('--namespace=shop', 'get', 'secret', 'till');
  assertMentions(output, 'shop/till', 'needed.example.com');
  assert.ok(!output.includes('optional.example.com'), output);
  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
  assert.ok((await readRevisions(plane)).etcd > old.etcd);
  await assertControllersWork(plane, 'new');
});

test('restore --undo brings back the previous data', async () => {
  await restore('--undo', '--yes');
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later']);
  await assert.rejects(plane.kubectl('get', 'namespace', 'shop'), /not found/);
});

test('a node with a damaged database is restored with one command', async () => {
  await damageEtcd(host);
  await using terminal = typeRestore(host);
  await terminal.answer(BACKUP_PROMPT, '1');
  await terminal.answer(CONFIRM_PROMPT, 'yes');
  await terminal.expectExit(0);
  await plane.kubectl('--namespace=shop', 'get', 'secret', 'till');
  await restore('--accept');
});

test('a node with an empty disk is restored', async () => {
  await host.inside(
    'sh',
    '-c',
    'mv /etc/kubernetes/manifests/etcd.yaml /var/ && while pgrep -x etcd; do sleep 1; done',
  );
  await host.inside('sh', '-c', 'rm -r /var/lib/etcd/* && mkdir -p /etc/kubernetes/stopped-for-restore');
  await host.inside('mv', '/var/etcd.yaml', '/etc/kubernetes/stopped-for-restore/');
  await restore('--yes');
  await plane.kubectl('--namespace=shop', 'get', 'secret', 'till');
});
