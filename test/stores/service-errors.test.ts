import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, describe, test, type TestContext } from 'node:test';
import { loadStoreSettings } from '../../src/config/settings.ts';
import { openStore } from '../../src/storage/open.ts';
import { toStoreError } from '../../src/storage/rest/errors.ts';
import { redactServerError } from '../../src/storage/rest/requests.ts';
import { toS3Error } from '../../src/storage/s3/errors.ts';
import { RetainedError, type Store, type StoreErrorCode } from '../../src/storage/store.ts';
import { withEnv } from '../support/process/env.ts';
import { NAME, neverAbort } from '../support/stores/file-store.ts';
import { buildAwsEnv } from '../support/stores/s3-server.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { startServer, describeRejection } from './fake-service.ts';

// Responses of the real services that no emulator sends. One server on loopback plays the store and its token server.

interface Reply {
  status: number;
  body: string;
  headers?: Record<string, string>;
  /** The store error that it causes. Defaults to `access`. */
  code?: StoreErrorCode;
}

/** The replies to the next requests. The last one is repeated. */
let replies: Reply[] = [];
const server = await startServer((_, response) => {
  const reply = replies.length > 1 ? replies.shift() : replies[0];
  response.writeHead(reply?.status ?? 500, reply?.headers).end(reply?.body);
});
const { url } = server;
const folder = await scratchFolder('service-errors');
const login = join(folder.path, 'login.json');
const user = {
  type: 'authorized_user',
  client_id: 'i',
  client_secret: 'a-secret',
  refresh_token: 'a-refresh',
};
await writeFile(login, JSON.stringify({ ...user, token_uri: url }));
after(async () => {
  server[Symbol.dispose]();
  await folder[Symbol.asyncDispose]();
});

function open(env: Record<string, string>, ...next: Reply[]): Promise<Store> {
  replies = next;
  return openStore(loadStoreSettings(env).store, 'prod', neverAbort());
}

const json = (status: number, body: object): Reply => ({ status, body: JSON.stringify(body) });
const oauth = (error: string, description: string): Reply =>
  json(400, { error, error_description: description });
const TOKEN = json(200, { access_token: 'a-token', expires_in: 3600 });

function testErrors(
  title: string,
  env: Record<string, string>,
  cases: readonly Reply[],
  before: Reply[] = [],
): void {
  test(title, async (t) => {
    const messages: string[] = [];
    for (const reply of cases)
      messages.push(
        await describeRejection((await open(env, ...before, reply)).readText(NAME), reply.code ?? 'access'),
      );
    t.assert.snapshot(messages.join('\n'));
  });
}

async function assertRetained(t: TestContext, store: Promise<Store>): Promise<void> {
  const removal = (await store).remove(NAME);
  await assert.rejects(removal, RetainedError);
  t.assert.snapshot(await describeRejection(removal, 'retained'));
}

const azure = (status: number, code: string, detail = ''): Reply => ({
  status,
  headers: { 'x-ms-error-code': code },
  body: `<Error><Code>${code}</Code><Message>No.</Message><AuthenticationErrorDetail>${detail}</AuthenticationErrorDetail></Error>`,
});

