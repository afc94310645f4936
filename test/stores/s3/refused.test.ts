import assert from 'node:assert/strict';
import { request } from 'node:http';
import { basename } from 'node:path/posix';
import { beforeEach, test } from 'node:test';
import type { StoreErrorCode } from '../../../src/storage/store.ts';
import { withEnv } from '../../support/process/env.ts';
import type { Fault } from '../../support/proxies/fault-proxy.ts';
import { isStoreError, NAME } from '../../support/stores/file-store.ts';
import { ACCESS_KEY, buildAwsEnv } from '../../support/stores/s3-server.ts';
import { type CertificateOptions, createAuthority } from '../../support/tls/pki.ts';
import { freePort } from '../../support/util/free-port.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { MIB } from '../../support/util/units.ts';
import { listNames } from '../conformance/root.ts';
import { assertExplained, explainFailure } from '../errors.ts';
import { injectAt, refuse } from '../faults.ts';
import { mockUnknownHosts, share, startHttpServer } from '../fixtures.ts';
import { openFromEnv, startS3Fixture, upload } from './setup.ts';

const server = share(await startS3Fixture());
const { proxy, store } = server;
beforeEach(() => proxy.reset());

const NGINX =
  '<html>\r\n<head><title>413 Request Entity Too Large</title></head>\r\n<body>\r\n' +
  '<center><h1>413 Request Entity Too Large</h1></center>\r\n<hr><center>nginx</center>\r\n</body>\r\n</html>\r\n';
const HTML = { 'content-type': 'text/html' };
const REGION = { 'x-amz-bucket-region': 'eu-central-1' };
const SIGNED_URL = 'https://s3.elsewhere.example/backups?X-Amz-Signature=abc';
const CHECKSUMS = 'AWS_REQUEST_CHECKSUM_CALCULATION';

const toPage = (
  status: number,
  body = '<html><p>no</html>',
  headers: Record<string, string> = HTML,
): Fault => ({ kind: 'page', status, body, headers });
const toError = (status: number, code: string): Fault => ({ ...refuse(status, code), headers: REGION });

/** Responses to a listing, each with its code and with the data that its message names. */
const RESPONSES: Record<string, [Fault, StoreErrorCode, ...data: string[]]> = {
  'clock skew': [toError(403, 'RequestTimeTooSkewed'), 'other', 'NTP'],
  'expired token': [toError(400, 'ExpiredToken'), 'access'],
  'permanent redirect': [toError(301, 'PermanentRedirect'), 'other', 'AWS_REGION=eu-central-1'],
  'wrong region': [toError(400, 'AuthorizationHeaderMalformed'), 'other', 'AWS_REGION=eu-central-1'],
  'full MinIO': [toError(507, 'XMinioStorageFull'), 'no-space'],
  'disabled KMS key': [toError(400, 'KMS.DisabledException'), 'other'],
  'no object lock': [toError(404, 'ObjectLockConfigurationNotFoundError'), 'other'],
  '500 of S3': [toError(500, 'InternalError'), 'unreachable'],
  '501 of S3': [toError(501, 'NotImplemented'), 'not-implemented', 'AWS_ENDPOINT_URL_S3'],
  'unknown error': [toError(400, 'SomethingNew'), 'other', 'SomethingNew'],
  '413 of an ingress': [toPage(413, NGINX), 'too-large', 'client_max_body_size'],
  '413 without a body': [toPage(413, ''), 'too-large'],
  '405 of a web server': [toPage(405), 'not-a-store', 'AWS_ENDPOINT_URL_S3'],
  '403 in JSON': [toPage(403, '{"message":"no"}', { 'content-type': 'application/json' }), 'access'],
  '407 of a proxy': [toPage(407, 'who are you', { 'content-type': 'text/plain' }), 'access', 'HTTP_PROXY'],
  '502 of an ingress': [toPage(502, '<html>bad gateway'), 'unreachable'],
  '504 of an ingress': [toPage(504, '<html>time-out'), 'unreachable'],
  '404 of an ingress': [toPage(404, '<html>no such page'), 'not-a-store', 'AWS_ENDPOINT_URL_S3'],
  '200 of a console': [toPage(200, '<!doctype html><meta charset="utf-8"><p>Welcome & hello'), 'not-a-store'],
  'redirect to a host': [
    toPage(308, '<html>moved', { location: SIGNED_URL }),
    'other',
    's3.elsewhere.example',
  ],
  'redirect to a path': [toPage(301, '', { location: '/login' }), 'other'],
  'redirect to a region': [toPage(301, '', REGION), 'other', 'AWS_REGION=eu-central-1'],
};

