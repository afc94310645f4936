import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, before, beforeEach, describe, test } from 'node:test';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { collect, NAME, isStoreError } from '../../support/stores/file-store.ts';
import type { Fault, S3Request } from '../../support/proxies/s3-proxy.ts';
import { type S3Fixture, startS3Fixture } from './setup.ts';
import { MIB } from '../../support/util/units.ts';

const chunked = ({ operation }: S3Request): Fault | undefined =>
  operation === 'GetObject' ? { kind: 'change', headers: { 'content-length': undefined } } : undefined;

describe('reading', () => {
  let place: S3Fixture;
  const content = randomBytes(6 * MIB + 3);

  before(async () => {
    place = await startS3Fixture();
    const pending = await place.store.create(NAME);
    await pending.write(content);
    await pending.flush();
  });
  beforeEach(() => place.proxy.reset());
  after(() => place[Symbol.asyncDispose]());

  const gets = () => place.proxy.requests.filter(({ operation }) => operation === 'GetObject');

  test('an S3 download takes one request without faults', async () => {
    assert.ok((await collect(place.store.read(NAME))).equals(content));
    assert.equal(gets().length, 1);
  });

  test('an S3 download resumes at the byte where the connection broke', async () => {
    place.proxy.fail(({ operation, count }) =>
      operation === 'GetObject' && count < 3 ? { kind: 'cut', at: 1_500_000 } : undefined,
    );
    assert.ok((await collect(place.store.read(NAME))).equals(content));
    assert.equal(gets().length, 4);
    const from = gets().map(({ range }) => Number(/bytes=(\d+)-/.exec(range ?? '')?.[1] ?? 0));
    assert.deepEqual(
      from,
      from.toSorted((a, b) => a - b),
    );
    assert.ok((from[1] ?? 0) > 0);
  });

  test('an S3 download fails if it makes no progress', async () => {
    place.proxy.fail(({ operation }) => (operation === 'GetObject' ? { kind: 'cut', at: 10 } : undefined));
    await assert.rejects(
      collect(place.store.read(NAME)),
      isStoreError('unreachable', /could not read s3:\/\/backups\/etcd\/prod\/2026.*connection broke/),
    );
    assert.equal(gets().length, 6);
  });

  test('an S3 download does not resume in another object of that name', async () => {
    const { server, store, proxy } = place;
    const key = { Bucket: server.bucket, Key: 'etcd/prod/changing' };
    await server.client.send(new PutObjectCommand({ ...key, Body: content }));
    proxy.fail(async ({ operation, count }) => {
      if (operation !== 'GetObject' || count > 0) return undefined;
      setTimeout(() => void server.client.send(new PutObjectCommand({ ...key, Body: 'other' })), 50);
      return { kind: 'cut', at: MIB };
    });
    await assert.rejects(
      collect(store.read('changing')),
      isStoreError('changed', /it was modified concurrently/),
    );
    await store.remove('changing');
  });

  test('an S3 download is retried after a server error', async () => {
    place.proxy.fail(({ operation, count }) =>
      operation === 'GetObject' && count < 2 ? { kind: 'answer', status: 503, code: 'SlowDown' } : undefined,
    );
    assert.ok((await collect(place.store.read(NAME))).equals(content));
  });

  test('an S3 download needs no length: a chunked body ends with the response', async () => {
    place.proxy.fail(chunked);
    assert.ok((await collect(place.store.read(NAME))).equals(content));
    assert.equal(gets().length, 1);
    await place.store.writeText('chunked.json', '{}');
    assert.equal(await place.store.readText('chunked.json'), '{}');
    await place.store.remove('chunked.json');
  });

  test('an S3 download of a chunked body resumes where it broke', async () => {
    place.proxy.fail((request) =>
      request.operation === 'GetObject' && request.count === 0
        ? { kind: 'cut', at: 1_500_000, headers: { 'content-length': undefined } }
        : chunked(request),
    );
    assert.ok((await collect(place.store.read(NAME))).equals(content));
    assert.equal(gets().length, 2);
  });

  for (const [what, headers, words] of [
    ['is a part, though all was asked for', { 'content-range': 'bytes 0-9/10' }, /a different length/],
    [
      'begins elsewhere',
      { 'content-range': `bytes 7-${content.length}/${content.length + 1}` },
      /does not support ranges/,
    ],
    ['says what nobody can read', { 'content-range': 'all of it' }, /does not support ranges/],
  ] as const) {
    test(`an S3 download refuses a response that ${what}`, async () => {
      place.proxy.fail(() => ({ kind: 'change', headers }));
      await assert.rejects(collect(place.store.read(NAME)), isStoreError('other', words, /Check the server/));
    });
  }

  for (const [what, headers, words] of [
    ['of another length', { 'content-range': 'bytes 1500000-6291458/7000000' }, /a different length/],
    ['of another object', { etag: '"another"' }, /for a different object/],
    ['of the beginning', { 'content-range': undefined }, /does not support ranges/],
  ] as const) {
    test(`an S3 download does not resume with a response ${what}`, async () => {
      place.proxy.fail(({ operation, count }) => {
        if (operation !== 'GetObject') return undefined;
        return count === 0 ? { kind: 'cut', at: 1_500_000 } : { kind: 'change', headers };
      });
      await assert.rejects(collect(place.store.read(NAME)), isStoreError('other', words));
    });
  }

  test('reading back from S3 stops if more arrives than was written', async () => {
    const pending = await place.store.create('longer');
    await pending.write(Buffer.from('short'));
    await pending.flush();
    place.proxy.fail(() => ({ kind: 'change', body: (text) => `${text}${'x'.repeat(MIB)}` }));
    await assert.rejects(collect(pending.read()), isStoreError('damaged', /longer than what was written/));
    place.proxy.reset();
    await pending.discard();
  });

  test('an S3 download returns the bytes as they arrive, even if they were changed', async () => {
    place.proxy.fail(({ operation }) => (operation === 'GetObject' ? { kind: 'flip', at: 12 } : undefined));
    const found = await collect(place.store.read(NAME));
    assert.equal(found.length, content.length);
    assert.ok(!found.equals(content));
  });

  test('a text file that reads back differently from S3 is not published', async () => {
    const { store, proxy, server } = place;
    proxy.fail(({ operation }) => (operation === 'GetObject' ? { kind: 'flip', at: 0 } : undefined));
    await assert.rejects(
      store.writeText('text.json', '{}'),
      isStoreError('damaged', /text\.json reads back differently/, /cannot be trusted/),
    );
    assert.ok(!(await server.keys()).includes('etcd/prod/text.json'));
  });
});