describe('errors of Azure', () => {
  const account = {
    BACKUP_STORE: 'azblob://backups',
    AZURE_STORAGE_ACCOUNT: 'acme',
    AZURE_STORAGE_SERVICE_ENDPOINT: url,
    AZURE_AUTHORITY_HOST: url,
    AZURE_POD_IDENTITY_AUTHORITY_HOST: url,
  };
  const sas = { ...account, AZURE_STORAGE_SAS_TOKEN: 'sp=rl&se=2099-01-01&sig=abcdefgh' };
  const key = { ...account, AZURE_STORAGE_KEY: Buffer.alloc(64).toString('base64') };
  const application = {
    ...account,
    AZURE_CLIENT_ID: 'c',
    AZURE_TENANT_ID: 't',
    AZURE_CLIENT_SECRET: 'a-secret',
  };

  testErrors(
    'with an expired SAS token',
    { ...sas, AZURE_STORAGE_SAS_TOKEN: 'se=2020-07-09T18%3A11%3A03Z&sig=abcdefgh' },
    [azure(403, 'AuthenticationFailed')],
  );

  testErrors('with a SAS token', sas, [
    azure(403, 'AuthenticationFailed', 'Signature not valid in the specified time frame: Start'),
    azure(403, 'AuthenticationFailed', 'Signature did not match.'),
    azure(403, 'AuthorizationPermissionMismatch'),
    azure(403, 'AuthorizationResourceTypeMismatch'),
    azure(403, 'AuthorizationSourceIPMismatch'),
    azure(403, 'KeyVaultEncryptionKeyNotFound'),
    azure(400, 'AccountRequiresHttps'),
    { ...azure(404, 'ResourceNotFound'), code: 'no-store' },
    { ...azure(409, 'ContainerBeingDeleted'), code: 'no-store' },
  ]);

  test('errors of Azure name the permission that a SAS token lacks', async (t) => {
    const store = await open(sas, azure(403, 'AuthorizationPermissionMismatch'));
    t.assert.snapshot([
      await describeRejection(store.remove(NAME), 'access'),
      await describeRejection(store.list(), 'access'),
    ]);
  });

  testErrors('with a key', key, [
    azure(403, 'AuthenticationFailed', "Request date header too old: 'Mon'"),
    azure(403, 'AuthenticationFailed', 'The MAC signature found'),
    azure(403, 'AuthorizationFailure'),
  ]);

  testErrors(
    'with an identity',
    application,
    [
      azure(401, 'InvalidAuthenticationInfo', 'Issuer validation failed. Issuer did not match.'),
      azure(403, 'AuthorizationPermissionMismatch'),
    ],
    [TOKEN],
  );

  testErrors('from Microsoft Entra ID', application, [
    oauth('invalid_request', "AADSTS90002: Tenant 't' not found."),
    oauth('invalid_request', 'AADSTS900023: Specified tenant identifier'),
    oauth('unauthorized_client', 'AADSTS700016: Application not found'),
    oauth('invalid_client', 'AADSTS7000215: Invalid client secret provided.'),
    oauth('invalid_client', 'AADSTS700027: Client assertion'),
    oauth('invalid_request', 'AADSTS1: new'),
    { status: 407, body: '' },
  ]);

  test('errors of Azure that report an unreachable issuer with the status 400 are retried', async () => {
    const failed = oauth('invalid_request', 'AADSTS501661: Request to External OIDC endpoint failed.');
    const store = await open(application, failed, TOKEN, azure(404, 'BlobNotFound'));
    assert.equal(await store.readText(NAME), undefined);
  });

  testErrors('from the metadata server', account, [
    oauth('invalid_request', 'Identity not found'),
    oauth('invalid_request', 'Multiple user assigned identities exist'),
  ]);

  test('errors of Azure that keep a blob are no failure of retention', async (t) => {
    await assertRetained(t, open(key, azure(409, 'BlobImmutableDueToLegalHold')));
    await assertRetained(t, open(key, azure(412, 'LeaseIdMissing')));
    await assertRetained(t, open(key, azure(409, 'SnapshotsPresent')));
  });
});

const google = (status: number, reason: string, message = 'No.'): Reply =>
  json(status, { error: { code: status, message, errors: [{ reason, message }] } });

