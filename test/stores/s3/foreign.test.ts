import assert from 'node:assert/strict';
import { beforeEach, test } from 'node:test';
import { StoreError } from '../../../src/storage/store.ts';
import type { Fault } from '../../support/proxies/s3-proxy.ts';
import { collect, isStoreError, NAME } from '../../support/stores/file-store.ts';
import { MIB } from '../../support/util/units.ts';
import { listNames } from '../conformance/root.ts';
import { injectAt } from '../faults.ts';
import { share } from '../fixtures.ts';
import { KEY, listOperations, listS3Clusters, startS3Fixture, upload } from './setup.ts';

/** What a console, a portal or a proxy says to everything. */
const PAGES: Record<string, Extract<Fault, { kind: 'page' }>> = {
  'a web page': { kind: 'page' },
  'a page that is XML': {
    kind: 'page',
    body: '<?xml version="1.0"?><html xmlns="http://www.w3.org/1999/xhtml"><body/></html>',
    headers: { 'content-type': 'application/xhtml+xml' },
  },
  'its list of buckets': {
    kind: 'page',
    body: '<ListAllMyBucketsResult><IsTruncated>false</IsTruncated><Buckets><Bucket><Name>backups</Name></Bucket></Buckets></ListAllMyBucketsResult>',
    headers: { 'content-type': 'application/xml' },
  },
  JSON: { kind: 'page', body: '{"status":"ok"}', headers: { 'content-type': 'application/json' } },
  nothing: { kind: 'page', body: '', headers: {} },
  'that there is no such page': { kind: 'page', status: 404 },
};

const foreign = isStoreError('not-a-store', 'AWS_ENDPOINT_URL_S3');

const server = share(await startS3Fixture());
const { proxy, store } = server;
beforeEach(() => server.clear().then(() => proxy.reset()));

/** Writes an object of another program under the name that the test uses. */
const putOther = () => server.put(KEY, 'of another');

for (const [what, page] of Object.entries(PAGES)) {
  test(`a server that responds to everything with ${what} does not count as an empty bucket`, async () => {
    proxy.fail(() => page);
    await assert.rejects(store.list(), foreign);
    await assert.rejects(store.prepare(), foreign);
    await assert.rejects(
      store.removeLeftovers(0, () => true),
      foreign,
    );
    await assert.rejects(listS3Clusters('backups'), foreign);
  });

  test(`an upload that starts with the response ${what} sends no request that deletes the object`, async () => {
    await putOther();
    proxy.fail(injectAt('CreateMultipartUpload', page));
    await assert.rejects(upload(store, NAME, Buffer.alloc(6 * MIB)), foreign);
    await assert.rejects(store.prepare(), foreign);
    assert.ok(!listOperations(server).includes('DeleteObject'));
    assert.deepEqual(await server.keys(), [KEY]);
  });

  for (const [operation, bytes] of [
    ['PutObject', 10],
    ['UploadPart', 6 * MIB],
    ['CompleteMultipartUpload', 6 * MIB],
  ] as const) {
    if (page.body === '' && operation === 'CompleteMultipartUpload') continue; // S3 does, and is asked again
    test(`${operation} with the response ${what} does not count as stored`, async () => {
      proxy.fail(injectAt(operation, page));
      await assert.rejects(upload(store, NAME, Buffer.alloc(bytes)), foreign);
      assert.deepEqual([await server.keys(), await server.uploads()], [[], []]);
    });
  }
}

test("the name of a response's root element does not matter", async () => {
  proxy.fail(({ operation }) =>
    /^(List|Create|Complete)/.test(operation)
      ? { kind: 'change', body: (text) => text.replaceAll(/(<\/?\w+)Result\b/g, '$1') }
      : undefined,
  );
  await upload(store, NAME, Buffer.alloc(6 * MIB));
  assert.deepEqual(await listNames(store), [NAME]);
  assert.deepEqual(await store.removeLeftovers(0, () => true), []);
});

test('a name that looks like a list of buckets is listed', async () => {
  await server.put('etcd/prod/<Buckets>', 'of another');
  await upload(store, NAME, Buffer.alloc(10));
  assert.ok((await listNames(store)).includes(NAME));
});

