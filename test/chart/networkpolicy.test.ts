import assert from 'node:assert/strict';
import { join } from 'node:path';
import { before, describe, test } from 'node:test';
import { CHART, type Manifest, type RenderOptions, render } from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import { EXTRA_EGRESS } from './varied-values.ts';

interface Rule {
  ports?: { protocol?: string; port: number | string; endPort?: number }[];
  to?: object[];
}

interface Policy {
  kind: 'NetworkPolicy';
  metadata: { name: string };
  spec: { podSelector: object; policyTypes: string[]; ingress?: object[]; egress?: Rule[] };
}

const NAMES = { 'app.kubernetes.io/name': 'etcd-upkeep', 'app.kubernetes.io/instance': 'etcd-upkeep' };
const DNS = ['UDP 53', 'TCP 53'];
const BUCKET = { backup: { store: 's3://bucket', s3: { existingSecret: 'keys' } } };
const DRILL = { drill: { enabled: true } };
const BROWSE = { browse: { enabled: true }, drill: { kubernetes: { image: 'kube-apiserver' } } };
const fromSecret = { valueFrom: { secretKeyRef: { name: 'a', key: 'b' } } };

async function renderPolicy(options: RenderOptions, name?: string): Promise<Policy> {
  return findPolicy(await render(options), name);
}

function findPolicy(manifests: Manifest[], name = 'etcd-upkeep'): Policy {
  const found = manifests.find(
    (manifest): manifest is Policy & typeof manifest =>
      manifest.kind === 'NetworkPolicy' && manifest.metadata.name === name,
  );
  assert.ok(found);
  return found;
}

const enabled = (values: object, networkPolicy: object = {}): object => ({
  clusterName: 'c',
  hostNetwork: false,
  ...values,
  networkPolicy: { enabled: true, ...networkPolicy },
});

/** The egress rules of a run or a drill as `[destination, [port, ...]]`. */
async function renderEgress(
  values: object,
  networkPolicy: object = {},
  name?: 'etcd-upkeep-drill' | 'etcd-upkeep-browse',
): Promise<unknown[]> {
  return findEgress(await renderPolicy({ values: enabled(values, networkPolicy) }, name));
}

function findEgress({ spec }: Policy): unknown[] {
  return (spec.egress ?? []).map(({ to, ports = [] }) => [
    to ?? 'anywhere',
    ports.map(({ protocol, port }) => `${protocol} ${port}`),
  ]);
}

/** Values whose policy has a separate rule for everything except etcd and DNS. */
const opened = (values: object, networkPolicy: object = {}): object =>
  enabled(values, { etcd: { to: [{ podSelector: {} }] }, dns: { ports: [] }, ...networkPolicy });
const findOpenPorts = (manifests: Manifest[]): unknown =>
  findEgress(findPolicy(manifests)).find((rule) => Array.isArray(rule) && rule[0] === 'anywhere');

const only = (...ports: number[]): unknown => ['anywhere', ports.map((port) => `TCP ${port}`)];

test('a run accepts no connection, and reaches only etcd and DNS', async () => {
  const policy = await renderPolicy({ file: join(CHART, 'ci/external-values.yaml') });
  assert.deepEqual(policy.spec, {
    podSelector: {
      matchLabels: NAMES,
      matchExpressions: [
        { key: 'app.kubernetes.io/component', operator: 'NotIn', values: ['drill', 'browse'] },
      ],
    },
    policyTypes: ['Ingress', 'Egress'],
    egress: [
      {
        ports: [
          { protocol: 'UDP', port: 53 },
          { protocol: 'TCP', port: 53 },
        ],
      },
      { ports: [{ protocol: 'TCP', port: 2379 }], to: [{ ipBlock: { cidr: '192.0.2.0/24' } }] },
    ],
  });
});

test('the policy has one rule for each destination, with every port once and as a number', async () => {
  const to = [{ podSelector: { matchLabels: { app: 'a' } } }];
  const values = {
    etcd: { endpoints: ['a:2379', 'http://[2001:db8::1]:12379/'], tls: { enabled: false } },
    backup: { store: 's3://bucket', s3: { existingSecret: 'keys', endpoint: 'https://minio:9000' } },
    metrics: { pushgatewayUrl: 'http://a:12379' },
    heartbeat: { existingSecret: 'heartbeat' },
  };
  const policy = { store: { ports: ['9000', 9001], to }, heartbeat: { ports: ['8443'], to } };
  assert.deepEqual(await renderEgress(values, policy), [
    ['anywhere', ['TCP 2379', 'TCP 12379', 'TCP 9091', ...DNS]],
    [to, ['TCP 8443', 'TCP 9000', 'TCP 9001']],
  ]);
  const { spec } = await renderPolicy({ values: enabled(values, policy) });
  for (const { ports = [] } of spec.egress ?? []) {
    for (const { port } of ports) assert.equal(typeof port, 'number');
  }
});