describe('errors of Google', () => {
  const bucket = { BACKUP_STORE: 'gs://backups', GCE_METADATA_HOST: new URL(url).host };
  const emulator = { ...bucket, STORAGE_EMULATOR_HOST: url };

  testErrors('from Cloud Storage', emulator, [
    google(403, 'forbidden'),
    google(403, 'forbidden', 'Provided scope(s) are not authorized'),
    google(403, 'forbidden', 'Permission denied on Cloud KMS key.'),
    google(400, 'required', 'Bucket is a requester pays bucket but no user project provided.'),
    google(412, 'orgPolicyConstraintFailed'),
    {
      status: 403,
      headers: { 'x-guploader-uploadid': '1' },
      body: 'The billing account for the owning project is disabled',
    },
  ]);

  test('errors of Google that report a hold as forbidden are no failure of retention', async (t) => {
    for (const hold of ['Temporary', 'Event-Based']) {
      const refusal = google(
        403,
        'forbidden',
        `Object 'b/o' is under active ${hold} hold and cannot be deleted`,
      );
      await assertRetained(t, open(emulator, refusal, json(200, { kind: 'storage#object' })));
    }
  });

  test('errors of Google that report a rate limit with the status 403 are retried', async () => {
    const store = await open(
      emulator,
      google(403, 'rateLimitExceeded'),
      json(200, { kind: 'storage#objects' }),
    );
    assert.deepEqual(await store.list(), []);
  });

  // No case gets a token, so no request goes to the bucket.
  testErrors('from its token servers', { ...bucket, GOOGLE_APPLICATION_CREDENTIALS: login }, [
    oauth('invalid_grant', 'Token has been expired or revoked.'),
    oauth('invalid_grant', 'Invalid JWT Signature.'),
    oauth('invalid_grant', 'The audience in ID Token [a] does not match the expected audience.'),
    oauth('invalid_target', 'The target service is invalid.'),
    oauth('unauthorized_client', 'The given credential is rejected by the attribute condition.'),
    json(403, {
      error: {
        status: 'PERMISSION_DENIED',
        message: "Permission 'iam.serviceAccounts.getAccessToken' denied",
      },
    }),
    { status: 407, body: '' },
  ]);
});

test('S3 errors that no permission on the bucket would fix name their own cause', async (t) => {
  using _ = withEnv(buildAwsEnv(url));
  const env = { ...buildAwsEnv(url), BACKUP_STORE: 's3://backups?forcePathStyle=true' };
  for (const [code, message] of [
    ['AccessDenied', 'User: u is not authorized to perform: kms:Decrypt on resource'],
    ['AccessDenied', 'User: u is not authorized with an explicit deny in a resource-based policy'],
    ['AllAccessDisabled', 'All access to this object has been disabled'],
  ]) {
    const store = await open(env, {
      status: 403,
      body: `<Error><Code>${code}</Code><Message>${message}</Message></Error>`,
    });
    t.assert.snapshot(await describeRejection(store.readText(NAME), 'access'));
  }
});

const signedUrl = new URL('https://storage.test/o?sv=2021&sig=c2lnbmF0%2BXJlIG9mIGl0');

for (const [what, request, authorization, secret] of [
  ['a token', { url: signedUrl }, { authorization: 'Bearer ya29.a0AfH6SMBx' }, 'ya29.a0AfH6SMBx'],
  ['a signature', { url: signedUrl }, {}, 'c2lnbmF0+XJlIG9mIGl0'],
  [
    'the secret of an application',
    { url: signedUrl, body: 'grant_type=client_credentials&client_secret=pa%2Fss.word-1' },
    {},
    'pa/ss.word-1',
  ],
] as const) {
  test(`${what} that a server repeats in its error is redacted`, () => {
    const redacted = redactServerError(request, authorization, {
      name: 'denied',
      message: `not for ${secret}!`,
    });
    assert.deepEqual(redacted, { name: 'denied', message: 'not for ***!' });
  });
}

const REQUEST = { action: 'list', target: 's3://backups/etcd', permission: 's3:ListBucket', resource: '' };
const CLOUD = {
  service: 'a cloud',
  addressVariables: 'its URL',
  proxies: undefined,
  explain: () => undefined,
};

/** What Node throws. A real lookup would query this machine's DNS server. */
const lookupError = (hostname: string): Error =>
  Object.assign(new Error('getaddrinfo'), { code: 'ENOTFOUND', hostname });
const listSettings = (error: unknown): string[] => String(error).match(/dnsPolicy|forcePathStyle/g) ?? [];

test('a host name that does not resolve names only the settings that can help', () => {
  const cases = {
    'minio.minio.svc': ['dnsPolicy'],
    'minio.minio': ['dnsPolicy'],
    'backups.minio.minio.svc.cluster.local': ['dnsPolicy', 'forcePathStyle'],
    'backups.s3.example.com': ['forcePathStyle'],
    's3.example.com': [],
  };
  for (const [host, settings] of Object.entries(cases))
    assert.deepEqual(listSettings(toS3Error(REQUEST, lookupError(host))), settings, host);
  assert.deepEqual(listSettings(toStoreError(CLOUD, REQUEST, lookupError('azurite.dev.svc'))), ['dnsPolicy']);
});
