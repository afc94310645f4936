import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { runProgram } from '../support/process/run-program.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { checkRules, renderRules } from './rules.ts';
import { read } from '../support/docs/pages.ts';
import { getCronJob, getEnv, render, renderPod } from '../support/kubernetes/chart.ts';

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

test('the second store of the example values works when it is uncommented', async () => {
  const text = read('docs/examples/values.yaml')
    .replace('age1...', `age1${'q'.repeat(58)}`)
    .replace(/^ {2}# copy:\n(?: {2}# {3}.*\n)+/m, (block) => block.replaceAll(/^ {2}# /gm, '  '));
  const manifests = await render({ values: parse(text) });
  assert.partialDeepStrictEqual(getEnv(manifests), {
    BACKUP_COPY_STORE: 's3://my-other-bucket/etcd',
    BACKUP_COPY_AWS_REGION: 'eu-west-1',
  });
  assertMentions(JSON.stringify(getCronJob(manifests)), 'etcd-backup-copies');
});

async function listPriorities(values: object) {
  const manifests = await render({ values });
  assert.deepEqual(
    manifests
      .map(({ kind }) => kind)
      .filter((kind) => kind !== 'Pod')
      .toSorted(),
    ['CronJob', 'CronJob', 'ServiceAccount'],
  );
  return [getCronJob(manifests), getCronJob(manifests, 'guard')].map(
    ({ spec }) => spec.jobTemplate.spec.template.spec.priorityClassName,
  );
}

test('the default objects and priorities are those that docs/install.md lists under Permissions', async () => {
  const system = 'system-cluster-critical';
  assert.deepEqual(await listPriorities({}), [system, undefined]);
  assert.deepEqual(await listPriorities({ guard: { requests: { cpu: '0' } } }), [system, system]);
  assert.deepEqual(await listPriorities({ priorityClassName: '' }), [undefined, undefined]);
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