const env = (...extraEnv: object[]): object => ({ extraEnv });
const s3 = (more: object, extraEnv: object[] = []): object => ({
  backup: { store: 's3://bucket', s3: { existingSecret: 'keys', ...more } },
  extraEnv,
});
const google = (gcs: object, extraEnv: object[] = []): object => ({
  backup: { store: 'gs://bucket', gcs },
  extraEnv,
});
const azure = (more: object, extraEnv: object[] = []): object => ({
  backup: { store: 'azblob://bucket', azure: { account: 'acme', ...more } },
  extraEnv,
});
const STORE_9000 = { store: { ports: [9000] } };
const MINIO = { store: 's3://one', s3: { existingSecret: 'keys', endpoint: 'https://m:9000' } };
const push = (name: string, value: string): object => ({
  ...env({ name, value }),
  metrics: { pushgatewayUrl: 'http://p:9091' },
});

describe('open ports', () => {
  const sts = s3({ existingSecret: '' });
  const cases: Record<string, [values: object, open: number[], policy?: object]> = {
    'a bucket of AWS': [BUCKET, [443]],
    'a bucket, as they are given': [BUCKET, [9000], STORE_9000],
    'its endpoint alone': [s3({ endpoint: 'https://minio:9000/x' }), [9000]],
    'its endpoint and those that are given': [
      s3({ endpoint: 'https://m' }),
      [8443, 443],
      { store: { ports: [8443] } },
    ],
    'its endpoint by http': [s3({ endpoint: 'http://minio' }), [80]],
    'its endpoint by IPv6': [s3({ endpoint: 'http://[2001:db8::1]' }), [80]],
    'its endpoint in extraEnv': [
      s3({ endpoint: 'https://m:1' }, [{ name: 'AWS_ENDPOINT_URL_S3', value: 'https://m:2' }]),
      [2],
    ],
    'its endpoint in extraEnv for all of AWS': [
      s3({}, [{ name: 'AWS_ENDPOINT_URL', value: 'https://m:2' }]),
      [2],
    ],
    'its endpoint in a Secret': [s3({}, [{ name: 'AWS_ENDPOINT_URL_S3', ...fromSecret }]), [443]],
    'its endpoint in a Secret, as they are given': [
      s3({}, [{ name: 'AWS_ENDPOINT_URL_S3', ...fromSecret }]),
      [9000],
      STORE_9000,
    ],
    'a bucket in extraEnv': [env({ name: 'BACKUP_STORE', value: 's3://bucket' }), [443]],
    'a store in a Secret': [env({ name: 'BACKUP_STORE', ...fromSecret }), [443]],
    'STS beside a bucket without keys': [sts, [9000, 443], STORE_9000],
    'STS at an address of its own': [
      s3({ existingSecret: '' }, [{ name: 'AWS_ENDPOINT_URL_STS', value: 'https://sts:8443' }]),
      [9000, 8443, 80],
      { store: { ports: [9000] }, credentials: { ports: [8443, 80] } },
    ],
    'no STS with keys in extraEnv': [
      s3({ existingSecret: '' }, [{ name: 'AWS_ACCESS_KEY_ID', ...fromSecret }]),
      [9000],
      STORE_9000,
    ],
    'a bucket of Google, and who gives tokens for a key': [
      google({ existingSecret: 'key' }),
      [8443, 443],
      { store: { ports: [8443] } },
    ],
    'an emulator of Google': [
      google({}, [{ name: 'STORAGE_EMULATOR_HOST', value: 'http://g:4443' }]),
      [4443],
    ],
    'a metadata server at another address': [
      google({}, [{ name: 'GCE_METADATA_HOST', value: 'metadata:8080' }]),
      [443, 8080],
    ],
    'a container of Azure by a key': [
      azure({ existingSecret: 'key', endpoint: 'https://blobs:8443/acme' }),
      [8443],
    ],
    'a container of Azure by a signature in extraEnv': [
      azure({}, [{ name: 'AZURE_STORAGE_SAS_TOKEN', ...fromSecret }]),
      [9000],
      STORE_9000,
    ],
    'a container of Azure, and who gives tokens for a client secret': [
      azure({ existingSecret: 'a', variable: 'AZURE_CLIENT_SECRET' }),
      [9000, 443],
      STORE_9000,
    ],
    'a container of Azure, and who gives tokens for Workload Identity': [
      { ...azure({}), podLabels: { 'azure.workload.identity/use': 'true' } },
      [9000, 443],
      STORE_9000,
    ],
    'a second store beside a folder': [
      {
        backup: {
          copy: { store: 's3://copies', s3: { existingSecret: 'keys', endpoint: 'https://m:9000' } },
        },
      },
      [9000],
    ],
    'a second store that has the endpoint and the keys of the first one': [
      { backup: { ...MINIO, copy: { store: 's3://two' } } },
      [9000],
    ],
    'a second store with its own role, beside a first one with its own STS': [
      {
        backup: {
          ...MINIO,
          copy: { store: 's3://two', s3: { endpoint: 'https://s3.eu-west-1.amazonaws.com' } },
        },
        extraEnv: [
          { name: 'AWS_ENDPOINT_URL_STS', value: 'https://m:9000' },
          { name: 'BACKUP_COPY_AWS_ROLE_ARN', value: 'arn:aws:iam::1:role/copy' },
        ],
      },
      [9000, 443],
      { copy: { ports: [9000] }, credentials: { ports: [] } },
    ],
    'Azure with a certificate': [
      azure({}, [{ name: 'AZURE_CLIENT_CERTIFICATE_PATH', value: '/azure/client.pem' }]),
      [443],
    ],
    'a second store at another provider': [
      {
        backup: {
          ...MINIO,
          copy: { store: 'azblob://two', azure: { account: 'acme', existingSecret: 'key' } },
        },
      },
      [9000, 443],
    ],
    'a second store with an identity, beside a first one with a key': [
      {
        podLabels: { 'azure.workload.identity/use': 'true' },
        backup: {
          store: 'azblob://one',
          azure: { account: 'acme', existingSecret: 'key', endpoint: 'https://m:9000' },
          copy: { store: 'azblob://two', azure: { clientId: '11111111-2222-3333-4444-555555555555' } },
        },
      },
      [9000, 443],
    ],
    'a Pushgateway': [{ metrics: { pushgatewayUrl: 'https://p/base' } }, [9091, 443]],
    'a Pushgateway by IPv6': [{ metrics: { pushgatewayUrl: 'http://[::1]:8080' } }, [9091, 8080]],
    'a Pushgateway alone': [
      { metrics: { pushgatewayUrl: 'http://p:80' } },
      [80],
      { pushgateway: { ports: [] } },
    ],
    'a Pushgateway in extraEnv': [
      push('METRICS_PUSHGATEWAY_URL', 'http://user:p%2F@p:8081/base'),
      [9091, 8081],
    ],
    'a Pushgateway in a Secret': [env({ name: 'METRICS_PUSHGATEWAY_URL', ...fromSecret }), [9091]],
    'a heartbeat': [{ heartbeat: { existingSecret: 'h' } }, [8443], { heartbeat: { ports: [8443] } }],
    'a heartbeat in extraEnv': [env({ name: 'HEARTBEAT_URL', value: 'http://h:8000/x' }), [443, 8000]],
    'a proxy': [s3({}, [{ name: 'HTTPS_PROXY', value: 'http://u:p@proxy:8888' }]), [443, 8888]],
    'a proxy without a scheme': [s3({}, [{ name: 'http_proxy', value: 'proxy' }]), [443, 80]],
    'a proxy that a password would make a wrong URL of': [
      s3({}, [{ name: 'HTTP_PROXY', value: 'u:100%zz@[::1]:81' }]),
      [443, 81],
    ],
    'a proxy in both spellings': [
      s3({}, [
        { name: 'HTTPS_PROXY', value: 'http://proxy:1' },
        { name: 'https_proxy', value: 'http://proxy:2' },
      ]),
      [443, 2],
    ],
    'a proxy in a Secret': [s3({}, [{ name: 'HTTPS_PROXY', ...fromSecret }]), [443, 3128]],
    'a proxy in a Secret, as they are given': [
      s3({}, [{ name: 'HTTPS_PROXY', ...fromSecret }]),
      [443, 8888],
      { proxy: { ports: [8888] } },
    ],
    'a proxy of another variable': [
      s3({}, [{ name: 'HTTPS_PROXY', value: 'http://$(HOST):$(PORT)' }]),
      [443, 3128],
    ],
    'a proxy to a Pushgateway': [push('HTTP_PROXY', 'http://proxy:8888'), [9091, 8888]],
    'ALL_PROXY, which no run knows': [s3({}, [{ name: 'ALL_PROXY', value: 'http://proxy:8888' }]), [443]],
  };

  let made: Manifest[][];
  before(async () => {
    made = await renderEach(Object.values(cases).map(([values, , policy]) => opened(values, policy)));
  });
  for (const [index, [name, [, open]]] of Object.entries(cases).entries()) {
    test(`the policy opens the ports of ${name}`, () => {
      assert.deepEqual(findOpenPorts(made[index] ?? []), only(...open));
    });
  }

  test('the policy does not open a proxy that no request uses', async () => {
    const proxy = opened(env({ name: 'HTTPS_PROXY', value: 'http://proxy:8888' }));
    assert.equal(findOpenPorts(await render({ values: proxy })), undefined);
    const off = opened({ ...BUCKET, ...env({ name: 'BACKUP_STORE', value: 'file:///backups' }) });
    assert.equal(findOpenPorts(await render({ values: off })), undefined);
  });

  test('the policy opens the ports of etcd endpoints in extraEnv', async () => {
    const endpoints = { name: 'ETCDCTL_ENDPOINTS', value: 'a:1, https://[::1]:2/' };
    assert.deepEqual(await renderEgress(env(endpoints)), [
      ['anywhere', ['TCP 2379', 'TCP 1', 'TCP 2', ...DNS]],
    ]);
    const hidden = env({ name: 'ETCDCTL_ENDPOINTS', ...fromSecret });
    assert.deepEqual(await renderEgress(hidden, { etcd: { ports: [] } }), [
      ['anywhere', ['TCP 2379', ...DNS]],
    ]);
  });

  test("the policy's DNS rule can have other ports or destinations, or be omitted", async () => {
    const to = [{ namespaceSelector: {} }];
    assert.deepEqual(await renderEgress({}, { dns: { ports: ['5353'], to } }), [
      ['anywhere', ['TCP 2379']],
      [to, ['UDP 5353', 'TCP 5353']],
    ]);
    assert.deepEqual(await renderEgress({}, { dns: { ports: [] } }), [['anywhere', ['TCP 2379']]]);
  });
});

