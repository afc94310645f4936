import assert from 'node:assert/strict';
import { basename } from 'node:path/posix';
import { afterEach, test } from 'node:test';
import { ListObjectVersionsCommand, PutObjectLockConfigurationCommand } from '@aws-sdk/client-s3';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { loadConfig } from '../../../src/config/config.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { assertCheck } from '../../support/run/check.ts';
import { ACCESS_KEY, BUCKET, startS3 } from '../../support/stores/s3-server.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { HANG, injectAt, refuse, S3_DENIED } from '../faults.ts';
import { share } from '../fixtures.ts';
import { S3_STORE, startProxiedS3 } from '../s3/setup.ts';

const cluster = share(await startCluster());
const server = share(await startProxiedS3());
const { proxy } = server;
await cluster.etcdctl('put', 'key', 'value');
afterEach(async () => {
  await server.clear();
  // Otherwise the next check would report the backups as lost.
  await cluster.etcdctl('del', '--prefix', 'etcd-upkeep/stores/');
  proxy.reset();
});
const env = { ...cluster.env, ...server.env, CLUSTER_NAME: 'prod', BACKUP_STORE: S3_STORE };

/** The line of a check that a store denies. */
const denied = (row: string) => `failed store ${row}: store-access-denied` as const;

test('check leaves nothing in a bucket, and removes only the old probes of other checks', async () => {
  const [old = '', current = ''] = [1000, Date.now()].map(
    (time) => `etcd/prod/.etcd-upkeep-check-${time}-0123abcd`,
  );
  const oldProbes = ['', '.db', '.db.zst', '.db.age', '.db.zst.age'].map((extension) => old + extension);
  for (const key of [...oldProbes, current]) await server.put(key, 'x');
  assert.match(await assertCheck(env, 0), /ok store write.*\nok store read.*\nok store delete/);
  assert.deepEqual([await server.keys(), await server.uploads()], [[current], []]);
});

const recipient = await identityToRecipient(await generateIdentity());
for (const [extension, settings] of [
  ['.zst', {}],
  ['.db', { BACKUP_COMPRESSION: 'none' }],
  ['.age', { BACKUP_AGE_RECIPIENTS: recipient }],
] as const)
  test(`with backups in ${extension}, check fails like a run if a proxy turns HEAD into GET only for those`, async () => {
    const own = { ...env, ...settings };
    const convertHead = (isCached: (key: string) => boolean) =>
      proxy.fail(({ operation, key }) =>
        operation === 'HeadObject' && isCached(key) ? { kind: 'method', method: 'GET' } : undefined,
      );
    convertHead((key) => key.endsWith(extension));
    await assertCheck(own, 4, denied('write'));
    assertRunEnded(await runJob(own), 4, 'failed', 'store-access-denied');

    proxy.reset();
    convertHead((key) => /\.(zst|db|age)$/.test(key) && !key.endsWith(extension));
    await assertCheck(own, 0);
    assertRunEnded(await runJob(own), 0, 'nothing-needed');
    const listOperations = (name: RegExp) =>
      proxy.requests.flatMap(({ key, operation }) =>
        name.test(key) && key.endsWith(extension) ? operation : [],
      );
    // The last two remove the probe.
    assert.deepEqual(listOperations(/-check-/).slice(0, -2), listOperations(/\dZ-/));
  });

test('a wrong key or bucket exits with 4, or with 5 in the second store', async () => {
  const wrong = 'not/the+secret+key';
  const text = await assertCheck(
    { ...env, AWS_SECRET_ACCESS_KEY: wrong },
    4,
    denied('list'),
    denied('write'),
  );
  assert.ok(!text.includes(wrong) && !text.includes(ACCESS_KEY));
  const missing = 's3://missing?forcePathStyle=true';
  await assertCheck({ ...env, BACKUP_STORE: missing }, 4, 'failed store list: store-not-found');
  await assertCheck(
    { ...env, BACKUP_COPY_STORE: missing },
    5,
    'warning configuration: config-suspicious',
    'failed copy list: store-not-found',
  );
});

test('missing credentials and a line break in a key are named', async () => {
  const text = await assertCheck(
    { ...env, AWS_SECRET_ACCESS_KEY: 'from echo\n' },
    2,
    'failed configuration: config-invalid',
  );
  assertMentions(text, 'AWS_SECRET_ACCESS_KEY');
  const { code, stdout } = await runInProcess(['check'], {
    ...env,
    AWS_ACCESS_KEY_ID: '',
    AWS_SECRET_ACCESS_KEY: '',
  });
  assert.equal(code, 4);
  assertMentions(stdout, 'AWS_ACCESS_KEY_ID', '[store-credentials-missing]');
});

