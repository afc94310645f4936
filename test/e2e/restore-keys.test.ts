import assert from 'node:assert/strict';
import { createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type FakeNode, startFakeNode } from '../etcd/restore/fake-node.ts';
import { runRestore } from '../etcd/restore/run-restore.ts';
import type { Cluster } from '../support/etcd/cluster-handle.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { startApiServer } from '../support/kubernetes/apiserver.ts';
import { assertCommandEnded, getPrintedCode } from '../support/process/run-command.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { type Scratch, scratchFolder } from '../support/util/scratch-folder.ts';
import { buildEncryptionConfig } from './objects.ts';

/** Whether the keys of a node fit what a real API server has stored. */

const stack = new AsyncDisposableStack();
let out: Scratch;
let etcd: Cluster;
let node: FakeNode;

before(async () => {
  out = stack.use(await scratchFolder('restore'));
  etcd = stack.use(await startCluster());
  node = stack.use(await startFakeNode());
  const path = join(node.manifests, 'kube-apiserver.yaml');
  const manifest = await readFile(path, 'utf8');
  const flags = [
    'service-account-key-file=/etc/kubernetes/sa.pub',
    'encryption-provider-config=/etc/kubernetes/keys',
  ];
  const lines = flags.map((flag) => `        - --${flag}\n`).join('');
  await writeFile(path, manifest.replace(/^ +- --secure-port/m, `${lines}$&`));
  await mkdir(join(node.root, 'etc/kubernetes'), { recursive: true });
});

after(() => stack.disposeAsync());

const snapshot = async (name: string): Promise<string> => {
  await etcd.etcdctl('snapshot', 'save', join(out.path, name));
  return join(out.path, name);
};
const onNode = (name: string, text: string | Buffer) =>
  writeFile(join(node.root, 'etc/kubernetes', name), text);
/** Stops after the plan, because there is no terminal for the confirmation. */
const plan = async (file: string, code: number) =>
  assertCommandEnded(
    await runRestore(out.path, [file, '--replace-healthy', '--another-cluster', '--root', node.root], {}),
    code,
  );
const toPem = (key: KeyObject) => key.export({ type: 'spki', format: 'pem' });

test('the restore plan names Secrets with tokens that another key has signed', async () => {
  await using api = await startApiServer({ etcd });
  await api.kubectl('create', 'serviceaccount', 'robot');
  const token = (await api.kubectl('create', 'token', 'robot')).trim();
  const annotations = { 'kubernetes.io/service-account.name': 'robot' };
  const secret = {
    apiVersion: 'v1',
    kind: 'Secret',
    type: 'kubernetes.io/service-account-token',
    metadata: { name: 'robot-token', annotations },
    stringData: { token },
  };
  await api.kubectlWithInput(JSON.stringify(secret), 'create', '--filename=-');
  const file = await snapshot('tokens.db');
  await onNode('sa.pub', toPem(createPublicKey(await readFile(api.tokenKey))));
  assert.doesNotMatch((await plan(file, 2)).stdout, /sa\.pub.*robot-token/);
  await onNode('sa.pub', toPem(generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey));
  const { stdout } = await plan(file, 2);
  assert.match(stdout, /sa\.pub.*default\/robot-token/);
  assert.ok(!stdout.includes(token));
});

for (const provider of ['aescbc', 'aesgcm', 'secretbox']) {
  test(`restore refuses an encryption key with the same name but another secret: ${provider}`, async () => {
    await onNode('keys', buildEncryptionConfig(provider));
    const path = join(node.root, 'etc/kubernetes/keys');
    await using api = await startApiServer({ etcd, extraArgs: [`--encryption-provider-config=${path}`] });
    await api.kubectl('create', 'secret', 'generic', provider, '--from-literal=key=value');
    const file = await snapshot(`${provider}.db`);
    await api.kubectl('delete', 'secret', provider);
    assert.equal(getPrintedCode(await plan(file, 2)), 'not-confirmed');
    await onNode('keys', buildEncryptionConfig(provider));
    assertMentions((await plan(file, 5)).stderr, `${provider}:key1`, '[restore-keys-missing]');
  });
}

test('the plan warns of a missing key of ConfigMaps, until the key is added or the objects are gone', async () => {
  const keys = buildEncryptionConfig('aesgcm').replace('"secrets"', '"configmaps"');
  await onNode('keys', keys);
  const path = join(node.root, 'etc/kubernetes/keys');
  {
    // A running API server would recreate its own ConfigMaps.
    await using api = await startApiServer({ etcd, extraArgs: [`--encryption-provider-config=${path}`] });
    await api.kubectl('create', 'configmap', 'settings');
  }
  const file = await snapshot('configmaps.db');
  await etcd.etcdctl('del', '--prefix', '/registry/configmaps/');
  const withoutObjects = await snapshot('deleted.db');

  for (const other of [buildEncryptionConfig('aescbc'), keys.replace('"configmaps"', '"secrets"')]) {
    await onNode('keys', other);
    assertMentions((await plan(file, 2)).stdout, 'configmaps (aesgcm:key1)');
    assert.doesNotMatch((await plan(withoutObjects, 2)).stdout, /aesgcm/);
  }
  await onNode('keys', keys);
  assert.doesNotMatch((await plan(file, 2)).stdout, /aesgcm/);
});
