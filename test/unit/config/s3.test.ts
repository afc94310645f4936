import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { loadConfig } from '../../../src/config/config.ts';
import type { Environment } from '../../../src/config/environment.ts';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { parseS3Store } from '../../../src/config/stores/s3-store.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import {
  listVariables,
  assertRefused,
  assertWarned,
  withValues,
  DIRECTORY,
  writeScratchFile,
} from './support.ts';

const S3 = { BACKUP_STORE: 's3://bucket', CLUSTER_NAME: 'prod' };
const KEYS = { AWS_ACCESS_KEY_ID: 'AKIAEXAMPLE', AWS_SECRET_ACCESS_KEY: 'pa/ss+word' };
const token = writeScratchFile('token', 'eyJhbGciOi.x\n');
const empty = writeScratchFile('empty', '\n');
const config = writeScratchFile(
  'config',
  '[default]\nregion = eu-west-1\n[profile backups]\nregion=eu-west-2\n',
);
const FILES = { AWS_CONFIG_FILE: config, AWS_SHARED_CREDENTIALS_FILE: '/dev/null' };
const pipe = join(DIRECTORY, 'pipe');
execFileSync('mkfifo', [pipe]);
const piped = writeScratchFile('piped', `[profile role]\nweb_identity_token_file = ${pipe}\n`);
const ROLE = { AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/x', AWS_WEB_IDENTITY_TOKEN_FILE: token };

const loadAccess = (env: Environment) => {
  const { store } = loadStoreSettings({ ...S3, ...env });
  assert.ok(store.kind === 's3' && store.access);
  return store.access;
};

describe('the variables of the AWS SDK', () => {
  test('invalid AWS variables are refused by name, and no secret is shown', (t) => {
    const keys = {
      AWS_ACCESS_KEY_ID: ['AKIAEXAMPLE\n', ''],
      AWS_SECRET_ACCESS_KEY: ['pa/ss+word\n', ''],
      AWS_SESSION_TOKEN: ['pa/ss\r\nword'],
      AWS_DEFAULTS_MODE: ['quick'],
    };
    const role = {
      AWS_WEB_IDENTITY_TOKEN_FILE: ['/nowhere/token', empty],
      AWS_ROLE_ARN: ['', 'etcd-upkeep'],
    };
    const others = {
      AWS_ENDPOINT_URL_S3: [
        'minio:9000',
        'https:me:pa/ss+word@minio',
        'http://me:pa/ss+word@minio:9000',
        'http://me@minio:9000',
      ],
      AWS_ENDPOINT_URL: ['http://min io'],
      AWS_ENDPOINT_URL_STS: ['sts'],
      AWS_REGION: ['eu west 1'],
      AWS_DEFAULT_REGION: ['eu_west_1'],
      AWS_CONFIG_FILE: ['/nowhere/config', piped],
      AWS_SHARED_CREDENTIALS_FILE: [DIRECTORY, piped],
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: [pipe],
      AWS_CA_BUNDLE: ['/nowhere/ca.pem', token],
      AWS_REQUEST_CHECKSUM_CALCULATION: ['never'],
      HTTPS_PROXY: ['socks5://me:pa/ss+word@proxy'],
      http_proxy: ['http://me:pa/ss+word@proxy'],
    };
    const refusals = [
      ...withValues(keys, KEYS),
      ...withValues(role, ROLE),
      ...withValues({ AWS_PROFILE: ['backup'] }, FILES),
      ...withValues(others),
    ];
    assertRefused(t, refusals, S3, /pa\/ss|AKIAEXAMPLE|\bme[:@]/);
    for (const [, env] of refusals) assert.throws(() => loadAccess(env), { errorCode: 'config-invalid' });
  });

  test('the problems of the store, its variables, the sinks and the proxies are reported at once', () => {
    const store = {
      BACKUP_STORE: 's3:bucket',
      AWS_SESSION_TOKEN: 'x\n',
      AWS_ENDPOINT_URL_S3: 'minio',
      AWS_REGION: '-',
    };
    assert.deepEqual(listVariables({ ...S3, ...KEYS, ...store }), Object.keys(store));
    const sink = { HEARTBEAT_URL: 'monitor/ping', HTTPS_PROXY: 'socks5://proxy' };
    assert.deepEqual(listVariables(sink), Object.keys(sink));
  });

  test('a file store ignores the AWS variables', () => {
    loadConfig({ AWS_ENDPOINT_URL_S3: 'minio', AWS_ACCESS_KEY_ID: 'x\n', HTTPS_PROXY: 'socks5://proxy' });
  });

  test('AWS variables may name a profile, a role of another server, and a file that is to be none', () => {
    loadAccess({ ...FILES, AWS_PROFILE: 'backups' });
    loadAccess({ ...FILES, AWS_PROFILE: 'default' });
    loadAccess({ ...ROLE, AWS_ROLE_ARN: 'arn:minio:iam:::role/idmp-x' });
  });

  test('AWS variables may name keys and a profile: the keys are used, and a warning says so', (t) => {
    const both = { ...S3, ...KEYS, ...FILES, AWS_PROFILE: 'backups' };
    assert.equal(loadAccess(both).credentialVariables[0], 'AWS_ACCESS_KEY_ID');
    assertWarned(t, 'config-suspicious', [[both, 'AWS_ACCESS_KEY_ID', 'AWS_PROFILE']]);
    assert.deepEqual(loadConfig({ ...S3, ...KEYS }).warnings, []);
    assert.equal(loadAccess({ ...FILES, AWS_PROFILE: 'backups' }).keys, undefined);
  });

  test('AWS_REGION takes precedence over AWS_DEFAULT_REGION', () => {
    assert.equal(loadAccess({}).region, undefined);
    assert.equal(loadAccess({ AWS_DEFAULT_REGION: 'eu-west-3' }).region, 'eu-west-3');
    assert.equal(loadAccess({ AWS_REGION: 'auto', AWS_DEFAULT_REGION: 'eu-west-3' }).region, 'auto');
  });

  test('AWS_CA_BUNDLE sets the trusted CAs', async () => {
    const { ca } = await createAuthority(join(DIRECTORY, 'pki'));
    assert.match(loadAccess({ AWS_CA_BUNDLE: ca }).ca ?? '', /-----BEGIN CERTIFICATE-----/);
  });

  test('the AWS variables decide whether a server may provide credentials', () => {
    const off = { AWS_EC2_METADATA_DISABLED: 'true' };
    assert.equal(loadAccess({}).remoteCredentials, true);
    assert.equal(loadAccess(off).remoteCredentials, false);
    assert.equal(loadAccess(KEYS).remoteCredentials, false);
    const agent = loadAccess({ ...off, AWS_CONTAINER_CREDENTIALS_FULL_URI: 'http://169.254.170.23/v1' });
    assert.equal(agent.remoteCredentials, true);
    assert.deepEqual(agent.credentialVariables, ['AWS_CONTAINER_CREDENTIALS_FULL_URI']);
  });
});

describe('proxies', () => {
  test('proxy variables are read in both spellings, lowercase first, and need no scheme', () => {
    const { proxies } = loadAccess({
      HTTPS_PROXY: 'http://upper:3128',
      https_proxy: 'lower:3128',
      HTTP_PROXY: 'https://me:pa%2Fss@plain',
    });
    assert.deepEqual(proxies?.https, { variable: 'https_proxy', url: 'http://lower:3128/' });
    assert.deepEqual(proxies?.http, { variable: 'HTTP_PROXY', url: 'https://me:pa%2Fss@plain/' });
    assert.equal(loadAccess({ NO_PROXY: 'x' }).proxies, undefined);
  });

  test('no proxy is used for hosts in NO_PROXY, nor for loopback', () => {
    const HTTPS_PROXY = 'http://proxy:3128';
    const { proxies } = loadAccess({
      HTTPS_PROXY,
      NO_PROXY: 'example.com, .svc,10.96.0.0/12 192.168.1.7,*.internal,minio:9000,[fd00::1]',
    });
    const loopback = 'localhost,127.0.0.0/8,::1';
    const listed = 'example.com,.example.com,.svc,10.96.0.0/12,192.168.1.7,*.internal,minio:9000';
    assert.equal(proxies?.direct, `${loopback},${listed},[fd00::1]`);
    assert.match(loadAccess({ HTTPS_PROXY, NO_PROXY: 'a', no_proxy: 'b' }).proxies?.direct ?? '', /,b,\.b$/);
  });
});

describe('an S3 store', () => {
  test('an s3:// store is a bucket, and a prefix in it', () => {
    const plain = { kind: 's3', bucket: 'backups', prefix: '', forcePathStyle: false, tags: {} };
    assert.deepEqual(parseS3Store('s3://backups'), plain);
    assert.deepEqual(parseS3Store('s3://backups/'), plain);
    assert.deepEqual(parseS3Store('s3://Old_Bucket'), { ...plain, bucket: 'Old_Bucket' });
    assert.deepEqual(parseS3Store('s3://backups/of/etcd/'), { ...plain, prefix: 'of/etcd' });
    assert.deepEqual(parseS3Store('s3://backups/a%20b%3F?forcePathStyle=true'), {
      ...plain,
      prefix: 'a b?',
      forcePathStyle: true,
    });
  });

  test('an s3:// store has parameters for what every object is stored with', () => {
    const { serverSideEncryption, kmsKeyId, storageClass, objectLock, tags } = parseS3Store(
      's3://b-1/p?serverSideEncryption=aws:kms&kmsKeyId=arn:aws:kms:eu-west-1:1:key/x&storageClass=STANDARD_IA' +
        '&objectLockMode=GOVERNANCE&objectLockDays=30&tag.team=infra&tag.made%20by=etcd%2Bupkeep',
    );
    assert.equal(serverSideEncryption, 'aws:kms');
    assert.equal(kmsKeyId, 'arn:aws:kms:eu-west-1:1:key/x');
    assert.equal(storageClass, 'STANDARD_IA');
    assert.deepEqual(objectLock, { mode: 'GOVERNANCE', days: 30 });
    assert.deepEqual(tags, { team: 'infra', 'made by': 'etcd+upkeep' });
    const until = parseS3Store('s3://bucket?objectLockMode=COMPLIANCE&objectLockUntil=2131-05-01T00:00:00Z');
    assert.deepEqual(until.objectLock, { mode: 'COMPLIANCE', until: new Date('2131-05-01T00:00:00Z') });
  });

  const wrong = [
    's3://',
    's3:bucket',
    's3:///prefix',
    's3://bu',
    's3://bucket:9000/prefix',
    's3://-bucket',
    's3://bucket/a//b',
    's3://bucket/%2e%2e/b',
    's3://bucket/%00',
    's3://bucket/%zz',
    's3://bucket/a#b',
    's3://me:secret@bucket/a',
    's3://bucket?region=eu',
    's3://bucket?forcepathstyle=true',
    's3://bucket?forcePathStyle=yes',
    's3://bucket?forcePathStyle=true&forcePathStyle=true',
    's3://bucket?forcePathStyle',
    's3://bucket?tag.=x',
    's3://bucket?tag.team=yes%26no',
    's3://bucket?serverSideEncryption=aes',
    's3://bucket?kmsKeyId=x',
    's3://bucket?serverSideEncryption=aws:kms&kmsKeyId=x%0A',
    's3://bucket?serverSideEncryption=AES256&kmsKeyId=x',
    's3://bucket?storageClass=GLACIER',
    's3://bucket?objectLockMode=GOVERNANCE',
    's3://bucket?objectLockDays=3',
    's3://bucket?objectLockMode=GOVERNANCE&objectLockDays=0',
    's3://bucket?objectLockMode=GOVERNANCE&objectLockDays=1e3',
    's3://bucket?objectLockMode=GOVERNANCE&objectLockDays=99999',
    's3://bucket?objectLockMode=GOVERNANCE&objectLockUntil=tomorrow',
    's3://bucket?objectLockMode=GOVERNANCE&objectLockUntil=2131-13-01T00:00:00Z',
    's3://bucket?objectLockMode=GOVERNANCE&objectLockDays=1&objectLockUntil=2131-01-01T00:00:00Z',
    `s3://bucket?${Array.from({ length: 11 }, (_, index) => `tag.t${index}=x`).join('&')}`,
  ];

  test('an invalid s3:// store is refused, without the values of its parameters', (t) =>
    assertRefused(t, withValues({ BACKUP_STORE: wrong }), S3, /:secret|=eu|yes|tomorrow/));

  test('a bucket needs CLUSTER_NAME, unless there is to be no backup', (t) => {
    assertRefused(
      t,
      ['s3://bucket', 'gs://bucket'].map((BACKUP_STORE) => ['CLUSTER_NAME', { BACKUP_STORE }]),
    );
    loadConfig({ BACKUP_STORE: 's3://bucket', BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' });
  });
});
