import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import {
  ListObjectVersionsCommand,
  PutObjectCommand,
  PutObjectLockConfigurationCommand,
} from '@aws-sdk/client-s3';
import { startCluster } from '../../support/etcd/cluster.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { startS3Proxy } from '../../support/proxies/s3-proxy.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { assertCheck } from '../../support/run/check.ts';
import { ACCESS_KEY, type S3Server, startS3 } from '../../support/stores/s3-server.ts';

const [cluster, server] = await Promise.all([startCluster(), startS3()]);
await cluster.etcdctl('put', 'key', 'value');
const proxy = await startS3Proxy(server.url);
after(() => Promise.all([proxy, server, cluster].map((each) => each[Symbol.asyncDispose]())));
afterEach(async () => {
  proxy.reset();
  await server.clear();
});
const BACKUP_STORE = `s3://${server.bucket}/etcd?forcePathStyle=true`;
const common = { ...cluster.env, CLUSTER_NAME: 'prod', BACKUP_STORE };
const env = { ...common, ...server.env(proxy.url) };

const deny = (...operations: string[]): void =>
  proxy.fail(({ operation }) =>
    operations.includes(operation) ? { kind: 'answer', status: 403, code: 'AccessDenied' } : undefined,
  );

async function countVersions({ client, bucket }: S3Server): Promise<number> {
  const { Versions = [], DeleteMarkers = [] } = await client.send(
    new ListObjectVersionsCommand({ Bucket: bucket }),
  );
  return Versions.length + DeleteMarkers.length;
}

test('check leaves nothing in a bucket, and removes only the old probes of other checks', async () => {
  const [old, current] = [1000, Date.now()].map((time) => `etcd/prod/.etcd-upkeep-check-${time}-0123abcd`);
  for (const Key of [old, current])
    await server.client.send(new PutObjectCommand({ Bucket: server.bucket, Key, Body: 'x' }));
  assert.match(await assertCheck(env, 0), /ok store write.*\nok store read.*\nok store delete/);
  assert.deepEqual([await server.keys(), await server.uploads()], [[current], []]);
});

test('a wrong key or bucket exits with 4, or with 5 in the second store', async () => {
  const wrong = 'not/the+secret+key';
  const failures = [/^failed store list: /, /^failed store write: /];
  const text = await assertCheck({ ...env, AWS_SECRET_ACCESS_KEY: wrong }, 4, ...failures);
  assert.ok(!text.includes(wrong) && !text.includes(ACCESS_KEY));
  const missing = 's3://missing?forcePathStyle=true';
  await assertCheck({ ...env, BACKUP_STORE: missing }, 4, /^failed store list: .*bucket/);
  await assertCheck(
    { ...env, BACKUP_COPY_STORE: missing },
    5,
    /^warning configuration: /,
    /^failed copy list: .*bucket/,
  );
});

test('missing credentials and a line break in a key are named', async () => {
  await assertCheck(
    { ...env, AWS_SECRET_ACCESS_KEY: 'from echo\n' },
    2,
    /^failed configuration: AWS_SECRET_ACCESS_KEY /,
  );
  const { code, stdout } = await runInProcess(['check'], {
    ...env,
    AWS_ACCESS_KEY_ID: '',
    AWS_SECRET_ACCESS_KEY: '',
  });
  if (process.env.TEST_DIAGNOSTICS) console.log(stdout);
  assert.equal(code, 4);
  assert.match(stdout, /^store list +FAILED .*credentials/m);
});

test('each missing permission has its own line', async () => {
  deny('ListObjectsV2');
  await assertCheck(env, 4, /^failed store list: .*s3:ListBucket/);
  deny('GetObject');
  await assertCheck(env, 4, /^failed store read: .*s3:GetObject/);
  deny('PutObject', 'DeleteObject');
  await assertCheck(env, 4, /^failed store write: .*s3:PutObject/, /^failed store delete: .*s3:DeleteObject/);
  assert.deepEqual(await server.keys(), []);
});

test('a server that refuses the checksums of the SDK exits with 4', async () => {
  proxy.fail(({ operation }) =>
    operation === 'PutObject' ? { kind: 'answer', status: 501, code: 'NotImplemented' } : undefined,
  );
  await assertCheck(env, 4, /^failed store write: .*AWS_REQUEST_CHECKSUM_CALCULATION/);
});

test('a store that may not delete fails only if retention needs that, and its probe is no backup', async () => {
  deny('DeleteObject');
  await assertCheck(env, 5, /^failed store delete: .*s3:DeleteObject.*The probe .* remains$/);
  assert.match(await assertCheck({ ...env, BACKUP_KEEP_LAST: '0' }, 0), /ok store delete: not allowed/);
  assert.equal((await server.keys()).length, 2);
  const { stdout } = await runInProcess(['list', '-o', 'json'], { ...env, CLUSTER_NAME: '' });
  assert.deepEqual(JSON.parse(stdout), { backups: [] });
});

test('a store that hangs times out', async () => {
  proxy.fail(() => ({ kind: 'hang' }));
  await assertCheck({ ...env, BACKUP_TIMEOUT: '1s' }, 4, /^failed store list: .*did not respond within 1 s/);
});

test('SIGINT removes the probe', async () => {
  await using job = await startJob(env, { args: ['check'] });
  proxy.fail(({ operation }) => {
    if (operation !== 'GetObject') return undefined;
    job.kill('SIGINT');
    return { kind: 'hang' };
  });
  assert.equal((await job.finished).code, 130);
  assert.ok(proxy.forwarded.some(({ operation }) => operation === 'PutObject'));
  assert.deepEqual(await server.keys(), []);
});

test('a bucket with versions and objectLockDays keeps no version of the probe', async () => {
  await using versioned = await startS3({ versioning: true });
  const locking = `${BACKUP_STORE}&objectLockMode=COMPLIANCE&objectLockDays=30`;
  await assertCheck({ ...common, ...versioned.env(), BACKUP_STORE: locking }, 0);
  assert.equal(await countVersions(versioned), 0);
});

test('a bucket that locks every new object passes', async () => {
  await using locked = await startS3({ objectLock: true });
  const Rule = { DefaultRetention: { Mode: 'COMPLIANCE', Days: 1 } } as const;
  await locked.client.send(
    new PutObjectLockConfigurationCommand({
      Bucket: locked.bucket,
      ObjectLockConfiguration: { ObjectLockEnabled: 'Enabled', Rule },
    }),
  );
  await assertCheck({ ...common, ...locked.env() }, 0, /^warning store delete: .*seem to be locked/);
});

test('a dry run warns about a store that it cannot list, and still exits with 0', async () => {
  const result = await runJob({ ...env, DRY_RUN: 'true', AWS_SECRET_ACCESS_KEY: 'wrong' });
  const { warnings } = assertRunEnded(result, 0, 'dry-run');
  assert.match(warnings.join('\n'), /^could not list the backups in s3:\/\/backups\/etcd\/prod: /);
  assert.deepEqual(new Set(proxy.requests.map(({ operation }) => operation)), new Set(['ListObjectsV2']));
});
