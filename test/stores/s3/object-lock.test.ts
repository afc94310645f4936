import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { beforeEach, test } from 'node:test';
import {
  GetObjectRetentionCommand,
  GetObjectTaggingCommand,
  PutObjectLegalHoldCommand,
} from '@aws-sdk/client-s3';
import { readListing } from '../../../src/backup/catalog.ts';
import { removeBackups } from '../../../src/backup/prune.ts';
import { withEnv } from '../../support/process/env.ts';
import type { FaultRule } from '../../support/proxies/s3-proxy.ts';
import { collect, isStoreError, NAME } from '../../support/stores/file-store.ts';
import { BUCKET } from '../../support/stores/s3-server.ts';
import { DAY_MS, MIB } from '../../support/util/units.ts';
import { assertRetained } from '../errors.ts';
import { injectAt, refuse, S3_DENIED } from '../faults.ts';
import { share } from '../fixtures.ts';
import { KEY, startS3Fixture, upload } from './setup.ts';

/** S3 refuses it for every bucket with object lock. The servers that tests can run do not insist on it. */
const insistOnChecksum: FaultRule = ({ operation, headers }) => {
  const isUpload = operation === 'PutObject' || operation === 'UploadPart';
  const hasChecksum = Object.keys(headers).some(
    (name) => name === 'content-md5' || /^x-amz-checksum-(crc|sha)/.test(name),
  );
  if (!isUpload || hasChecksum) return undefined;
  const message =
    'Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters';
  return { kind: 'answer', status: 400, code: 'InvalidRequest', message };
};

const server = share(await startS3Fixture({ objectLock: true }));
const { proxy, store } = server;
beforeEach(() => proxy.reset());

for (const calculation of ['WHEN_SUPPORTED', 'WHEN_REQUIRED']) {
  for (const [whose, query] of [
    ['of the bucket', ''],
    ['of BACKUP_STORE', '&objectLockMode=GOVERNANCE&objectLockDays=1'],
  ] as const) {
    test(`a bucket with object lock accepts a backup with AWS_REQUEST_CHECKSUM_CALCULATION=${calculation} and the lock ${whose}`, async () => {
      using _ = withEnv({ AWS_REQUEST_CHECKSUM_CALCULATION: calculation });
      const locking = server.open({ query });
      proxy.fail(insistOnChecksum);
      await locking.prepare();
      for (const bytes of [10, 6 * MIB]) {
        const content = randomBytes(bytes);
        const pending = await upload(locking, `${calculation}-${query.length}-${bytes}`, content);
        assert.ok((await collect(pending.read())).equals(content));
      }
    });
  }
}

test('WHEN_REQUIRED sends no checksum of the SDK, which some servers do not know', async () => {
  using _ = withEnv({ AWS_REQUEST_CHECKSUM_CALCULATION: 'WHEN_REQUIRED' });
  await upload(server.open(), 'plain', Buffer.alloc(6 * MIB));
  const headers = proxy.requests.flatMap((request) => Object.keys(request.headers));
  assert.doesNotMatch(headers.join(), /checksum|trailer/);
});

test('the tags and the object lock of an S3 store apply to single-request and multipart uploads', async () => {
  await using versioned = await startS3Fixture({ versioning: true });
  const query = '&tag.team=infra&tag.a%20b=c%2Bd&objectLockMode=GOVERNANCE&objectLockDays=3';
  for (const bytes of [1, 6 * MIB]) {
    await upload(versioned.open({ query }), `${bytes}`, Buffer.alloc(bytes));
    const object = { Bucket: BUCKET, Key: `etcd/prod/${bytes}` };
    const { TagSet = [] } = await versioned.client.send(new GetObjectTaggingCommand(object));
    assert.deepEqual(TagSet.map(({ Key, Value }) => `${Key}=${Value}`).toSorted(), ['a b=c+d', 'team=infra']);
    const { Retention } = await versioned.client.send(new GetObjectRetentionCommand(object));
    assert.equal(Retention?.Mode, 'GOVERNANCE');
    const days = (Number(Retention.RetainUntilDate) - Date.now()) / DAY_MS;
    assert.ok(days > 2.9 && days <= 3, `${days} days`);
  }
});

for (const mode of ['GOVERNANCE', 'COMPLIANCE']) {
  test(`a bucket with object lock in mode ${mode} retains an object`, async (t) => {
    const until = '2131-05-01T00:00:00Z';
    await server.open({ query: `&objectLockMode=${mode}&objectLockUntil=${until}` }).writeText(mode, 'text');
    await assertRetained(t, store.remove(mode), until);
    assert.equal(await store.readText(mode), 'text');
  });
}

test('a bucket retains an object with a legal hold, without an end date', async (t) => {
  await store.writeText('held', 'text');
  const hold = { Bucket: BUCKET, Key: 'etcd/prod/held', LegalHold: { Status: 'ON' } } as const;
  await server.client.send(new PutObjectLegalHoldCommand(hold));
  await assertRetained(t, store.remove('held'));
});

test('a bucket with versions keeps a locked backup visible, but its hold file can be removed', async () => {
  await using versioned = await startS3Fixture({ versioning: true });
  const locking = versioned.open({ query: '&objectLockMode=COMPLIANCE&objectLockDays=1' });
  for (const suffix of ['', '.json', '.held.json']) await locking.writeText(`${NAME}${suffix}`, 'text');
  const prune = async () =>
    (await removeBackups(locking, await readListing(locking))).failures.map(({ error }) => error.errorCode);
  assert.deepEqual(await prune(), ['backup-protected']);
  versioned.proxy.fail(injectAt('HeadObject', refuse(503, 'SlowDown')));
  assert.deepEqual(await prune(), ['store-unreachable']);
  await locking.remove(`${NAME}.held.json`);
  assert.deepEqual(await versioned.keys(), [KEY, `${KEY}.json`]);

  versioned.proxy.fail(injectAt('HeadObject', S3_DENIED));
  assert.deepEqual([await prune(), await versioned.keys()], [[], []]);
});

test('a refused S3 removal without a visible lock keeps its original error', async () => {
  await store.writeText('unlocked', 'text');
  for (const operations of ['DeleteObject', /./]) {
    proxy.fail(injectAt(operations, S3_DENIED));
    await assert.rejects(
      store.remove('unlocked'),
      isStoreError('access', 's3:DeleteObject', 's3:GetObjectRetention'),
    );
  }
  proxy.fail(injectAt('DeleteObject', refuse(400, 'InvalidRequest')));
  await assert.rejects(store.remove('unlocked'), isStoreError('other', 'InvalidRequest'));
});
