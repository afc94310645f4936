import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import {
  CHART,
  type Container,
  listContainers,
  type PodSpec,
  render,
  renderCronJob,
} from '../support/kubernetes/chart.ts';
import { maskVersion } from './values.ts';

const COMPONENT = { 'app.kubernetes.io/component': 'drill' };
const ALL = join(CHART, 'ci/drill-values.yaml');

const renderDrill = async (values: object, file?: string) =>
  (await renderCronJob({ values, ...(file !== undefined && { file }) }, 'drill')).spec;

const byName = (pod: PodSpec): Map<string, Container> =>
  new Map(listContainers(pod).map((container) => [container.name, container]));

const findContainers = async (values: object, file?: string): Promise<Map<string, Container>> =>
  byName((await renderDrill(values, file)).jobTemplate.spec.template.spec);

const LATEST = { name: 'BACKUP', value: 'latest' };
const CHECKED = { name: 'BACKUP_CHECK_STRUCTURE', value: 'true' };

test('there is no drill by default', async () => {
  for (const { kind, metadata } of await render()) {
    const component = metadata.labels['app.kubernetes.io/component'];
    assert.ok(component !== 'drill' && component !== 'browse', `${kind}/${metadata.name}`);
  }
});

test('a default drill fetches, restores, serves and compares on the control plane, but not on the host network', async (t) => {
  const spec = await renderDrill({ drill: { enabled: true, schedule: '1 2 * * 3' } });
  const pod = spec.jobTemplate.spec.template.spec;
  assert.deepEqual([...byName(pod).keys()], ['fetch', 'restore', 'etcd', 'drill']);
  assert.equal(pod['hostNetwork'], false);
  t.assert.snapshot(maskVersion(spec));
});

test("every value reaches the drill's CronJob", async () => {
  const spec = await renderDrill({
    clusterName: 'c',
    suspend: true,
    timeZone: 'Asia/Kolkata',
    dnsPolicy: 'Default',
    priorityClassName: 'system-cluster-critical',
    podLabels: { team: 'etcd', ...COMPONENT },
    podAnnotations: { a: 'b' },
    backup: { hostPath: '/srv' },
    drill: {
      enabled: true,
      schedule: '@weekly',
      image: 'registry.example.com/etcd:3.5',
      sizeLimit: '1Gi',
      activeDeadlineSeconds: 100,
      resources: { limits: { memory: '1Gi' } },
    },
  });
  assert.deepEqual([spec.schedule, spec.timeZone, spec.suspend], ['@weekly', 'Asia/Kolkata', true]);
  const { activeDeadlineSeconds, template } = spec.jobTemplate.spec;
  assert.equal(activeDeadlineSeconds, 260);
  assert.partialDeepStrictEqual(template.metadata, {
    labels: { ...COMPONENT, team: 'etcd' },
    annotations: { a: 'b' },
  });
  const { containers, initContainers = [], volumes = [], ...pod } = template.spec;
  assert.equal(pod.dnsPolicy, 'Default');
  assert.equal(pod.activeDeadlineSeconds, 100);
  assert.ok(!('priorityClassName' in pod), 'what is critical is not evicted, not even at its size limit');
  assert.deepEqual(volumes[0], { name: 'drill', emptyDir: { sizeLimit: '1Gi' } });
  for (const { name, resources } of [...initContainers, ...containers]) {
    assert.deepEqual(
      resources,
      { requests: { cpu: '100m', memory: '256Mi' }, limits: { memory: '1Gi' } },
      name,
    );
  }
  const images = initContainers.map(({ image }) => image);
  assert.deepEqual(images.slice(1), ['registry.example.com/etcd:3.5', 'registry.example.com/etcd:3.5']);
});

