import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { listSecrets } from '../../../src/config/environment.ts';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { parseAzureStore } from '../../../src/config/stores/azure-store.ts';
import { parseGcsStore } from '../../../src/config/stores/gcs-store.ts';
import { listProblems, assertRefused, withValues, DIRECTORY, writeScratchFile } from './support.ts';

const writeJson = (name: string, content: object): string => writeScratchFile(name, JSON.stringify(content));

const GCS = { BACKUP_STORE: 'gs://backups/etcd', CLUSTER_NAME: 'prod' };
const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 1024 });
const SERVICE_ACCOUNT = {
  type: 'service_account',
  client_email: 'etcd@project.iam.gserviceaccount.com',
  private_key_id: 'one',
  private_key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
  token_uri: 'https://oauth2.googleapis.com/token',
};
const USER = { type: 'authorized_user', client_id: 'i', client_secret: 's', refresh_token: 'r' };
const FEDERATION = {
  type: 'external_account',
  audience: '//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/p/providers/k',
  subject_token_type: 'urn:ietf:params:oauth:token-type:jwt',
  token_url: 'https://sts.googleapis.com/v1/token',
  credential_source: { file: '/var/run/token' },
};

const loadGoogle = (env: Record<string, string>) => {
  const { store } = loadStoreSettings({ ...GCS, ...env });
  assert.ok(store.kind === 'gcs' && store.access);
  return store.access;
};

describe('a store in Google Cloud Storage', () => {
  test('a gs:// store is a bucket, and a prefix in it', () => {
    assert.deepEqual(parseGcsStore('gs://backups'), { kind: 'gcs', bucket: 'backups', prefix: '' });
    assert.deepEqual(parseGcsStore('GS://a_b.c/of/et%20cd/'), {
      kind: 'gcs',
      bucket: 'a_b.c',
      prefix: 'of/et cd',
    });
  });

  test('an invalid gs:// store is refused', (t) => {
    const buckets = ['gs://', 'gs:bucket', 'gs://Bucket', 'gs://bucket:443/a', 'gs://me:secret@bucket/a'];
    const paths = ['/a//b', '/../b', '/%zz', '?storageClass=NEARLINE'].map((path) => `gs://bucket${path}`);
    assertRefused(t, withValues({ BACKUP_STORE: [...buckets, ...paths] }), GCS, /:secret/);
  });
});

describe('the credentials for Google Cloud Storage', () => {
  test('Google credentials are those of the pod or the machine by default', () => {
    const { endpoint, credentials } = loadGoogle({ HOME: DIRECTORY });
    assert.equal(endpoint, 'https://storage.googleapis.com');
    assert.deepEqual(credentials, { kind: 'metadata', host: 'metadata.google.internal' });
    assert.deepEqual(loadGoogle({ GCE_METADATA_HOST: '127.0.0.1:80' }).credentials, {
      kind: 'metadata',
      host: '127.0.0.1:80',
    });
  });

  test('Google credentials are not read with an emulator', () => {
    const GOOGLE_APPLICATION_CREDENTIALS = writeJson('key.json', SERVICE_ACCOUNT);
    for (const STORAGE_EMULATOR_HOST of ['localhost:4443', 'http://localhost:4443/']) {
      const { endpoint, credentials } = loadGoogle({ STORAGE_EMULATOR_HOST, GOOGLE_APPLICATION_CREDENTIALS });
      assert.deepEqual([endpoint, credentials.kind], ['http://localhost:4443', 'none']);
    }
  });

  test('Google credentials are in a file of each kind that Google writes', () => {
    for (const content of [SERVICE_ACCOUNT, FEDERATION, USER]) {
      const { credentials } = loadGoogle({ GOOGLE_APPLICATION_CREDENTIALS: writeJson('any.json', content) });
      assert.ok(credentials.kind === 'key' && credentials.key.type === content.type);
    }
  });

  test('Google credentials are those of gcloud, if there are any', async () => {
    await mkdir(join(DIRECTORY, 'home/.config/gcloud'), { recursive: true });
    writeJson('home/.config/gcloud/application_default_credentials.json', USER);
    assert.equal(loadGoogle({ HOME: join(DIRECTORY, 'home') }).credentials.kind, 'key');
  });

  test("invalid Google credentials are refused by name, and the machine's identity is not used instead", (t) => {
    const secret = 'do-not-show-this';
    const files = Object.entries({
      type: { type: 'external_account_authorized_user', key: secret },
      universe: { ...SERVICE_ACCOUNT, universe_domain: 'other.test' },
      'no-email': { ...SERVICE_ACCOUNT, client_email: undefined },
      'broken-key': { ...SERVICE_ACCOUNT, private_key: secret },
      source: { ...FEDERATION, credential_source: { url: 'http://127.0.0.1/' } },
    }).map(([name, content]) => writeJson(name, content));
    writeJson('application_default_credentials.json', { type: 'gdch_service_account' });
    const values = {
      GOOGLE_APPLICATION_CREDENTIALS: [writeScratchFile('yaml', `key: ${secret}`), ...files],
      CLOUDSDK_CONFIG: [DIRECTORY],
      GCE_METADATA_HOST: ['http://127.0.0.1/'],
      STORAGE_EMULATOR_HOST: ['http://localhost:4443/storage/v1'],
    };
    assertRefused(t, withValues(values), { ...GCS, HOME: DIRECTORY }, new RegExp(secret));
  });
});

