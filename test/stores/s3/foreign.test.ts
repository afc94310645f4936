import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { parseS3Store } from '../../../src/config/stores/s3-store.ts';
import { listClusters } from '../../../src/storage/open.ts';
import { collect, NAME, neverAbort, isStoreError } from '../../support/stores/file-store.ts';
import type { Fault } from '../../support/proxies/s3-proxy.ts';
import { BUCKET } from '../../support/stores/s3-server.ts';
import { KEY, listOperations, type S3Fixture, startS3Fixture } from './setup.ts';
import { MIB } from '../../support/util/units.ts';

/** What a console, a portal or a proxy says to everything. */
const PAGES: Record<string, Extract<Fault, { kind: 'page' }>> = {
  'a web page': { kind: 'page' },
  'a page that is XML': {
    kind: 'page',
    body: '<?xml version="1.0"?><html xmlns="http://www.w3.org/1999/xhtml"><body/></html>',
    headers: { 'content-type': 'application/xhtml+xml' },
  },
  JSON: { kind: 'page', body: '{"status":"ok"}', headers: { 'content-type': 'application/json' } },
  nothing: { kind: 'page', body: '', headers: {} },
  'that there is no such page': { kind: 'page', status: 404 },
};

const foreign = isStoreError('not-a-store', /does not speak S3/, /AWS_ENDPOINT_URL_S3/);

describe('a server that is not S3', () => {
  let place: S3Fixture;

  before(async () => {
    place = await startS3Fixture();
  });
  beforeEach(async () => {
    place.proxy.reset();
    await place.server.clear();
  });
  after(() => place[Symbol.asyncDispose]());

  const answering = (operation: string, fault: Fault) =>
    place.proxy.fail((request) => (request.operation === operation ? fault : undefined));
  /** An object of somebody else under the name that is written. */
  const putOther = () =>
    place.server.client.send(new PutObjectCommand({ Bucket: BUCKET, Key: KEY, Body: 'of another' }));

  for (const [what, page] of Object.entries(PAGES)) {
    test(`a server that responds to everything with ${what} does not count as an empty bucket`, async () => {
      const { store, proxy } = place;
      proxy.fail(() => page);
      await assert.rejects(store.list(), foreign);
      await assert.rejects(store.prepare(), foreign);
      await assert.rejects(
        store.removeLeftovers(0, () => true),
        foreign,
      );
      await assert.rejects(
        listClusters(parseS3Store(`s3://${BUCKET}?forcePathStyle=true`), () => true, neverAbort()),
        foreign,
      );
    });

    test(`an upload that starts with the response ${what} sends no request that deletes the object`, async () => {
      const { server, store } = place;
      await putOther();
      answering('CreateMultipartUpload', page);
      const pending = await store.create(NAME);
      await assert.rejects(pending.write(Buffer.alloc(6 * MIB)), foreign);
      await pending.discard();
      await assert.rejects(store.prepare(), foreign);
      assert.ok(!listOperations(place).includes('DeleteObject'));
      assert.deepEqual(await server.keys(), [KEY]);
    });

    for (const [operation, bytes] of [
      ['PutObject', 10],
      ['UploadPart', 6 * MIB],
      ['CompleteMultipartUpload', 6 * MIB],
    ] as const) {
      if (page.body === '' && operation === 'CompleteMultipartUpload') continue; // S3 does, and is asked again
      test(`${operation} with the response ${what} does not count as stored`, async () => {
        const { server, store } = place;
        answering(operation, page);
        const pending = await store.create(NAME);
        await assert.rejects(async () => {
          await pending.write(Buffer.alloc(bytes));
          await pending.flush();
        }, foreign);
        await pending.discard();
        assert.deepEqual(await server.keys(), []);
        assert.deepEqual(await server.uploads(), []);
      });
    }
  }

  test('an S3 upload without an ID sends no request that deletes the object', async () => {
    const { server, store, proxy } = place;
    await store.writeText('.etcd-upkeep-probe', 'of another');
    for (const id of ['', '<UploadId></UploadId>', '<UploadId> </UploadId>']) {
      proxy.fail(({ operation }) =>
        operation === 'CreateMultipartUpload'
          ? { kind: 'change', body: (text) => text.replace(/<UploadId>.*<\/UploadId>/, id) }
          : undefined,
      );
      await assert.rejects(store.prepare(), isStoreError('not-a-store', /without an ID/));
    }
    assert.ok(!listOperations(place).includes('DeleteObject'));
    assert.deepEqual(await server.keys(), ['etcd/prod/.etcd-upkeep-probe']);
  });

  test('an S3 upload that is listed without an ID is left alone, and so is the object of its name', async () => {
    const { server, store, proxy } = place;
    const pending = await store.create(NAME);
    await pending.write(Buffer.alloc(6 * MIB));
    await putOther();
    for (const id of ['', '<UploadId></UploadId>']) {
      proxy.fail(({ operation }) =>
        operation === 'ListMultipartUploads'
          ? { kind: 'change', body: (text) => text.replace(/<UploadId>.*<\/UploadId>/, id) }
          : undefined,
      );
      const later = place.open({ now: () => Date.now() + 100_000 });
      assert.deepEqual(await later.removeLeftovers(0, () => true), []);
    }
    proxy.reset();
    assert.deepEqual(await server.keys(), [KEY]);
    await pending.discard();
  });

  test('a web page in place of an S3 object is neither content nor a missing object', async () => {
    const { store } = place;
    await store.writeText(NAME, '{}');
    for (const status of [200, 404]) {
      answering('GetObject', { kind: 'page', status });
      await assert.rejects(collect(store.read(NAME)), foreign);
      await assert.rejects(store.readText(NAME), foreign);
    }
    answering('HeadObject', { kind: 'page' });
    await assert.rejects(store.writeText('other', '{}'), foreign);
  });

  test('a web page in response to an S3 removal does not count as removed', async () => {
    const { store, server } = place;
    await store.writeText(NAME, '{}');
    for (const status of [200, 404]) {
      answering('DeleteObject', { kind: 'page', status });
      await assert.rejects(store.remove(NAME), foreign);
    }
    assert.deepEqual(await server.keys(), [KEY]);
  });

  test('an S3 part without an ETag is not stored; a single-request upload is then checked, and found', async () => {
    const { store, server } = place;
    answering('UploadPart', { kind: 'change', headers: { etag: undefined } });
    const pending = await store.create(NAME);
    await assert.rejects(pending.write(Buffer.alloc(21 * MIB)), isStoreError('not-a-store', /no ETag/));
    await pending.discard();
    assert.deepEqual(await server.uploads(), []);
    answering('PutObject', { kind: 'change', headers: { etag: undefined } });
    await store.writeText(NAME, '{}');
    assert.equal(await store.readText(NAME), '{}');
  });

  test('an S3 completion with an error after its 200 is not a success', async () => {
    for (const end of ['', '\n']) {
      const body = `\n\n<?xml version="1.0"?>\n<Error><Code>InternalError</Code></Error>${end}`;
      answering('CompleteMultipartUpload', {
        kind: 'page',
        body,
        headers: { 'content-type': 'application/xml' },
      });
      const pending = await place.store.create(NAME);
      await pending.write(Buffer.alloc(6 * MIB));
      await assert.rejects(pending.flush(), isStoreError('unreachable', /InternalError/));
      await pending.discard();
      assert.deepEqual(await place.server.uploads(), []);
    }
  });
});
