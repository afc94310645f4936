import assert from 'node:assert/strict';
import { test } from 'node:test';
import packageJson from '../../package.json' with { type: 'json' };
import { HELM_VERSIONS, type Manifest, render } from '../support/kubernetes/chart.ts';
import { ALL_KINDS } from './values.ts';
import { renderSubchart } from './wrapper.ts';
import { maskHashes, POD_HASH } from './node-limit.ts';

interface Metadata {
  name?: string;
  labels?: Record<string, string>;
  annotations?: Record<string, string>;
}

const COMPONENT = 'app.kubernetes.io/component';
const OWN = {
  'helm.sh/chart': `etcd-upkeep-${packageJson.version}`,
  'app.kubernetes.io/name': 'etcd-upkeep',
  'app.kubernetes.io/instance': 'etcd-upkeep',
  'app.kubernetes.io/version': packageJson.version,
  'app.kubernetes.io/managed-by': 'Helm',
};

/** All metadata in a value by path: of the object, and of the Jobs and pods that it creates. */
function collectMetadata(value: unknown, path: string): [path: string, metadata: Metadata][] {
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, below]): [string, Metadata][] =>
    key === 'metadata' ? [[path, below]] : collectMetadata(below, `${path}.${key}`),
  );
}

/** The metadata of all objects by kind, name and field: `CronJob/etcd-upkeep.spec.jobTemplate`. */
function indexMetadata(manifests: Manifest[]): Record<string, Metadata> {
  return Object.fromEntries(
    manifests.flatMap((manifest) => collectMetadata(manifest, `${manifest.kind}/${manifest.metadata.name}`)),
  );
}

const getComponent = (place: string): Record<string, string> => {
  const [, component] = /-(guard|drill|browse)(?![a-z])/.exec(place) ?? [];
  return component === undefined ? {} : { [COMPONENT]: component };
};

const SYNC_OPTIONS = 'argocd.argoproj.io/sync-options';
const KEEP = { 'helm.sh/resource-policy': 'keep', [SYNC_OPTIONS]: 'Prune=false,Delete=false' };
const DELETE = { 'helm.sh/resource-policy': 'delete' };

async function renderMetadata(values: object): Promise<Record<string, Metadata>> {
  const all = indexMetadata(await render({ values: { ...ALL_KINDS, ...values } }));
  for (const { labels } of Object.values(all)) delete labels?.[POD_HASH];
  return all;
}

/** Sets the same labels and annotations in every value that takes some. */
const setEverywhere = (common: object, own: object): object => ({
  commonLabels: common,
  commonAnnotations: common,
  ...Object.fromEntries(
    ['cronJob', 'job', 'pod'].flatMap((kind) => [
      [`${kind}Labels`, own],
      [`${kind}Annotations`, own],
    ]),
  ),
  serviceAccount: { annotations: own },
  prometheusRule: { enabled: true, labels: own, annotations: own },
  dashboard: { enabled: true, labels: own, annotations: own },
  backup: { persistence: { enabled: true, annotations: own } },
});

const getPolicies = (manifests: Manifest[]): object[] =>
  manifests.flatMap(({ kind, spec }) => (kind === 'NetworkPolicy' ? [spec] : []));

const JOB = '.spec.jobTemplate';
const POD = '.spec.jobTemplate.spec.template';
const PLACES = [
  ...['etcd-upkeep', 'etcd-upkeep-guard', 'etcd-upkeep-drill', 'etcd-upkeep-browse'].flatMap((name) =>
    ['', JOB, POD].map((place) => `CronJob/${name}${place}`),
  ),
  'NetworkPolicy/etcd-upkeep',
  'NetworkPolicy/etcd-upkeep-drill',
  'NetworkPolicy/etcd-upkeep-browse',
  'PersistentVolumeClaim/etcd-upkeep-backups',
  'ConfigMap/etcd-upkeep-dashboard',
  'ConfigMap/etcd-upkeep-guard',
  'PrometheusRule/etcd-upkeep',
  'ServiceAccount/etcd-upkeep',
];

test('common labels and annotations are on every object, Job and pod', async () => {
  const commonLabels = { team: 'storage', 'example.com/cost': '42' };
  const commonAnnotations = { 'example.com/owner': 'storage' };
  const all = await renderMetadata({ commonLabels, commonAnnotations });
  assert.deepEqual(Object.keys(all).toSorted(), PLACES.toSorted());
  for (const [place, { labels, annotations }] of Object.entries(all)) {
    const own = getComponent(place);
    const kind = place.endsWith('-dashboard') ? { grafana_dashboard: '1' } : {};
    assert.deepEqual(labels, { ...commonLabels, ...kind, ...own, ...OWN }, place);
    const kept = place.startsWith('Persistent') ? KEEP : {};
    assert.deepEqual(annotations, { ...commonAnnotations, ...kept }, place);
  }
});

test('by default there are no additional labels and annotations', async () => {
  for (const [place, { annotations }] of Object.entries(await renderMetadata({}))) {
    if (!place.startsWith('Persistent')) assert.equal(annotations, undefined, place);
  }
});

