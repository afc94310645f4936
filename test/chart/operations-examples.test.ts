import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { runProgram } from '../support/process/run-program.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { checkRules, renderRules } from './rules.ts';
import { read } from '../support/docs/pages.ts';
import { renderPod } from '../support/kubernetes/chart.ts';

/** Tests example files that the documentation links to. */

const EXAMPLES = join(REPOSITORY, 'docs/examples');

test('the example monitoring values enable the alerts on runs, etcd and Jobs', async () => {
  const values = parse(await readFile(join(EXAMPLES, 'monitoring-values.yaml'), 'utf8'));
  const rules = await renderRules({ values });
  assert.deepEqual(
    rules.groups.map(({ name }) => name),
    ['etcd-upkeep', 'etcd', 'etcd-upkeep-jobs'],
  );
  await checkRules(rules);
});

const createPod = (failureThreshold: number) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'etcd', namespace: 'kube-system' },
  spec: {
    containers: [{ name: 'etcd', image: 'etcd', livenessProbe: { failureThreshold, timeoutSeconds: 15 } }],
  },
});

test("the example kubeadm patch changes only the failure threshold of etcd's liveness probe", async () => {
  await using directory = await scratchFolder('patch');
  const pod = join(directory.path, 'etcd.json');
  await writeFile(pod, JSON.stringify(createPod(8)));
  const patch = join(EXAMPLES, 'etcd+strategic.yaml');
  const args = ['patch', '--local', '--filename', pod, '--patch-file', patch, '--output', 'json'];
  assert.deepEqual(JSON.parse(await runProgram(await kubernetes('kubectl'), args)), createPod(24));
});

test('the Workload Identity Federation values match what the setup script creates', async () => {
  const script = read('docs/examples/gcs-federation.sh');
  const [, directory] = /--credential-source-file=(\S+)\/token /.exec(script) ?? assert.fail('no token file');
  const [, secret] = /create secret generic (\S+)/.exec(script) ?? assert.fail('no Secret');

  const pod = await renderPod({ file: join(REPOSITORY, 'docs/examples/gcs-federation-values.yaml') });

  const mount = pod.containers[0].volumeMounts?.find(({ mountPath }) => mountPath === directory);
  const volume = pod.volumes?.find(({ name }) => name === mount?.name);
  assert.equal(Object(volume).projected.sources[0].serviceAccountToken.path, 'token');
  assert.ok(JSON.stringify(pod.volumes).includes(`"secretName":"${secret}"`));
});
