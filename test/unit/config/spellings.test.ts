import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { createEnvironmentRedactor } from '../../../src/cli/output.ts';
import { loadConfig } from '../../../src/config/config.ts';
import { listPublicValues } from '../../../src/config/environment.ts';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { listProblems } from './support.ts';

/** What people type, what it means, and the variable. */
const SPELLINGS: readonly (readonly [variable: string, given: string, documented: string])[] = [
  ['DRY_RUN', 'True', 'true'],
  ['BACKUP_CHECK_STRUCTURE', 'FALSE', 'false'],
  ['LOG_LEVEL', 'DEBUG', 'debug'],
  ['LOG_LEVEL', 'warning', 'warn'],
  ['BACKUP_COMPRESSION', 'ZSTD', 'zstd'],
  ['BACKUP_COMPRESSION', 'None', 'none'],
  ['QUOTA_BYTES', '8GiB', '8Gi'],
  ['QUOTA_BYTES', '8 GB', '8G'],
  ['DEFRAG_MIN_DB_SIZE', '200 MiB', '200Mi'],
  ['LOCK_TTL', '10 s', '10s'],
  ['BACKUP_TIMEOUT', '1d', '24h'],
  ['DEFRAG_MIN_FRAGMENTATION', '35%', '0.35'],
  ['DEFRAG_QUOTA_USAGE', '90 %', '0.9'],
  ['DEFRAG_QUOTA_USAGE', '100%', '1'],
  ['COMPACTION_RETENTION', '5000 ', '5000'],
  ['BACKUP_KEEP_LAST', '14\r', '14'],
  ['CLUSTER_NAME', 'prod\n', 'prod'],
  ['CLUSTER_NAME', "'prod'", 'prod'],
  ['BACKUP_TIMEOUT', '"10m"', '10m'],
  ['BACKUP_TIMEOUT', '""', ''],
  ['BACKUP_STORE', '/srv/my backups', 'file:///srv/my%20backups'],
  ['BACKUP_STORE', 'file:/srv/backups', 'file:///srv/backups'],
  ['BACKUP_STORE', '"file:///srv/backups"', 'file:///srv/backups'],
  ['METRICS_TEXTFILE', ' "/textfile/etcd.prom"', '/textfile/etcd.prom'],
  ['HEARTBEAT_URL', '"https://hc.example/id"', 'https://hc.example/id'],
  ['ETCDCTL_ENDPOINTS', 'https://a:2379 https://b:2379', 'https://a:2379,https://b:2379'],
  ['ETCDCTL_ENDPOINTS', 'https://a:2379,\n  https://b:2379\n', 'https://a:2379,https://b:2379'],
  ['ETCDCTL_ENDPOINTS', 'https://a:2379;https://b:2379;', 'https://a:2379,https://b:2379'],
  ['ETCDCTL_ENDPOINTS', 'https://a:2379,', 'https://a:2379'],
  ['ETCDCTL_ENDPOINTS', 'https://a,https://[::1]/', 'https://a:2379,https://[::1]:2379'],
  [
    'ETCDCTL_ENDPOINTS',
    '10.0.0.1 etcd.example.com localhost:1',
    '10.0.0.1:2379,etcd.example.com:2379,localhost:1',
  ],
  ['ETCDCTL_ENDPOINTS', 'localhost', 'localhost:2379'],
  ['ETCDCTL_ENDPOINTS', '"https://a:2379"', 'https://a:2379'],
];

for (const [variable, given, documented] of SPELLINGS) {
  test(`${variable}=${JSON.stringify(given)} means ${documented}`, () => {
    assert.deepEqual(loadConfig({ [variable]: given }), loadConfig({ [variable]: documented }));
  });
}

describe('a store in S3', () => {
  const AWS = { AWS_REGION: 'eu-central-1', AWS_EC2_METADATA_DISABLED: 'true' };
  const storeAt = (BACKUP_STORE: string) => loadStoreSettings({ ...AWS, BACKUP_STORE }).store;

  for (const given of [
    's3://bucket/etcd ',
    '"s3://bucket/etcd"',
    'S3://bucket/etcd',
    's3://bucket/etcd/\n',
  ]) {
    test(`${JSON.stringify(given)} is the same place as s3://bucket/etcd`, () => {
      assert.deepEqual(storeAt(given), storeAt('s3://bucket/etcd'));
    });
  }

  test('an s3:// store has a blank at the end of its prefix only if it is written as %20', () => {
    const store = storeAt('s3://bucket/etcd%20');
    assert.equal(store.kind === 's3' && store.prefix, 'etcd ');
  });

  test('an s3:// store has its settings in upper or lower case', () => {
    assert.deepEqual(
      storeAt('s3://bucket/etcd?forcePathStyle=True&serverSideEncryption=aes256&storageClass=standard_ia'),
      storeAt('s3://bucket/etcd?forcePathStyle=true&serverSideEncryption=AES256&storageClass=STANDARD_IA'),
    );
  });
});

describe('a password', () => {
  test('a password is taken as it is, and a warning names quotes around it', () => {
    for (const password of [' pw ', '"pw"', "'pw'", '8 GB', 'True']) {
      const { etcd, warnings } = loadConfig({ ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: password });
      assert.equal(etcd.credentials?.password, password);
      assert.equal(
        warnings.some((warning) => /is in quotes/.test(warning)),
        /["']/.test(password),
      );
    }
  });

  test('a password is redacted in every form of an address', () => {
    for (const HEARTBEAT_URL of ['"https://hc.example/?t=s3cr-t"', " 'https://hc.example/?t=s3cr-t'\n"]) {
      assert.equal(createEnvironmentRedactor({ HEARTBEAT_URL }).text('GET /?t=s3cr-t: 404'), 'GET ***: 404');
    }
  });

  test('a password is not shown if it was set as an endpoint', () => {
    for (const given of [
      'hunter2',
      'https://a:2379 hunter2',
      'https://a:2379;hunter2',
      'https://a:2379,hunter2',
    ]) {
      const problems = listProblems({ ETCDCTL_ENDPOINTS: given });
      assert.ok(problems.length > 0);
      assert.doesNotMatch(JSON.stringify(problems), /hunter2/);
    }
  });
});

test('a secret key in two lines is not shown as a wrong public key', () => {
  const [problem, ...more] = listProblems({ BACKUP_AGE_RECIPIENTS: 'AGE-SECRET-KEY-1ABCDEFGH\nJKLMNPQRST' });
  assert.match(problem?.message ?? '', /is a secret key/);
  assert.doesNotMatch(problem?.message ?? '', /JKLM/);
  assert.deepEqual(more, []);
});

test('quotes that may have a meaning are named in the refusal', () => {
  assert.match(
    listProblems({ ETCDCTL_ENDPOINTS: '"https://a:2379","https://b:2379"' })[0]?.message ?? '',
    /the quotes are part of the value/,
  );
});

test('the location of the backups is public, however it was written', () => {
  for (const BACKUP_STORE of ['/srv/backups/', '"file:///srv/backups"', 'file:/srv/backups ']) {
    assert.deepEqual(
      listPublicValues({ CLUSTER_NAME: ' prod', BACKUP_STORE }),
      new Set(['prod', '/srv/backups/prod']),
    );
  }
  assert.deepEqual(
    listPublicValues({ CLUSTER_NAME: 'prod', BACKUP_STORE: 'S3://backups/etcd/?forcePathStyle=true' }),
    new Set(['prod', 's3://backups/etcd/prod']),
  );
});
