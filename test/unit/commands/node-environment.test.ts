import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import type { Failure } from '../../../src/errors.ts';
import { loadNodeEnvironment } from '../../../src/node/environment.ts';
import { isStoreUnmounted } from '../../../src/repository/unmounted.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const SECRET_VOLUME = '/var/lib/kubelet/pods/1234/volumes/kubernetes.io~secret/store-ca';

/** The part of `ctr containers info` that is read. */
const describeContainer = (
  day: number,
  env: string[],
  mounts: Record<string, string> = {},
  args = ['node'],
): string =>
  JSON.stringify({
    CreatedAt: `2026-01-0${day}T00:00:00Z`,
    Spec: {
      process: { args, env },
      mounts: Object.entries(mounts).map(([destination, source]) => ({ destination, source })),
    },
  });

async function load(files: Record<string, string | Buffer>, exported: string[] = [], args: string[] = []) {
  await using root = await scratchFolder('node');
  const state = { 'state/environ': exported.join('\0'), 'state/cwd': '/root\n', 'state/image': 'image\n' };
  for (const [path, text] of Object.entries({ ...state, ...files })) {
    await mkdir(dirname(join(root.path, path)), { recursive: true });
    await writeFile(join(root.path, path), text);
  }
  const { env, notes } = await loadNodeEnvironment(join(root.path, 'state'), args, root.path);
  return { env, notes: notes.join('\n') };
}

test('the node environment comes from the newest run, without the settings of a manual Job, and with node paths for both stores', async () => {
  const variables = [
    'BACKUP_STORE=file:///backups',
    'BACKUP_COPY_STORE=file:///nfs/a%20b',
    'BACKUP_HOLD=x',
    'BACKUP_ENABLED=false',
    'DRY_RUN=true',
    'LOG_FORMAT=text',
  ];
  const { env } = await load({
    'state/run-a.json': describeContainer(1, ['LOG_LEVEL=debug']),
    'state/run-b.json': describeContainer(2, variables, { '/backups': '/srv/backups', '/nfs': '/mnt/nfs' }),
    'state/run-c.json': describeContainer(3, ['LOG_LEVEL=warn'], {}, ['node', 'guard']),
    'state/run-d.json': '',
  });
  assert.deepEqual(env, { BACKUP_STORE: '/srv/backups', BACKUP_COPY_STORE: '/mnt/nfs/a b' });
});

const readGuess = async (files: Record<string, string>) => (await load(files)).env['ETCD_DEFAULT_DATA_DIR'];

test("the default data directory is the node's path of the release's mount, or kubeadm's without a release", async () => {
  const run = describeContainer(1, ['ETCD_DEFAULT_DATA_DIR=/etcd-data'], { '/etcd-data': '/srv/etcd' });
  const data = { 'var/lib/etcd/member/snap/db': '' };
  assert.equal(await readGuess({ ...data, 'state/run-a.json': run }), '/srv/etcd');
  assert.equal(await readGuess(data), '/var/lib/etcd');
  assert.equal(await readGuess({ ...data, 'state/run-a.json': describeContainer(1, []) }), undefined);
});

test("a file of a deleted volume comes from the static pod's directory, or is reported", async () => {
  const run = describeContainer(2, ['AWS_CA_BUNDLE=/store-ca/ca.crt'], { '/store-ca': SECRET_VOLUME });
  const alone = await load({ 'state/run-a.json': run });
  assert.equal(alone.env['AWS_CA_BUNDLE'], undefined);
  assertMentions(alone.notes, 'AWS_CA_BUNDLE');
  const guard = describeContainer(1, [], { '/store-ca': '/etc/guard/store-ca' }, ['node', 'guard']);
  const { env } = await load({ 'state/run-a.json': run, 'state/run-b.json': guard });
  assert.equal(env['AWS_CA_BUNDLE'], '/etc/guard/store-ca/ca.crt');
});

test('an exported SSL_CERT_FILE reaches the command', async () => {
  const { env } = await load({}, ['SSL_CERT_FILE=/usr/local/ca.crt']);
  assert.match(env['SSL_CERT_FILE'] ?? '', /.\/usr\/local\/ca\.crt$/);
});

