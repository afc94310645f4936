import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { loadStoreSettings } from '../../../../src/config/settings.ts';
import { openStore } from '../../../../src/storage/open.ts';
import { RetainedError, type Store, type StoreErrorCode } from '../../../../src/storage/store.ts';
import { NAME, neverAbort, isStoreError } from '../../../support/stores/file-store.ts';
import { freePort } from '../../../support/util/free-port.ts';
import { buildAwsEnv } from '../../../support/stores/s3-server.ts';
import { scratchFolder } from '../../../support/util/scratch-folder.ts';
import { withEnv } from '../../../support/process/env.ts';

// Responses of the real services that no emulator sends. One server on loopback plays the store and its token server.

interface Reply {
  status: number;
  body: string;
  headers?: Record<string, string>;
}

/** The replies to the next requests. The last one is repeated. */
let replies: Reply[] = [];
const host = `127.0.0.1:${await freePort()}`;
const url = `http://${host}`;
const server = createServer((_, response) => {
  const reply = replies.length > 1 ? replies.shift() : replies[0];
  response.writeHead(reply?.status ?? 500, reply?.headers).end(reply?.body);
});
await once(server.listen(Number(new URL(url).port), '127.0.0.1'), 'listening');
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
  server.close();
  server.closeAllConnections();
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

type Case = readonly [reply: Reply, advice: RegExp, code?: StoreErrorCode];

function testErrors(
  title: string,
  env: Record<string, string>,
  cases: readonly Case[],
  before: Reply[] = [],
): void {
  test(title, async () => {
    for (const [reply, advice, code = 'access'] of cases)
      await assert.rejects((await open(env, ...before, reply)).readText(NAME), isStoreError(code, advice));
  });
}

async function assertRetained(store: Promise<Store>, why: RegExp): Promise<void> {
  await assert.rejects(
    (await store).remove(NAME),
    (error) => error instanceof RetainedError && why.test(error.message),
  );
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
    [
      [
        azure(403, 'AuthenticationFailed'),
        /SAS token expired at 2020-07-09 18:11:03 UTC .*Create a SAS token/,
      ],
    ],
  );

  testErrors('with a SAS token', sas, [
    [
      azure(403, 'AuthenticationFailed', 'Signature not valid in the specified time frame: Start'),
      /not valid yet/,
    ],
    [azure(403, 'AuthenticationFailed', 'Signature did not match.'), /SAS token is complete/],
    [azure(403, 'AuthorizationPermissionMismatch'), /SAS token needs the permission r/],
    [azure(403, 'AuthorizationResourceTypeMismatch'), /both containers and objects/],
    [azure(403, 'AuthorizationSourceIPMismatch'), /IP address/],
    [azure(403, 'KeyVaultEncryptionKeyNotFound'), /customer-managed key/],
    [azure(400, 'AccountRequiresHttps'), /https:/],
    [azure(404, 'ResourceNotFound'), /Check the container/, 'no-store'],
    [azure(409, 'ContainerBeingDeleted'), /being deleted/, 'no-store'],
  ]);

  test('errors of Azure name the permission that a SAS token lacks', async () => {
    const store = await open(sas, azure(403, 'AuthorizationPermissionMismatch'));
    await assert.rejects(
      store.remove(NAME),
      isStoreError('access', /needs the permission d .*permissions rcwdl$/),
    );
    await assert.rejects(store.list(), isStoreError('access', /needs the permission l /));
  });

  testErrors('with a key', key, [
    [azure(403, 'AuthenticationFailed', "Request date header too old: 'Mon'"), /clock is wrong/],
    [azure(403, 'AuthenticationFailed', 'The MAC signature found'), /current keys/],
    [azure(403, 'AuthorizationFailure'), /firewall/],
  ]);

  testErrors(
    'with an identity',
    application,
    [
      [
        azure(401, 'InvalidAuthenticationInfo', 'Issuer validation failed. Issuer did not match.'),
        /a different tenant/,
      ],
      [azure(403, 'AuthorizationPermissionMismatch'), /Storage Blob Data Contributor/],
    ],
    [TOKEN],
  );

  testErrors('from Microsoft Entra ID', application, [
    [
      oauth('invalid_request', "AADSTS90002: Tenant 't' not found."),
      /cannot find the tenant .*AZURE_TENANT_ID/,
    ],
    [oauth('invalid_request', 'AADSTS900023: Specified tenant identifier'), /cannot find the tenant/],
    [oauth('unauthorized_client', 'AADSTS700016: Application not found'), /no such application/],
    [oauth('invalid_client', 'AADSTS7000215: Invalid client secret provided.'), /value, not to its ID/],
    [oauth('invalid_client', 'AADSTS700027: Client assertion'), /Upload the certificate/],
    [oauth('invalid_request', 'AADSTS1: new'), /Look up the AADSTS code/],
    [{ status: 407, body: '' }, /the proxy requires a user/],
  ]);

  test('errors of Azure that report an unreachable issuer with the status 400 are retried', async () => {
    const failed = oauth('invalid_request', 'AADSTS501661: Request to External OIDC endpoint failed.');
    const store = await open(application, failed, TOKEN, azure(404, 'BlobNotFound'));
    assert.equal(await store.readText(NAME), undefined);
  });

  testErrors('from the metadata server', account, [
    [oauth('invalid_request', 'Identity not found'), /has no identity/],
    [oauth('invalid_request', 'Multiple user assigned identities exist'), /several identities/],
  ]);

  test('errors of Azure that keep a blob are no failure of retention', async () => {
    await assertRetained(open(key, azure(409, 'BlobImmutableDueToLegalHold')), /legal hold/);
    await assertRetained(open(key, azure(412, 'LeaseIdMissing')), /lease/);
    await assertRetained(open(key, azure(409, 'SnapshotsPresent')), /snapshots/);
  });
});