describe('the metadata server of a cloud', () => {
  const addresses = ['169.254.169.254/32', '169.254.169.252/32'].map((cidr) => ({ ipBlock: { cidr } }));
  for (const [cloud, values] of Object.entries({ google: google({}), azure: azure({}) })) {
    test(`${cloud}: runs and drills reach the metadata server at its usual addresses`, async () => {
      for (const name of [undefined, 'etcd-upkeep-drill'] as const) {
        const egress = await renderEgress({ ...DRILL, ...values }, {}, name);
        assert.deepEqual(egress.at(-1), [addresses, ['TCP 80', 'TCP 987', 'TCP 988', 'TCP 8080']]);
      }
    });
  }

  test("the values can set the metadata server's addresses and ports", async () => {
    const to = [{ ipBlock: { cidr: '10.0.0.1/32' } }];
    const egress = await renderEgress(google({}), { credentials: { to, ports: [81] } });
    assert.deepEqual(egress.at(-1), [to, ['TCP 81']]);
  });
});

test('the second store has its own destination, and a drill does not reach it', async () => {
  const to = [{ ipBlock: { cidr: '10.0.0.0/8' } }];
  const copy = { store: 's3://copies', s3: { existingSecret: 'keys' } };
  const values = { ...DRILL, backup: { copy } };
  assert.deepEqual((await renderEgress(values, { copy: { to } })).at(-1), [to, ['TCP 443']]);
  assert.deepEqual(await renderEgress(values, { copy: { to } }, 'etcd-upkeep-drill'), []);
});

