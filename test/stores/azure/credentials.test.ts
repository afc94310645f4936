import assert from 'node:assert/strict';
import { KeyObject, verify, X509Certificate } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, test } from 'node:test';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { type AzureCredentials, parseAzureStore } from '../../../src/config/stores/azure-store.ts';
import { runMsal } from '../../../src/storage/azure/msal.ts';
import type { Store } from '../../../src/storage/store.ts';
import { withEnv } from '../../support/process/env.ts';
import { runJob } from '../../support/process/run-job.ts';
import { CONTAINER } from '../../support/stores/azure-server.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { loadX509 } from '../../support/tls/x509.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertExplained } from '../errors.ts';
import { share, startHttpServer, startTokenMock } from '../fixtures.ts';
import { openBucket } from '../open-bucket.ts';

/** A metadata server writes the seconds as a string. */
const TOKEN = { status: 200, body: { access_token: 'eyJ.token', expires_in: '3599' } };
const EMPTY_LIST =
  '<?xml version="1.0"?><EnumerationResults><Blobs></Blobs><NextMarker /></EnumerationResults>';

const refusal = (error: string, error_description: string) => ({
  status: 400,
  body: { error, error_description },
});

const mock = share(await startTokenMock());
// The emulator accepts tokens only with TLS.
const server = share(await startHttpServer((response) => response.end(EMPTY_LIST)));
beforeEach(() => {
  for (const { requests } of [server, mock]) requests.length = 0;
  mock.responses = [TOKEN];
});

function open(credentials: AzureCredentials): Store {
  const access = { endpoint: `${server.url}/devstoreaccount1`, credentials };
  const config = { ...parseAzureStore(`azblob://${CONTAINER}`), access };
  return openBucket({ config, cluster: 'prod', signal: neverAbort() });
}

const sent = () => server.requests.map(({ headers }) => headers.authorization);
const fields = () => new URLSearchParams(mock.requests[0]?.body);

test('Azure credentials of a machine come from its metadata server, which may need a moment', async () => {
  mock.responses = [{ status: 404, body: {} }, { status: 410, body: {} }, TOKEN];
  await open({ kind: 'managed-identity', host: mock.url, clientId: 'one' }).list();
  const { pathname, searchParams } = new URL(mock.requests[0]?.path ?? '', 'http://mock');
  assert.equal(pathname, '/metadata/identity/oauth2/token');
  assert.equal(searchParams.get('resource'), 'https://storage.azure.com/');
  assert.equal(searchParams.get('client_id'), 'one');
  assert.equal(mock.requests[0]?.headers['metadata'], 'true');
  assert.deepEqual(sent(), ['Bearer eyJ.token']);
});

const APPLICATION = { clientId: 'client', tenantId: 'tenant' };

test("Azure credentials of a pod are exchanged for the cluster's token, which is read each time", async () => {
  await using folder = await scratchFolder('azure-token');
  const tokenFile = join(folder.path, 'token');
  const store = open({ kind: 'federated', ...APPLICATION, authority: mock.url, tokenFile });
  await assert.rejects(store.list(), {
    errorCode: 'store-credentials-missing',
    message: /AZURE_FEDERATED_TOKEN_FILE/,
  });
  await writeFile(tokenFile, 'of the cluster\n');
  await store.list();
  assert.equal(mock.requests[0]?.path, '/tenant/oauth2/v2.0/token');
  assert.equal(fields().get('client_assertion'), 'of the cluster');
  assert.equal(fields().get('scope'), 'https://storage.azure.com/.default');
  assert.deepEqual(sent(), ['Bearer eyJ.token']);
});

