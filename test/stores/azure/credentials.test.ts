import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, beforeEach, describe, test } from 'node:test';
import { type AzureCredentials, azureStoreOf } from '../../../src/config/azure-store.ts';
import { openAzureStore } from '../../../src/storage/azure/store.ts';
import type { Store } from '../../../src/storage/store.ts';
import { type AzureServer, CONTAINER, startAzure } from '../../support/azure-server.ts';
import { never, refusedAs } from '../../support/file-store.ts';
import { scratchFolder } from '../../support/scratch-folder.ts';
import { startTokenMock, type TokenMock } from '../cloud-tokens.ts';

/** A metadata server writes the seconds as a text. */
const TOKEN = { status: 200, body: { access_token: 'eyJ.token', expires_in: '3599' } };
const EMPTY_LIST =
  '<?xml version="1.0"?><EnumerationResults><Blobs></Blobs><NextMarker /></EnumerationResults>';

const refusal = (error: string, error_description: string) => ({
  status: 400,
  body: { error, error_description },
});

describe('the credentials for Azure Blob Storage', () => {
  let server: AzureServer;
  let mock: TokenMock;

  before(async () => {
    [server, mock] = await Promise.all([startAzure(), startTokenMock()]);
  });
  beforeEach(() => {
    server.proxy.reset();
    // The emulator takes tokens only with TLS.
    server.proxy.fail(() => ({ kind: 'page', body: EMPTY_LIST }));
    mock.requests.length = 0;
    mock.answers = [TOKEN];
  });
  after(() => Promise.all([server, mock].map((one) => one[Symbol.asyncDispose]())));

  function open(credentials: AzureCredentials): Store {
    const access = { endpoint: `${server.proxy.url}/devstoreaccount1`, credentials };
    const config = { ...azureStoreOf(`azblob://${CONTAINER}`), access };
    return openAzureStore({ config, cluster: 'prod', signal: never() });
  }

  const sent = () => server.proxy.requests.map(({ headers }) => headers.authorization);
  const fields = () => new URLSearchParams(mock.requests[0]?.body);

  test('of a machine come from its metadata server, which may need a moment', async () => {
    mock.answers = [{ status: 404, body: {} }, { status: 410, body: {} }, TOKEN];
    await open({ kind: 'machine', host: `http://${mock.host}`, clientId: 'one' }).list();
    const { pathname, searchParams } = new URL(mock.requests[0]?.path ?? '', 'http://mock');
    assert.equal(pathname, '/metadata/identity/oauth2/token');
    assert.equal(searchParams.get('resource'), 'https://storage.azure.com/');
    assert.equal(searchParams.get('client_id'), 'one');
    assert.equal(mock.requests[0]?.headers['metadata'], 'true');
    assert.deepEqual(sent(), ['Bearer eyJ.token']);
  });

  const APPLICATION = { clientId: 'client', tenantId: 'tenant' };

  test("of a pod are had for the cluster's token, which is read each time", async () => {
    await using folder = await scratchFolder('azure-token');
    const tokenFile = join(folder.path, 'token');
    const store = open({ kind: 'federated', ...APPLICATION, authority: `http://${mock.host}`, tokenFile });
    await assert.rejects(store.list(), /AZURE_FEDERATED_TOKEN_FILE, cannot be read/);
    await writeFile(tokenFile, 'of the cluster\n');
    await store.list();
    assert.equal(mock.requests[0]?.path, '/tenant/oauth2/v2.0/token');
    assert.equal(fields().get('client_assertion'), 'of the cluster');
    assert.equal(fields().get('scope'), 'https://storage.azure.com/.default');
    assert.deepEqual(sent(), ['Bearer eyJ.token']);
  });

  test('that are refused are told as such, and the container is not asked', async () => {
    const store = open({
      kind: 'secret',
      ...APPLICATION,
      authority: `http://${mock.host}`,
      secret: 'a-secret',
    });
    mock.answers = [refusal('invalid_client', 'AADSTS7000222: expired\r\nTrace ID: 1')];
    await assert.rejects(
      store.list(),
      refusedAs('access', /does not accept the secret or the token .*expired\)/),
    );
    mock.answers = [refusal('invalid_request', 'AADSTS700213: No matching federated identity record found')];
    await assert.rejects(
      store.list(),
      refusedAs('access', /no federated credential of the identity matches/),
    );
    assert.deepEqual(sent(), []);
  });

  test('may be a wrong key, which is refused before anything is written', async () => {
    server.proxy.reset();
    const key = Buffer.alloc(64, 'wrong');
    const store = open({ kind: 'key', account: 'devstoreaccount1', key });
    await assert.rejects(store.prepare(), refusedAs('access', /does not accept the credentials/));
    assert.deepEqual(await server.names(), []);
  });
});