test('drill and browse reach nothing if the store is a directory, and accept no connection', async () => {
  const metrics = { pushgatewayUrl: 'http://p:9091' };
  for (const [component, values] of Object.entries({ drill: DRILL, browse: { ...BROWSE, metrics } })) {
    assert.deepEqual((await renderPolicy({ values: enabled(values) }, `etcd-upkeep-${component}`)).spec, {
      podSelector: { matchLabels: { ...NAMES, 'app.kubernetes.io/component': component } },
      policyTypes: ['Ingress', 'Egress'],
    });
  }
});

describe('a drill', () => {
  const drill = 'etcd-upkeep-drill';

  test('a drill reaches a bucket, its proxy and DNS', async () => {
    const to = [{ podSelector: {} }];
    const values = {
      ...DRILL,
      ...BUCKET,
      extraEnv: [{ name: 'HTTPS_PROXY', value: 'http://proxy:8888' }],
    };
    assert.deepEqual(await renderEgress(values, { store: { ports: [9000], to } }, drill), [
      ['anywhere', ['TCP 8888', ...DNS]],
      [to, ['TCP 9000']],
    ]);
  });

  test('a drill reaches the Pushgateway, its proxy and DNS, but not etcd', async () => {
    const values = { ...DRILL, metrics: { pushgatewayUrl: 'http://p:8081' } };
    assert.deepEqual(await renderEgress(values, {}, drill), [['anywhere', ['TCP 9091', 'TCP 8081', ...DNS]]]);
    const extraEnv = [
      { name: 'METRICS_PUSHGATEWAY_URL', ...fromSecret },
      { name: 'HTTP_PROXY', value: 'http://proxy:8888' },
    ];
    assert.deepEqual(await renderEgress({ ...DRILL, extraEnv }, {}, drill), [
      ['anywhere', ['TCP 9091', 'TCP 8888', ...DNS]],
    ]);
  });
});

