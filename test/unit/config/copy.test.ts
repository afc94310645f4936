import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { loadConfig } from '../../../src/config/config.ts';
import { type Environment, listPublicValues, listSecrets } from '../../../src/config/environment.ts';
import type { S3StoreConfig } from '../../../src/config/stores/s3-store.ts';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { listProblems } from './support.ts';

const CLUSTER = { CLUSTER_NAME: 'prod' };
const COPY = { ...CLUSTER, BACKUP_COPY_STORE: 's3://copies/etcd' };
const FIRST_KEYS = {
  AWS_ACCESS_KEY_ID: 'first',
  AWS_SECRET_ACCESS_KEY: 'secret',
  AWS_SESSION_TOKEN: 'token',
};
const OWN_KEYS = { BACKUP_COPY_AWS_ACCESS_KEY_ID: 'second', BACKUP_COPY_AWS_SECRET_ACCESS_KEY: 'own-secret' };

const loadCopy = (env: Environment) => {
  const { copy } = loadConfig(env).backup;
  assert.ok(copy !== undefined);
  return copy;
};
const loadS3Copy = (env: Environment): S3StoreConfig => {
  const { config } = loadCopy(env);
  assert.ok(config.kind === 's3');
  return config;
};

describe('the second store', () => {
  test('there is no second store by default', () => {
    assert.equal(loadConfig({}).backup.copy, undefined);
    assert.equal(loadStoreSettings({}).copy(), undefined);
  });

  test('the second store inherits the retention rules and the timeout of the first one', () => {
    const { keep, timeoutMs } = loadCopy({ ...COPY, BACKUP_KEEP_LAST: '3', BACKUP_TIMEOUT: '2h' });
    assert.deepEqual(keep, { last: 3, hourly: 0, daily: 0, weekly: 0, monthly: 0 });
    assert.equal(timeoutMs, 7_200_000);
  });

  test('the second store has either all rules of the first one or its own', () => {
    const env = { ...COPY, BACKUP_KEEP_LAST: '3', BACKUP_KEEP_DAILY: '9', BACKUP_COPY_KEEP_MONTHLY: '12' };
    assert.deepEqual(loadCopy(env).keep, { last: 7, hourly: 0, daily: 7, weekly: 4, monthly: 12 });
    assert.deepEqual(loadConfig(env).backup.keep, { last: 3, hourly: 0, daily: 9, weekly: 0, monthly: 0 });
  });

  test('the second store uses the variables of the first one, as the SDK reads them', () => {
    const { access } = loadS3Copy({ ...COPY, ...FIRST_KEYS, AWS_REGION: 'eu-west-1' });
    assert.equal(access?.keys?.accessKeyId, 'first');
    assert.equal(access?.region, 'eu-west-1');
    assert.equal(access?.own, undefined);
  });

  test('the second store mixes its own keys with neither session token nor profile of the first one', () => {
    const { access } = loadS3Copy({ ...COPY, ...FIRST_KEYS, ...OWN_KEYS });
    assert.deepEqual(access?.keys, { accessKeyId: 'second', secretAccessKey: 'own-secret' });
    assert.deepEqual(access?.credentialVariables, ['AWS_ACCESS_KEY_ID']);
    assert.equal(access?.own?.credentials?.profile, undefined);
  });

  test('the second store mixes its own address with none of the first one', () => {
    const env = {
      AWS_ENDPOINT_URL_S3: 'http://127.0.0.1:1',
      BACKUP_COPY_AWS_ENDPOINT_URL: 'http://127.0.0.1:2',
    };
    assert.equal(loadS3Copy({ ...COPY, ...env }).access?.own?.endpoint, 'http://127.0.0.1:2');
  });

  test('the second store can be another account of Azure with the same identity, but not with the same key', () => {
    const identity = { AZURE_CLIENT_ID: 'client', AZURE_TENANT_ID: 'tenant', AZURE_CLIENT_SECRET: 'hidden' };
    const env = { ...CLUSTER, ...identity, AZURE_STORAGE_ACCOUNT: 'firstone', AZURE_STORAGE_KEY: 'a2V5' };
    const { config } = loadCopy({
      ...env,
      BACKUP_COPY_STORE: 'azblob://copies',
      BACKUP_COPY_AZURE_STORAGE_ACCOUNT: 'secondone',
    });
    assert.ok(config.kind === 'azure');
    assert.equal(config.access?.endpoint, 'https://secondone.blob.core.windows.net');
    assert.equal(config.access?.credentials.kind, 'secret');
  });

  test('the second store exchanges the token of the pod for an identity of its own in Azure', async () => {
    await using scratch = await scratchFolder('token');
    const tokenFile = join(scratch.path, 'token');
    await writeFile(tokenFile, 'token');
    const { config } = loadCopy({
      ...CLUSTER,
      AZURE_CLIENT_ID: 'first',
      AZURE_TENANT_ID: 'tenant',
      AZURE_FEDERATED_TOKEN_FILE: tokenFile,
      BACKUP_COPY_STORE: 'azblob://copies',
      BACKUP_COPY_AZURE_STORAGE_ACCOUNT: 'secondone',
      BACKUP_COPY_AZURE_CLIENT_ID: 'second',
    });
    assert.ok(config.kind === 'azure');
    assert.partialDeepStrictEqual(config.access?.credentials, {
      kind: 'federated',
      clientId: 'second',
      tenantId: 'tenant',
      tokenFile,
    });
  });

  test('the second store is found in a bucket of the same name on another server', () => {
    const env = { ...COPY, BACKUP_STORE: 's3://copies/etcd', AWS_ENDPOINT_URL: 'http://127.0.0.1:1' };
    assert.deepEqual(listProblems({ ...env, BACKUP_COPY_AWS_ENDPOINT_URL: 'http://127.0.0.1:2' }), []);
  });

  test("the second store's secrets are redacted, and its location is public", () => {
    const env = { ...COPY, ...OWN_KEYS, BACKUP_COPY_AZURE_STORAGE_KEY: 'c2VjcmV0' };
    for (const secret of ['second', 'own-secret', 'c2VjcmV0']) assert.ok(listSecrets(env).includes(secret));
    assert.ok(listPublicValues(env).has('s3://copies/etcd/prod'));
  });

  test('an invalid second store does not block reading the first one', () => {
    const settings = loadStoreSettings({ BACKUP_COPY_STORE: 'ftp://copies' });
    assert.equal(settings.store.kind, 'file');
    assert.throws(() => settings.copy(), /BACKUP_COPY_STORE is "ftp:\/\/copies"; it should be file:/);
  });
});

