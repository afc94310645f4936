import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { after, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadStoreSettings } from '../../../../src/config/settings.ts';
import { toExitCode } from '../../../../src/errors.ts';
import { openS3Store } from '../../../../src/storage/s3/store.ts';
import type { StoreErrorCode } from '../../../../src/storage/store.ts';
import { neverAbort, isStoreError } from '../../../support/stores/file-store.ts';
import { freePort } from '../../../support/util/free-port.ts';
import { ACCESS_KEY, buildAwsEnv } from '../../../support/stores/s3-server.ts';
import { scratchFolder } from '../../../support/util/scratch-folder.ts';
import { withEnv } from '../../../support/process/env.ts';

// Nothing here gets as far as S3. STS and the metadata service are raw servers: there is no real one to be had.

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

const tokenIn = ({ 'x-amz-security-token': sent }: IncomingHttpHeaders): string[] => [sent ?? []].flat();

/** What a store that is opened in this environment says first. */
async function said(env: Record<string, string>): Promise<unknown> {
  using _ = withEnv({ ...buildAwsEnv(NOBODY), ...env });
  const { store } = loadStoreSettings({
    ...process.env,
    BACKUP_STORE: 's3://backups/etcd?forcePathStyle=true',
  });
  assert.ok(store.kind === 's3');
  const error = await openS3Store({ config: store, cluster: 'prod', signal: neverAbort() })
    .prepare()
    .then(
      () => undefined,
      (reason: unknown) => reason,
    );
  assert.doesNotMatch(String(error), /s3:ListBucket|could not list/, 'nothing was asked of the bucket');
  return error;
}

async function server(
  status: number,
  body: string,
): Promise<AsyncDisposable & { url: string; asked: number }> {
  const sent = createServer((_, answer) => {
    handle.asked += 1;
    answer.writeHead(status, { 'content-type': 'text/xml' }).end(body);
  });
  sent.listen(0, '127.0.0.1');
  await once(sent, 'listening');
  const address = sent.address();
  const handle = {
    url: `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`,
    asked: 0,
    [Symbol.asyncDispose]: async () => {
      sent.close();
      sent.closeAllConnections();
    },
  };
  return handle;
}

/** Answers without an end, whatever it is asked. `left`: until nobody is there any more. */
async function startEndlessServer(
  status: number,
): Promise<AsyncDisposable & { url: string; left: () => Promise<void> }> {
  const sent = createServer((_, answer) => {
    answer.on('error', () => undefined);
    answer.writeHead(status);
    Readable.from(same(Buffer.alloc(2 ** 16, '{'))).pipe(answer);
  });
  const open = new Set<Socket>();
  sent.on('connection', (socket) => {
    open.add(socket);
    socket.on('close', () => open.delete(socket));
  });
  sent.listen(0, '127.0.0.1');
  await once(sent, 'listening');
  const address = sent.address();
  return {
    url: `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`,
    left: async () => {
      while (open.size > 0) await sleep(5);
    },
    [Symbol.asyncDispose]: async () => {
      sent.close();
      sent.closeAllConnections();
    },
  };
}

function* same(piece: Buffer): Generator<Buffer, void> {
  for (;;) yield piece;
}

const refusal = (code: string): string =>
  `<ErrorResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><Error><Type>Sender</Type><Code>${code}</Code>` +
  '<Message>as the test wants it</Message></Error><RequestId>1</RequestId></ErrorResponse>';

