import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { stringify } from 'yaml';
import { type Api, type ApiResponse, NoResponse, TooLong } from '../../src/kubernetes/api.ts';
import { countServed, discoverResources } from '../../src/kubernetes/resources.ts';
import { isBug } from '../../src/errors.ts';
import { detectEncryption, parseEncryptionConfig } from '../../src/kubernetes/encryption.ts';
import { writeServerFiles } from '../../src/kubernetes/files.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

/** Creates a server with responses that no real one can be made to send. Other paths are not found. */
function createServer(responses: Record<string, unknown>): Api {
  const get = (path: string): Promise<ApiResponse> => {
    const body = responses[path.split('?')[0] ?? ''];
    return Promise.resolve(
      body === undefined
        ? { status: 404, body: undefined, message: '404 page not found' }
        : { status: 200, body, message: '' },
    );
  };
  return { getOnce: get, get, [Symbol.dispose]: () => undefined };
}

const resource = (name: string, verbs = ['get', 'list'], namespaced = true) => ({ name, namespaced, verbs });
const list = (...resources: object[]) => ({ kind: 'APIResourceList', resources });
const group = (name: string, preferred: string, ...others: string[]) => ({
  name,
  preferredVersion: { version: preferred },
  versions: [...others, preferred].map((version) => ({ version })),
});
const groups = (...all: object[]) => ({ kind: 'APIGroupList', groups: all });

const SERVICES = '/apis/apiregistration.k8s.io/v1/apiservices';
const PLAIN = {
  [SERVICES]: { kind: 'APIServiceList', items: [{ metadata: { name: 'v1.' }, spec: { version: 'v1' } }] },
  '/apis': groups(),
  '/api/v1': list(resource('secrets')),
};

test('discovery finds each listable resource once, in the preferred version or the first that has it', async () => {
  const { resources, unavailable } = await discoverResources(
    createServer({
      ...PLAIN,
      '/api/v1': list(
        resource('secrets'),
        resource('nodes', ['list'], false),
        resource('pods/log'),
        resource('bindings', ['create']),
        resource('componentstatuses', ['list'], false),
      ),
      '/apis': groups(group('batch', 'v1', 'v1beta1'), group('gone.example.com', 'v1')),
      '/apis/batch/v1': list(resource('jobs')),
      '/apis/batch/v1beta1': list(resource('jobs'), resource('cronjobs')),
    }),
  );
  assert.deepEqual(
    resources.map(({ name, version, namespaced }) => `${name} ${version} ${namespaced}`),
    ['secrets v1 true', 'nodes v1 false', 'jobs v1 true', 'cronjobs v1beta1 true'],
  );
  assert.deepEqual([...unavailable], [['gone.example.com/v1', '404 page not found']]);
});

test('discovery reports an aggregated API without requesting it', async () => {
  const { resources, aggregated, unavailable } = await discoverResources(
    createServer({
      ...PLAIN,
      [SERVICES]: {
        kind: 'APIServiceList',
        items: [
          {
            metadata: { name: 'v1beta1.metrics.k8s.io' },
            spec: { service: { namespace: 'kube-system', name: 'metrics-server' } },
          },
        ],
      },
      '/apis': groups(group('metrics.k8s.io', 'v1beta1')),
      '/apis/metrics.k8s.io/v1beta1': list(resource('pods')),
    }),
  );
  assert.deepEqual(aggregated, [{ name: 'v1beta1.metrics.k8s.io', service: 'kube-system/metrics-server' }]);
  assert.equal(resources.length, 1);
  assert.equal(unavailable.size, 0);
});

for (const [what, responses] of Object.entries({
  'nothing at all': {},
  'empty objects': { [SERVICES]: {}, '/apis': {}, '/api/v1': {} },
  'other kinds': { ...PLAIN, '/apis': { kind: 'APIResourceList' } },
  'a core that is not served': { ...PLAIN, '/api/v1': undefined },
  'a core without Secrets': { ...PLAIN, '/api/v1': list(resource('pods')) },
  'resources that are none': {
    ...PLAIN,
    '/api/v1': { kind: 'APIResourceList', resources: [null, 7, 'secrets', {}] },
  },
}))
  test(`discovery refuses a server that responds with ${what}`, async () => {
    await assert.rejects(discoverResources(createServer(responses)), /^Error: .*\/api/);
  });