test("the static pod's secrets are read, but not mixed with the user's credentials", async () => {
  const files = {
    'state/run-a.json': describeContainer(1, ['AWS_REGION=r'], {}, [
      'node',
      '--env-file=/etc/guard/env',
      'guard',
    ]),
    'etc/guard/env': "AWS_ACCESS_KEY_ID='old'\nAWS_SESSION_TOKEN='old token'\n",
  };
  assert.equal((await load(files)).env['AWS_SESSION_TOKEN'], 'old token');
  const { env } = await load(files, ['AWS_ACCESS_KEY_ID=new', 'LD_PRELOAD=other']);
  assert.deepEqual(env, {
    BACKUP_STORE: '/var/backups/etcd-upkeep',
    AWS_REGION: 'r',
    AWS_ACCESS_KEY_ID: 'new',
  });
});

test('a rotated key comes from a newer guard with the same store, and all else from the run', async () => {
  const kept = { BACKUP_STORE: 's3://a', BACKUP_COPY_AWS_ACCESS_KEY_ID: 'copy' };
  const old = { ...kept, AWS_ACCESS_KEY_ID: 'old', AWS_SESSION_TOKEN: 'old' };
  const run = describeContainer(
    2,
    Object.entries(old).map((pair) => pair.join('=')),
  );
  const loadWith = async (day: number, ...env: string[]) => {
    const guard = describeContainer(day, ['AWS_ACCESS_KEY_ID=new', ...env], {}, ['node', 'guard']);
    return (await load({ 'state/run-a.json': run, 'state/run-b.json': guard })).env;
  };
  assert.deepEqual(await loadWith(3, 'BACKUP_STORE=s3://a'), { ...kept, AWS_ACCESS_KEY_ID: 'new' });
  assert.deepEqual(await loadWith(1, 'BACKUP_STORE=s3://a'), old);
  assert.deepEqual(await loadWith(3, 'BACKUP_STORE=s3://b'), old);
  assert.deepEqual(await loadWith(3, 'BACKUP_STORE=s3://a', 'AWS_ENDPOINT_URL_S3=https://other'), old);
  const webIdentity = ['AWS_ROLE_ARN=role', 'AWS_WEB_IDENTITY_TOKEN_FILE=/var/run/secrets/token'];
  assert.deepEqual(await loadWith(3, 'BACKUP_STORE=s3://a', ...webIdentity, 'ETCDCTL_USER=root:new'), {
    ...old,
    ETCDCTL_USER: 'root:new',
  });
});

/** Makes a container newer than every file. */
const postdate = (spec: string): string => spec.replace('2026', '2999');

test("a restart of the guard's static pod does not make its key newer", async () => {
  const { env } = await load({
    'state/run-a.json': postdate(describeContainer(1, ['AWS_ACCESS_KEY_ID=new'])),
    'state/run-b.json': postdate(
      describeContainer(2, [], {}, ['node', '--env-file=/etc/guard/env', 'guard']),
    ),
    'etc/guard/env': 'AWS_ACCESS_KEY_ID=old',
  });
  assert.equal(env['AWS_ACCESS_KEY_ID'], 'new');
});

test('with releases of two clusters, CLUSTER_NAME chooses, and none is guessed', async () => {
  const files = {
    'state/run-a.json': describeContainer(1, ['CLUSTER_NAME=a', 'ETCDCTL_ENDPOINTS=http://a:2379']),
    'state/run-b.json': describeContainer(2, ['CLUSTER_NAME=b', 'ETCDCTL_ENDPOINTS=http://b:2379']),
  };
  const { env, notes } = await load(files);
  assert.equal(env['ETCDCTL_ENDPOINTS'], undefined);
  assertMentions(notes, 'CLUSTER_NAME', '["b","a"]');
  assert.equal((await load(files, ['CLUSTER_NAME=a'])).env['ETCDCTL_ENDPOINTS'], 'http://a:2379');
});

