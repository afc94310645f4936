import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { RetainedError, type Store } from '../../../src/storage/store.ts';
import { collect, isBackupFailure, NAME, isStoreError } from '../../support/stores/file-store.ts';
import type { Fault } from '../../support/proxies/fault-proxy.ts';
import { type GcsServer, startGcs } from '../../support/stores/gcs-server.ts';
import { openGcs } from './setup.ts';

const refusal = (status: number, code: string, message?: string): Fault => ({
  kind: 'answer',
  status,
  code,
  ...(message !== undefined && { message }),
});

const withFields =
  (fields: object) =>
  (text: string): string =>
    JSON.stringify({ ...JSON.parse(text), ...fields });

const withOtherChecksum = (text: string): string => text.replace(/"crc32c":"[^"]+"/, '"crc32c":"AAAAAA=="');

describe('what Google Cloud Storage refuses', () => {
  let server: GcsServer;
  let store: Store;

  before(async () => {
    server = await startGcs();
    store = openGcs(server.proxy.url);
  });
  beforeEach(async () => {
    server.proxy.reset();
    await server.clear();
  });
  after(() => server[Symbol.asyncDispose]());

  test('a missing bucket in Google Cloud Storage is reported', async () => {
    await assert.rejects(openGcs(server.proxy.url, { bucket: 'other' }).prepare(), isStoreError('no-store'));
    server.proxy.fail(() => refusal(404, 'notFound', 'The specified bucket does not exist.'));
    await assert.rejects(store.prepare(), isStoreError('no-store', /the bucket does not exist/));
  });

  for (const [fields, why, until] of [
    [
      { retentionExpirationTime: '2031-05-01T00:00:00Z' },
      /until 2031-05-01 00:00:00/,
      '2031-05-01T00:00:00Z',
    ],
    [{ temporaryHold: true }, /it has a hold/, undefined],
  ] as const) {
    test(`Google Cloud Storage refuses to remove a retained object: ${JSON.stringify(fields)}`, async () => {
      await store.writeText(NAME, 'text');
      server.proxy.fail(({ operation }) => {
        if (operation === 'remove') return refusal(403, 'retentionPolicyNotMet');
        return operation === 'look' ? { kind: 'change', body: withFields(fields) } : undefined;
      });
      await assert.rejects(store.remove(NAME), (error) => {
        assert.ok(error instanceof RetainedError);
        assert.deepEqual(error.until, until && new Date(until));
        return isBackupFailure(why)(error);
      });
    });
  }

  test("a web server's 404 does not count as a missing Google object", async () => {
    server.proxy.fail(() => ({ kind: 'page', status: 404 }));
    await assert.rejects(store.readText(NAME), isStoreError('not-a-store'));
    await assert.rejects(store.remove(NAME), isStoreError('not-a-store'));
  });

  test('a web page or a redirect in place of a Google object is refused', async () => {
    for (const status of [200, 302]) {
      server.proxy.fail(() => ({ kind: 'page', status }));
      await assert.rejects(collect(store.read(NAME)), isStoreError('not-a-store'));
    }
  });

  test('a failed cancel of the probe in Google Cloud Storage does not prevent a backup', async () => {
    server.proxy.fail(({ operation }) => (operation === 'end' ? refusal(400, 'invalid') : undefined));
    await store.prepare();
    assert.equal(server.proxy.requests.at(-1)?.operation, 'end');
  });

  test('a Google object that changes while it is read is refused', async () => {
    await server.put(`etcd/prod/${NAME}`, 'x'.repeat(3_000_000));
    server.proxy.fail(({ operation, count }) => {
      if (operation !== 'read') return undefined;
      return count === 0 ? { kind: 'cut', at: 2_000_000 } : refusal(412, 'conditionNotMet');
    });
    await assert.rejects(collect(store.read(NAME)), isStoreError('changed'));
  });

  test('Google Cloud Storage content that differs from what was sent is refused', async () => {
    server.proxy.fail(({ operation }) => {
      return operation === 'put' ? { kind: 'change', body: withOtherChecksum } : undefined;
    });
    await assert.rejects(store.writeText(NAME, 'text'), isStoreError('damaged', /stored different data/));
    assert.deepEqual(await server.names(), []);
  });
});