const token = writeScratchFile('token', 'eyJhbGciOi.x');
const AZURE = { BACKUP_STORE: 'azblob://backups/etcd', CLUSTER_NAME: 'prod' };
const ACCOUNT = { AZURE_STORAGE_ACCOUNT: 'acme' };
const KEY = Buffer.alloc(64, 'key').toString('base64');
const ENDPOINT = 'https://acme.blob.core.windows.net';
const IDENTITY = { AZURE_CLIENT_ID: 'client', AZURE_TENANT_ID: 'tenant' };

const loadAzure = (env: Record<string, string>) => {
  const { store } = loadStoreSettings({ ...AZURE, ...env });
  assert.ok(store.kind === 'azure' && store.access);
  return store.access;
};

const loadKind = (env: Record<string, string>) => loadAzure({ ...ACCOUNT, ...env }).credentials.kind;

describe('a store in Azure Blob Storage', () => {
  test('an azblob:// store is a container, and a prefix in it', () => {
    assert.deepEqual(parseAzureStore('azblob://backups'), { kind: 'azure', bucket: 'backups', prefix: '' });
    assert.deepEqual(parseAzureStore('azblob://a-b/of/etcd/'), {
      kind: 'azure',
      bucket: 'a-b',
      prefix: 'of/etcd',
    });
  });

  test('an invalid azblob:// store is refused', (t) => {
    const paths = [
      '',
      'a--b',
      'acme.blob.core.windows.net/backups',
      'backups?sig=secret',
      'me:secret@backups/a',
    ];
    const urls = paths.map((path) => `azblob://${path}`);
    assertRefused(t, withValues({ BACKUP_STORE: urls }), { ...AZURE, ...ACCOUNT }, /[:=]secret/);
  });
});