test('on a node, --cluster selects the release, and a near miss of DRY_RUN reaches the command', async () => {
  const files = {
    'state/run-a.json': describeContainer(1, ['CLUSTER_NAME=a', 'LOG_LEVEL=debug']),
    'state/run-b.json': describeContainer(2, ['CLUSTER_NAME=b', 'LOG_LEVEL=warn']),
  };
  const { env } = await load(files, ['DRYRUN=true'], ['run', '--cluster', 'a']);
  assert.partialDeepStrictEqual(env, { LOG_LEVEL: 'debug', DRYRUN: 'true' });
});

test("on a node, --endpoints with http gets none of kubeadm's certificates", async () => {
  const names = ['ca.crt', 'healthcheck-client.crt', 'healthcheck-client.key'];
  const files = Object.fromEntries(names.map((name) => [`etc/kubernetes/pki/etcd/${name}`, '']));
  assert.ok((await load(files, [], ['--endpoints=https://a:1'])).env['ETCDCTL_CACERT']);
  assert.equal((await load(files, [], ['--endpoints=http://a:1'])).env['ETCDCTL_CACERT'], undefined);
});

test("without a release, the store is the Kubespray preset's directory if that has backups", async () => {
  const { env } = await load({ 'var/backups/upkeep/prod/20260101T000000Z-1.db.zst.json': '' });
  assert.equal(env['BACKUP_STORE'], '/var/backups/upkeep');
});

const PVC = '/var/lib/kubelet/pods/1234/volumes/kubernetes.io~csi/pvc-1/mount';
const DIRECTORY_STORE = 'BACKUP_STORE=file:///backups';
const GUARD = ['node', 'guard'];
const describePlaced = (env = {}, mounts = {}): string =>
  JSON.stringify({ env: { BACKUP_STORE: 'file:///backups', ...env }, mounts });
const TRIAL = {
  'state/run-a.json': describeContainer(1, [DIRECTORY_STORE, 'NODE_BACKUP_DIR=/srv/old'], {
    '/backups': '/srv/old',
  }),
};
const PVC_RUN = { 'state/run-b.json': describeContainer(2, [DIRECTORY_STORE], { '/backups': PVC }) };
const PVC_GUARD = { 'state/run-c.json': describeContainer(3, [], { '/backups': PVC }, GUARD) };
const STATIC_GUARD = {
  'state/run-d.json': describeContainer(4, ['NODE_BACKUP_DIR=/srv/old'], { '/backups': '/srv/old' }, GUARD),
};
const PLACED = 'etc/etcd-upkeep-node/settings.json';

test('a store on a PVC is unmounted, whichever other store the node knows, until the operator names one', async () => {
  for (const current of [PVC_RUN, PVC_GUARD, { [PLACED]: describePlaced() }])
    for (const other of [{}, TRIAL, ...(current === PVC_GUARD ? [] : [STATIC_GUARD])]) {
      const files = { ...current, ...other };
      assert.ok(isStoreUnmounted((await load(files)).env), Object.keys(files).join());
      assert.ok(!isStoreUnmounted((await load(files, ['BACKUP_STORE=/mnt'])).env));
      assert.ok(!isStoreUnmounted((await load(files, [], ['list', '--store=/mnt'])).env));
    }
});

test("messages name the release's directory only for the release's store", async () => {
  const loaded = [await load(TRIAL), await load(TRIAL, ['BACKUP_STORE=/mnt'])];
  assert.deepEqual(
    loaded.map(({ env }) => env['NODE_BACKUP_DIR']),
    ['/srv/old', undefined],
  );
});

const runOn = (source: string) => ({
  'state/run-e.json': describeContainer(5, [DIRECTORY_STORE], { '/backups': source }),
});

test('a store that the node can read does not count as unmounted', async () => {
  const stores = {
    '/srv/old': STATIC_GUARD,
    '/srv/new': { ...PVC_RUN, ...PVC_GUARD, ...runOn('/srv/new') },
    '/opt/local-path/pvc-1': { ...TRIAL, ...runOn('/opt/local-path/pvc-1'), [PLACED]: describePlaced() },
    's3://new': { ...PVC_RUN, [PLACED]: describePlaced({ BACKUP_STORE: 's3://new' }) },
    '/var/backups/etcd-upkeep': { [PLACED]: describePlaced({ BACKUP_ENABLED: 'false' }) },
  };
  for (const [store, files] of Object.entries(stores)) {
    const { env } = await load(files);
    assert.deepEqual([env['BACKUP_STORE'], isStoreUnmounted(env)], [store, false]);
  }
});

