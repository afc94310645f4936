import assert from 'node:assert/strict';
import { createVerify, generateKeyPairSync } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, test } from 'node:test';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { type GcsCredentials, parseGcsStore, readGoogleKey } from '../../../src/config/stores/gcs-store.ts';
import type { Store } from '../../../src/storage/store.ts';
import type { Proxies } from '../../../src/util/http.ts';
import { runJob } from '../../support/process/run-job.ts';
import { startFaultProxy } from '../../support/proxies/fault-proxy.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { BUCKET, startGcs } from '../../support/stores/gcs-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertExplained } from '../errors.ts';
import { share, startHttpServer, startTokenMock } from '../fixtures.ts';
import { openBucket } from '../open-bucket.ts';

const TOKEN = { status: 200, body: { access_token: 'ya29.token', expires_in: 3599 } };
const SCOPE = 'https://www.googleapis.com/auth/devstorage.read_write';

const server = share(await startGcs());
const mock = share(await startTokenMock());
const folder = share(await scratchFolder('google-key'));
beforeEach(() => {
  server.proxy.reset();
  mock.requests.length = 0;
  mock.responses = [TOKEN];
});

function open(credentials: GcsCredentials, proxies?: Proxies): Store {
  const access = { endpoint: server.proxy.url, credentials, proxies };
  return openBucket({
    config: { ...parseGcsStore(`gs://${BUCKET}`), access },
    cluster: 'prod',
    signal: neverAbort(),
  });
}

async function openWithKey(content: object): Promise<Store> {
  const path = join(folder.path, 'key.json');
  await writeFile(path, JSON.stringify(content));
  return open({ kind: 'key', key: readGoogleKey(path) });
}

const sent = () => server.proxy.requests.map(({ headers }) => headers.authorization);
const fields = (index: number) => new URLSearchParams(mock.requests[index]?.body);

test('Google credentials of a pod or a machine come from its metadata server, once', async () => {
  const store = open({ kind: 'metadata', host: mock.host });
  await Promise.all([store.list(), store.list()]);
  await store.list();
  assert.equal(mock.requests.length, 1);
  assert.equal(mock.requests[0]?.path, '/computeMetadata/v1/instance/service-accounts/default/token');
  assert.equal(mock.requests[0]?.headers['metadata-flavor'], 'Google');
  assert.deepEqual(sent(), Array(3).fill('Bearer ya29.token'));
});

test('Google credentials are waited for while the metadata server is not ready', async () => {
  mock.responses = [{ status: 503, body: {} }, { status: 500, body: {} }, TOKEN];
  await open({ kind: 'metadata', host: mock.host }).list();
  assert.equal(mock.requests.length, 3);
});

test('Google tokens are renewed before they expire', async () => {
  mock.responses = [{ status: 200, body: { access_token: 'short', expires_in: 300 } }, TOKEN];
  const store = open({ kind: 'metadata', host: mock.host });
  await store.list();
  await new Promise((resolve) => setTimeout(resolve, 1100));
  await store.list();
  assert.deepEqual(sent(), ['Bearer short', 'Bearer ya29.token']);
});

test('Google credentials of a service account are signed with its key', async () => {
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const store = await openWithKey({
    type: 'service_account',
    client_email: 'etcd@project.iam.gserviceaccount.com',
    private_key_id: 'one',
    private_key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
    token_uri: `${mock.url}/token`,
  });
  await store.list();
  assert.equal(fields(0).get('grant_type'), 'urn:ietf:params:oauth:grant-type:jwt-bearer');
  const [head = '', claims = '', signature = ''] = (fields(0).get('assertion') ?? '').split('.');
  assert.ok(createVerify('RSA-SHA256').update(`${head}.${claims}`).verify(publicKey, signature, 'base64url'));
  const { iss, scope, exp, iat } = JSON.parse(Buffer.from(claims, 'base64url').toString());
  assert.deepEqual([iss, scope, exp - iat], ['etcd@project.iam.gserviceaccount.com', SCOPE, 3600]);
  assert.deepEqual(sent(), ['Bearer ya29.token']);

  // The library also works in the bundle. The job gets no token, so it sends no request to the bucket.
  mock.responses = [{ status: 400, body: { error: 'invalid_grant' } }];
  const env = { GOOGLE_APPLICATION_CREDENTIALS: join(folder.path, 'key.json'), GCE_METADATA_HOST: mock.host };
  const { code } = await runJob(
    { ...env, BACKUP_STORE: 'gs://backups', CLUSTER_NAME: 'prod' },
    { args: ['list'] },
  );
  assert.deepEqual([code, fields(1).has('assertion')], [4, true]);
});