test('each missing permission has its own line', async () => {
  proxy.fail(injectAt('ListObjectsV2', S3_DENIED));
  assertMentions(await assertCheck(env, 4, denied('list')), 's3:ListBucket');
  proxy.fail(injectAt('GetObject', S3_DENIED));
  assertMentions(await assertCheck(env, 4, denied('read')), 's3:GetObject');
  proxy.fail(injectAt(/PutObject|DeleteObject/, S3_DENIED));
  assertMentions(
    await assertCheck(env, 4, denied('write'), denied('delete')),
    's3:PutObject',
    's3:DeleteObject',
  );
  assert.deepEqual(await server.keys(), []);
});

test('a server that refuses the checksums of the SDK exits with 4', async () => {
  proxy.fail(injectAt('PutObject', refuse(501, 'NotImplemented')));
  assertMentions(
    await assertCheck(env, 4, 'failed store write: store-failed'),
    'AWS_REQUEST_CHECKSUM_CALCULATION',
  );
});

test('a store that may not delete fails only if retention needs that, and its probe is no backup', async () => {
  proxy.fail(injectAt('DeleteObject', S3_DENIED));
  const text = await assertCheck(env, 5, denied('delete'));
  assertMentions(text, 's3:DeleteObject', ...(await server.keys()).map((key) => basename(key)));
  await assertCheck({ ...env, BACKUP_KEEP_LAST: '0' }, 0);
  assert.equal((await server.keys()).length, 2);
  const { stdout } = await runInProcess(['list', '-o', 'json'], { ...env, CLUSTER_NAME: '' });
  assert.deepEqual(JSON.parse(stdout), { backups: [] });
});

test('the advice to keep all backups leaves the rules of a second store as they are', async () => {
  proxy.fail(injectAt('DeleteObject', S3_DENIED));
  const withCopy = { ...env, BACKUP_COPY_STORE: `${cluster.folder}/copies` };
  const text = await assertCheck(withCopy, 5, denied('delete'));
  const rules = text.match(/BACKUP_\w*KEEP_\w+=\d+/g)?.map((rule) => rule.split('=')) ?? [];
  const followed = { ...withCopy, ...Object.fromEntries(rules) };
  await assertCheck(followed, 0);
  assert.deepEqual(loadConfig(followed).backup.copy?.keep, loadConfig(withCopy).backup.copy?.keep);
});

test('a store that hangs times out', async () => {
  proxy.fail(() => HANG);
  await assertCheck({ ...env, BACKUP_TIMEOUT: '1s' }, 4, 'failed store list: store-unreachable');
});

test('SIGINT removes the probe', async () => {
  await using job = await startJob(env, { args: ['check'] });
  proxy.fail(({ operation }) => {
    if (operation !== 'GetObject') return undefined;
    job.kill('SIGINT');
    return HANG;
  });
  assert.equal((await job.finished).code, 130);
  assert.ok(proxy.forwarded.some(({ operation }) => operation === 'PutObject'));
  assert.deepEqual(await server.keys(), []);
});

test('a bucket with versions and objectLockDays keeps no version of the probe', async () => {
  await using versioned = await startS3({ versioning: true });
  const locking = `${S3_STORE}&objectLockMode=COMPLIANCE&objectLockDays=30`;
  await assertCheck({ ...env, ...versioned.env(), BACKUP_STORE: locking }, 0);
  const { Versions = [], DeleteMarkers = [] } = await versioned.client.send(
    new ListObjectVersionsCommand({ Bucket: BUCKET }),
  );
  assert.deepEqual([Versions, DeleteMarkers], [[], []]);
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
  await assertCheck({ ...env, ...locked.env() }, 0);
});

test('a dry run warns about a store that it cannot list, and still exits with 0', async () => {
  const result = await runJob({ ...env, DRY_RUN: 'true', AWS_SECRET_ACCESS_KEY: 'wrong' });
  const { warningCodes } = assertRunEnded(result, 0, 'dry-run');
  assert.equal(warningCodes[0], 'store-access-denied');
  assert.deepEqual(new Set(proxy.requests.map(({ operation }) => operation)), new Set(['ListObjectsV2']));
});