test('a volume that a pod has mounted at the moment is used for neither store', async () => {
  const mounted = { [`${PVC}/file`]: '' };
  for (const pods of [PVC_RUN, PVC_GUARD, { ...runOn(PVC.replace('1234', 'ended')), ...PVC_GUARD }]) {
    const { env } = await load({ ...pods, ...mounted });
    assert.deepEqual([env['BACKUP_STORE'], isStoreUnmounted(env)], ['/var/backups/etcd-upkeep', true]);
  }
  const run = describeContainer(1, ['BACKUP_COPY_STORE=file:///copy'], { '/copy': PVC });
  const { env, notes } = await load({ 'state/run-a.json': run, ...mounted });
  assert.equal(env['BACKUP_COPY_STORE'], '');
  assertMentions(notes, 'BACKUP_COPY_STORE');
});

test('a subPath of a hostPath is readable only if the chart and place.sh have recorded it', async () => {
  const subPath = '/var/lib/kubelet/pods/1234/volume-subpaths/data/etcd-upkeep/0';
  const placed = { [PLACED]: describePlaced({}, { '/backups': '/srv/data/etcd' }) };
  const recorded = ['ETCD_UPKEEP_NODE_SUBPATHS={"/backups":"/srv/data/etcd"}'];
  const rows: [source: string, variables: string[], others: Record<string, string>, store?: string][] = [
    [subPath, recorded, placed, '/srv/data/etcd'],
    [subPath, recorded, { ...TRIAL, ...STATIC_GUARD, ...placed }, '/srv/data/etcd'],
    [subPath, recorded, {}],
    [subPath, recorded, runOn('/srv/old')],
    [subPath, recorded, { ...TRIAL, ...STATIC_GUARD, [PLACED]: describePlaced() }],
    [subPath, [], placed],
    // The store has moved to a PVC since, with or without a subPath.
    [subPath.replace('data', 'pvc-1234'), ['ETCD_UPKEEP_NODE_SUBPATHS={}'], placed],
    [PVC, [], placed],
  ];
  for (const [index, [source, variables, others, store]] of rows.entries())
    for (const args of [['node'], GUARD]) {
      const newest = postdate(
        describeContainer(1, [DIRECTORY_STORE, ...variables], { '/backups': source }, args),
      );
      const { env } = await load({ ...others, 'state/run-z.json': newest });
      assert.equal(isStoreUnmounted(env) ? undefined : env['BACKUP_STORE'], store, `row ${index}`);
    }
});

const onSubPath = (day: number, directory: string, env: string[], args = GUARD, mount = '/backups') =>
  describeContainer(
    day,
    [...env, `ETCD_UPKEEP_NODE_SUBPATHS={"/backups":"${directory}"}`],
    { [mount]: '/var/lib/kubelet/pods/1234/volume-subpaths/data/etcd-upkeep/0' },
    args,
  );

test('a subPath is not read if a newer guard has another store, unless that is the static pod', async () => {
  const rows: [guard: string, isMoved: boolean][] = [
    [onSubPath(3, '/data/a', []), false],
    [onSubPath(3, '/data/a', [], GUARD, '/backups/'), false],
    [onSubPath(1, '/data/b', []), false],
    [describeContainer(3, [], { '/backups': '/srv/own' }, [...GUARD, '--every', '5m']), false],
    [onSubPath(3, '/data/b', []), true],
    [onSubPath(3, '/data/b', [], GUARD, '/backups/'), true],
    [onSubPath(3, '/data/a', [`${DIRECTORY_STORE}/other`]), true],
    [describeContainer(3, [], { '/backups': '/data' }, GUARD), true],
    [describeContainer(3, ['BACKUP_STORE=s3://new'], {}, GUARD), true],
  ];
  for (const [index, [guard, isMoved]] of rows.entries()) {
    const { env } = await load({
      [PLACED]: describePlaced({}, { '/backups': '/data/a' }),
      'state/run-a.json': postdate(onSubPath(2, '/data/a', [DIRECTORY_STORE], ['node'])),
      'state/run-b.json': postdate(guard),
    });
    assert.deepEqual([env['BACKUP_STORE'], isStoreUnmounted(env)], ['/data/a', isMoved], `row ${index}`);
  }
});

