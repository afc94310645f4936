import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { after, before, beforeEach, describe, test } from 'node:test';
import { parseS3Store } from '../../../src/config/stores/s3-store.ts';
import { toExitCode } from '../../../src/errors.ts';
import { openS3Store } from '../../../src/storage/s3/store.ts';
import type { StoreErrorCode } from '../../../src/storage/store.ts';
import { NAME, neverAbort, isStoreError } from '../../support/stores/file-store.ts';
import { freePort } from '../../support/util/free-port.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { ACCESS_KEY, buildAwsEnv, SECRET_KEY, startS3 } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { type S3Fixture, startS3Fixture } from './setup.ts';
import { withEnv } from '../../support/process/env.ts';

const open = (url = 's3://backups/etcd?forcePathStyle=true') =>
  openS3Store({ config: parseS3Store(url), cluster: 'prod', signal: neverAbort() });

/** Checks the code and the words, and that nothing of the credentials is among them. */
const says = (code: StoreErrorCode, ...words: RegExp[]) => {
  const fits = isStoreError(code, ...words);
  return (error: unknown): true => {
    for (const secret of [ACCESS_KEY, SECRET_KEY]) assert.ok(!String(error).includes(secret), String(error));
    return fits(error);
  };
};

describe('a server that refuses', () => {
  let place: S3Fixture;

  before(async () => {
    place = await startS3Fixture();
  });
  beforeEach(() => place.proxy.reset());
  after(() => place[Symbol.asyncDispose]());

  test('a missing S3 bucket is reported', async () => {
    await assert.rejects(
      open('s3://elsewhere?forcePathStyle=true').prepare(),
      says(
        'no-store',
        /could not list s3:\/\/elsewhere\/prod\/: the bucket does not exist/,
        /Create it, or correct/,
      ),
    );
  });

  test('a wrong S3 secret key or access key is reported', async () => {
    using _ = withEnv({ AWS_SECRET_ACCESS_KEY: 'wrong' });
    await assert.rejects(
      open().prepare(),
      says('access', /the secret key does not belong/, /AWS_SECRET_ACCESS_KEY/),
    );
    using __ = withEnv({ AWS_ACCESS_KEY_ID: 'AKIAWRONGWRONGWRONG1' });
    await assert.rejects(open().prepare(), says('access', /does not recognize the access key/));
  });

  for (const [operation, needs] of [
    ['ListObjectsV2', /Allow s3:ListBucket on arn:aws:s3:::backups for/],
    ['CreateMultipartUpload', /Allow s3:PutObject on arn:aws:s3:::backups\/etcd\/prod\/\* for/],
    ['AbortMultipartUpload', /Allow s3:AbortMultipartUpload on arn:aws:s3:::backups\/etcd\/prod\/\* for/],
  ] as const) {
    test(`a denied ${operation} names the permission to grant`, async () => {
      place.proxy.fail((request) =>
        request.operation === operation
          ? { kind: 'answer', status: 403, code: 'AccessDenied', message: `${ACCESS_KEY} may not` }
          : undefined,
      );
      await assert.rejects(
        open().prepare(),
        says('access', /access denied \(AccessDenied, \*\*\* may not\)/, needs),
      );
    });
  }

  test('a failed abort of the S3 probe does not prevent a backup, unless access is denied', async () => {
    place.proxy.fail(({ operation }) =>
      operation === 'AbortMultipartUpload'
        ? { kind: 'answer', status: 409, code: 'OperationAborted' }
        : undefined,
    );
    await open().prepare();
    place.proxy.reset();
    assert.ok((await open().removeLeftovers(-60_000, () => false)).includes('.etcd-upkeep-probe'));
  });

  test('a refusal is reported for each S3 request on a file', async () => {
    for (const [operation, needs] of [
      ['HeadObject', /s3:GetObject/],
      ['PutObject', /s3:PutObject/],
      ['GetObject', /s3:GetObject/],
    ] as const) {
      place.proxy.fail((request) =>
        request.operation === operation ? { kind: 'answer', status: 403, code: 'AccessDenied' } : undefined,
      );
      await assert.rejects(open().writeText('text', 'x'), says('access', /access denied/, needs));
      place.proxy.reset();
      await open().remove('text');
    }
    place.proxy.fail(() => ({ kind: 'answer', status: 403, code: 'AccessDenied' }));
    await assert.rejects(open().remove('x'), says('access', /access denied/, /s3:DeleteObject/));
    await assert.rejects(
      open().removeLeftovers(0, () => true),
      says('access', /access denied/, /s3:ListBucketMultipartUploads/),
    );
  });

  for (const [status, name, code, words] of [
    [403, 'RequestTimeTooSkewed', 'other', /the clocks of this node and of the server.*NTP/],
    [400, 'ExpiredToken', 'access', /session token has expired/],
    [301, 'PermanentRedirect', 'other', /in another region.*AWS_REGION=eu-central-1/],
    [400, 'AuthorizationHeaderMalformed', 'other', /in another region.*AWS_REGION=eu-central-1/],
    [507, 'XMinioStorageFull', 'no-space', /no space left/],
    [400, 'KMS.DisabledException', 'other', /KMS key cannot be used/],
    [404, 'ObjectLockConfigurationNotFoundError', 'other', /bucket has no object lock/],
    [503, 'SlowDown', 'unreachable', /the server failed or is overloaded.*tried 9 times/],
    [500, 'InternalError', 'unreachable', /the server failed or is overloaded.*tried 9 times/],
    [400, 'SomethingNew', 'other', /SomethingNew, as the test wants it.*Look up this error/],
  ] as const) {
    test(`the S3 error ${status} ${name} is explained`, async () => {
      const headers = { 'x-amz-bucket-region': 'eu-central-1' };
      place.proxy.fail(() => ({ kind: 'answer', status, code: name, headers }));
      await assert.rejects(open().prepare(), says(code, words));
    });
  }

  test('a transient S3 error is retried', async () => {
    place.proxy.fail(({ count }) =>
      count < 3 ? { kind: 'answer', status: 500, code: 'InternalError' } : undefined,
    );
    await open().prepare();
    place.proxy.fail(({ count }) => (count < 6 ? { kind: 'reset' } : undefined));
    await open().prepare();
  });
});

