import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { parseGcsStore } from '../../../src/config/stores/gcs-store.ts';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { listProblems } from './support.ts';

const folder = await scratchFolder('gcs');
after(() => folder[Symbol.asyncDispose]());

const file = async (name: string, content: object | string): Promise<string> => {
  const path = join(folder.path, name);
  await writeFile(path, typeof content === 'string' ? content : JSON.stringify(content));
  return path;
};

const GCS = { BACKUP_STORE: 'gs://backups/etcd', CLUSTER_NAME: 'prod' };
const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
const SERVICE_ACCOUNT = {
  type: 'service_account',
  client_email: 'etcd@project.iam.gserviceaccount.com',
  private_key_id: 'one',
  private_key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
  token_uri: 'https://oauth2.googleapis.com/token',
};
const FEDERATION = {
  type: 'external_account',
  audience: '//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/p/providers/k',
  subject_token_type: 'urn:ietf:params:oauth:token-type:jwt',
  token_url: 'https://sts.googleapis.com/v1/token',
  credential_source: { file: '/var/run/token' },
};

const accessOf = (env: Record<string, string>) => {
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

  for (const [url, why] of [
    ['gs://', /should be gs:\/\/bucket\/prefix/],
    ['gs:bucket', /should be gs:\/\/bucket\/prefix/],
    ['gs://Bucket', /must be lowercase/],
    ['gs://bucket:443/a', /must be lowercase/],
    ['gs://bucket/a//b', /no empty segments/],
    ['gs://bucket/../b', /no "\." and "\.\."/],
    ['gs://bucket/%zz', /write % itself as %25/],
    ['gs://bucket?storageClass=NEARLINE', /no query/],
    ['gs://me:secret@bucket/a', /without credentials: they belong in GOOGLE_APPLICATION_CREDENTIALS/],
  ] as const) {
    test(`${url} is refused`, () => {
      assert.throws(() => parseGcsStore(url), why);
    });
  }

  test('a gs:// store needs the name of the cluster', () => {
    assert.deepEqual(
      listProblems({ BACKUP_STORE: 'gs://backups' }).map(({ variable }) => variable),
      ['CLUSTER_NAME'],
    );
  });
});

describe('the credentials for Google Cloud Storage', () => {
  test('Google credentials are those of the pod or the machine by default', () => {
    const { endpoint, credentials } = accessOf({ HOME: folder.path });
    assert.equal(endpoint, 'https://storage.googleapis.com');
    assert.deepEqual(credentials, { kind: 'metadata', host: 'metadata.google.internal' });
    assert.deepEqual(accessOf({ GCE_METADATA_HOST: '127.0.0.1:80' }).credentials, {
      kind: 'metadata',
      host: '127.0.0.1:80',
    });
  });

  test('Google credentials are not read with an emulator', async () => {
    const GOOGLE_APPLICATION_CREDENTIALS = await file('key.json', SERVICE_ACCOUNT);
    for (const STORAGE_EMULATOR_HOST of ['localhost:4443', 'http://localhost:4443/']) {
      const { endpoint, credentials } = accessOf({ STORAGE_EMULATOR_HOST, GOOGLE_APPLICATION_CREDENTIALS });
      assert.deepEqual([endpoint, credentials.kind], ['http://localhost:4443', 'none']);
    }
  });

  test('Google credentials are in a file of each kind that Google writes', async () => {
    const user = { type: 'authorized_user', client_id: 'i', client_secret: 's', refresh_token: 'r' };
    for (const content of [SERVICE_ACCOUNT, FEDERATION, user]) {
      const { credentials } = accessOf({ GOOGLE_APPLICATION_CREDENTIALS: await file('any.json', content) });
      assert.ok(credentials.kind === 'key' && credentials.key.type === content.type);
    }
  });

  test('Google credentials are those of gcloud, if there are any', async () => {
    await mkdir(join(folder.path, 'home/.config/gcloud'), { recursive: true });
    const user = { type: 'authorized_user', client_id: 'i', client_secret: 's', refresh_token: 'r' };
    await file('home/.config/gcloud/application_default_credentials.json', user);
    assert.equal(accessOf({ HOME: join(folder.path, 'home') }).credentials.kind, 'key');
  });

  test("Google credentials are refused by name if gcloud's login is unsupported, and the machine's identity is not tried", async () => {
    await file('application_default_credentials.json', { type: 'gdch_service_account' });
    const [problem, ...others] = listProblems({ ...GCS, CLOUDSDK_CONFIG: folder.path });
    assert.deepEqual([problem?.variable, others], ['CLOUDSDK_CONFIG', []]);
    assert.match(problem?.message ?? '', /gdch_service_account is not supported/);
  });

  const SECRET = 'do-not-show-this';
  for (const [what, content, why] of [
    ['no JSON', `key: ${SECRET}`, /is not JSON/],
    [
      'another type',
      { type: 'external_account_authorized_user', key: SECRET },
      /whose "type" is service_account.*; external_account_authorized_user is not supported/,
    ],
    ['another universe', { ...SERVICE_ACCOUNT, universe_domain: 'other.test' }, /another universe_domain/],
    ['a missing field', { ...SERVICE_ACCOUNT, client_email: undefined }, /is missing the field client_email/],
    [
      'a broken key',
      { ...SERVICE_ACCOUNT, private_key: SECRET },
      /private_key, but the key cannot be parsed/,
    ],
    [
      'another source of tokens',
      { ...FEDERATION, credential_source: { url: 'http://127.0.0.1/' } },
      /other sources are not supported, and it has credential_source\.url/,
    ],
  ] as const) {
    test(`Google credentials are refused by name in a file with ${what}`, async () => {
      const env = { ...GCS, GOOGLE_APPLICATION_CREDENTIALS: await file('wrong.json', content) };
      const [problem, ...others] = listProblems(env);
      assert.deepEqual([problem?.variable, others], ['GOOGLE_APPLICATION_CREDENTIALS', []]);
      assert.match(problem?.message ?? '', why);
      assert.ok(!problem?.message.includes(SECRET));
    });
  }

  test('a malformed address of a Google server is refused', () => {
    for (const [variable, value] of [
      ['GCE_METADATA_HOST', 'http://127.0.0.1/'],
      ['STORAGE_EMULATOR_HOST', 'http://localhost:4443/storage/v1'],
    ] as const) {
      assert.deepEqual(
        listProblems({ ...GCS, HOME: folder.path, [variable]: value }).map((problem) => problem.variable),
        [variable],
      );
    }
  });
});