test('Azure credentials of an application with a certificate are an assertion that its key signed', async () => {
  await using folder = await scratchFolder('azure-certificate');
  const algorithm = {
    name: 'RSASSA-PKCS1-v1_5',
    hash: 'SHA-256',
    modulusLength: 2048,
    publicExponent: Uint8Array.of(1, 0, 1),
  };
  const keys = await crypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
  const issued = await (await loadX509()).X509CertificateGenerator.createSelfSigned({
    name: 'CN=client',
    keys,
  });
  const certificate = new X509Certificate(issued.toString('pem'));
  const key = KeyObject.from(keys.privateKey).export({
    type: 'pkcs8',
    format: 'pem',
    cipher: 'aes-256-cbc',
    passphrase: 'a-password',
  });
  const path = join(folder.path, 'client.pem');
  await writeFile(path, `${key}${String(certificate)}`);
  const env = {
    BACKUP_STORE: 'azblob://backups',
    AZURE_STORAGE_ACCOUNT: 'acme',
    AZURE_CLIENT_ID: 'client',
    AZURE_TENANT_ID: 'tenant\n',
    AZURE_AUTHORITY_HOST: mock.url,
    AZURE_POD_IDENTITY_AUTHORITY_HOST: mock.url,
    AZURE_CLIENT_CERTIFICATE_PATH: path,
    AZURE_CLIENT_SEND_CERTIFICATE_CHAIN: 'true',
  };
  assert.throws(() => loadStoreSettings(env), /AZURE_CLIENT_CERTIFICATE_PASSWORD/);
  const { store } = loadStoreSettings({ ...env, AZURE_CLIENT_CERTIFICATE_PASSWORD: 'a-password' });
  assert.ok(store.kind === 'azure' && store.access);
  await open(store.access.credentials).list();
  const [head = '', claims = '', signature = ''] = (fields().get('client_assertion') ?? '').split('.');
  assert.ok(
    verify(
      'RSA-SHA256',
      Buffer.from(`${head}.${claims}`),
      certificate.publicKey,
      Buffer.from(signature, 'base64url'),
    ),
  );
  const [header, { aud, iss, sub, exp }] = [head, claims].map((part) =>
    JSON.parse(Buffer.from(part, 'base64url').toString()),
  );
  const x5t = Buffer.from(certificate.fingerprint.replaceAll(':', ''), 'hex').toString('base64url');
  assert.deepEqual(header, { alg: 'RS256', typ: 'JWT', x5t, x5c: [certificate.raw.toString('base64')] });
  assert.deepEqual([aud, iss, sub], [`http://${mock.host}/tenant/oauth2/v2.0/token`, 'client', 'client']);
  assert.ok(exp * 1000 > Date.now());
  assert.deepEqual(sent(), ['Bearer eyJ.token']);

  // The library also works in the bundle.
  const more = {
    AZURE_CLIENT_CERTIFICATE_PASSWORD: 'a-password',
    AZURE_STORAGE_SERVICE_ENDPOINT: server.url,
  };
  await runJob({ ...env, ...more, CLUSTER_NAME: 'prod' }, { args: ['list'] });
  assert.equal(sent().at(1), 'Bearer eyJ.token');
});

test("the library sends one request to the authority of each cloud, whatever the environment's region", async () => {
  using _ = withEnv({ MSAL_FORCE_REGION: 'TryAutoDetect' });
  for (const authority of [
    'https://login.microsoftonline.com',
    'https://login.chinacloudapi.cn',
    'https://login.stack.test/a',
  ]) {
    const urls: string[] = [];
    await runMsal(
      { kind: 'secret', ...APPLICATION, authority, secret: 'a-secret' },
      'scope',
      async ({ url }) => {
        urls.push(url.href);
        return Buffer.from(JSON.stringify(TOKEN.body));
      },
    );
    assert.deepEqual(urls, [`${authority}/tenant/oauth2/v2.0/token`]);
  }
});

test('Azure credentials that the library refuses are an error of the store', async () => {
  const store = open({
    kind: 'secret',
    clientId: 'client',
    tenantId: 'common',
    authority: mock.url,
    secret: 'a-secret',
  });
  await assert.rejects(store.list(), { errorCode: 'store-access-denied' });
});

test('refused Azure credentials are reported as such, and the container gets no request', async (t) => {
  const store = open({
    kind: 'secret',
    ...APPLICATION,
    authority: mock.url,
    secret: 'a-secret',
  });
  mock.responses = [refusal('invalid_client', 'AADSTS7000222: expired\r\nTrace ID: 1')];
  await assertExplained(t, store.list(), 'access');
  mock.responses = [refusal('invalid_request', 'AADSTS700213: No matching federated identity record found')];
  await assertExplained(t, store.list(), 'access');
  assert.deepEqual(sent(), []);
});

test('the tenant adfs gets its token from the path of AD FS', async () => {
  await open({
    kind: 'secret',
    clientId: 'client',
    tenantId: 'adfs',
    authority: mock.url,
    secret: 'secret',
  }).list();
  assert.equal(mock.requests[0]?.path, '/adfs/oauth2/token');
  assert.deepEqual(sent(), ['Bearer eyJ.token']);
});