test('a listing that is cut, or that is part of a web page, is not a listing', async () => {
  for (const name of ['one', 'two']) await store.writeText(name, '{}');
  const changes = [
    (text: string) => text.slice(0, text.lastIndexOf('<Contents>')),
    (text: string) => text.slice(0, text.lastIndexOf('</')),
    (text: string) => text.slice(0, text.lastIndexOf('</Key>')),
    (text: string) => `<html><body>${text.slice(text.indexOf('<ListBucketResult'))}</body></html>`,
  ];
  for (const body of changes) {
    proxy.fail(injectAt('ListObjectsV2', { kind: 'change', body }));
    await assert.rejects(store.list(), StoreError, String(body));
  }
});

test('an S3 upload without an ID sends no request that deletes the object', async () => {
  await store.writeText('.etcd-upkeep-probe', 'of another');
  for (const id of ['', '<UploadId></UploadId>', '<UploadId> </UploadId>']) {
    proxy.fail(
      injectAt('CreateMultipartUpload', {
        kind: 'change',
        body: (text) => text.replace(/<UploadId>.*<\/UploadId>/, id),
      }),
    );
    await assert.rejects(store.prepare(), isStoreError('not-a-store'));
  }
  assert.ok(!listOperations(server).includes('DeleteObject'));
  assert.deepEqual(await server.keys(), ['etcd/prod/.etcd-upkeep-probe']);
});

test('an S3 upload that is listed without an ID is left alone, and so is the object of its name', async () => {
  await server.beginUpload(KEY);
  await putOther();
  for (const id of ['', '<UploadId></UploadId>']) {
    proxy.fail(
      injectAt('ListMultipartUploads', {
        kind: 'change',
        body: (text) => text.replace(/<UploadId>.*<\/UploadId>/, id),
      }),
    );
    const later = server.open({ now: () => Date.now() + 100_000 });
    assert.deepEqual(await later.removeLeftovers(0, () => true), []);
  }
  assert.deepEqual(await server.keys(), [KEY]);
});

test('a web page instead of an S3 object is neither content nor a missing object', async () => {
  await store.writeText(NAME, '{}');
  for (const status of [200, 404]) {
    proxy.fail(injectAt('GetObject', { kind: 'page', status }));
    await assert.rejects(collect(store.read(NAME)), foreign);
    await assert.rejects(store.readText(NAME), foreign);
  }
  proxy.fail(injectAt('HeadObject', { kind: 'page' }));
  await assert.rejects(store.writeText('other', '{}'), foreign);
});

test('a web page in response to an S3 removal does not count as removed', async () => {
  await store.writeText(NAME, '{}');
  for (const status of [200, 404]) {
    proxy.fail(injectAt('DeleteObject', { kind: 'page', status }));
    await assert.rejects(store.remove(NAME), foreign);
  }
  assert.deepEqual(await server.keys(), [KEY]);
});

test('an S3 part without an ETag is not stored; a single-request upload is then checked, and found', async () => {
  proxy.fail(injectAt('UploadPart', { kind: 'change', headers: { etag: undefined } }));
  await assert.rejects(upload(store, NAME, Buffer.alloc(6 * MIB)), isStoreError('not-a-store', 'ETag'));
  assert.deepEqual(await server.uploads(), []);
  proxy.fail(injectAt('PutObject', { kind: 'change', headers: { etag: undefined } }));
  await store.writeText(NAME, '{}');
  assert.equal(await store.readText(NAME), '{}');
});

test('an S3 completion with an error after its 200 is not a success', async () => {
  // The retries get the body with and without a final newline in turn.
  proxy.fail(({ operation, count }) => {
    const body = `\n\n<?xml version="1.0"?>\n<Error><Code>InternalError</Code></Error>${'\n'.repeat(count % 2)}`;
    return operation === 'CompleteMultipartUpload'
      ? { kind: 'page', body, headers: { 'content-type': 'application/xml' } }
      : undefined;
  });
  await assert.rejects(
    upload(store, NAME, Buffer.alloc(6 * MIB)),
    isStoreError('unreachable', 'InternalError'),
  );
  assert.deepEqual(await server.uploads(), []);
});
