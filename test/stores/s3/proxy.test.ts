import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import type { StoreErrorCode } from '../../../src/storage/store.ts';
import { withEnv } from '../../support/process/env.ts';
import { respondByteByByte, respondEndlessly, startHttpProxy } from '../../support/proxies/http-proxy.ts';
import { isStoreError, NAME } from '../../support/stores/file-store.ts';
import { buildAwsEnv, type S3Server, startS3 } from '../../support/stores/s3-server.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { freePort } from '../../support/util/free-port.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { MIB } from '../../support/util/units.ts';
import { listNames } from '../conformance/root.ts';
import { assertExplained, explainFailure } from '../errors.ts';
import { mockUnknownHosts, share } from '../fixtures.ts';
import { openFromEnv, upload } from './setup.ts';

const folder = share(await scratchFolder('proxy'));
const authority = await createAuthority(folder.path);
const plain = share(await startS3());
const secure = share(await startS3({ tls: await authority.server({ name: 's3', hosts: ['s3.test'] }) }));
// Node knows a proxy's CA from NODE_EXTRA_CA_CERTS alone.
const proxyAuthority = await createAuthority(join(folder.path, 'proxy'));
const certificate = await proxyAuthority.server({ name: 'proxy' });
setDefaultCACertificates([...getCACertificates(), await readFile(proxyAuthority.ca, 'utf8')]);

/** The server's URL with a name that only the proxy knows. */
const toNamedUrl = ({ url }: S3Server): string => url.replace('127.0.0.1', 's3.test');
const TRUSTED = buildAwsEnv(toNamedUrl(secure), { AWS_CA_BUNDLE: authority.ca });

async function assertWritable(env: Record<string, string>): Promise<void> {
  using _ = withEnv(env);
  const store = openFromEnv();
  await store.prepare();
  await upload(store, NAME, Buffer.alloc(6 * MIB));
  assert.deepEqual(await listNames(store), [NAME]);
  await store.remove(NAME);
}

async function prepare(env: Record<string, string>): Promise<void> {
  using _ = withEnv(env);
  await openFromEnv().prepare();
}

test('S3 is reached through a proxy over http, with a password', async () => {
  await using proxy = await startHttpProxy({ auth: true });
  await assertWritable(buildAwsEnv(toNamedUrl(plain), { HTTP_PROXY: proxy.url }));
  assert.ok(proxy.asked.every((asked) => / http:\/\/s3\.test:\d+\/backups/.test(asked)));
  assert.ok(proxy.asked.length > 3);
});

for (const [scheme, tls] of [['http'], ['https', certificate]] as const) {
  test(`S3 with the CA in AWS_CA_BUNDLE is reached through an ${scheme}:// proxy that opens the tunnel byte by byte`, async (t) => {
    await using proxy = await startHttpProxy({ auth: true, opens: respondByteByByte, tls });
    const onWarning = t.mock.fn();
    process.on('warning', onWarning);
    await assertWritable({ ...TRUSTED, https_proxy: proxy.url });
    process.off('warning', onWarning);
    assert.deepEqual(onWarning.mock.calls, []);
    assert.match(proxy.asked[0] ?? '', /^CONNECT s3\.test:\d+$/);
    const untrusted = prepare({ ...TRUSTED, https_proxy: proxy.url, AWS_CA_BUNDLE: '' });
    await assert.rejects(untrusted, isStoreError('unreachable', 'AWS_CA_BUNDLE'));
  });

  test(`an endless response of an ${scheme}:// proxy in front of S3 is refused`, async (t) => {
    await using proxy = await startHttpProxy({ opens: respondEndlessly, tls });
    await assertExplained(t, prepare({ ...TRUSTED, HTTPS_PROXY: proxy.url }), 'unreachable', 'HTTPS_PROXY');
  });
}

test('S3 is reached without the proxy if it is in NO_PROXY or on loopback', async (t) => {
  mockUnknownHosts(t);
  const env = { HTTP_PROXY: `http://127.0.0.1:${await freePort()}` };
  await prepare(buildAwsEnv(plain.url, env));
  const direct = prepare(buildAwsEnv('http://s3.invalid', { ...env, NO_PROXY: 'invalid' }));
  await assert.rejects(direct, isStoreError('unreachable', 'ENOTFOUND s3.invalid'));
});

for (const [server, variable, refusedCode] of [
  [plain, 'HTTP_PROXY', 'access'],
  [secure, 'HTTPS_PROXY', 'unreachable'],
] as const) {
  const explain = (url: string, code: StoreErrorCode, data: string) =>
    explainFailure(openFromEnv({ [variable]: url }).prepare(), code, variable, data);

  test(`a dead, unknown or refusing proxy in ${variable} is named for S3, without its password`, async (t) => {
    mockUnknownHosts(t);
    await using proxy = await startHttpProxy({ auth: true });
    using _ = withEnv({ ...TRUSTED, AWS_ENDPOINT_URL_S3: toNamedUrl(server) });
    const deadPort = await freePort();
    const messages = await Promise.all([
      explain(proxy.url.replace(/:\d+$/, `:${deadPort}`), 'unreachable', 'ECONNREFUSED'),
      explain('http://proxy.invalid:3128', 'unreachable', 'ENOTFOUND'),
      explain(proxy.url.replace('me:', 'you:'), refusedCode, '407'),
    ]);
    assert.doesNotMatch(messages.join(), /pass(%2F|\/)/);
    t.assert.snapshot(messages.join('\n'));
  });
}

test('STS is reached through the proxy, which is named if it is dead, and the metadata service is not', async (t) => {
  mockUnknownHosts(t);
  await using proxy = await startHttpProxy();
  const token = join(folder.path, 'token');
  await writeFile(token, 'x.y');
  const env = {
    ...TRUSTED,
    AWS_ACCESS_KEY_ID: '',
    AWS_SECRET_ACCESS_KEY: '',
    HTTP_PROXY: proxy.url,
    HTTPS_PROXY: proxy.url,
  };
  const metadata = {
    AWS_EC2_METADATA_DISABLED: 'false',
    AWS_EC2_METADATA_SERVICE_ENDPOINT: 'http://metadata.invalid',
  };
  await assert.rejects(prepare({ ...env, ...metadata }), isStoreError('access', 'AWS_ACCESS_KEY_ID'));
  assert.equal(proxy.asked.length, 0);

  const role = {
    ...env,
    AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/x',
    AWS_WEB_IDENTITY_TOKEN_FILE: token,
  };
  const closed = await freePort();
  await assert.rejects(
    prepare({ ...role, AWS_ENDPOINT_URL_STS: `http://sts.test:${closed}` }),
    isStoreError('unreachable', 'STS'),
  );
  assert.match(proxy.asked[0] ?? '', /^POST http:\/\/sts\.test:/);
  const dead = { AWS_ENDPOINT_URL_STS: 'https://sts.test', HTTPS_PROXY: `http://127.0.0.1:${closed}` };
  await assertExplained(t, prepare({ ...role, ...dead }), 'unreachable', 'HTTPS_PROXY');
});

test('AWS_DEFAULT_REGION is the region if AWS_REGION is not set', () =>
  prepare(buildAwsEnv(plain.url, { AWS_REGION: '', AWS_DEFAULT_REGION: 'us-east-1' })));