test('CronJobs, Jobs and pods get their own labels and annotations', async () => {
  const all = await renderMetadata({
    cronJobLabels: { a: 'cron-job' },
    cronJobAnnotations: { b: 'cron job' },
    jobLabels: { 'kueue.x-k8s.io/queue-name': 'nightly' },
    jobAnnotations: { 'argocd.argoproj.io/hook': 'Skip' },
    podLabels: { e: 'pod' },
    podAnnotations: { f: 'pod' },
  });
  for (const name of ['etcd-upkeep', 'etcd-upkeep-guard', 'etcd-upkeep-drill', 'etcd-upkeep-browse']) {
    for (const [place, label, annotations] of [
      ['', { a: 'cron-job' }, { b: 'cron job' }],
      [JOB, { 'kueue.x-k8s.io/queue-name': 'nightly' }, { 'argocd.argoproj.io/hook': 'Skip' }],
      [POD, { e: 'pod' }, { f: 'pod' }],
    ] as const) {
      const found = all[`CronJob/${name}${place}`];
      assert.deepEqual(found?.labels, { ...OWN, ...getComponent(name), ...label });
      assert.deepEqual(found.annotations, annotations);
    }
  }
  assert.ok(!JSON.stringify(all['ServiceAccount/etcd-upkeep']).includes('nightly'));
});

test('metadata for one kind wins over common metadata, even an empty string', async () => {
  const common = { team: 'all', empty: 'no' };
  const own = { team: 'mine', empty: '' };
  const all = await renderMetadata(setEverywhere(common, own));
  for (const [place, { labels, annotations }] of Object.entries(all)) {
    const expected = /^(NetworkPolicy|ConfigMap\/etcd-upkeep-guard)/.test(place) ? common : own;
    for (const [key, value] of Object.entries(expected)) {
      if (!/^(ServiceAccount|Persistent)/.test(place)) assert.equal(labels?.[key], value, place);
      assert.equal(annotations?.[key], value, place);
    }
  }
});

test("the chart's own labels cannot be removed, and selectors have no others", async () => {
  const standard = await render({ values: ALL_KINDS });
  for (const value of ['guard', 'drill', 'browse']) {
    const evil = Object.fromEntries([...Object.keys(OWN), COMPONENT].map((key) => [key, value]));
    const labels = { commonLabels: evil, cronJobLabels: evil, jobLabels: evil, podLabels: evil };
    assert.deepEqual(maskHashes(await render({ values: { ...ALL_KINDS, ...labels } })), maskHashes(standard));
  }

  const more = await render({ values: { ...ALL_KINDS, commonLabels: { team: 'storage' } } });
  assert.deepEqual(getPolicies(more), getPolicies(standard));
});

test('a custom component label stays on objects without a component', async () => {
  const all = await renderMetadata({ commonLabels: { [COMPONENT]: 'backup' } });
  for (const [place, { labels }] of Object.entries(all)) {
    assert.equal(labels?.[COMPONENT], getComponent(place)[COMPONENT] ?? 'backup', place);
  }
});

test('the PVC has the keep policy, unless its own annotations override it', async () => {
  const claim = 'PersistentVolumeClaim/etcd-upkeep-backups';
  const common = await renderMetadata({ commonAnnotations: DELETE });
  assert.deepEqual(common[claim]?.annotations, KEEP);
  const own = { persistence: { enabled: true, annotations: DELETE } };
  assert.deepEqual((await renderMetadata({ backup: own }))[claim]?.annotations, DELETE);
});

test('a null label or annotation is omitted, also in a subchart', async () => {
  const nulls = { gone: null };
  const values = { ...ALL_KINDS, ...setEverywhere(nulls, nulls) };
  const standard = await render({ values: ALL_KINDS });
  for (const helm of HELM_VERSIONS) {
    assert.deepEqual(await render({ helm, values }), standard);
    assert.deepEqual(await renderSubchart({ helm, values }), standard);
  }
});

test("a subchart accepts its parent's global values", async () => {
  const global = { imageRegistry: 'mirror.example', imagePullSecrets: ['mirror'], other: { a: 1 } };
  const text = JSON.stringify(await renderSubchart({ global }));
  assert.match(text, /"image":"mirror\.example\/[\w-]+\/etcd-upkeep:/);
  assert.match(text, /"imagePullSecrets":\[\{"name":"mirror"\}\]/);
});

test("the PVC's sync options for Argo CD are added to those in the values, which win", async () => {
  for (const [common, own, expected] of [
    [undefined, 'Prune=false', 'Prune=false,Delete=false'],
    ['ServerSideApply=true', undefined, 'ServerSideApply=true,Prune=false,Delete=false'],
    ['Validate=false', 'Delete=confirm', 'Delete=confirm,Prune=false'],
  ]) {
    const all = await renderMetadata({
      commonAnnotations: { [SYNC_OPTIONS]: common },
      backup: { persistence: { enabled: true, annotations: { [SYNC_OPTIONS]: own } } },
    });
    assert.equal(all['PersistentVolumeClaim/etcd-upkeep-backups']?.annotations?.[SYNC_OPTIONS], expected);
  }
});