test('the substitute for a PVC is never the second store', async () => {
  const rows = {
    'file:///var/backups/etcd-upkeep/': {},
    '/var/backups/upkeep': { 'var/backups/upkeep/prod/20260101T000000Z-1.db.zst.json': '' },
    '/srv/old': STATIC_GUARD,
  };
  for (const [copy, files] of Object.entries(rows))
    for (const args of [[], ['list', '--store', copy]]) {
      const { env } = await load({ ...PVC_RUN, ...files }, [`BACKUP_COPY_STORE=${copy}`], args);
      assert.deepEqual([env['BACKUP_STORE'], env['BACKUP_COPY_STORE']], ['/var/backups/upkeep-spare', copy]);
    }
});

test('a second store that the operator has mounted keeps its retention', async () => {
  const variables = ['BACKUP_COPY_STORE=file:///copy', 'BACKUP_COPY_KEEP_LAST=30'];
  const files = { 'state/run-a.json': describeContainer(1, variables, { '/copy': PVC }) };
  const { env } = await load(files, ['BACKUP_COPY_STORE=/mnt']);
  assert.partialDeepStrictEqual(env, { BACKUP_COPY_STORE: '/mnt', BACKUP_COPY_KEEP_LAST: '30' });
});

const SETTINGS = 'var/restore/env';

test('/var/restore/env is read as people type it, in each encoding and line ending', async () => {
  const lines = [
    'export BACKUP_STORE=s3://b/etcd',
    'BACKUP_STORE = s3://b/etcd',
    'BACKUP_STORE="s3://b/etcd"',
    "  export BACKUP_STORE='s3://b/etcd' # it's the first",
    'BACKUP_STORE=“s3://b/etcd”',
    'BACKUP_STORE=s3://b/etcd\t#production',
    'BACKUP_STORE: s3://b/etcd',
    'BACKUP_STORE: "s3://b/etcd"',
    'backup_store = s3://b/etcd',
  ];
  const windows = '\uFEFFBACKUP_STORE=s3://b/etcd\r\n\r\n# end\r\n';
  for (const text of [...lines, windows, Buffer.from(windows, 'utf16le'), `# old Mac\r${lines[0]}\r`])
    assert.equal((await load({ [SETTINGS]: text })).env['BACKUP_STORE'], 's3://b/etcd', String(text));
});

test('special characters in the values of /var/restore/env stay', async () => {
  const literal = {
    AWS_SECRET_ACCESS_KEY: String.raw`#a#b$c\n'd"e f==`,
    AZURE_STORAGE_CONNECTION_STRING: 'AccountName=a; AccountKey=b==;',
    ETCDCTL_PASSWORD: '"one #two ',
    https_proxy: 'http://proxy:3128',
    AWS_REGION: '',
  };
  const text = Object.entries(literal).map(([name, value]) => `${name}=${value}\n`);
  const { env, notes } = await load({ [SETTINGS]: `${text.join('')}ETCDCTL_USER="a #b" # c` });
  assert.partialDeepStrictEqual(env, { ...literal, ETCDCTL_USER: 'a #b' });
  assert.deepEqual(notes.match(/line \d+/g), ['line 3']);
});

test('an unclear line of /var/restore/env is refused with its number, and without its content', async () => {
  const lines = [
    's3cret',
    'AWS_SECRET_ACCESS_KEY s3cret',
    'AWS_SECRET_ACCESS_KEY="s3cret',
    'AWS_SECRET_ACCESS_KEY="s3cret" more',
    'export AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=s3cret',
    'AWS_SECRET_ACCESS_KEY=s3cret \\',
    'store: s3://s3cret',
  ];
  for (const line of lines)
    await assert.rejects(
      load({ [SETTINGS]: `# comment\r\n\r\n${line}` }),
      ({ errorCode, message }: Failure) =>
        errorCode === 'config-invalid' && /line 3 /.test(message) && !/s3cret/.test(message),
      line,
    );
});
