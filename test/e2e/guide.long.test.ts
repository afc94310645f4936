import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { findCommands, read } from '../support/docs/pages.ts';
import { startNode } from '../support/kubernetes/node.ts';
import { ACCESS_KEY, BUCKET, SECRET_KEY, startS3 } from '../support/stores/s3-server.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { IMAGE } from './images.ts';
import { openShell } from './plugin.ts';
import { waitForJob } from './release.ts';

/** Types the commands of docs/install.md. The image is already on the node. The tests build on each other. */

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const node = stack.use(await startNode({ etcd: { version: '3.7' } }));
const s3 = stack.use(await startS3({ host: node.address }));
const folder = await node.makeFolder('checkout');
const type = await openShell(node, folder);

const GUIDE = 'docs/install.md';
const [repository, tag] = IMAGE.split(':');

/** Waits for a Job that the guide has created. */
const assertCompletes = async (job: string) => assert.equal((await waitForJob(node, job)).type, 'Complete');

test('the installation guide ends with a backup that the new key decrypts', async (t) => {
  t.diagnostic(await type('age --version; helm version --short; kubectl version --client'));
  await type(
    findCommands(GUIDE, 'kubectl -n kube-system create secret')
      .replace('=ID', `=${ACCESS_KEY}`)
      .replace('=KEY', `=${SECRET_KEY}`),
  );
  const [recipient = ''] = /age1\w+/.exec(await type(`${findCommands(GUIDE, 'age-keygen')} 2>&1`)) ?? [];
  await type(findCommands(GUIDE, 'cp docs/examples/values.yaml'));

  const file = join(folder, 'etcd-upkeep.yaml');
  const values = (await readFile(file, 'utf8'))
    .replace(/repository: .*/, `repository: ${repository}`)
    .replace(/tag: .*/, `tag: ${tag}`)
    .replace(/store: .*/, `store: s3://${BUCKET}/etcd?forcePathStyle=true`)
    .replace(/region: .*/, 'region: us-east-1')
    .replace(/# endpoint: .*/, `endpoint: ${s3.url}`)
    .replace('age1...', recipient);
  await writeFile(file, values);

  await type(findCommands(GUIDE, 'helm install etcd-upkeep'));
  const readResult = findCommands(GUIDE, 'kubectl -n kube-system wait');
  assertMentions(await type(readResult), '"outcome":"dry-run"', '"exitCode":0');
  assert.doesNotMatch(await type(findCommands(GUIDE, 'helm upgrade etcd-upkeep')), /WARNING/);
  assertMentions(await type(readResult.replaceAll('dry-run', 'first-run')), '"exitCode":0', '.db.zst.age');
  const checkKey = findCommands(GUIDE, 'kubectl -n kube-system get cronjob');
  assert.equal(await type(checkKey), '1\n');
  await type('age-keygen -o other-key.txt');
  assert.equal(await type(`${checkKey.trim().replace('backup-key', 'other-key')} || true`), '0\n');
  assertMentions(await type('kubectl etcd-upkeep verify latest --identity backup-key.txt'), '.db.zst.age');
});

test('the commands to uninstall leave no pod of helm test', async () => {
  await type('helm test etcd-upkeep -n kube-system --logs');
  await type(findCommands(GUIDE, 'helm uninstall'));
  assert.equal(await type('kubectl get pods -A -l app.kubernetes.io/component=test -o name'), '');
});

test('the recipes for kind and minikube work on the test node, with its paths in the preset', async () => {
  const certs = await node.makeFolder('minikube/certs');
  await type(`cp -a ${node.etcdPki} ${certs}/etcd`);
  const preset = read('chart/presets/minikube.yaml')
    .replaceAll('/var/lib/minikube/certs', certs)
    .replace('/data/', '/var/backups/');
  await writeFile(join(folder, 'minikube.yaml'), preset);

  for (const tool of ['kind load', 'minikube image load']) {
    const [, install = '', run = ''] = findCommands(GUIDE, tool).split('\n');
    await type(
      `${install.replace('chart/presets/', '')} --set image.repository=${repository},image.tag=${tag}`,
    );
    await type('kubectl -n kube-system wait --for=delete job/first-run --timeout=2m');
    await type(run);
    await assertCompletes('first-run');
    await type(findCommands(GUIDE, 'helm uninstall'));
  }
});
