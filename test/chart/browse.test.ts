import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type PodSpec, renderCronJob, renderPod } from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import { renderRules } from './rules.ts';

/** The browse CronJob, which never runs by itself, and the Jobs that people create from it. */

const KUBERNETES = { image: 'registry.example.com/kube-apiserver:v1.37.4' };
const BROWSE = { browse: { enabled: true }, drill: { kubernetes: KUBERNETES } };
const EVERYTHING = { ...BROWSE, drill: { enabled: true, kubernetes: { ...KUBERNETES, enabled: true } } };

const renderBrowse = async (values: object) => (await renderCronJob({ values }, 'browse')).spec;
const renderBrowsePod = async (values: object): Promise<PodSpec> =>
  (await renderBrowse(values)).jobTemplate.spec.template.spec;

const field = (name: string, fieldPath: string) => ({ name, valueFrom: { fieldRef: { fieldPath } } });

test('there is no browse CronJob by default, even if the drill has a kube-apiserver', async () => {
  const drill = { drill: { enabled: true, kubernetes: { ...KUBERNETES, enabled: true } } };
  for (const manifests of await renderEach([{}, drill, { ...drill, browse: { ttl: '2h' } }])) {
    assert.ok(manifests.every(({ metadata }) => !metadata.name.includes('browse')));
  }
});

test('the browse CronJob is suspended, allows concurrent Jobs, and deletes them after ten minutes', async () => {
  const { jobTemplate, ...spec } = await renderBrowse({ ...BROWSE, suspend: false });
  assert.deepEqual(spec, { suspend: true, schedule: '0 0 1 1 *', concurrencyPolicy: 'Allow' });
  const { template, ...job } = jobTemplate.spec;
  assert.deepEqual(job, { backoffLimit: 0, activeDeadlineSeconds: 7260, ttlSecondsAfterFinished: 600 });
  assert.equal(template.metadata.labels['app.kubernetes.io/component'], 'browse');
});

test("the browse pod is a drill pod with another last container, which gets the pod's name", async () => {
  const drill = await renderPod({ values: EVERYTHING }, 'drill');
  const pod = await renderBrowsePod({ ...EVERYTHING, browse: { enabled: true, ttl: '1h30m' } });
  const [main] = pod.containers;
  const [drillMain] = drill.containers;
  assert.deepEqual(
    { ...pod, containers: undefined, activeDeadlineSeconds: undefined },
    { ...drill, containers: undefined, activeDeadlineSeconds: undefined },
  );
  assert.equal(pod['activeDeadlineSeconds'], 3600 + 5400);
  assert.deepEqual(main, {
    ...drillMain,
    name: 'browse',
    args: [
      ['browse', '--receipt', '/drill/receipt.json', '--ttl', '1h30m'],
      ['--apiserver-log', '/drill/kube-apiserver.log', '--apiserver-timeout', '2m'],
    ].flat(),
    env: [
      { name: 'KUBECONFIG', value: '/apiserver/kubeconfig' },
      field('POD_NAME', 'metadata.name'),
      field('POD_NAMESPACE', 'metadata.namespace'),
    ],
  });
});

test('browse works without drill.enabled, and uses the values below drill', async () => {
  const drill = {
    sizeLimit: '1Gi',
    activeDeadlineSeconds: 600,
    resources: { limits: { memory: '1Gi' } },
    clusterId: 'abc',
    ageIdentity: { existingSecret: 'backup-key' },
    kubernetes: { ...KUBERNETES, encryptionConfig: { existingSecret: 'encryption' }, startupTimeout: '1m' },
  };
  const pod = await renderBrowsePod({ ...BROWSE, drill });
  assert.equal(pod['activeDeadlineSeconds'], 600 + 3600);
  const text = JSON.stringify(pod);
  for (const value of ['"1Gi"', '"abc"', '"backup-key"', '"encryption"', '"1m"'])
    assert.ok(text.includes(value));
});

test('no browse.ttl gives a deadline that the API server refuses', async () => {
  const drill = { activeDeadlineSeconds: 2_147_483_647, kubernetes: KUBERNETES };
  const pod = await renderBrowsePod({ browse: { enabled: true, ttl: '24h' }, drill });
  assert.equal(pod['activeDeadlineSeconds'], 2_147_483_647);
});

test('no alert fires if a browse Job fails', async () => {
  const prometheusRule = { enabled: true };
  const rules = await renderRules({ values: { ...BROWSE, prometheusRule } });
  assert.deepEqual(rules, await renderRules({ values: { prometheusRule } }));
  assert.doesNotMatch(JSON.stringify(rules), /browse/);
});