test('browse reaches only a bucket and DNS', async () => {
  const values = { ...BROWSE, ...BUCKET, metrics: { pushgatewayUrl: 'http://p:9091' } };
  assert.deepEqual(await renderEgress(values, {}, 'etcd-upkeep-browse'), [['anywhere', ['TCP 443', ...DNS]]]);
});

test('extraEgress is rendered as the API server stores it, for runs and drills', async () => {
  const stored = [
    { ports: [{ port: 8443, endPort: 8500, protocol: 'TCP' }, { port: 'https' }] },
    { to: [{ ipBlock: { cidr: '10.0.0.0/8' } }] },
    { to: [{ podSelector: {}, namespaceSelector: {} }] },
    { to: [{ podSelector: {} }] },
  ];
  const values = enabled(DRILL, { extraEgress: EXTRA_EGRESS });
  assert.deepEqual((await renderPolicy({ values })).spec.egress?.slice(1), stored);
  assert.deepEqual((await renderPolicy({ values }, 'etcd-upkeep-drill')).spec.egress, stored);
});

test('the webhook is open for runs and drills, and the heartbeat monitor for backups', async () => {
  const to = [{ podSelector: {} }];
  const values = {
    ...BROWSE,
    drill: { ...BROWSE.drill, enabled: true },
    notify: { existingSecret: 'chat' },
    backup: { schedule: '@hourly', heartbeat: { existingSecret: 'monitor' } },
    extraEnv: [{ name: 'HTTPS_PROXY', value: 'http://proxy:8080' }],
  };
  const policy = {
    etcd: { to },
    dns: { ports: [] },
    notify: { ports: [8065] },
    heartbeat: { ports: [8000] },
  };
  const manifests = await render({ values: enabled(values, policy) });
  assert.deepEqual(findOpenPorts(manifests), ['anywhere', ['TCP 8000', 'TCP 8065', 'TCP 8080']]);
  assert.deepEqual(findEgress(findPolicy(manifests, 'etcd-upkeep-drill')), [
    ['anywhere', ['TCP 8065', 'TCP 8080']],
  ]);
  assert.deepEqual(findEgress(findPolicy(manifests, 'etcd-upkeep-browse')), []);
});

test('on OpenShift, DNS on port 53 is also allowed on 5353', async () => {
  const both = [...DNS, 'UDP 5353', 'TCP 5353'];
  for (const [dns, expected] of [
    [{}, both],
    [{ ports: [53, 5353] }, both],
    [{ ports: [1053] }, ['UDP 1053', 'TCP 1053']],
    [{ ports: [] }, []],
  ]) {
    const manifests = await render({
      values: enabled({ ...BUCKET, ...DRILL }, { dns }),
      apiVersions: ['security.openshift.io/v1'],
    });
    for (const name of ['etcd-upkeep', 'etcd-upkeep-drill'])
      assert.deepEqual(
        findEgress(findPolicy(manifests, name))
          .flat(2)
          .filter((port) => String(port).endsWith('53')),
        expected,
      );
  }
});