const LONGS = { group: 'example.com', version: 'v1', name: 'longs', namespaced: true };

/** Creates a server with this number of objects. A page of more than `maxPageSize` of them is too long. */
function createPagingServer(objects: number, maxPageSize: number) {
  const requests: (string | null)[][] = [];
  const get = (path: string): Promise<ApiResponse> => {
    const { searchParams } = new URL(path, 'https://127.0.0.1:1');
    const from = Number(searchParams.get('continue'));
    const limit = Number(searchParams.get('limit'));
    requests.push(['limit', 'resourceVersion', 'continue'].map((name) => searchParams.get(name)));
    const rows = Array.from({ length: Math.min(limit, objects - from) });
    if (rows.length > maxPageSize) return Promise.reject(new TooLong('more than so many bytes came'));
    const end = from + rows.length;
    const metadata = end < objects ? { continue: String(end) } : {};
    return Promise.resolve({ status: 200, body: { kind: 'Table', metadata, rows }, message: '' });
  };
  const api: Api = { getOnce: get, get, [Symbol.dispose]: () => undefined };
  return { api, requests };
}

test('countServed requests smaller pages of the same revision if a page is too long', async () => {
  const { api, requests } = createPagingServer(600, 60);
  assert.deepEqual(await countServed(api, LONGS, 7), { kind: 'count', count: 600 });
  assert.deepEqual(requests.slice(0, 3), [
    ['500', '7', null],
    ['50', '7', null],
    ['50', null, '50'],
  ]);
  assert.equal(requests.length, 13);
});

test('countServed fails if a single object is too long', async () => {
  await assert.rejects(countServed(createPagingServer(2, 0).api, LONGS, 7), NoResponse);
});

const AESCBC = { aescbc: { keys: [{ name: 'key1', secret: 'c2VjcmV0' }] } };
const KMS = { kms: { apiVersion: 'v2', name: 'vault', endpoint: 'unix:///kms.sock' } };

