import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { mkdir, readdir, readFile, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { parse } from 'yaml';
import {
  CHART,
  type PodSpec,
  type RenderOptions,
  render,
  SKIP_OPENAPI,
} from '../support/kubernetes/chart.ts';
import { upgradeConfirmed } from '../support/kubernetes/notes.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { createNamespaces, type Server, startServer } from './server.ts';

/** The guard as a static pod: what the ConfigMap has, and what its commands write on a node. */

const ON = { guard: { staticPod: { enabled: true } } };
const FOLDER = '/etc/etcd-upkeep-guard';
const NODE_FOLDER = '/etc/etcd-upkeep-node';
const PASSWORD = `it's a "password"`;
const KEY = 'p&ss#word=';
const GOOGLE_KEY = JSON.stringify({ type: 'service_account', private_key: '-----BEGIN\nkey\n' }, null, 2);
const PROXY = 'http://me:hidden@proxy:3128';
/** Every value that the CronJobs get from another source than a literal. */
const EVERYTHING = {
  ...ON,
  clusterName: 'c',
  etcd: { tls: { existingSecret: 'etcd' }, auth: { existingSecret: 'root' } },
  backup: {
    store: 's3://bucket/etcd',
    s3: { existingSecret: 'keys', ca: { existingConfigMap: 'trust' } },
    gcs: { existingSecret: 'google' },
    persistence: { enabled: true },
  },
  imagePullSecrets: ['registry'],
  extraVolumes: [{ name: 'more', secret: { secretName: 'more' } }],
  extraVolumeMounts: [{ name: 'more', mountPath: '/more' }],
  extraEnv: [
    { name: 'HTTPS_PROXY', value: PROXY },
    { name: 'NO_PROXY', valueFrom: { configMapKeyRef: { name: 'proxy', key: 'no.proxy' } } },
    { name: 'HOST_IP', valueFrom: { fieldRef: { fieldPath: 'status.hostIP' } } },
  ],
};

interface StaticPod {
  metadata: { name: string; namespace: string; annotations: Record<string, string> };
  spec: PodSpec;
}

async function renderData(options: RenderOptions): Promise<Record<string, string>> {
  const found = (await render(options)).find(
    ({ kind, metadata }) => kind === 'ConfigMap' && metadata.name === 'etcd-upkeep-guard',
  );
  assert.ok(found && 'data' in found);
  return Object(found.data);
}

const renderStaticPod = async (values: object): Promise<StaticPod> =>
  parse((await renderData({ values }))['pod.yaml'] ?? '');

test('there is no static pod by default', async () => {
  for (const { kind } of await render()) assert.notEqual(kind, 'ConfigMap');
});

test('the default static pod needs only the files of kubeadm', async () => {
  const { spec } = await renderStaticPod(ON);
  const [{ args, command, env }] = spec.containers;
  assert.deepEqual(args, ['guard', '--every', '30s']);
  assert.equal(command, undefined);
  assert.ok(env.every(({ valueFrom }) => valueFrom === undefined || 'fieldRef' in valueFrom));
  assert.equal(spec['restartPolicy'], 'Always');
  assert.equal(spec['hostNetwork'], true);
  assert.deepEqual(
    spec.volumes?.map((volume) => 'hostPath' in volume && Object(volume.hostPath).path),
    [
      '/etc/kubernetes/pki/etcd/ca.crt',
      '/etc/kubernetes/pki/etcd/healthcheck-client.crt',
      '/etc/kubernetes/pki/etcd/healthcheck-client.key',
      '/var/lib/etcd',
      '/var/backups/etcd-upkeep',
    ],
  );
});

test('the static pod has NODE_EXTRA_CA_CERTS from its start, and the CA of backup.s3.ca at that path', async () => {
  const variable = { name: 'NODE_EXTRA_CA_CERTS', value: '/store-ca/ca.crt' };
  const [container] = (await renderStaticPod({ ...EVERYTHING, extraEnv: [variable] })).spec.containers;
  assert.partialDeepStrictEqual(container, { env: [variable], volumeMounts: [{ mountPath: '/store-ca' }] });
});

test('the static pod refers to no API object, and its ConfigMap holds no secret', async () => {
  const data = await renderData({ values: EVERYTHING });
  const { spec }: StaticPod = parse(data['pod.yaml'] ?? '');
  assert.doesNotMatch(
    JSON.stringify(spec),
    /secret|configMap|persistentVolumeClaim|serviceAccountName|projected/i,
  );
  assert.doesNotMatch(JSON.stringify(data), /hidden/, 'extraEnv may hold a password');
});

test('the static pod stores backups in a node directory if the CronJobs use a PVC', async () => {
  const backup = { persistence: { enabled: true }, hostPath: '' };
  const { volumes } = (await renderStaticPod({ ...ON, backup })).spec;
  assert.deepEqual(volumes?.at(-1), {
    name: 'backups',
    hostPath: { path: '/var/backups/etcd-upkeep', type: 'DirectoryOrCreate' },
  });
});

test("with a settings file, the static pod uses the image's entrypoint and reads the file first", async () => {
  const [{ command = [] }] = (await renderStaticPod(EVERYTHING)).spec.containers;
  const dockerfile = await readFile(join(REPOSITORY, 'Dockerfile'), 'utf8');
  const [, entrypoint = ''] = /^ENTRYPOINT (\[.*\])$/m.exec(dockerfile) ?? [];
  assert.deepEqual(
    command.filter((word) => word !== `--env-file=${FOLDER}/env`),
    JSON.parse(entrypoint),
  );
  assert.equal(command.length, JSON.parse(entrypoint).length + 1);
});

test('the static pod mounts its settings if it has no other volume', async () => {
  const backup = { store: 's3://bucket', s3: { existingSecret: 'keys' } };
  const etcd = { endpoints: ['http://127.0.0.1:2379'], tls: { enabled: false } };
  const { spec } = await renderStaticPod({ ...ON, clusterName: 'c', etcd, backup });
  assert.deepEqual(spec.containers[0].volumeMounts, [
    { name: 'settings', mountPath: FOLDER, readOnly: true },
  ]);
});

test("the static pod reaches its bucket without the cluster's DNS, unless the bucket is behind a Service", async () => {
  const values = {
    ...ON,
    clusterName: 'c',
    metrics: { pushgatewayUrl: 'http://pushgateway.monitoring.svc' },
  };
  const backups = [
    {},
    { store: 's3://bucket' },
    { store: 's3://bucket', s3: { endpoint: 'http://minio.minio.svc' } },
  ];
  const pods = await Promise.all(backups.map((backup) => renderStaticPod({ ...values, backup })));
  assert.deepEqual(
    pods.map(({ spec }) => spec['dnsPolicy']),
    ['ClusterFirstWithHostNet', undefined, 'ClusterFirstWithHostNet'],
  );
});

/** Flag defaults that hide a prompt, and that keep a request from finding or changing anything. */
const KUBERC = {
  apiVersion: 'kubectl.config.k8s.io/v1beta1',
  kind: 'Preference',
  defaults: [
    { command: 'delete', options: [{ name: 'interactive', default: 'true' }] },
    { command: 'get', options: [{ name: 'selector', default: 'team=mine' }] },
  ],
};

describe('an installed release', () => {
  let server: Server;
  before(async () => {
    server = await startServer();
    await createNamespaces(server.api, 'ops');
  });
  after(() => server[Symbol.asyncDispose]());

  async function create(kind: string[], literals: Record<string, string>): Promise<void> {
    const data = Object.entries(literals).map(([key, value]) => `--from-literal=${key}=${value}`);
    await server.api.kubectl('-n', 'ops', 'create', ...kind, ...data);
  }

  /** Runs place.sh as an administrator would, with a temporary directory as /etc. */
  async function place(values: object) {
    const folder = await scratchFolder('node');
    await writeFile(join(folder.path, 'values.json'), JSON.stringify(values));
    const flags = [SKIP_OPENAPI, '--reset-values', `--values=${join(folder.path, 'values.json')}`];
    await upgradeConfirmed((...more) =>
      server.helm('4.3', 'ops', 'upgrade', '--install', 'etcd-upkeep', CHART, ...flags, ...more),
    );
    const path = 'jsonpath={.data.place\\.sh}';
    const script = await server.api.kubectl('-n', 'ops', 'get', 'configmap/etcd-upkeep-guard', '-o', path);
    const manifests = join(folder.path, 'manifests');
    await mkdir(manifests);
    await symlink(await kubernetes('kubectl'), join(folder.path, 'kubectl'));
    const [node, bin] = [join(folder.path, 'node'), join(folder.path, 'bin')];
    const relocated = script.replaceAll(FOLDER, join(folder.path, 'etc')).replaceAll(NODE_FOLDER, node);
    await writeFile(join(folder.path, 'kuberc'), JSON.stringify(KUBERC));
    const env = plainEnv({
      ...server.api.env,
      KUBERC: join(folder.path, 'kuberc'),
      MANIFESTS: manifests,
      ETCD_UPKEEP_BIN_DIR: bin,
      PATH: `${folder.path}:${process.env['PATH']}`,
    });
    await runProgram('sh', ['-c', relocated], { env });
    return { folder, env, manifests, node, bin, etc: join(folder.path, 'etc') };
  }

  test('without secrets, place.sh writes the manifest and no settings for the static pod', async () => {
    const { folder, manifests } = await place(ON);
    await using _ = folder;
    assert.deepEqual(await readdir(manifests), ['etcd-upkeep-guard.yaml']);
    const pod: StaticPod = parse(await readFile(join(manifests, 'etcd-upkeep-guard.yaml'), 'utf8'));
    const { annotations, ...metadata } = pod.metadata;
    assert.equal(metadata.namespace, 'ops');
    assert.match(annotations['etcd-upkeep/placed'] ?? '', /^\d{10}$/);
    assert.deepEqual(pod.spec, (await renderStaticPod(ON)).spec);
    assert.ok(!(await readdir(folder.path)).includes('etc'));
  });

  test('place.sh writes the values from Secrets, ConfigMaps and extraEnv, readable only by root', async () => {
    await create(['secret', 'generic', 'root'], { username: 'root', password: PASSWORD });
    await create(['secret', 'generic', 'keys'], { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: KEY });
    await create(['secret', 'generic', 'google'], { 'credentials.json': GOOGLE_KEY });
    await create(['configmap', 'trust'], { 'ca.crt': 'a certificate' });
    await create(['configmap', 'proxy'], { 'no.proxy': '10.0.0.0/8' });
    await create(['secret', 'generic', 'etcd'], {
      'ca.crt': 'the CA',
      'tls.crt': 'the client',
      'tls.key': 'its key',
    });
    const { folder, etc, node } = await place(EVERYTHING);
    await using _ = folder;
    const file = join(etc, 'env');
    assert.equal((await stat(file)).mode & 0o777, 0o600);
    const args = [`--env-file=${file}`, '-p', 'JSON.stringify(process.env)'];
    const read = await runProgram(process.execPath, args, { env: {} });
    assert.deepEqual(JSON.parse(read), {
      ETCDCTL_USER: 'root',
      ETCDCTL_PASSWORD: PASSWORD,
      AWS_ACCESS_KEY_ID: 'id',
      AWS_SECRET_ACCESS_KEY: KEY,
      HTTPS_PROXY: PROXY,
      NO_PROXY: '10.0.0.0/8',
    });
    assert.equal(await readFile(join(etc, 'store-ca/ca.crt'), 'utf8'), 'a certificate\n');
    assert.equal(await readFile(join(etc, 'store-google/credentials.json'), 'utf8'), `${GOOGLE_KEY}\n`);

    assert.equal(await readFile(join(node, 'env'), 'utf8'), await readFile(file, 'utf8'));
    assert.equal((await stat(node)).mode & 0o777, 0o700);
    assert.equal(await readFile(join(node, 'pki/client.key'), 'utf8'), 'its key\n');
    const { env, mounts } = JSON.parse(await readFile(join(node, 'settings.json'), 'utf8'));
    assert.equal(env.ETCDCTL_KEY, '/pki/client.key');
    assert.equal(mounts['/pki'], `${NODE_FOLDER}/pki`);
  });

  test('place.sh installs the node script without the static pod', async () => {
    const image = { repository: 'mirror.example.com/tools/upkeep', digest: `sha256:${'a'.repeat(64)}` };
    const { folder, manifests, node, bin } = await place({ nodeScript: { enabled: true }, image });
    await using _ = folder;
    assert.deepEqual(await readdir(manifests), []);
    const script = await readFile(join(CHART, 'files/node-script.sh'), 'utf8');
    assert.equal(await readFile(join(bin, 'etcd-upkeep'), 'utf8'), script);
    assert.equal(await readFile(join(node, 'image'), 'utf8'), `${image.repository}@${image.digest}\n`);
    assert.equal(await readFile(join(node, 'namespace'), 'utf8'), 'ops\n');
  });

  test("a webhook at a Service gets the cluster's DNS, although its URL is in a Secret", async () => {
    await create(['secret', 'generic', 'chat'], { url: 'http://chat.chat.svc:8065/hooks/token' });
    await using _ = (await place({ ...ON, notify: { existingSecret: 'chat' } })).folder;
    const path = '--output=jsonpath={.spec.jobTemplate.spec.template.spec.dnsPolicy}';
    const policy = await server.api.kubectl('-n', 'ops', 'get', 'cronjob/etcd-upkeep', path);
    assert.equal(policy, 'ClusterFirstWithHostNet');
  });

  test('the kubectl plugin ignores the flag defaults of a kuberc, but not its credential plugin policy', async () => {
    const { folder, env } = await place(ON);
    await using _ = folder;
    const file = (name: string): string => join(folder.path, name);
    const call = (kuberc: object, ...args: string[]) => {
      writeFileSync(file('kuberc'), JSON.stringify({ ...KUBERC, ...kuberc }));
      const plugin = join(REPOSITORY, 'bin/kubectl-etcd_upkeep');
      return spawnSync(plugin, ['list', '-n', 'ops', '--start-timeout=0', ...args], {
        env,
        encoding: 'utf8',
      });
    };
    // Without controllers, the Job gets no pod.
    for (const defaults of [KUBERC.defaults.slice(0, 1), KUBERC.defaults]) {
      assert.match(call({ defaults }).stderr, /--start-timeout/);
      assert.equal(await server.api.kubectl('-n', 'ops', 'get', 'jobs', '--output=name'), '');
    }

    const exec = {
      apiVersion: 'client.authentication.k8s.io/v1beta1',
      command: 'touch',
      args: [file('ran')],
    };
    const config = parse(await readFile(server.api.kubeconfig, 'utf8'));
    config.users[0].user = { exec };
    await writeFile(file('kubeconfig'), JSON.stringify(config));
    assert.equal(call({ credentialPluginPolicy: 'DenyAll' }, '--kubeconfig', file('kubeconfig')).status, 2);
    assert.ok(!(await readdir(folder.path)).includes('ran'));
  });
});
