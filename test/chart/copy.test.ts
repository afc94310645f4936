import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadConfig } from '../../src/config/config.ts';
import {
  type Container,
  getCronJob,
  getEnv,
  type Manifest,
  render,
  getPod,
} from '../support/kubernetes/chart.ts';

/** The second store, to which runs copy their backups. */

const PLAIN = { etcd: { endpoints: ['http://127.0.0.1:2379'], tls: { enabled: false } } };
const COPY = {
  store: 'S3://copies/etcd?forcePathStyle=true',
  keepDaily: 30,
  timeout: '2h',
  s3: {
    region: 'eu-central-1',
    endpoint: 'https://s3.example.com',
    existingSecret: 'copies',
    ca: { existingSecret: 'trust' },
  },
};
const copyTo = (copy: object): object => ({ ...PLAIN, clusterName: 'c', backup: { copy } });

const getVariables = ({ env = [] }: Partial<Container>): string[] =>
  env.map(({ name }) => name).filter((name) => name.startsWith('BACKUP_COPY_'));

test('a run gets the settings and credentials of backup.copy', async () => {
  const manifests = await render({ values: copyTo(COPY) });
  const { BACKUP_COPY_AWS_CA_BUNDLE: bundle, ...env } = getEnv(manifests);
  assert.equal(bundle, '/copy-ca/ca.crt');
  const { copy } = loadConfig(env).backup;
  assert.ok(copy?.config.kind === 's3');
  assert.deepEqual([copy.config.bucket, copy.config.prefix], ['copies', 'etcd']);
  assert.equal(copy.config.access?.region, 'eu-central-1');
  assert.deepEqual([copy.timeoutMs, copy.keep.daily], [2 * 60 * 60 * 1000, 30]);
  const { containers, volumes = [] } = getPod(manifests);
  const secrets = containers[0].env.filter(({ valueFrom }) => valueFrom && 'secretKeyRef' in valueFrom);
  assert.deepEqual(
    secrets.map(({ name }) => name),
    ['BACKUP_COPY_AWS_ACCESS_KEY_ID', 'BACKUP_COPY_AWS_SECRET_ACCESS_KEY'],
  );
  assert.ok(volumes.some(({ name }) => name === 'copy-ca'));
});

test('neither the guard nor a drill gets anything from backup.copy', async () => {
  const manifests: Manifest[] = await render({ values: { ...copyTo(COPY), drill: { enabled: true } } });
  for (const component of ['guard', 'drill'] as const) {
    const pod = getPod(manifests, component);
    const all = [...(pod.initContainers ?? []), ...pod.containers];
    assert.deepEqual(all.flatMap(getVariables), []);
    assert.doesNotMatch(JSON.stringify(pod), /copy-ca/);
  }
});

test('only a run gets the variables of the copy in extraEnv, which the guard would refuse', async () => {
  const name = 'BACKUP_COPY_AWS_REQUEST_CHECKSUM_CALCULATION';
  const values = {
    ...copyTo(COPY),
    drill: { enabled: true },
    guard: { staticPod: { enabled: true } },
    extraEnv: [{ name, value: 'WHEN_REQUIRED' }],
  };
  const manifests = await render({ values });
  // The last part of place.sh writes the settings of a run for the node script.
  const having = manifests.filter((manifest) =>
    JSON.stringify(manifest)
      .replace(/# The etcd-upkeep command, with the settings.*--install/, '')
      .includes(name),
  );
  assert.deepEqual(having, [getCronJob(manifests)]);
});

test('without a second store, no BACKUP_COPY_ variable is set', async () => {
  const manifests = await render({ values: copyTo({ ...COPY, store: '' }) });
  assert.deepEqual(getVariables(getPod(manifests).containers[0]), []);
});

const renderSeconds = async (copy: object): Promise<number> =>
  getCronJob(await render({ values: copyTo(copy) })).spec.jobTemplate.spec.activeDeadlineSeconds;

test("the Job's deadline includes the time for the copy", async () => {
  const without = await renderSeconds({});
  assert.equal(await renderSeconds({ store: 's3://copies', timeout: '2h' }), without + 7200);
  assert.equal(await renderSeconds({ store: 's3://copies' }), without + 1800, 'backup.timeout');
});

test('helm accepts a copy directory in one of the extra volumes', async () => {
  const values = {
    backup: { copy: { store: '/copies' } },
    extraVolumes: [{ name: 'nfs', nfs: { server: 'nfs.example.com', path: '/etcd' } }],
    extraVolumeMounts: [{ name: 'nfs', mountPath: '/copies' }],
  };
  assert.equal(getEnv(await render({ values }))['BACKUP_COPY_STORE'], 'file:///copies');
});
