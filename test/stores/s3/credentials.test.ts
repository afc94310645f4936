import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import type { RequestListener } from 'node:http';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { after, test } from 'node:test';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { withEnv } from '../../support/process/env.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { ACCESS_KEY, buildAwsEnv } from '../../support/stores/s3-server.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { describeRejection, respondWith, startServer } from '../fake-service.ts';
import { openBucket } from '../open-bucket.ts';

// S3, STS and the metadata service are mock servers on loopback. The SDK reads a file of the same name only once.

const folder = await scratchFolder('credentials');
after(() => folder[Symbol.asyncDispose]());
const token = join(folder.path, 'token');
await writeFile(token, 'eyJhbGciOi.token');
const NOBODY = 'http://127.0.0.1:1';
const NO_KEYS = { AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' };
const WEB_IDENTITY = {
  ...NO_KEYS,
  AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/etcd-upkeep',
  AWS_WEB_IDENTITY_TOKEN_FILE: token,
};

const STS = `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>ASIAOFTHECOPY</AccessKeyId>
<SecretAccessKey>secret</SecretAccessKey><SessionToken>session-of-the-copy</SessionToken>
<Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult>
</AssumeRoleWithWebIdentityResponse>`;

/** The first store's: each of them would be found before the copy's. */
const OF_FIRST = { AWS_SESSION_TOKEN: 'session-of-the-first', AWS_PROFILE: 'of-the-first' };

test("requests to a second store use its own credentials, whatever the first store's are", async (context) => {
  const { mock: warned } = context.mock.method(console, 'warn');
  using sts = await startServer(respondWith(200, STS));
  using bucket = await startServer(respondWith(403, '<Error><Code>AccessDenied</Code></Error>'));
  const profiles = join(folder.path, 'two-profiles');
  await writeFile(
    profiles,
    '[of-the-first]\naws_access_key_id = FIRST\naws_secret_access_key = x\n' +
      '[own]\naws_access_key_id = OWNPROFILE\naws_secret_access_key = x\n',
  );
  const own: Record<string, [env: Record<string, string>, key: string, session?: string]> = {
    'a key': [{ AWS_ACCESS_KEY_ID: 'OWNKEY', AWS_SECRET_ACCESS_KEY: 'x' }, 'OWNKEY'],
    'a profile': [{ AWS_PROFILE: 'own' }, 'OWNPROFILE'],
    'a role': [
      { AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/copy', AWS_WEB_IDENTITY_TOKEN_FILE: token },
      'ASIAOFTHECOPY',
      'session-of-the-copy',
    ],
  };
  using _ = withEnv({
    ...buildAwsEnv('http://127.0.0.1:1', OF_FIRST),
    AWS_SHARED_CREDENTIALS_FILE: profiles,
    AWS_ENDPOINT_URL_STS: sts.url,
  });
  for (const [what, [env, key, session]] of Object.entries(own)) {
    const settings = loadStoreSettings({
      ...process.env,
      BACKUP_COPY_STORE: 's3://copies?forcePathStyle=true',
      BACKUP_COPY_AWS_ENDPOINT_URL: bucket.url,
      ...Object.fromEntries(Object.entries(env).map(([name, value]) => [`BACKUP_COPY_${name}`, value])),
    });
    const config = settings.copy()?.config;
    assert.ok(config?.kind === 's3', what);
    await assert.rejects(openBucket({ config, cluster: 'prod', signal: neverAbort() }).prepare());
    const headers = bucket.requests.at(-1);
    assert.match(headers?.authorization ?? '', new RegExp(`Credential=${key}/`), what);
    assert.equal(headers?.['x-amz-security-token'], session, what);
  }
  assert.equal(warned.callCount(), 0);
});

test("the token of a second store goes to its own STS, and never to the first store's server", async () => {
  using first = await startServer(respondWith(200, STS));
  using second = await startServer(respondWith(200, STS));
  const profiles = join(folder.path, 'role-profiles');
  const role = 'arn:aws:iam::123456789012:role/copy';
  await writeFile(
    profiles,
    `[profile own]\nrole_arn = ${role}\nweb_identity_token_file = ${token}\nendpoint_url = ${second.url}\n` +
      '[profile empty]\nregion = us-east-1\n',
  );
  using _ = withEnv({
    ...buildAwsEnv(first.url),
    AWS_ENDPOINT_URL: first.url,
    AWS_ROLE_ARN: role,
    AWS_WEB_IDENTITY_TOKEN_FILE: token,
    AWS_USE_FIPS_ENDPOINT: 'true',
  });
  const listCopy = async (env: Record<string, string>) => {
    second.requests.length = 0;
    const config = loadStoreSettings({
      ...process.env,
      BACKUP_STORE: 's3://backups',
      BACKUP_COPY_STORE: 's3://copies?forcePathStyle=true',
      ...Object.fromEntries(Object.entries(env).map(([name, value]) => [`BACKUP_COPY_${name}`, value])),
    }).copy()?.config;
    assert.ok(config?.kind === 's3');
    await assert.rejects(openBucket({ config, cluster: 'prod', signal: neverAbort() }).list());
    assert.deepEqual(first.requests, []);
    return second.requests.map((headers) => headers['x-amz-security-token']);
  };
  const exchanged = [undefined, 'session-of-the-copy'];
  const ownRole = { AWS_ROLE_ARN: role, AWS_WEB_IDENTITY_TOKEN_FILE: token };
  assert.deepEqual(await listCopy({ ...ownRole, AWS_ENDPOINT_URL: second.url }), exchanged);
  assert.deepEqual(await listCopy({ AWS_CONFIG_FILE: profiles, AWS_PROFILE: 'own' }), exchanged);
  // A profile without credentials must not fall back to the first store's token.
  const empty = { AWS_CONFIG_FILE: profiles, AWS_PROFILE: 'empty', AWS_ENDPOINT_URL: second.url };
  assert.deepEqual(await listCopy(empty), []);
});

/** Opens a store in this environment, and sends its first request. */
async function prepareStore(env: Record<string, string | undefined>): Promise<void> {
  using _ = withEnv({ ...buildAwsEnv(NOBODY), ...env });
  const { store } = loadStoreSettings({
    ...process.env,
    BACKUP_STORE: 's3://backups/etcd?forcePathStyle=true',
  });
  assert.ok(store.kind === 's3');
  await openBucket({ config: store, cluster: 'prod', signal: neverAbort() }).prepare();
}

const respondEndlessly =
  (status: number): RequestListener =>
  (_, response) => {
    const chunks = new Readable({ read: () => chunks.push(Buffer.alloc(2 ** 16, '{')) });
    chunks.pipe(response.on('error', () => undefined).writeHead(status));
  };

const withSts = (url: string) => ({ ...WEB_IDENTITY, AWS_ENDPOINT_URL_STS: url });
const withAgent = (url: string) => ({ ...NO_KEYS, AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/role` });
const withMetadata = (url: string) => ({
  ...NO_KEYS,
  AWS_EC2_METADATA_DISABLED: 'false',
  AWS_EC2_METADATA_SERVICE_ENDPOINT: url,
});

const formatStsError = (code: string): string =>
  `<ErrorResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><Error><Type>Sender</Type><Code>${code}</Code>` +
  '<Message>No.</Message></Error><RequestId>1</RequestId></ErrorResponse>';

for (const [status, name, code] of [
  [403, 'AccessDenied', 'access'],
  [400, 'InvalidIdentityToken', 'access'],
  [400, 'ExpiredTokenException', 'access'],
  [400, 'IDPCommunicationError', 'unreachable'],
  [400, 'ValidationError', 'access'],
  [503, 'ServiceUnavailable', 'unreachable'],
] as const) {
  test(`the STS error ${status} ${name} is not reported as a fault of the bucket`, async (t) => {
    using sts = await startServer(respondWith(status, formatStsError(name)));
    const message = await describeRejection(prepareStore(withSts(sts.url)), code);
    assert.doesNotMatch(message, /s3:ListBucket/);
    assert.ok(sts.requests.length > 0);
    t.assert.snapshot(message);
  });
}

test('an unreachable STS is reported', async (t) =>
  t.assert.snapshot(await describeRejection(prepareStore(withSts('http://127.0.0.1:2')), 'unreachable')));

test('an endless response of STS, a credentials agent or the metadata service is refused', async () => {
  for (const [withServer, status] of [
    [withSts, 200],
    [withSts, 403],
    [withSts, 500],
    [withAgent, 200],
  ] as const) {
    using server = await startServer(respondEndlessly(status));
    assertMentions(await describeRejection(prepareStore(withServer(server.url)), 'unreachable'), '16.0 MiB');
    await server.waitUntilIdle();
  }
  using metadata = await startServer(respondEndlessly(200));
  await assert.rejects(prepareStore(withMetadata(metadata.url)), { errorCode: 'store-credentials-missing' });
  await metadata.waitUntilIdle();
});

test('AWS keys in variables take precedence over AWS_PROFILE, as with the aws command', async () => {
  using bucket = await startServer(respondWith(403, ''));
  const profiles = join(folder.path, 'profiles');
  await writeFile(profiles, '[other]\naws_access_key_id = AKIAOFTHEPROFILE\naws_secret_access_key = x\n');
  const env = { AWS_SHARED_CREDENTIALS_FILE: profiles, AWS_PROFILE: 'other', AWS_SESSION_TOKEN: 'a-token' };
  await assert.rejects(prepareStore({ ...buildAwsEnv(bucket.url), ...env }));
  assert.ok(bucket.requests.length > 0);
  for (const headers of bucket.requests) {
    assertMentions(headers.authorization, `Credential=${ACCESS_KEY}/`);
    assert.equal(headers['x-amz-security-token'], 'a-token');
  }
});

test('missing credentials are a configuration error only if no server could provide any', async (t) => {
  const config = join(folder.path, 'config');
  await writeFile(config, '[profile empty]\nregion = eu-central-1\n');
  using metadata = await startServer(respondWith(404, 'no role'));
  using agent = await startServer(respondWith(403, 'no'));
  for (const [env, expected] of [
    [NO_KEYS, 'configuration'],
    [{ ...NO_KEYS, AWS_CONFIG_FILE: config, AWS_PROFILE: 'empty' }, 'configuration'],
    [withMetadata(metadata.url), 'access'],
    [withAgent(agent.url), 'access'],
  ] as const) {
    const request = prepareStore(env);
    await assert.rejects(request, { errorCode: 'store-credentials-missing' });
    t.assert.snapshot(await describeRejection(request, expected));
  }
  assert.ok(metadata.requests.length > 0 && agent.requests.length > 0);
});

test('a malformed address in the AWS configuration is a configuration error', async () => {
  const config = join(folder.path, 'malformed');
  await writeFile(config, '[default]\nendpoint_url = minio.local:9000\n');
  const request = prepareStore({ AWS_CONFIG_FILE: config, AWS_ENDPOINT_URL_S3: undefined });
  assertMentions(await describeRejection(request, 'configuration'), 'endpoint_url', '[config-invalid]');
});
