import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { PutObjectLegalHoldCommand } from '@aws-sdk/client-s3';
import { RetainedError } from '../../../src/storage/store.ts';
import { isStoreError } from '../../support/stores/file-store.ts';
import { type S3Fixture, startS3Fixture } from './setup.ts';

describe('a bucket that locks objects', () => {
  let place: S3Fixture;
  before(async () => {
    place = await startS3Fixture({ objectLock: true });
  });
  beforeEach(() => place.proxy.reset());
  after(() => place[Symbol.asyncDispose]());

  for (const mode of ['GOVERNANCE', 'COMPLIANCE']) {
    test(`a bucket with object lock in mode ${mode} retains an object, and the error asks for no permission`, async () => {
      const store = place.open({ query: `&objectLockMode=${mode}&objectLockUntil=2031-05-01T00:00:00Z` });
      await store.writeText(mode, 'text');
      await assert.rejects(store.remove(mode), (error: unknown) => {
        assert.ok(error instanceof RetainedError);
        assert.deepEqual(error.until, new Date('2031-05-01T00:00:00Z'));
        assert.doesNotMatch(error.message, /s3:DeleteObject|access denied/);
        const words = new RegExp(
          `prod/${mode} is kept by the bucket until 2031-05-01 00:00:00 \\(object lock, ${mode}\\)`,
        );
        return isStoreError('retained', words)(error);
      });
      assert.equal(await store.readText(mode), 'text');
    });
  }

  test('a bucket retains an object with a legal hold, without an end date', async () => {
    await place.store.writeText('held', 'text');
    const { client, bucket: Bucket } = place.server;
    await client.send(
      new PutObjectLegalHoldCommand({ Bucket, Key: 'etcd/prod/held', LegalHold: { Status: 'ON' } }),
    );
    await assert.rejects(
      place.store.remove('held'),
      isStoreError('retained', /legal hold.*the hold is released/),
    );
  });

  test('a refused S3 removal without a visible lock keeps its original error', async () => {
    await place.store.writeText('plain', 'text');
    place.proxy.fail(({ operation }) =>
      operation === 'DeleteObject' ? { kind: 'answer', status: 403, code: 'AccessDenied' } : undefined,
    );
    await assert.rejects(
      place.store.remove('plain'),
      isStoreError('access', /Allow s3:DeleteObject.*object lock.*s3:GetObjectRetention/),
    );
    place.proxy.fail(() => ({ kind: 'answer', status: 403, code: 'AccessDenied' }));
    await assert.rejects(
      place.store.remove('plain'),
      isStoreError('access', /Allow s3:DeleteObject.*object lock.*s3:GetObjectRetention/),
    );
    place.proxy.fail(({ operation }) =>
      operation === 'DeleteObject' ? { kind: 'answer', status: 400, code: 'InvalidRequest' } : undefined,
    );
    await assert.rejects(place.store.remove('plain'), isStoreError('other', /InvalidRequest/));
  });
});