describe('a second store is refused', () => {
  const wrong: Record<string, [env: Environment, variable: string, message: RegExp]> = {
    'that is the first one': [
      { BACKUP_STORE: 'file:///backups', BACKUP_COPY_STORE: '/backups/' },
      'BACKUP_COPY_STORE',
      /^is the same location as the first store/,
    ],
    'that has rules and no address': [
      { BACKUP_COPY_KEEP_LAST: '3' },
      'BACKUP_COPY_STORE',
      /^is not set, but BACKUP_COPY_KEEP_LAST is/,
    ],
    'that has a key and no address': [OWN_KEYS, 'BACKUP_COPY_STORE', /but BACKUP_COPY_AWS_ACCESS_KEY_ID is/],
    'with half a key': [
      { ...COPY, ...FIRST_KEYS, BACKUP_COPY_AWS_ACCESS_KEY_ID: 'second' },
      'BACKUP_COPY_AWS_SECRET_ACCESS_KEY',
      /^is not set, but BACKUP_COPY_AWS_ACCESS_KEY_ID is/,
    ],
    'with half a role': [
      {
        ...COPY,
        AWS_WEB_IDENTITY_TOKEN_FILE: '/token',
        BACKUP_COPY_AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/copy',
      },
      'BACKUP_COPY_AWS_WEB_IDENTITY_TOKEN_FILE',
      /^is not set, but BACKUP_COPY_AWS_ROLE_ARN is/,
    ],
    'with a wrong rule': [
      { ...COPY, BACKUP_COPY_KEEP_DAILY: 'all' },
      'BACKUP_COPY_KEEP_DAILY',
      /^is "all"; it should be/,
    ],
    'with a wrong rule that looks like the name of a variable': [
      { ...COPY, BACKUP_COPY_KEEP_DAILY: 'BACKUP_KEEP_LAST' },
      'BACKUP_COPY_KEEP_DAILY',
      /^is "BACKUP_KEEP_LAST"; it should be/,
    ],
    'with a port in its URL': [
      {
        ...COPY,
        BACKUP_STORE: '/first',
        BACKUP_COPY_STORE: 's3://copies:9000',
        BACKUP_COPY_AWS_ENDPOINT_URL: 'http://127.0.0.1:2',
      },
      'BACKUP_COPY_STORE',
      /set BACKUP_COPY_AWS_ENDPOINT_URL_S3$/,
    ],
    'with a wrong timeout': [{ ...COPY, BACKUP_COPY_TIMEOUT: '30' }, 'BACKUP_COPY_TIMEOUT', /^is "30"/],
    'in a bucket for a cluster without a name': [
      { BACKUP_COPY_STORE: 's3://copies' },
      'CLUSTER_NAME',
      /^is required with BACKUP_COPY_STORE=s3:/,
    ],
  };
  for (const [what, [env, variable, message]] of Object.entries(wrong)) {
    test(`a second store ${what} is refused`, () => {
      const problems = listProblems(env);
      assert.deepEqual(
        problems.map((problem) => problem.variable),
        [variable],
      );
      assert.match(problems[0]?.message ?? '', message);
    });
  }
});
