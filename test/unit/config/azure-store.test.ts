import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { parseAzureStore } from '../../../src/config/stores/azure-store.ts';
import { listSecrets } from '../../../src/config/environment.ts';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { listProblems } from './support.ts';

const folder = await scratchFolder('azure');
after(() => folder[Symbol.asyncDispose]());
const token = join(folder.path, 'token');
await writeFile(token, 'eyJhbGciOi.x');

const AZURE = { BACKUP_STORE: 'azblob://backups/etcd', CLUSTER_NAME: 'prod' };
const ACCOUNT = { AZURE_STORAGE_ACCOUNT: 'acme' };
const KEY = Buffer.alloc(64, 'key').toString('base64');
const ENDPOINT = 'https://acme.blob.core.windows.net';
const IDENTITY = { AZURE_CLIENT_ID: 'client', AZURE_TENANT_ID: 'tenant' };

const accessOf = (env: Record<string, string>) => {
  const { store } = loadStoreSettings({ ...AZURE, ...env });
  assert.ok(store.kind === 'azure' && store.access);
  return store.access;
};

const kindOf = (env: Record<string, string>) => accessOf({ ...ACCOUNT, ...env }).credentials.kind;

describe('a store in Azure Blob Storage', () => {
  test('an azblob:// store is a container, and a prefix in it', () => {
    assert.deepEqual(parseAzureStore('azblob://backups'), { kind: 'azure', bucket: 'backups', prefix: '' });
    assert.deepEqual(parseAzureStore('azblob://a-b/of/etcd/'), {
      kind: 'azure',
      bucket: 'a-b',
      prefix: 'of/etcd',
    });
  });

  for (const [url, why] of [
    ['azblob://', /should be azblob:\/\/container\/prefix/],
    ['azblob://a--b', /single hyphens.*AZURE_STORAGE_ACCOUNT/],
    ['azblob://acme.blob.core.windows.net/backups', /AZURE_STORAGE_ACCOUNT specifies the account/],
    ['azblob://backups?sig=secret', /no query/],
    ['azblob://me:secret@backups/a', /without credentials: they belong in AZURE_STORAGE_CONNECTION_STRING/],
  ] as const) {
    test(`${url} is refused`, () => {
      assert.throws(() => parseAzureStore(url), why);
    });
  }
});

describe('the credentials for Azure Blob Storage', () => {
  test('Azure credentials are those of the machine by default', () => {
    assert.deepEqual(accessOf(ACCOUNT), {
      endpoint: ENDPOINT,
      credentials: { kind: 'machine', host: 'http://169.254.169.254', clientId: undefined },
      credentialsFrom: 'the identity of this machine',
      proxies: undefined,
    });
  });

  test('Azure credentials are those of the pod with Workload Identity, as AKS sets its variables', () => {
    const aks = {
      ...IDENTITY,
      AZURE_FEDERATED_TOKEN_FILE: token,
      AZURE_AUTHORITY_HOST: 'https://login.microsoftonline.com/',
    };
    assert.deepEqual(accessOf({ ...ACCOUNT, ...aks }).credentials, {
      kind: 'federated',
      clientId: 'client',
      tenantId: 'tenant',
      authority: 'https://login.microsoftonline.com',
      tokenFile: token,
    });
  });

  test('Azure credentials may be a secret, a key or a signature', () => {
    assert.equal(kindOf({ ...IDENTITY, AZURE_CLIENT_SECRET: 'a-secret' }), 'secret');
    assert.equal(kindOf({ AZURE_STORAGE_KEY: KEY }), 'key');
    assert.equal(kindOf({ AZURE_STORAGE_SAS_TOKEN: '?sv=2021&sig=abc%3D' }), 'signature');
  });

  test('Azure credentials may be in a connection string', () => {
    const { endpoint, credentials } = accessOf({
      AZURE_STORAGE_CONNECTION_STRING: `DefaultEndpointsProtocol=https;AccountName=acme;AccountKey=${KEY};EndpointSuffix=core.windows.net`,
    });
    assert.equal(endpoint, ENDPOINT);
    assert.deepEqual(credentials, { kind: 'key', account: 'acme', key: Buffer.from(KEY, 'base64') });
    const signed = accessOf({
      AZURE_STORAGE_CONNECTION_STRING: `BlobEndpoint=${ENDPOINT}/;SharedAccessSignature=sv=2021&sig=abc`,
    });
    assert.deepEqual(signed.credentials, { kind: 'signature', query: 'sv=2021&sig=abc' });
    assert.equal(signed.endpoint, ENDPOINT);
  });

  for (const [env, variable] of [
    [{}, 'AZURE_STORAGE_ACCOUNT'],
    [{ AZURE_STORAGE_ACCOUNT: 'Acme!' }, 'AZURE_STORAGE_ACCOUNT'],
    [{ AZURE_STORAGE_CONNECTION_STRING: 'AccountName=acme' }, 'AZURE_STORAGE_CONNECTION_STRING'],
    [{ ...ACCOUNT, AZURE_STORAGE_KEY: 'short' }, 'AZURE_STORAGE_KEY'],
    [{ ...ACCOUNT, AZURE_STORAGE_SAS_TOKEN: 'abc' }, 'AZURE_STORAGE_SAS_TOKEN'],
    [{ ...ACCOUNT, AZURE_TENANT_ID: 't', AZURE_CLIENT_SECRET: 'a-secret' }, 'AZURE_CLIENT_ID'],
  ] as const) {
    test(`Azure credentials that are incomplete or wrong are refused by name: ${JSON.stringify(env)}`, () => {
      const found = listProblems({ ...AZURE, ...env });
      assert.deepEqual([...new Set(found.map((problem) => problem.variable))], [variable]);
    });
  }

  test('Azure credentials with a trailing line break are refused with that reason', () => {
    const secrets = {
      AZURE_CLIENT_SECRET: 'a-secret',
      AZURE_STORAGE_KEY: KEY,
      AZURE_STORAGE_SAS_TOKEN: 'sv=2021&sig=abc',
    };
    for (const [variable, value] of Object.entries(secrets)) {
      const [problem, ...others] = listProblems({
        ...AZURE,
        ...ACCOUNT,
        ...IDENTITY,
        [variable]: `${value}\n`,
      });
      assert.deepEqual([problem?.variable, others], [variable, []]);
      assert.match(problem?.message ?? '', /^is \(not shown\); it should have no line break/);
    }
  });

  test('Azure credentials in PKCS#12 are refused with the command that converts them', async () => {
    const path = join(folder.path, 'client.pfx');
    await writeFile(path, Buffer.from('30820a010201033082', 'hex'));
    const [problem] = listProblems({
      ...AZURE,
      ...ACCOUNT,
      ...IDENTITY,
      AZURE_CLIENT_CERTIFICATE_PATH: path,
    });
    assert.match(problem?.message ?? '', /PKCS#12 is not supported \(convert it: openssl pkcs12/);
  });

  test('Azure credentials are secrets, also parts of them', () => {
    const signature = 'abcdefgh%3D%3D';
    const secrets = listSecrets({
      AZURE_STORAGE_CONNECTION_STRING: `AccountName=acme;AccountKey=${KEY}`,
      AZURE_STORAGE_SAS_TOKEN: `sv=2021&sig=${signature}`,
    });
    for (const secret of [KEY, signature, 'abcdefgh==']) assert.ok(secrets.includes(secret), secret);
  });
});