describe('STS', () => {
  for (const [status, name, code, words] of [
    [
      403,
      'AccessDenied',
      'access',
      /STS does not allow this token to use the role in AWS_ROLE_ARN \(AccessDenied, .*trust policy/,
    ],
    [
      400,
      'InvalidIdentityToken',
      'access',
      /does not accept the token in AWS_WEB_IDENTITY_TOKEN_FILE.*identity provider/,
    ],
    [400, 'ExpiredTokenException', 'access', /token in AWS_WEB_IDENTITY_TOKEN_FILE.* has expired.*projected/],
    [400, 'IDPCommunicationError', 'unreachable', /cannot reach the cluster's identity provider/],
    [400, 'ValidationError', 'access', /the request was refused \(ValidationError.*AWS_ROLE_ARN/],
    [503, 'ServiceUnavailable', 'unreachable', /the server failed or is overloaded/],
  ] as const satisfies (readonly [number, string, StoreErrorCode, RegExp])[]) {
    test(`the STS error ${status} ${name} is not reported as a fault of the bucket`, async () => {
      await using sts = await server(status, refusal(name));
      const error = await said({ ...WEB_IDENTITY, AWS_ENDPOINT_URL_STS: sts.url });
      isStoreError(code, /^could not get credentials for the bucket/, words)(error);
      assert.ok(sts.asked > 0);
    });
  }

  test('an endless response of STS is refused', async () => {
    for (const status of [200, 403, 500]) {
      await using sts = await startEndlessServer(status);
      const error = await said({ ...WEB_IDENTITY, AWS_ENDPOINT_URL_STS: sts.url });
      isStoreError('unreachable', /the response has more than 16\.0 MiB/)(error);
      await sts.left();
    }
  });

  test('an unreachable STS is reported', async () => {
    const error = await said({
      ...WEB_IDENTITY,
      AWS_ENDPOINT_URL_STS: `http://127.0.0.1:${await freePort()}`,
    });
    isStoreError('unreachable', /could not be reached.*ECONNREFUSED/)(error);
  });
});

describe('credentials', () => {
  test('AWS keys in variables take precedence over AWS_PROFILE, as with the aws command', async () => {
    const signedBy: string[] = [];
    const bucket = createServer(({ headers }, answer) => {
      signedBy.push(/Credential=(\w+)\//.exec(headers.authorization ?? '')?.[1] ?? '', ...tokenIn(headers));
      answer.writeHead(403).end();
    });
    await once(bucket.listen(await freePort(), '127.0.0.1'), 'listening');
    const address = bucket.address();
    const profiles = join(folder.path, 'profiles');
    await writeFile(profiles, '[other]\naws_access_key_id = AKIAOFTHEPROFILE\naws_secret_access_key = x\n');
    const env = {
      AWS_SHARED_CREDENTIALS_FILE: profiles,
      AWS_PROFILE: 'other',
      AWS_SESSION_TOKEN: 'a-token',
    };
    const url = `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`;
    using _ = withEnv({ ...buildAwsEnv(url), ...env });
    const given = { ...process.env, BACKUP_STORE: 's3://backups/etcd?forcePathStyle=true' };
    const { store } = loadStoreSettings(given);
    assert.ok(store.kind === 's3');
    await assert.rejects(openS3Store({ config: store, cluster: 'prod', signal: neverAbort() }).prepare());
    bucket.close();
    assert.deepEqual(new Set(signedBy), new Set([ACCESS_KEY, 'a-token']));
  });

  test('missing AWS credentials are a configuration error if no server can provide any', async () => {
    const error = await said(NO_KEYS);
    assert.equal(toExitCode(error), 2);
    assert.match(
      String(error),
      /no credentials were found for the bucket: no variable for them is set.*AWS_ACCESS_KEY_ID/,
    );
  });

  test('an AWS profile without credentials is a configuration error that names the variable', async () => {
    const config = join(folder.path, 'config');
    await writeFile(config, '[profile empty]\nregion = eu-central-1\n');
    const error = await said({ ...NO_KEYS, AWS_CONFIG_FILE: config, AWS_PROFILE: 'empty' });
    assert.equal(toExitCode(error), 2);
    assert.match(String(error), /no credentials were found for the bucket, although AWS_PROFILE is set/);
  });

  test('a metadata service without AWS credentials is not a configuration error', async () => {
    await using metadata = await server(404, 'no role');
    const error = await said({
      ...NO_KEYS,
      AWS_EC2_METADATA_DISABLED: 'false',
      AWS_EC2_METADATA_SERVICE_ENDPOINT: metadata.url,
    });
    isStoreError(
      'access',
      /no credentials were found.*metadata service of this machine returned none.*AWS_ACCESS_KEY_ID/,
    )(error);
    assert.ok(metadata.asked > 0);
  });

  test('an endless response of a credentials agent or of the metadata service is refused', async () => {
    await using endless = await startEndlessServer(200);
    const agent = { ...NO_KEYS, AWS_CONTAINER_CREDENTIALS_FULL_URI: `${endless.url}/role` };
    isStoreError('unreachable', /more than 16\.0 MiB/)(await said(agent));
    const metadata = {
      ...NO_KEYS,
      AWS_EC2_METADATA_DISABLED: 'false',
      AWS_EC2_METADATA_SERVICE_ENDPOINT: endless.url,
    };
    isStoreError('access', /metadata service of this machine returned none/)(await said(metadata));
    await endless.left();
  });

  test('a credentials agent without AWS credentials is named, and is not a configuration error', async () => {
    await using agent = await server(403, 'no');
    const error = await said({ ...NO_KEYS, AWS_CONTAINER_CREDENTIALS_FULL_URI: agent.url });
    isStoreError(
      'access',
      /no credentials were found.*although AWS_CONTAINER_CREDENTIALS_FULL_URI is set/,
    )(error);
    assert.ok(agent.asked > 0);
  });

  test('a malformed address in the AWS configuration is a configuration error', async () => {
    const config = join(folder.path, 'malformed'); // the SDK reads a file of the same name only once
    await writeFile(config, '[default]\nendpoint_url = minio.local:9000\n');
    using _ = withEnv({ ...buildAwsEnv(NOBODY), AWS_CONFIG_FILE: config, AWS_ENDPOINT_URL_S3: undefined });
    const { store } = loadStoreSettings({
      ...process.env,
      BACKUP_STORE: 's3://backups/etcd?forcePathStyle=true',
    });
    assert.ok(store.kind === 's3');
    await assert.rejects(
      openS3Store({ config: store, cluster: 'prod', signal: neverAbort() }).prepare(),
      (error: unknown) => {
        assert.equal(toExitCode(error), 2, String(error));
        assert.match(String(error), /endpoint is not a URL.*endpoint_url/);
        return true;
      },
    );
  });
});
