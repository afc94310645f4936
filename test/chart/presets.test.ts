import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import { parse } from 'yaml';
import {
  getCronJob,
  getEnv,
  getValuesName,
  render,
  renderCronJob,
  listValuesFiles,
} from '../support/kubernetes/chart.ts';
import { listPresetFiles } from './values.ts';

const files = await listValuesFiles();
const presets = await listPresetFiles();

test('no values file needs a null, which installers and wrapper charts lose', async () => {
  for (const file of files) {
    const values = JSON.stringify(parse(await readFile(file, 'utf8')));
    assert.doesNotMatch(values, /null/, getValuesName(file));
  }
});

for (const file of files) {
  test(`${getValuesName(file)}: without hostNetwork, no control-plane node is required`, async () => {
    const drill = { enabled: true, ageIdentity: { existingSecret: 'backup-key' } };
    for (const component of [undefined, 'drill'] as const) {
      const job = await renderCronJob({ file, values: { drill } }, component);
      const { hostNetwork, nodeSelector, affinity, tolerations } = job.spec.jobTemplate.spec.template.spec;
      assert.equal(nodeSelector?.['kubernetes.io/os'], 'linux');
      const required = JSON.stringify({ ...nodeSelector, affinity });
      if (component === undefined && hostNetwork !== true) {
        assert.doesNotMatch(required, /node-role/, 'no managed cluster has such a node');
      }
      // A pod that requires a control-plane node must also tolerate its taint.
      if (required.includes('node-role')) assert.match(JSON.stringify(tolerations), /node-role/);
    }
  });
}

test('every preset names its cluster, or is for the one that it runs in', async () => {
  for (const file of presets) {
    const { clusterName, hostNetwork } = parse(await readFile(file, 'utf8'));
    assert.ok(clusterName || hostNetwork !== false, getValuesName(file));
  }
});

test('all presets have the same PVC size, because a PVC cannot shrink', async () => {
  const sizes = await Promise.all(
    presets.map(async (file) => {
      const claim = (await render({ file })).find(({ kind }) => kind === 'PersistentVolumeClaim');
      return claim === undefined ? [] : [JSON.stringify(claim.spec)];
    }),
  );
  const standard = await render({ values: { backup: { persistence: { enabled: true } } } });
  const byHand = standard.find(({ kind }) => kind === 'PersistentVolumeClaim');
  assert.deepEqual(new Set(sizes.flat()), new Set([JSON.stringify(byHand?.spec)]));
});

test('k3s and RKE2 give run and guard their default quota, and do not override a reported one', async () => {
  for (const name of ['k3s', 'rke2']) {
    const manifests = await render({
      file: presets.find((file) => getValuesName(file) === name) ?? assert.fail(name),
    });
    for (const env of [getEnv(manifests), getEnv(manifests, 'guard')])
      assert.deepEqual([env['QUOTA_BYTES'], env['QUOTA_PREFER_REPORTED']], ['2Gi', 'true']);
  }
});

test('a preset for worker nodes has no system priority, which would evict other pods', async () => {
  for (const file of presets) {
    const { hostNetwork, priorityClassName } = parse(await readFile(file, 'utf8'));
    if (hostNetwork === false) assert.equal(priorityClassName, '', getValuesName(file));
  }
});

test("vcluster and StatefulSet: run and guard have the label that etcd's network policy admits", async () => {
  for (const [name, label, value] of [
    ['vcluster', 'release', 'my-vcluster'],
    ['statefulset', 'etcd-client', 'true'],
  ] as const) {
    const manifests = await render({
      file: presets.find((file) => getValuesName(file) === name) ?? assert.fail(name),
    });
    for (const { spec } of [getCronJob(manifests), getCronJob(manifests, 'guard')])
      assert.equal(spec.jobTemplate.spec.template.metadata.labels[label], value);
  }
});
