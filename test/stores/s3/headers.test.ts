import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { beforeEach, test } from 'node:test';
import { collect, isStoreError, NAME } from '../../support/stores/file-store.ts';
import { MIB } from '../../support/util/units.ts';
import { share } from '../fixtures.ts';
import { KEY, startS3Fixture, upload } from './setup.ts';

const server = share(await startS3Fixture());
const { proxy, store } = server;
beforeEach(() => server.clear().then(() => proxy.reset()));

const LOCK_DATE = 'x-amz-object-lock-retain-until-date';
const USED = new Set([LOCK_DATE, 'x-amz-checksum-crc32', 'x-amz-version-id', 'x-amz-archive-status']);
/** From the SDK itself, so that a new header in a later version is tested too. */
const KNOWN =
  readFileSync(new URL(import.meta.resolve('@aws-sdk/client-s3')), 'utf8').match(
    /(?<=")x-amz-[a-z\d-]+(?=")/g,
  ) ?? [];

for (const value of ['2027-01-07T00:00:00Z', 'soon', ''])
  test(`no unused header fails a request with the value "${value}"`, async () => {
    const names = ['expires', 'last-modified', ...KNOWN].filter((name) => !USED.has(name));
    assert.ok(names.includes('x-amz-abort-date'));
    proxy.fail(() => ({ kind: 'change', headers: Object.fromEntries(names.map((name) => [name, value])) }));
    await store.prepare();
    const pending = await upload(store, NAME, Buffer.alloc(6 * MIB));
    assert.equal((await collect(pending.read())).length, 6 * MIB);
    await pending.publish();
    await store.requireUnlocked?.(NAME);
    await store.remove(NAME);
    assert.deepEqual(await server.keys(), []);
  });

test('an object with a malformed lock can be read, and does not count as unlocked', async () => {
  await server.put(KEY, 'bytes');
  proxy.fail(() => ({ kind: 'change', headers: { [LOCK_DATE]: 'soon' } }));
  assert.equal(String(await collect(store.read(NAME))), 'bytes');
  await assert.rejects(async () => store.requireUnlocked?.(NAME), isStoreError('not-a-store', 'soon'));
});

test('a malformed date in a listing is a store error', async () => {
  await server.put(KEY, 'bytes');
  proxy.fail(() => ({
    kind: 'change',
    body: (text) => text.replace(/<LastModified>[^<]*/, '<LastModified>soon'),
  }));
  await assert.rejects(store.list(), isStoreError('not-a-store', 'soon'));
});