test('each error of S3, and each response in another format, is explained', async (t) => {
  // Each case is a cluster, so that their retries run concurrently.
  proxy.fail(({ prefix = '' }) => RESPONSES[basename(prefix)]?.[0]);
  const messages = await Promise.all(
    Object.entries(RESPONSES).map(([cluster, [, ...expected]]) =>
      explainFailure(server.open({ cluster }).prepare(), ...expected),
    ),
  );
  assert.doesNotMatch(messages.join(), /XML parse|Deserialization|\$response|X-Amz-Signature/);
  t.assert.snapshot(messages.join('\n'));
});

test('a missing S3 bucket, a wrong secret key and an unknown access key are reported', async (t) => {
  await assertExplained(
    t,
    openFromEnv({ BACKUP_STORE: 's3://elsewhere?forcePathStyle=true' }).prepare(),
    'no-store',
  );
  for (const variable of ['AWS_SECRET_ACCESS_KEY', 'AWS_ACCESS_KEY_ID']) {
    using _ = withEnv({ [variable]: 'AKIAWRONGWRONGWRONG1' });
    await assertExplained(t, server.open().prepare(), 'access', variable);
  }
});

for (const [operation, permission, call] of [
  ['ListObjectsV2', 's3:ListBucket', () => store.prepare()],
  ['CreateMultipartUpload', 's3:PutObject', () => store.prepare()],
  ['AbortMultipartUpload', 's3:AbortMultipartUpload', () => store.prepare()],
  ['HeadObject', 's3:GetObject', () => store.writeText('text', 'x')],
  ['PutObject', 's3:PutObject', () => store.writeText('text', 'x')],
  ['GetObject', 's3:GetObject', () => store.writeText('text', 'x')],
  ['DeleteObject', 's3:DeleteObject', () => store.remove('text')],
  ['ListMultipartUploads', 's3:ListBucketMultipartUploads', () => store.removeLeftovers(0, () => true)],
] as const) {
  test(`a denied ${operation} names the permission to grant, and not the access key`, async (t) => {
    proxy.fail(injectAt(operation, refuse(403, 'AccessDenied', `${ACCESS_KEY} may not`)));
    const message = await explainFailure(call(), 'access', permission);
    assert.ok(!message.includes(ACCESS_KEY), message);
    t.assert.snapshot(message);
  });
}

test('a failed abort of the S3 probe does not prevent a backup, unless access is denied', async () => {
  await server.clear();
  proxy.fail(injectAt('AbortMultipartUpload', refuse(409, 'OperationAborted')));
  await store.prepare();
  proxy.reset();
  assert.deepEqual(await store.removeLeftovers(-60_000, () => false), ['.etcd-upkeep-probe']);
});

test("a refusal of the SDK's checksums names the variable, and the variable fixes it", async (t) => {
  proxy.fail(injectAt('CreateMultipartUpload', refuse(400, 'InvalidArgument', 'Unsupported header')));
  await assertExplained(t, store.prepare(), 'other', CHECKSUMS);
  proxy.fail(({ headers }) =>
    /x-amz-(sdk-)?checksum-(algorithm|crc32)/.test(Object.keys(headers).join())
      ? refuse(501, 'NotImplemented')
      : undefined,
  );
  await assertExplained(t, store.prepare(), 'not-implemented', CHECKSUMS);
  await assertExplained(t, store.writeText('text', 'x'), 'not-implemented', CHECKSUMS);
  using _ = withEnv({ [CHECKSUMS]: 'WHEN_REQUIRED' });
  const plain = server.open();
  await plain.prepare();
  await plain.writeText('text', 'x');
  await upload(plain, NAME, Buffer.alloc(6 * MIB));
  assert.deepEqual(await listNames(plain), [NAME, 'text']);
});