describe('an endpoint', () => {
  test('an S3 endpoint that refuses the connection is reported', async () => {
    using _ = withEnv(buildAwsEnv(`http://127.0.0.1:${await freePort()}`));
    await assert.rejects(
      open().prepare(),
      says('unreachable', /could not be reached.*ECONNREFUSED.*AWS_ENDPOINT_URL_S3/),
    );
  });

  test('an S3 endpoint with an unknown host name is reported', async () => {
    using _ = withEnv(buildAwsEnv('http://no-such-host.invalid'));
    await assert.rejects(
      open('s3://backups/etcd').prepare(),
      says('unreachable', /host name cannot be resolved|DNS did not return/, /DNS/),
    );
  });

  test('an endpoint that is not an S3 server is reported', async () => {
    const server = createServer((_, answer) => answer.end('<html><p>Welcome & hello</html>'));
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const address = server.address();
    const port = typeof address === 'object' ? address?.port : 0;
    using _ = withEnv(buildAwsEnv(`http://127.0.0.1:${port}`));
    await assert.rejects(open().prepare(), says('not-a-store', /could not list.*does not speak S3/));
    server.close();
    server.closeAllConnections();
  });

  test('missing AWS credentials or a missing region are reported', async () => {
    using _ = withEnv(
      buildAwsEnv('http://127.0.0.1:1', { AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' }),
    );
    await assert.rejects(open().prepare(), says('access', /no credentials were found/, /AWS_ACCESS_KEY_ID/));
    for (const AWS_REGION of ['', undefined]) {
      using __ = withEnv({ ...buildAwsEnv('http://127.0.0.1:1'), AWS_REGION });
      await assert.rejects(open().prepare(), (error: unknown) => {
        assert.equal(toExitCode(error), 2);
        assert.match(String(error), /no region is set.*AWS_REGION/);
        return true;
      });
    }
  });

  test('an S3 endpoint with TLS is trusted only with its CA and its name', async () => {
    await using folder = await scratchFolder('pki');
    const authority = await createAuthority(folder.path);
    await using server = await startS3({ tls: await authority.server({ name: 's3' }) });
    using _ = withEnv(server.env());
    await assert.rejects(
      open().prepare(),
      says('unreachable', /certificate is not trusted.*NODE_EXTRA_CA_CERTS/),
    );
    using __ = withEnv(buildAwsEnv(server.url.replace('https', 'http')));
    await assert.rejects(open().prepare(), says('unreachable', /could not list/));
    using ___ = withEnv(buildAwsEnv((await httpServer()).replace('http', 'https')));
    await assert.rejects(open().prepare(), says('unreachable', /the server does not speak TLS/));
  });
});

describe('the settings of a store', () => {
  test('the settings of an S3 store apply to single-request and multipart uploads', async () => {
    await using place = await startS3Fixture();
    const store = place.open({ query: '&tag.team=infra&tag.a%20b=c%2Bd' });
    for (const bytes of [1, 6 * 2 ** 20]) {
      const pending = await store.create(`${NAME}.${bytes}`);
      await pending.write(Buffer.alloc(bytes));
      await pending.flush();
    }
    const { GetObjectTaggingCommand } = await import('@aws-sdk/client-s3');
    for (const { name } of await store.list()) {
      const { TagSet } = await place.server.client.send(
        new GetObjectTaggingCommand({ Bucket: place.server.bucket, Key: `etcd/prod/${name}` }),
      );
      const tags = Object.fromEntries((TagSet ?? []).map(({ Key, Value }) => [Key, Value]));
      assert.deepEqual(tags, { team: 'infra', 'a b': 'c+d' });
    }
  });

  test('the object lock of an S3 store applies to multipart uploads, too', async () => {
    await using place = await startS3Fixture({ versioning: true });
    const store = place.open({ query: '&objectLockMode=GOVERNANCE&objectLockDays=3' });
    await store.prepare();
    const { GetObjectRetentionCommand } = await import('@aws-sdk/client-s3');
    for (const bytes of [1, 6 * 2 ** 20]) {
      const pending = await store.create(`${NAME}.${bytes}`);
      await pending.write(Buffer.alloc(bytes));
      await pending.flush();
      const { Retention } = await place.server.client.send(
        new GetObjectRetentionCommand({ Bucket: place.server.bucket, Key: `etcd/prod/${NAME}.${bytes}` }),
      );
      assert.equal(Retention?.Mode, 'GOVERNANCE');
      const days = ((Retention.RetainUntilDate?.getTime() ?? 0) - Date.now()) / 86_400_000;
      assert.ok(days > 2.9 && days <= 3, `${days} days`);
    }
  });
});

async function httpServer(): Promise<string> {
  const server = createServer((_, answer) => answer.end('plain'));
  server.listen(0, '127.0.0.1').unref();
  await once(server, 'listening');
  const address = server.address();
  return `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`;
}
