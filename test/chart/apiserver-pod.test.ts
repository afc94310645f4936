import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import {
  CHART,
  type Container,
  listContainers,
  getCronJob,
  parseManifests,
  type RenderOptions,
  renderCronJob,
  runHelm,
} from '../support/kubernetes/chart.ts';
import { maskVersion } from './values.ts';

/** The kube-apiserver on a drill's temporary etcd, and the containers that prepare it. */

const IMAGE = 'registry.example.com/kube-apiserver:v1.37.4';

/** The minimal values for a drill with a kube-apiserver. */
const withServer = (kubernetes: object = {}, values: object = {}): object => ({
  clusterName: 'c',
  drill: { enabled: true, kubernetes: { enabled: true, image: IMAGE, ...kubernetes } },
  ...values,
});

const renderRules = async (options: RenderOptions) =>
  (await renderCronJob(options, 'drill')).spec.jobTemplate.spec.podFailurePolicy.rules;

const failJob = (containerName: string, values: number[]) => ({
  action: 'FailJob',
  onExitCodes: { containerName, operator: 'In', values },
});

const findUsers = ({ env = [] }: Partial<Container>): string[] =>
  env.map(({ name }) => name).filter((name) => name.startsWith('ETCDCTL_U'));

async function renderDrill(options: RenderOptions): Promise<Map<string, Container>> {
  const { spec } = (await renderCronJob(options, 'drill')).spec.jobTemplate.spec.template;
  return new Map(listContainers(spec).map((container) => [container.name, container]));
}

const getFlags = (containers: Map<string, Container>): string[] =>
  containers.get('kube-apiserver')?.command?.slice(5) ?? assert.fail('no kube-apiserver');

const FLAGS = [
  '--etcd-servers=http://127.0.0.1:2379',
  '--bind-address=127.0.0.1',
  '--advertise-address=127.0.0.1',
  '--secure-port=6443',
  '--cert-dir=/apiserver',
  '--service-account-issuer=https://kubernetes.default.svc',
  '--service-account-key-file=/apiserver/service-account.pub',
  '--service-account-signing-key-file=/apiserver/service-account.key',
  '--token-auth-file=/apiserver/tokens.csv',
  '--authorization-mode=ABAC',
  '--authorization-policy-file=/apiserver/policy.jsonl',
  '--anonymous-auth=false',
  '--endpoint-reconciler-type=none',
  '--service-cluster-ip-range=10.96.0.0/12',
  '--etcd-compaction-interval=0',
  '--disable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook',
  '--egress-selector-config-file=/apiserver/egress-selector.json',
  '--enable-priority-and-fairness=false',
  '--feature-gates=APIServerIdentity=false,UnknownVersionInteroperabilityProxy=false',
];

describe('a drill', () => {
  test("a drill's kube-apiserver starts after its init containers, shares its log, and has no password", async (t) => {
    const containers = await renderDrill({ values: withServer() });
    const names = ['fetch', 'restore', 'etcd', 'alarms', 'apiserver-files', 'kube-apiserver', 'drill'];
    assert.deepEqual([...containers.keys()], names);
    assert.deepEqual(getFlags(containers), FLAGS);
    t.assert.snapshot(maskVersion([...containers.values()].slice(3)));
  });

  test('a drill is not retried if its kube-apiserver files cannot be created', async () => {
    const always = [failJob('fetch', [2]), failJob('drill', [2, 4])];
    assert.deepEqual(await renderRules({ values: { drill: { enabled: true } } }), always);
    assert.deepEqual(await renderRules({ values: withServer() }), [
      ...always,
      failJob('apiserver-files', [2]),
    ]);
  });

  test('every value of drill.kubernetes reaches the pod', async () => {
    const values = withServer(
      {
        encryptionConfig: { existingSecret: 'encryption', secretKey: 'config' },
        serviceClusterIPRange: '10.0.0.0/16,fd00::/108',
        startupTimeout: '30s',
        extraArgs: ['--runtime-config=api/all=true', '--v=2'],
        resources: { limits: { memory: '8Gi' } },
      },
      {
        objectPrefix: '/kubernetes.io/',
        etcd: { auth: { existingSecret: 'root' } },
        securityContext: { capabilities: { add: ['CHOWN'] } },
      },
    );
    const containers = await renderDrill({ values });
    const flags = getFlags(containers);
    assert.deepEqual(
      flags.filter((flag) => !FLAGS.includes(flag)),
      [
        '--etcd-prefix=/kubernetes.io',
        '--service-cluster-ip-range=10.0.0.0/16,fd00::/108',
        '--encryption-provider-config=/apiserver/encryption.json',
        '--runtime-config=api/all=true',
        '--v=2',
      ],
    );
    const { resources, securityContext } = containers.get('kube-apiserver') ?? assert.fail();
    assert.match(JSON.stringify(resources), /"memory":"8Gi"/);
    assert.match(JSON.stringify(securityContext), /"add":\["CHOWN","NET_BIND_SERVICE"\]/);
    assert.ok(containers.get('drill')?.args?.includes('30s'));
    const prefix = { name: 'OBJECT_PREFIX', value: '/kubernetes.io/' };
    assert.deepEqual(containers.get('drill')?.env.slice(1), [prefix]);
    assert.deepEqual(containers.get('apiserver-files')?.args?.slice(2), [
      '--encryption-provider-config',
      '/encryption/encryption-provider-config.yaml',
    ]);
  });
});