test("Google credentials are exchanged for the cluster's token, which is read each time", async () => {
  const tokenFile = join(folder.path, 'token');
  await writeFile(tokenFile, 'of the cluster\n');
  const impersonated = {
    status: 200,
    body: { accessToken: 'of the account', expireTime: new Date(Date.now() + 3_600_000).toISOString() },
  };
  mock.responses = [TOKEN, impersonated];
  const store = await openWithKey({
    type: 'external_account',
    audience: 'pool',
    subject_token_type: 'urn:ietf:params:oauth:token-type:jwt',
    token_url: `${mock.url}/sts`,
    service_account_impersonation_url: `${mock.url}/impersonate`,
    credential_source: { file: tokenFile },
  });
  await store.list();
  assert.equal(fields(0).get('subject_token'), 'of the cluster');
  assert.equal(mock.requests[1]?.headers.authorization, 'Bearer ya29.token');
  assert.deepEqual(JSON.parse(mock.requests[1]?.body ?? ''), { scope: [SCOPE], lifetime: '3600s' });
  assert.deepEqual(sent(), ['Bearer of the account']);
});

test("the exchange of the cluster's token uses the store's proxy, and reports a missing file and a refusal", async () => {
  await using proxy = await startHttpServer((response) =>
    response.writeHead(400).end('{"error":"invalid_target"}'),
  );
  const [path, tokenFile] = [join(folder.path, 'key.json'), join(folder.path, 'late-token')];
  const pool = { audience: 'pool', subject_token_type: 'jwt', credential_source: { file: tokenFile } };
  await writeFile(path, JSON.stringify({ type: 'external_account', token_url: `${mock.url}/sts`, ...pool }));
  const store = open(
    { kind: 'key', key: readGoogleKey(path) },
    { http: { variable: 'HTTP_PROXY', url: proxy.url }, direct: '' },
  );
  await assert.rejects(store.list(), { errorCode: 'store-credentials-missing' });
  await writeFile(tokenFile, 'of the cluster');
  await assert.rejects(store.list(), { errorCode: 'store-access-denied' });
  assert.deepEqual([proxy.requests.length, mock.requests.length], [1, 0]);
});

test("Google credentials of gcloud's impersonated login are exchanged for those of the service account", async () => {
  const CLOUDSDK_CONFIG = folder.path;
  const user = { type: 'authorized_user', client_id: 'i', client_secret: 's', refresh_token: 'r' };
  const login = {
    type: 'impersonated_service_account',
    delegates: ['between@project.test'],
    service_account_impersonation_url: `${mock.url}/impersonate`,
    source_credentials: { ...user, token_uri: `${mock.url}/token` },
  };
  await writeFile(join(CLOUDSDK_CONFIG, 'application_default_credentials.json'), JSON.stringify(login));
  const { store } = loadStoreSettings({
    BACKUP_STORE: 'gs://backups',
    CLOUDSDK_CONFIG,
    GCE_METADATA_HOST: mock.host,
  });
  assert.ok(store.kind === 'gcs' && store.access);
  mock.responses = [TOKEN, { status: 200, body: { accessToken: 'of the account' } }];
  await open(store.access.credentials).list();
  assert.equal(fields(0).get('refresh_token'), 'r');
  assert.equal(mock.requests[1]?.headers.authorization, 'Bearer ya29.token');
  assert.deepEqual(JSON.parse(mock.requests[1]?.body ?? ''), {
    scope: [SCOPE],
    delegates: ['projects/-/serviceAccounts/between@project.test'],
  });
  assert.deepEqual(sent(), ['Bearer of the account']);
});

test('Google credentials follow a redirect of a download on the same host, and never to another one', async () => {
  await server.put('prod/text', 'content');
  await using other = await startFaultProxy(server.url, {
    describe: ({ headers }) => headers.authorization,
    error: () => ({ type: 'text/plain', text: '' }),
  });
  const store = open({ kind: 'metadata', host: mock.host });
  const path = `/download/storage/v1/b/${BUCKET}/o/prod%2Ftext?alt=media`;
  const redirectTo = (location: string, times = 1): void => {
    server.proxy.reset();
    server.proxy.fail(({ count }) =>
      count < times ? { kind: 'page', status: 303, headers: { location } } : undefined,
    );
  };
  redirectTo(path);
  assert.equal(await store.readText('text'), 'content');
  assert.deepEqual(sent(), Array(2).fill('Bearer ya29.token'));
  redirectTo(`${other.url}${path}`);
  assert.equal(await store.readText('text'), 'content');
  redirectTo(`${other.url}${path}`);
  other.fail(() => ({ kind: 'page', status: 401 }));
  await assert.rejects(store.readText('text'), /HTTP 401/);
  assert.deepEqual(other.requests, [undefined, undefined]);
  redirectTo(path, Number.POSITIVE_INFINITY);
  await assert.rejects(store.readText('text'), /HTTP 303/);
});

test('refused Google credentials are reported as such, and the bucket gets no request', async (t) => {
  const machine = open({ kind: 'metadata', host: mock.host });
  mock.responses = [{ status: 404, body: {} }];
  await assertExplained(t, machine.list(), 'access');
  const user = { type: 'authorized_user', client_id: 'i', client_secret: 's', refresh_token: 'r' };
  mock.responses = [{ status: 400, body: { error: 'invalid_grant', error_description: 'Token revoked' } }];
  const store = await openWithKey({ ...user, token_uri: `${mock.url}/token` });
  await assertExplained(t, store.list(), 'access');
  mock.responses = [{ status: 200, body: { hello: 'world' } }];
  await assertExplained(t, machine.list(), 'not-a-store');
  assert.deepEqual(sent(), []);
});
