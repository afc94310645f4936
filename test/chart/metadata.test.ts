import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import packageJson from '../../package.json' with { type: 'json' };
import { HELM_VERSIONS, type Manifest, render } from '../support/kubernetes/chart.ts';
import type { HelmVersion } from '../support/tools/tools.ts';
import { ALL_KINDS } from './values.ts';
import { renderSubchart } from './wrapper.ts';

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

const KEEP = { 'helm.sh/resource-policy': 'keep' };
const DELETE = { 'helm.sh/resource-policy': 'delete' };

async function renderMetadata(helm: HelmVersion, values: object): Promise<Record<string, Metadata>> {
  return indexMetadata(await render({ helm, values: { ...ALL_KINDS, ...values } }));
}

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

for (const helm of HELM_VERSIONS) {
  describe(`with helm ${helm}`, { concurrency: 2 }, () => {
    test('common labels and annotations are on every object, Job and pod', async () => {
      const commonLabels = { team: 'storage', 'example.com/cost': '42' };
      const commonAnnotations = { 'example.com/owner': 'storage' };
      const all = await renderMetadata(helm, { commonLabels, commonAnnotations });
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
      for (const [place, { annotations }] of Object.entries(await renderMetadata(helm, {}))) {
        if (!place.startsWith('Persistent')) assert.equal(annotations, undefined, place);
      }
    });

    test('CronJobs, Jobs and pods get their own labels and annotations', async () => {
      const all = await renderMetadata(helm, {
        cronJobLabels: { a: 'cron-job' },
        cronJobAnnotations: { b: 'cron job' },
        jobLabels: { 'kueue.x-k8s.io/queue-name': 'nightly' },
        jobAnnotations: { 'argocd.argoproj.io/hook': 'Skip' },
        podLabels: { e: 'pod' },
        podAnnotations: { f: 'pod' },
      });
      for (const name of ['etcd-upkeep', 'etcd-upkeep-guard', 'etcd-upkeep-drill', 'etcd-upkeep-browse']) {
        const of = (place: string) => ({
          ...all[`CronJob/${name}${place}`],
          name: undefined,
          namespace: undefined,
        });
        const rest = { name: undefined, namespace: undefined };
        const labels = { ...OWN, ...getComponent(name) };
        assert.deepEqual(of(''), {
          ...rest,
          labels: { ...labels, a: 'cron-job' },
          annotations: { b: 'cron job' },
        });
        assert.deepEqual(of(JOB), {
          ...rest,
          labels: { ...labels, 'kueue.x-k8s.io/queue-name': 'nightly' },
          annotations: { 'argocd.argoproj.io/hook': 'Skip' },
        });
        assert.deepEqual(of(POD), { ...rest, labels: { ...labels, e: 'pod' }, annotations: { f: 'pod' } });
      }
      assert.ok(!JSON.stringify(all['ServiceAccount/etcd-upkeep']).includes('nightly'));
    });

    test('metadata for one kind wins over common metadata, even an empty string', async () => {
      const common = { team: 'all', empty: 'no' };
      const own = { team: 'mine', empty: '' };
      const all = await renderMetadata(helm, {
        commonLabels: common,
        commonAnnotations: common,
        cronJobLabels: own,
        cronJobAnnotations: own,
        jobLabels: own,
        jobAnnotations: own,
        podLabels: own,
        podAnnotations: own,
        serviceAccount: { annotations: own },
        prometheusRule: { enabled: true, labels: own, annotations: own },
        dashboard: { enabled: true, labels: own, annotations: own },
        backup: { persistence: { enabled: true, annotations: own } },
      });
      for (const [place, { labels, annotations }] of Object.entries(all)) {
        const expected = /^(NetworkPolicy|ConfigMap\/etcd-upkeep-guard)/.test(place) ? common : own;
        for (const [key, value] of Object.entries(expected)) {
          if (!/^(ServiceAccount|Persistent)/.test(place)) assert.equal(labels?.[key], value, place);
          assert.equal(annotations?.[key], value, place);
        }
      }
    });

    test("the chart's own labels cannot be removed, and selectors have no others", async () => {
      const standard = await render({ helm, values: ALL_KINDS });
      for (const value of ['guard', 'drill', 'browse']) {
        const evil = Object.fromEntries([...Object.keys(OWN), COMPONENT].map((key) => [key, value]));
        const labels = { commonLabels: evil, cronJobLabels: evil, jobLabels: evil, podLabels: evil };
        assert.deepEqual(await render({ helm, values: { ...ALL_KINDS, ...labels } }), standard);
      }

      const more = await render({ helm, values: { ...ALL_KINDS, commonLabels: { team: 'storage' } } });
      assert.deepEqual(getPolicies(more), getPolicies(standard));
    });

    test('a custom component label stays on objects without a component', async () => {
      const all = await renderMetadata(helm, { commonLabels: { [COMPONENT]: 'backup' } });
      for (const [place, { labels }] of Object.entries(all)) {
        assert.equal(labels?.[COMPONENT], getComponent(place)[COMPONENT] ?? 'backup', place);
      }
    });

    test('the PVC has the keep policy, unless its own annotations override it', async () => {
      const claim = 'PersistentVolumeClaim/etcd-upkeep-backups';
      const common = await renderMetadata(helm, { commonAnnotations: DELETE });
      assert.deepEqual(common[claim]?.annotations, KEEP);
      const own = { persistence: { enabled: true, annotations: DELETE } };
      assert.deepEqual((await renderMetadata(helm, { backup: own }))[claim]?.annotations, DELETE);
    });

    test('a null label or annotation is omitted, also in a subchart', async () => {
      const nulls = { gone: null };
      const values = {
        ...ALL_KINDS,
        commonLabels: nulls,
        commonAnnotations: nulls,
        cronJobLabels: nulls,
        cronJobAnnotations: nulls,
        jobLabels: nulls,
        jobAnnotations: nulls,
        podLabels: nulls,
        podAnnotations: nulls,
        serviceAccount: { annotations: nulls },
        prometheusRule: { enabled: true, labels: nulls, annotations: nulls },
        dashboard: { enabled: true, labels: nulls, annotations: nulls },
        backup: { persistence: { enabled: true, annotations: nulls } },
      };
      const standard = await render({ helm, values: ALL_KINDS });
      assert.deepEqual(await render({ helm, values }), standard);
      assert.deepEqual(
        await renderSubchart({ helm, values }),
        await renderSubchart({ helm, values: ALL_KINDS }),
      );
    });

    test("a subchart accepts its parent's global values", async () => {
      const global = { imageRegistry: 'mirror.example', imagePullSecrets: ['mirror'], other: { a: 1 } };
      const text = JSON.stringify(await renderSubchart({ helm, global }));
      assert.match(text, /"image":"mirror\.example\/etcd-upkeep\/etcd-upkeep:/);
      assert.match(text, /"imagePullSecrets":\[\{"name":"mirror"\}\]/);
    });

    for (const [what, values, message] of [
      [
        'a label with a blank',
        { commonLabels: { team: 'a b' } },
        /at '\/commonLabels\/team': 'a b' does not match/,
      ],
      [
        'a label that is too long',
        { jobLabels: { team: 'a'.repeat(64) } },
        /at '\/jobLabels\/team': 'a+' does not/,
      ],
      [
        'a key with a blank',
        { podLabels: { 'a b': 'c' } },
        /at '\/podLabels\/a b': value must be 'under a valid key/,
      ],
      [
        'a key with two slashes',
        { commonAnnotations: { 'a/b/c': 'd' } },
        /at '\/commonAnnotations\/a~1b~1c': value must be 'under a valid key/,
      ],
      [
        'a number',
        { cronJobLabels: { cost: 42 } },
        /at '\/cronJobLabels\/cost': got number, want null or string/,
      ],
    ] as const) {
      test(`invalid metadata is refused with its key: ${what}`, async () => {
        await assert.rejects(render({ helm, values }), message);
      });
    }
  });
}