describe('the credentials for Azure Blob Storage', () => {
  test('Azure credentials are those of the machine by default', (t) => {
    const { credentialsFrom, ...access } = loadAzure(ACCOUNT);
    t.assert.snapshot(credentialsFrom);
    assert.deepEqual(access, {
      endpoint: ENDPOINT,
      credentials: { kind: 'managed-identity', host: 'http://169.254.169.254', clientId: undefined },
      proxies: undefined,
    });
  });

  test('Azure credentials are those of the pod with Workload Identity, as AKS sets its variables', () => {
    const aks = {
      ...IDENTITY,
      AZURE_FEDERATED_TOKEN_FILE: token,
      AZURE_AUTHORITY_HOST: 'https://login.microsoftonline.com/',
    };
    assert.deepEqual(loadAzure({ ...ACCOUNT, ...aks }).credentials, {
      kind: 'federated',
      clientId: 'client',
      tenantId: 'tenant',
      authority: 'https://login.microsoftonline.com',
      tokenFile: token,
    });
  });

  test('Azure credentials may be a secret, a key or a SAS token', () => {
    assert.equal(loadKind({ ...IDENTITY, AZURE_CLIENT_SECRET: 'a-secret' }), 'secret');
    assert.equal(loadKind({ AZURE_STORAGE_KEY: KEY }), 'key');
    assert.equal(loadKind({ AZURE_STORAGE_SAS_TOKEN: '?sv=2021&sig=abc%3D' }), 'sas');
  });

  test('Azure credentials may be in a connection string', () => {
    const { endpoint, credentials } = loadAzure({
      AZURE_STORAGE_CONNECTION_STRING: `DefaultEndpointsProtocol=https;AccountName=acme;AccountKey=${KEY};EndpointSuffix=core.windows.net`,
    });
    assert.equal(endpoint, ENDPOINT);
    assert.deepEqual(credentials, { kind: 'key', account: 'acme', key: Buffer.from(KEY, 'base64') });
    const signed = loadAzure({
      AZURE_STORAGE_CONNECTION_STRING: `BlobEndpoint=${ENDPOINT}/;SharedAccessSignature=sv=2021&sig=abc`,
    });
    assert.deepEqual(signed.credentials, { kind: 'sas', query: 'sv=2021&sig=abc' });
    assert.equal(signed.endpoint, ENDPOINT);
  });

  test('incomplete or invalid Azure credentials are refused by name', (t) => {
    const values = {
      AZURE_STORAGE_ACCOUNT: ['', 'Acme!'],
      AZURE_STORAGE_KEY: ['short', `${KEY}\n`],
      AZURE_STORAGE_SAS_TOKEN: ['abc', 'sv=2021&sig=abc\n'],
      AZURE_CLIENT_SECRET: ['a-secret\n'],
      AZURE_CLIENT_CERTIFICATE_PATH: [
        writeScratchFile('client.pfx', Buffer.from('30820a010201033082', 'hex')),
      ],
    };
    const refusals = [
      ...withValues(values, { ...ACCOUNT, ...IDENTITY }),
      ...withValues({ AZURE_STORAGE_CONNECTION_STRING: ['AccountName=acme'] }),
      ...withValues({ AZURE_CLIENT_ID: [''] }, { ...ACCOUNT, ...IDENTITY, AZURE_CLIENT_SECRET: 'a-secret' }),
    ];
    assertRefused(t, refusals, AZURE, /a-secret|sig=abc|a2V5/);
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

test('unsupported credentials are refused by name, unless there are supported ones or they are for another cloud', (t) => {
  const secret = ['do-not-show-this'];
  const sas = { AZURE_STORAGE_SAS_TOKEN: 'sv=2021&sig=abc' };
  const refusals = [
    ...withValues({ AZURE_USERNAME: secret, IDENTITY_ENDPOINT: secret, AZURE_ACCOUNT_KEY: secret }),
    ...withValues({ GOOGLE_CREDENTIALS: secret }, GCS),
    ...withValues({ AWS_SECRET_KEY: secret }, { BACKUP_STORE: 's3://backups' }),
    ...withValues(
      { BACKUP_COPY_AZURE_ACCOUNT_KEY: secret },
      { ...sas, BACKUP_COPY_STORE: 'azblob://copies' },
    ),
  ];
  assertRefused(t, refusals, { ...AZURE, ...ACCOUNT }, /do-not-show/);
  assert.deepEqual(
    listProblems({ ...AZURE, ...ACCOUNT, ...sas, AZURE_USERNAME: 'me', GOOGLE_CREDENTIALS: '{}' }),
    [],
  );
});

test('an invalid file store, or a store of an unknown kind, is refused', (t) => {
  const paths = ['backups', './backups', '//host/backups', '/my%20backups', 'ftp://bucket'];
  const urls = ['backups', 'host/backups', '/backups?x=1', '/backups#x', '/a%2Fb', '/a%00b', '/a%zz'];
  assertRefused(t, withValues({ BACKUP_STORE: [...paths, ...urls.map((rest) => `file://${rest}`)] }));
});
