import assert from 'node:assert/strict';
import { beforeEach, test } from 'node:test';
import { collect, isStoreError, NAME } from '../../support/stores/file-store.ts';
import { startGcs } from '../../support/stores/gcs-server.ts';
import { assertExplained, assertRetained } from '../errors.ts';
import { injectAt, refuse } from '../faults.ts';
import { share } from '../fixtures.ts';
import { openGcs } from './setup.ts';

const withFields =
  (fields: object) =>
  (text: string): string =>
    JSON.stringify({ ...JSON.parse(text), ...fields });

const withOtherChecksum = (text: string): string => text.replace(/"crc32c":"[^"]+"/, '"crc32c":"AAAAAA=="');

const server = share(await startGcs());
const store = openGcs(server.proxy.url);
beforeEach(() => server.clear().then(() => server.proxy.reset()));

test('a missing bucket in Google Cloud Storage is reported', async (t) => {
  await assert.rejects(openGcs(server.proxy.url, { bucket: 'other' }).prepare(), isStoreError('no-store'));
  server.proxy.fail(() => refuse(404, 'notFound', 'The specified bucket does not exist.'));
  await assertExplained(t, store.prepare(), 'no-store');
});

for (const [fields, until] of [
  [{ retentionExpirationTime: '2131-05-01T00:00:00Z' }, '2131-05-01T00:00:00Z'],
  [{ temporaryHold: true }, undefined],
] as const) {
  test(`Google Cloud Storage refuses to remove a retained object: ${JSON.stringify(fields)}`, async (t) => {
    await store.writeText(NAME, 'text');
    server.proxy.fail(({ operation }) => {
      if (operation === 'remove') return refuse(403, 'retentionPolicyNotMet');
      return operation === 'look' ? { kind: 'change', body: withFields(fields) } : undefined;
    });
    await assertRetained(t, store.remove(NAME), until);
  });
}

test("a web server's 404 does not count as a missing Google object", async () => {
  server.proxy.fail(() => ({ kind: 'page', status: 404 }));
  await assert.rejects(store.readText(NAME), isStoreError('not-a-store'));
  await assert.rejects(store.remove(NAME), isStoreError('not-a-store'));
});

test('a web page or a redirect instead of a Google object is refused', async () => {
  for (const status of [200, 302]) {
    server.proxy.fail(() => ({ kind: 'page', status }));
    await assert.rejects(collect(store.read(NAME)), isStoreError('not-a-store'));
  }
});

test('a failed cancel of the probe in Google Cloud Storage does not prevent a backup', async () => {
  server.proxy.fail(injectAt('end', refuse(400, 'invalid')));
  await store.prepare();
  assert.equal(server.proxy.requests.at(-1)?.operation, 'end');
});

test('a Google object that changes while it is read is refused', async () => {
  await server.put(`etcd/prod/${NAME}`, 'x'.repeat(3_000_000));
  server.proxy.fail(({ operation, count }) => {
    if (operation !== 'read') return undefined;
    return count === 0 ? { kind: 'cut', at: 2_000_000 } : refuse(412, 'conditionNotMet');
  });
  await assert.rejects(collect(store.read(NAME)), isStoreError('changed'));
});

test('Google Cloud Storage content that differs from what was sent is refused', async (t) => {
  server.proxy.fail(injectAt('put', { kind: 'change', body: withOtherChecksum }));
  await assertExplained(t, store.writeText(NAME, 'text'), 'damaged');
  assert.deepEqual(await server.names(), []);
});
