import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import {
  CHART,
  getValuesName,
  render,
  renderCronJob,
  renderPod,
  runHelm,
  listValuesFiles,
  pickHelm,
} from '../support/kubernetes/chart.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { renderEach } from './batch-render.ts';
import { ALL_KINDS } from './values.ts';
import { VARIED } from './varied-values.ts';

for (const [index, file] of (await listValuesFiles()).entries()) {
  test(`${getValuesName(file)}: Helm 3 and 4 render the same objects, and lint passes`, async () => {
    assert.deepEqual(await render({ helm: '3.22', file }), await render({ file }));
    await runHelm(['lint', '--strict', CHART], { helm: pickHelm(index), file });
  });
}

test('Helm 3 and 4 render the same objects from varied values, alone and in a batch', async () => {
  const nulls = { backup: { timeout: null, persistence: null }, podLabels: null, suspend: null };
  const rows = [{}, nulls, { ...ALL_KINDS, nameOverride: 'keeper' }, ...VARIED];
  const alone = await Promise.all(rows.map((values) => render({ values })));
  for (const [index, values] of rows.entries())
    assert.deepEqual(await render({ helm: '3.22', values }), alone[index]);
  assert.deepEqual(await renderEach(rows), alone);
});

test('names and selectors do not change with values or versions', async () => {
  for (const file of await listValuesFiles()) {
    for (const name of await identities(file)) {
      assert.match(
        name,
        /^(CronJob|ServiceAccount|NetworkPolicy|PrometheusRule)\/kube-system\/etcd-upkeep$|^ConfigMap\/kube-system\/etcd-upkeep-dashboard$|^(CronJob|NetworkPolicy)\/kube-system\/etcd-upkeep-(backup|guard|drill|browse)$|^PersistentVolumeClaim\/kube-system\/etcd-upkeep-backups$|^Job\/kube-system\/etcd-upkeep-first-[0-9a-f]{8}$|^(ConfigMap|Role)\/undefined\/etcd-upkeep-extra$/,
      );
    }
  }
});

test('the longest names stay within what Kubernetes allows', async () => {
  const release = 'a-release-whose-name-is-as-long-as-helm-lets-it-be-xx';
  const [first, ...others] = (await render({ release, values: { guard: { enabled: false } } })).map(
    ({ metadata }) => metadata.name,
  );
  assert.equal(first?.length, 52);
  assert.match(first, /^a-release-whose-name-is-as-long-as-helm-let-[0-9a-f]{8}$/);
  assert.ok(others.every((name) => name === first));
  const values = { drill: { enabled: true } };
  const drill = (await renderCronJob({ release, values }, 'drill')).metadata.name;
  assert.match(drill, /^a-release-whose-name-is-as-long-as-he-[0-9a-f]{8}-drill$/);
  assert.equal(drill.length, 52);
});

test('chart, image and package have the same version', async () => {
  const chart = parse(await readFile(join(CHART, 'Chart.yaml'), 'utf8'));
  const { version } = JSON.parse(await readFile(join(REPOSITORY, 'package.json'), 'utf8'));
  assert.deepEqual([chart.version, chart.appVersion], [version, version]);
  const [{ image }] = (await renderPod()).containers;
  assert.equal(image, `localhost/etcd-upkeep/etcd-upkeep:${version}`);
  const images = chart.annotations['artifacthub.io/images'];
  assert.match(images, new RegExp(`image: ${image}\\n`));
  const { drill } = parse(await readFile(join(CHART, 'values.yaml'), 'utf8'));
  assert.match(images, new RegExp(`image: ${drill.image}\\n`));
});

async function identities(file: string): Promise<string[]> {
  const manifests = await render({ file });
  return manifests.map(({ kind, metadata }) => `${kind}/${metadata.namespace}/${metadata.name}`);
}
