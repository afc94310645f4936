import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { beforeEach, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { HeadObjectCommand } from '@aws-sdk/client-s3';
import { collect, isStoreError, NAME } from '../../support/stores/file-store.ts';
import { BUCKET } from '../../support/stores/s3-server.ts';
import { MIB } from '../../support/util/units.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { HANG, injectAt, refuse } from '../faults.ts';
import { share } from '../fixtures.ts';
import { KEY, listOperations, startS3Fixture, upload } from './setup.ts';

const server = share(await startS3Fixture());
const { proxy, store } = server;
beforeEach(() => server.clear().then(() => proxy.reset()));

async function assertEmpty(): Promise<void> {
  assert.deepEqual(await server.keys(), []);
  assert.deepEqual(await server.uploads(), []);
}

for (const [what, bytes, parts] of [
  ['nothing at all', 0, 0],
  ['a few bytes', 11, 0],
  ['just one part', 5 * MIB, 0],
  ['one byte more than a part', 5 * MIB + 1, 2],
  ['two complete parts', 10 * MIB, 2],
  ['more parts than buffers', 26 * MIB, 6],
] as const) {
  test(`an S3 upload takes ${what}`, async () => {
    const content = randomBytes(bytes);
    const pending = await upload(store, NAME, content);
    assert.equal(listOperations(server).filter((name) => name === 'UploadPart').length, parts);
    assert.equal(listOperations(server).includes('PutObject'), parts === 0);
    assert.ok((await collect(pending.read())).equals(content));
    const head = new HeadObjectCommand({ Bucket: BUCKET, Key: KEY, ChecksumMode: 'ENABLED' });
    assert.ok(bytes === 0 || (await server.client.send(head)).ChecksumCRC32, 'it has a checksum');
    await pending.discard();
    await assertEmpty();
  });
}

test('an S3 upload has equal parts, as large as the expected size needs', async () => {
  const content = randomBytes(15 * MIB);
  const pending = await store.create(NAME, 60 * 2 ** 30);
  await pending.write(content);
  // A broken connection: the part is sent again as a whole.
  proxy.fail(injectAt('UploadPart', { kind: 'reset' }, 1, 2));
  await pending.flush();
  const sizes = new Map(proxy.requests.map(({ part, headers }) => [part, headers['content-length']]));
  sizes.delete(undefined);
  assert.deepEqual(
    [...sizes].toSorted(([a = 0], [b = 0]) => a - b).map(([, size]) => Number(size)),
    [7 * MIB, 7 * MIB, MIB],
  );
  assert.ok((await collect(pending.read())).equals(content));
  assert.deepEqual(await server.uploads(), []);
});

test('an S3 upload that S3 would end after hours is refused before it begins', async () => {
  await assert.rejects(store.create(NAME, 6 * 2 ** 40), isStoreError('too-large', '6.0 TiB'));
  assert.deepEqual(listOperations(server), []);
});

test('an S3 upload does not replace an object that appears between the check and the write', async () => {
  for (const bytes of [10, 6 * MIB]) {
    const name = `${bytes}`;
    const taking = bytes === 10 ? 'PutObject' : 'CompleteMultipartUpload';
    const pending = await store.create(name);
    await pending.write(Buffer.alloc(bytes, '2'));
    proxy.fail(async ({ operation }) => {
      if (operation !== taking) return undefined;
      await server.put(`etcd/prod/${name}`, 'of another');
      return undefined;
    });
    await assert.rejects(pending.flush(), isStoreError('taken', 'PreconditionFailed'));
    await pending.discard();
    assert.equal((await collect(store.read(name))).toString(), 'of another');
    assert.deepEqual(await server.uploads(), []);
  }
});

test('an S3 upload checks the name itself if the server ignores the condition', async () => {
  await store.writeText(NAME, 'first');
  proxy.fail(() => ({ kind: 'without', header: 'if-none-match' }));
  await assert.rejects(store.writeText(NAME, 'second'), isStoreError('taken'));
  assert.equal(await store.readText(NAME), 'first');
});

test('an S3 upload drops the condition if the server does not support it', async () => {
  for (const bytes of [10, 6 * MIB]) {
    const pending = await store.create(`${bytes}`);
    await pending.write(Buffer.alloc(bytes));
    let refused = 0;
    proxy.fail(({ operation }) => {
      if (!/PutObject|Complete/.test(operation) || refused++ > 0) return undefined;
      return refuse(501, 'NotImplemented');
    });
    await pending.flush();
    assert.equal(refused, 2);
    assert.equal((await collect(pending.read())).length, bytes);
  }
});

test('an S3 upload succeeds when only the response to its last request is lost', async () => {
  for (const bytes of [10, 6 * MIB]) {
    const pending = await store.create(`${bytes}`);
    await pending.write(Buffer.alloc(bytes, 'x'));
    let lost = 0;
    proxy.fail(({ operation }) =>
      /PutObject|Complete/.test(operation) && lost++ === 0 ? { kind: 'lose-answer' } : undefined,
    );
    await pending.flush();
    assert.equal(lost, 2, 'it was tried again');
    assert.ok((await collect(pending.read())).equals(Buffer.alloc(bytes, 'x')));
    assert.deepEqual(await server.uploads(), []);
    await pending.discard();
  }
  await assertEmpty();
});

test('an S3 upload leaves nothing if the bucket fills up in the middle', async () => {
  proxy.fail(({ part }) => (part === 3 ? refuse(507, 'QuotaExceeded') : undefined));
  await assert.rejects(upload(store, NAME, Buffer.alloc(26 * MIB)), isStoreError('no-space'));
  await assertEmpty();
});

test('an S3 upload is gone after discard, also if the server stores it after the signal', async () => {
  const ending = new AbortController();
  const pending = await store.withSignal(ending.signal).create(NAME);
  await pending.write(Buffer.alloc(10));
  proxy.fail(injectAt('PutObject', { kind: 'late', ms: 200, onReceived: () => ending.abort() }));
  await assert.rejects(pending.flush(), { name: 'AbortError' });
  const discarded = pending.discard();
  await waitUntil('the object is sent', () =>
    proxy.forwarded.some(({ operation }) => operation === 'PutObject'),
  );
  await Promise.all([discarded, sleep(200)]); // for the server to store it
  assert.deepEqual(await server.keys(), []);
});

test('an S3 upload is aborted by its signal, even if the server hangs', async () => {
  const ending = new AbortController();
  const reason = new Error('that is enough');
  const pending = await store.withSignal(ending.signal).create(NAME);
  const held = Promise.withResolvers<void>();
  proxy.fail(({ operation }) => {
    if (operation !== 'UploadPart') return undefined;
    held.resolve();
    return HANG;
  });
  const writing = pending.write(Buffer.alloc(30 * MIB));
  await held.promise;
  ending.abort(reason);
  await assert.rejects(writing, reason);
  await assert.rejects(pending.flush(), reason);
  proxy.reset();
  await pending.discard();
  await assertEmpty();
});