const google = (status: number, reason: string, message = 'No.'): Reply =>
  json(status, { error: { code: status, message, errors: [{ reason, message }] } });

describe('errors of Google', () => {
  const bucket = { BACKUP_STORE: 'gs://backups', GCE_METADATA_HOST: host };
  const emulator = { ...bucket, STORAGE_EMULATOR_HOST: url };

  testErrors('from Cloud Storage', emulator, [
    [google(403, 'forbidden'), /Allow storage\.objects\.get/],
    [google(403, 'forbidden', 'Provided scope(s) are not authorized'), /access scopes/],
    [google(403, 'forbidden', 'Permission denied on Cloud KMS key.'), /service agent/],
    [
      google(400, 'required', 'Bucket is a requester pays bucket but no user project provided.'),
      /Requester Pays/,
    ],
    [google(412, 'orgPolicyConstraintFailed'), /organization policy/],
    [
      {
        status: 403,
        headers: { 'x-guploader-uploadid': '1' },
        body: 'The billing account for the owning project is disabled',
      },
      /Check its billing/,
    ],
  ]);

  test('errors of Google that report a hold as forbidden are no failure of retention', async () => {
    for (const hold of ['Temporary', 'Event-Based']) {
      const refusal = google(
        403,
        'forbidden',
        `Object 'b/o' is under active ${hold} hold and cannot be deleted`,
      );
      await assertRetained(open(emulator, refusal, json(200, { kind: 'storage#object' })), /it has a hold/);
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
    [oauth('invalid_grant', 'Token has been expired or revoked.'), /Log in again/],
    [oauth('invalid_grant', 'Invalid JWT Signature.'), /its key exist/],
    [
      oauth('invalid_grant', 'The audience in ID Token [a] does not match the expected audience.'),
      /wrong audience/,
    ],
    [oauth('invalid_target', 'The target service is invalid.'), /pool or its provider/],
    [
      oauth('unauthorized_client', 'The given credential is rejected by the attribute condition.'),
      /Compare the condition/,
    ],
    [
      json(403, {
        error: {
          status: 'PERMISSION_DENIED',
          message: "Permission 'iam.serviceAccounts.getAccessToken' denied",
        },
      }),
      /serviceAccountTokenCreator/,
    ],
    [{ status: 407, body: '' }, /the proxy requires a user/],
  ]);
});

test('S3 errors that no permission on the bucket would fix name their own cause', async () => {
  using _ = withEnv(buildAwsEnv(url));
  const env = { ...buildAwsEnv(url), BACKUP_STORE: 's3://backups?forcePathStyle=true' };
  for (const [code, message, advice] of [
    [
      'AccessDenied',
      'User: u is not authorized to perform: kms:Decrypt on resource',
      /Allow kms:GenerateDataKey/,
    ],
    [
      'AccessDenied',
      'User: u is not authorized with an explicit deny in a resource-based policy',
      /Deny statement/,
    ],
    ['AllAccessDisabled', 'All access to this object has been disabled', /billing/],
  ] as const) {
    const body = `<Error><Code>${code}</Code><Message>${message}</Message></Error>`;
    await assert.rejects(
      (await open(env, { status: 403, body })).readText(NAME),
      isStoreError('access', advice),
    );
  }
});