const formatConfig = (...resources: object[]): string =>
  stringify({ apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration', resources });

test('an EncryptionConfiguration without KMS stays unchanged', () => {
  const resources = [
    { resources: ['secrets', 'widgets.example.com'], providers: [AESCBC, { identity: {} }] },
  ];
  const { config, kms } = parseEncryptionConfig(formatConfig(...resources));
  assert.deepEqual(kms, []);
  assert.deepEqual(config, {
    apiVersion: 'apiserver.config.k8s.io/v1',
    kind: 'EncryptionConfiguration',
    resources,
  });
});

test('KMS providers are removed and named, and identity replaces an empty provider list', () => {
  const { config, kms } = parseEncryptionConfig(
    formatConfig(
      { resources: ['secrets'], providers: [KMS, AESCBC] },
      { resources: ['configmaps'], providers: [KMS] },
    ),
  );
  assert.deepEqual(kms, ['vault', 'vault']);
  assert.deepEqual(config, {
    apiVersion: 'apiserver.config.k8s.io/v1',
    kind: 'EncryptionConfiguration',
    resources: [
      { resources: ['secrets'], providers: [AESCBC] },
      { resources: ['configmaps'], providers: [{ identity: {} }] },
    ],
  });
});

for (const [what, text] of Object.entries({
  'no YAML': 'kind: EncryptionConfiguration\n  secret: dG9wc2VjcmV0: [',
  'another kind': stringify({ kind: 'Secret', resources: [{ secret: 'dG9wc2VjcmV0' }] }),
  'no resources': formatConfig(),
  'a list': '- dG9wc2VjcmV0',
  nothing: '',
  'aliases without an end':
    'a: &a [x, x, x, x, x, x, x, x, x, x]\n' +
    'bcdefgh'
      .split('')
      .map((name, at) => `${name}: &${name} [${Array(10).fill(`*${'abcdefg'[at]}`).join(', ')}]`)
      .join('\n'),
}))
  test(`an invalid EncryptionConfiguration is refused without being quoted: ${what}`, () => {
    assert.throws(
      () => parseEncryptionConfig(text),
      (error: Error) => !isBug(error) && !error.message.includes('dG9w'),
    );
  });

test('YAML warnings are not printed, because they would quote the line with the key', async () => {
  const warnings: string[] = [];
  const listen = ({ message }: Error): void => void warnings.push(message);
  process.on('warning', listen);
  try {
    const secret = '!vault dG9wc2VjcmV0';
    const keys = `{ name: key1, secret: ${secret} }, { ? { secret: dG9wc2VjcmV0 } : 1 }`;
    const entry = `{ resources: [secrets], providers: [{ aescbc: { keys: [${keys}] } }] }`;
    parseEncryptionConfig(`%FOO dG9wc2VjcmV0\n---\nkind: EncryptionConfiguration\nresources: [${entry}]`);
    await new Promise(setImmediate); // a warning comes by the next tick
  } finally {
    process.off('warning', listen);
  }
  assert.deepEqual(warnings, []);
});

test('YAML anchors, merge keys and Windows line endings are read as kube-apiserver reads them', () => {
  const text = [
    'kind: EncryptionConfiguration',
    'resources:',
    '  - resources: ["*.*"]',
    '    providers:',
    '      - aesgcm: &keys',
    '          keys: [{ name: key1, secret: c2VjcmV0 }]',
    '      - secretbox: { <<: *keys }',
  ];
  const keys = [{ name: 'key1', secret: 'c2VjcmV0' }];
  assert.deepEqual(parseEncryptionConfig(text.join('\r\n')).config, {
    kind: 'EncryptionConfiguration',
    resources: [{ resources: ['*.*'], providers: [{ aesgcm: { keys } }, { secretbox: { keys } }] }],
  });
});

const detect = (text: string) => detectEncryption(Buffer.from(text));

test('detectEncryption reads the provider and the key from a stored value', () => {
  assert.deepEqual(detect('k8s:enc:aescbc:v1:key1:\x00\xff'), { provider: 'aescbc', key: 'key1' });
  assert.deepEqual(detect('k8s:enc:kms:v2:vault:...'), { provider: 'kms', key: 'vault' });
  const overlong = `k8s:enc:aescbc:v1:${'k'.repeat(200)}:`;
  for (const plain of ['', 'k8s\0\n', '{"kind":"Widget"}', 'k8s:enc:', overlong])
    assert.equal(detect(plain), undefined);
});

const NAMES = [
  'egress-selector.json',
  'kubeconfig',
  'policy.jsonl',
  'service-account.key',
  'service-account.pub',
  'tokens.csv',
];

test('the API server files are private, whatever existed before, and are recreated each time', async () => {
  await using scratch = await scratchFolder('server-files');
  const directory = join(scratch.path, 'apiserver');
  const elsewhere = join(scratch.path, 'elsewhere');
  await mkdir(directory);
  await writeFile(join(directory, 'tokens.csv'), 'old', { mode: 0o644 });
  await writeFile(elsewhere, 'not to be touched');
  await symlink(elsewhere, join(directory, 'kubeconfig'));
  await writeServerFiles(directory, 6443, undefined);
  const first = await readFile(join(directory, 'tokens.csv'), 'utf8');
  assert.match(first, /^[0-9a-f]{64},etcd-upkeep,etcd-upkeep\n$/);
  assert.equal(await readFile(elsewhere, 'utf8'), 'not to be touched');
  assert.deepEqual((await readdir(directory)).toSorted(), NAMES);
  for (const name of NAMES) assert.equal((await stat(join(directory, name))).mode & 0o777, 0o600, name);

  await writeServerFiles(directory, 6443, { config: { kind: 'EncryptionConfiguration' }, kms: [] });
  assert.notEqual(await readFile(join(directory, 'tokens.csv'), 'utf8'), first);
  assert.equal(
    await readFile(join(directory, 'encryption.json'), 'utf8'),
    '{"kind":"EncryptionConfiguration"}',
  );
});

test('every egress of the API server leads to a socket that does not exist', async () => {
  await using scratch = await scratchFolder('server-files');
  await writeServerFiles(scratch.path, 6443, undefined);
  const { egressSelections } = JSON.parse(await readFile(join(scratch.path, 'egress-selector.json'), 'utf8'));
  for (const { connection } of egressSelections) {
    await assert.rejects(stat(connection.transport.uds.udsName), { code: 'ENOENT' });
  }
  assert.deepEqual(
    egressSelections.map(({ name }: { name: string }) => name),
    ['cluster', 'controlplane'],
  );
});