test("Google's wrong signature for checksums names gs:// and the variable, and the variable fixes it", async () => {
  proxy.fail(({ headers }) =>
    /x-amz-(sdk-)?checksum-(algorithm|crc32)/.test(Object.keys(headers).join())
      ? refuse(403, 'SignatureDoesNotMatch')
      : undefined,
  );
  const advice = ['gs://', `${CHECKSUMS}=WHEN_REQUIRED`, 'AWS_SECRET_ACCESS_KEY'];
  await explainFailure(store.prepare(), 'access', ...advice);
  await explainFailure(store.writeText('google', 'x'), 'access', ...advice);
  using _ = withEnv({ [CHECKSUMS]: 'WHEN_REQUIRED' });
  const plain = server.open({ cluster: 'google' });
  await plain.prepare();
  await upload(plain, NAME, Buffer.alloc(6 * MIB));
  assert.deepEqual(await listNames(plain), [NAME]);
});

test('a proxy that changes the Host header is named as a cause, and passing that header fixes it', async () => {
  const upstream = new URL(server.url);
  let replacement: string | undefined;
  await using nginx = await startHttpServer((response, { method, url: path, headers }, body) => {
    const options = { method, path, headers: { ...headers, host: replacement ?? headers.host } };
    request(upstream, options, (reply) =>
      reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
    ).end(body);
  });
  using _ = withEnv(buildAwsEnv(nginx.url));
  // nginx's default, and $host, which has no port.
  for (replacement of [upstream.host, upstream.hostname]) {
    const advice = ['AWS_SECRET_ACCESS_KEY', 'proxy_set_header Host $http_host'];
    await explainFailure(server.open().prepare(), 'access', ...advice);
  }
  replacement = undefined;
  await server.open({ cluster: 'proxied' }).prepare();
});

test('an S3 endpoint that is closed, unknown or without TLS is reported', async (t) => {
  mockUnknownHosts(t);
  for (const [url, data] of [
    [`http://127.0.0.1:${await freePort()}`, 'ECONNREFUSED'],
    ['http://no-such-host.invalid', 'ENOTFOUND'],
    [proxy.url.replace('http', 'https'), 'TLS'],
  ] as const) {
    using _ = withEnv(buildAwsEnv(url));
    await assertExplained(t, server.open().prepare(), 'unreachable', data);
  }
});

test('missing AWS credentials or a missing region are reported', async () => {
  using _ = withEnv({ AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' });
  await assert.rejects(server.open().prepare(), isStoreError('access', 'AWS_ACCESS_KEY_ID'));
  for (const AWS_REGION of ['', undefined]) {
    using _region = withEnv({ ...server.env, AWS_REGION });
    await assert.rejects(server.open().prepare(), {
      kind: 'configuration',
      errorCode: 'config-invalid',
      message: /AWS_REGION/,
    });
  }
});

test('each fault of an S3 certificate is explained, and only an unknown CA is blamed on the CA', async (t) => {
  await using folder = await scratchFolder('pki');
  const authority = await createAuthority(folder.path);
  const faults: Partial<CertificateOptions>[] = [
    { validity: 'expired' },
    { validity: 'not-yet-valid' },
    { usages: ['clientAuth'] },
    { hosts: ['s3.test'] },
    {},
  ];
  for (const options of faults) {
    const isTrusted = Object.keys(options).length > 0;
    await using secure = await startHttpServer(undefined, await authority.server({ name: 's3', ...options }));
    using _ = withEnv(buildAwsEnv(secure.url, isTrusted ? { AWS_CA_BUNDLE: authority.ca } : {}));
    const message = await explainFailure(openFromEnv().prepare(), 'unreachable');
    assert.equal(message.includes('AWS_CA_BUNDLE'), !isTrusted, message);
    t.assert.snapshot(message);
  }
});