test('with an etcd password, a drill disables authentication, and its last container gets no password', async () => {
  const extraEnv = [
    { name: 'ETCDCTL_USER', value: 'root' },
    { name: 'ETCDCTL_PASSWORD', value: 'x' },
  ];
  const ways = [{ etcd: { auth: { existingSecret: 'root' } } }, { extraEnv }];
  for (const way of ways) {
    const containers = await renderDrill({ values: withServer({}, way) });
    assert.deepEqual([...containers.keys()].slice(2, 6), ['etcd', 'alarms', 'auth', 'apiserver-files']);
    assert.deepEqual(containers.get('auth')?.command?.slice(2), ['auth', 'disable']);
    for (const [name, container] of containers) {
      const asks = ['alarms', 'auth'].includes(name);
      assert.deepEqual(findUsers(container), asks ? ['ETCDCTL_USER'] : [], name);
    }
  }
});

describe('the image', () => {
  /** The cluster's version -> the image's tag. */
  const TAGS: Record<string, string> = {
    '1.37.4': 'v1.37.4',
    'v1.29.0': 'v1.29.0',
    'v1.31.4+k3s1': 'v1.31.4',
    'v1.31.4+rke2r1': 'v1.31.4',
    'v1.31.4-gke.1372000': 'v1.31.4',
    'v1.31.4-eks-7f9249a': 'v1.31.4',
  };
  const values = withServer({ image: '' });
  const renderImage = async (version: string, options: RenderOptions = {}): Promise<string | undefined> => {
    const command = ['template', 'r', CHART, `--kube-version=${version}`];
    const manifests = parseManifests(await runHelm(command, { values, ...options }));
    const { spec } = getCronJob(manifests, 'drill').spec.jobTemplate.spec.template;
    return listContainers(spec).find(({ name }) => name === 'kube-apiserver')?.image;
  };

  test("the default kube-apiserver image has the cluster's version", async () => {
    for (const [version, tag] of Object.entries(TAGS)) {
      assert.equal(await renderImage(version), `registry.k8s.io/kube-apiserver:${tag}`);
    }
    const mirrored = { ...values, global: { imageRegistry: 'mirror:5000/k8s' } };
    const image = await renderImage('1.37.4', { values: mirrored });
    assert.equal(image, 'mirror:5000/k8s/kube-apiserver:v1.37.4');
  });

  test('a given kube-apiserver image is pulled from global.imageRegistry', async () => {
    const digest = `sha256:${'a'.repeat(64)}`;
    const given = withServer(
      { image: `hub.example/kube-apiserver@${digest}` },
      { global: { imageRegistry: 'm.x' } },
    );
    const containers = await renderDrill({ values: given });
    assert.equal(containers.get('kube-apiserver')?.image, `m.x/kube-apiserver@${digest}`);
  });

  test('a drill needs no cluster version if it has an image or no kube-apiserver', async () => {
    for (const given of [withServer(), { drill: { enabled: true } }])
      await runHelm(['template', 'r', CHART, '--kube-version=1.20.0'], { values: given });
  });
});
