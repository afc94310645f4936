import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import { join } from 'node:path';
import { test } from 'node:test';
import { loadStoreSettings } from '../../../../src/config/settings.ts';
import { openS3Store } from '../../../../src/storage/s3/store.ts';
import { neverAbort } from '../../../support/stores/file-store.ts';
import { buildAwsEnv } from '../../../support/stores/s3-server.ts';
import { scratchFolder } from '../../../support/util/scratch-folder.ts';
import { withEnv } from '../../../support/process/env.ts';

/** A server that refuses everything after it has seen the headers, or gives credentials as STS does. */
async function startServer(body = '<Error><Code>AccessDenied</Code></Error>') {
  const seen: IncomingHttpHeaders[] = [];
  const server = createServer(({ headers }, response) => {
    seen.push(headers);
    response.writeHead(body.startsWith('<Error') ? 403 : 200, { 'content-type': 'text/xml' }).end(body);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  return {
    url: `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`,
    seen,
    [Symbol.asyncDispose]: async () => {
      server.close();
      server.closeAllConnections();
    },
  };
}

const STS = `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>ASIAOFTHECOPY</AccessKeyId>
<SecretAccessKey>secret</SecretAccessKey><SessionToken>session-of-the-copy</SessionToken>
<Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult>
</AssumeRoleWithWebIdentityResponse>`;

/** The first store's: each of them would be found before the copy's. */
const OF_FIRST = { AWS_SESSION_TOKEN: 'session-of-the-first', AWS_PROFILE: 'of-the-first' };

test("requests to a second store use its own credentials, whatever the first store's are", async (context) => {
  const { mock: warned } = context.mock.method(console, 'warn');
  await using folder = await scratchFolder('credentials');
  await using sts = await startServer(STS);
  await using bucket = await startServer();
  const [token, profiles] = [join(folder.path, 'token'), join(folder.path, 'profiles')];
  await writeFile(token, 'eyJhbGciOi.token');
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
    await assert.rejects(openS3Store({ config, cluster: 'prod', signal: neverAbort() }).prepare());
    const headers = bucket.seen.at(-1);
    assert.match(headers?.authorization ?? '', new RegExp(`Credential=${key}/`), what);
    assert.equal(headers?.['x-amz-security-token'], session, what);
  }
  assert.equal(warned.callCount(), 0);
});

test("the token of a second store goes to its own STS, and never to the first store's server", async () => {
  await using folder = await scratchFolder('credentials');
  await using first = await startServer(STS);
  await using second = await startServer(STS);
  const [token, profiles] = [join(folder.path, 'token'), join(folder.path, 'profiles')];
  const role = 'arn:aws:iam::123456789012:role/copy';
  await writeFile(token, 'eyJhbGciOi.token');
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
    second.seen.length = 0;
    const config = loadStoreSettings({
      ...process.env,
      BACKUP_STORE: 's3://backups',
      BACKUP_COPY_STORE: 's3://copies?forcePathStyle=true',
      ...Object.fromEntries(Object.entries(env).map(([name, value]) => [`BACKUP_COPY_${name}`, value])),
    }).copy()?.config;
    assert.ok(config?.kind === 's3');
    await assert.rejects(openS3Store({ config, cluster: 'prod', signal: neverAbort() }).list());
    assert.deepEqual(first.seen, []);
    return second.seen.map((headers) => headers['x-amz-security-token']);
  };
  const exchanged = [undefined, 'session-of-the-copy'];
  const ownRole = { AWS_ROLE_ARN: role, AWS_WEB_IDENTITY_TOKEN_FILE: token };
  assert.deepEqual(await listCopy({ ...ownRole, AWS_ENDPOINT_URL: second.url }), exchanged);
  assert.deepEqual(await listCopy({ AWS_CONFIG_FILE: profiles, AWS_PROFILE: 'own' }), exchanged);
  // A profile without credentials must not fall back to the first store's token.
  const empty = { AWS_CONFIG_FILE: profiles, AWS_PROFILE: 'empty', AWS_ENDPOINT_URL: second.url };
  assert.deepEqual(await listCopy(empty), []);
});
