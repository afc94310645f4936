import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, before, beforeEach, describe, test } from 'node:test';
import { collect } from '../../support/stores/file-store.ts';
import type { FaultRule } from '../../support/proxies/s3-proxy.ts';
import { type S3Fixture, startS3Fixture } from './setup.ts';
import { withEnv } from '../../support/process/env.ts';
import { MIB } from '../../support/util/units.ts';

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

describe('a bucket with object lock takes a backup', () => {
  let place: S3Fixture;

  before(async () => {
    place = await startS3Fixture({ versioning: true });
  });
  beforeEach(() => place.proxy.reset());
  after(() => place[Symbol.asyncDispose]());

  for (const calculation of ['WHEN_SUPPORTED', 'WHEN_REQUIRED']) {
    for (const [whose, query] of [
      ['of the bucket', ''],
      ['of BACKUP_STORE', '&objectLockMode=GOVERNANCE&objectLockDays=1'],
    ] as const) {
      test(`a bucket with object lock accepts a backup with AWS_REQUEST_CHECKSUM_CALCULATION=${calculation} and the lock ${whose}`, async () => {
        using _ = withEnv({ AWS_REQUEST_CHECKSUM_CALCULATION: calculation });
        const store = place.open({ query });
        place.proxy.fail(insistOnChecksum);
        await store.prepare();
        for (const bytes of [10, 6 * MIB]) {
          const content = randomBytes(bytes);
          const pending = await store.create(`${calculation}-${query.length}-${bytes}`);
          await pending.write(content);
          await pending.flush();
          assert.ok((await collect(pending.read())).equals(content));
        }
      });
    }
  }

  test('WHEN_REQUIRED sends no checksum of the SDK, which some servers do not know', async () => {
    using _ = withEnv({ AWS_REQUEST_CHECKSUM_CALCULATION: 'WHEN_REQUIRED' });
    const pending = await place.open().create('plain');
    await pending.write(Buffer.alloc(6 * MIB));
    await pending.flush();
    for (const { headers } of place.proxy.requests)
      assert.deepEqual(
        Object.keys(headers).filter((name) => /checksum|trailer/.test(name)),
        [],
      );
  });
});