describe('secrets', () => {
  test('in a drill, only fetch gets the identity, and only clients of the temporary etcd get the password', async () => {
    const containers = await findContainers({}, ALL);
    const mounts = (name: string) => containers.get(name)?.volumeMounts?.map(({ mountPath }) => mountPath);
    assert.deepEqual(mounts('fetch'), ['/drill', '/identity', '/backups']);
    for (const name of ['restore', 'etcd', 'drill']) assert.deepEqual(mounts(name), ['/drill'], name);
    const env = (name: string) => containers.get(name)?.env ?? [];
    assert.deepEqual(env('fetch'), [
      LATEST,
      { name: 'BACKUP_AGE_IDENTITY_FILE', value: '/identity/identity.txt' },
      CHECKED,
      { name: 'BACKUP_STORE', value: 'file:///backups' },
      { name: 'CLUSTER_NAME', value: 'production' },
    ]);
    const password = ['username', 'password'].map((key, index) => ({
      name: index === 0 ? 'ETCDCTL_USER' : 'ETCDCTL_PASSWORD',
      valueFrom: { secretKeyRef: { name: 'etcd-root', key } },
    }));
    assert.deepEqual(env('restore'), []);
    assert.deepEqual(env('etcd'), [], 'a wrong password must not keep its probe from getting through');
    assert.deepEqual(env('drill').slice(1), password);
    const { volumes } = (await renderDrill({}, ALL)).jobTemplate.spec.template.spec;
    assert.deepEqual(volumes?.[1], {
      name: 'identity',
      secret: {
        secretName: 'backup-key',
        defaultMode: 0o444,
        items: [{ key: 'identity.txt', path: 'identity.txt' }],
      },
    });
  });

  test("in a drill, only fetch gets the bucket's credentials", async () => {
    const drill = { enabled: true, ageIdentity: { existingSecret: 'backup-key' } };
    for (const [name, { env = [] }] of await findContainers({ drill }, join(CHART, 'ci/s3-values.yaml')))
      assert.equal(env.filter((one) => one.name.startsWith('AWS_')).length, name === 'fetch' ? 4 : 0, name);
  });
});

test('in a drill, only fetch gets extraEnv', async () => {
  const extraEnv = [
    { name: 'BACKUP_STORE', value: 's3://elsewhere' },
    { name: 'NODE_EXTRA_CA_CERTS', value: '/certs/ca.crt' },
  ];
  const containers = await findContainers({ drill: { enabled: true }, clusterName: 'c', extraEnv });
  assert.deepEqual(containers.get('fetch')?.env, [
    LATEST,
    CHECKED,
    { name: 'CLUSTER_NAME', value: 'c' },
    ...extraEnv,
  ]);
  for (const name of ['restore', 'etcd', 'drill']) {
    const names = (containers.get(name)?.env ?? []).map((variable) => variable.name);
    assert.ok(!names.includes('NODE_EXTRA_CA_CERTS'), name);
  }
});

describe('the Pushgateway', () => {
  const password = { name: 'METRICS_PUSHGATEWAY_URL', valueFrom: { secretKeyRef: { name: 'a', key: 'b' } } };
  const proxy = { name: 'https_proxy', value: 'http://proxy:3128' };
  const drill = { enabled: true };
  const URL = { name: 'METRICS_PUSHGATEWAY_URL', value: 'http://p:9091' };
  const cases: Record<string, [values: object, expected: object[]]> = {
    'from the values': [{ drill, metrics: { pushgatewayUrl: URL.value } }, [URL]],
    'from extraEnv, with the proxies': [{ drill, extraEnv: [password, proxy] }, [password, proxy]],
    'which is not there: no proxy either': [{ drill, extraEnv: [proxy] }, []],
  };
  for (const [way, [values, expected]] of Object.entries(cases)) {
    test(`only the drill container gets the Pushgateway and its password: ${way}`, async () => {
      for (const [name, { env = [] }] of await findContainers(values)) {
        if (name === 'drill') assert.deepEqual(env.slice(1), expected);
        else assert.ok(!env.some((variable) => variable.name === URL.name), name);
      }
    });
  }
});
