import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { beforeEach, test } from 'node:test';
import type { Fault, S3Request } from '../../support/proxies/s3-proxy.ts';
import { collect, NAME } from '../../support/stores/file-store.ts';
import { MIB } from '../../support/util/units.ts';
import { assertExplained, explainFailure } from '../errors.ts';
import { injectAt, refuse } from '../faults.ts';
import { share } from '../fixtures.ts';
import { startS3Fixture, upload } from './setup.ts';

const chunked = ({ operation }: S3Request): Fault | undefined =>
  operation === 'GetObject' ? { kind: 'change', headers: { 'content-length': undefined } } : undefined;

const server = share(await startS3Fixture());
const { proxy, store } = server;
beforeEach(() => proxy.reset());
const content = randomBytes(6 * MIB + 3);
await upload(store, NAME, content);

const listDownloads = () => proxy.requests.filter(({ operation }) => operation === 'GetObject');

test('an S3 download resumes at the byte where the connection broke', async () => {
  proxy.fail(injectAt('GetObject', { kind: 'cut', at: 1_500_000 }, 0, 3));
  assert.ok((await collect(store.read(NAME))).equals(content));
  assert.equal(listDownloads().length, 4);
  const from = listDownloads().map(({ range }) => Number(/bytes=(\d+)-/.exec(range ?? '')?.[1] ?? 0));
  assert.deepEqual(
    from,
    from.toSorted((a, b) => a - b),
  );
  assert.ok((from[1] ?? 0) > 0);
});

test('an S3 download fails if it makes no progress', async (t) => {
  proxy.fail(injectAt('GetObject', { kind: 'cut', at: 10 }));
  await assertExplained(t, collect(store.read(NAME)), 'unreachable');
  assert.equal(listDownloads().length, 6);
});

test('an S3 download does not resume in another object of that name', async (t) => {
  await server.put('etcd/prod/changing', content);
  proxy.fail(async ({ count }) => {
    if (count === 0) return { kind: 'cut', at: MIB };
    await server.put('etcd/prod/changing', Buffer.alloc(2 * MIB));
    return undefined;
  });
  await assertExplained(t, collect(store.read('changing')), 'changed');
});

test('an S3 download is retried after a server error', async () => {
  proxy.fail(injectAt('GetObject', refuse(503, 'SlowDown'), 0, 2));
  assert.ok((await collect(store.read(NAME))).equals(content));
});

test('an S3 download needs no length: a chunked body ends with the response', async () => {
  proxy.fail(chunked);
  assert.ok((await collect(store.read(NAME))).equals(content));
  assert.equal(listDownloads().length, 1);
  await store.writeText('chunked.json', '{}');
  assert.equal(await store.readText('chunked.json'), '{}');
  await store.remove('chunked.json');
});

test('an S3 download of a chunked body resumes where it broke', async () => {
  proxy.fail((request) =>
    request.operation === 'GetObject' && request.count === 0
      ? { kind: 'cut', at: 1_500_000, headers: { 'content-length': undefined } }
      : chunked(request),
  );
  assert.ok((await collect(store.read(NAME))).equals(content));
  assert.equal(listDownloads().length, 2);
});

for (const [what, range] of Object.entries({
  'is a part, although everything was requested': 'bytes 0-9/10',
  'begins elsewhere': `bytes 7-${content.length}/${content.length + 1}`,
  'has an invalid range': 'all of it',
})) {
  test(`an S3 download refuses a response that ${what}`, async (t) => {
    proxy.fail(() => ({ kind: 'change', headers: { 'content-range': range } }));
    await assertExplained(t, collect(store.read(NAME)), 'other');
  });
}

for (const [what, toHeaders] of [
  ['of another length', (start?: string) => ({ 'content-range': `bytes ${start}-6291458/7000000` })],
  ['of another object', () => ({ etag: '"another"' })],
  ['of the beginning', () => ({ 'content-range': undefined })],
] as const) {
  test(`an S3 download does not resume with a response ${what}`, async (t) => {
    // A reset can discard bytes that were sent before it, so the offset varies.
    proxy.fail(({ range }) =>
      range ? { kind: 'change', headers: toHeaders(/\d+/.exec(range)?.[0]) } : { kind: 'cut', at: 1_500_000 },
    );
    const message = await explainFailure(collect(store.read(NAME)), 'other');
    t.assert.snapshot(message.replace(/ \d+ /, ' OFFSET '));
  });
}

test('reading back from S3 stops if more arrives than was written', async (t) => {
  const pending = await upload(store, 'longer', Buffer.from('short'));
  proxy.fail(() => ({ kind: 'change', body: (text) => `${text}${'x'.repeat(MIB)}` }));
  await assertExplained(t, collect(pending.read()), 'damaged');
  proxy.reset();
  await pending.discard();
});

test('a text file that reads back differently from S3 is not published', async (t) => {
  proxy.fail(injectAt('GetObject', { kind: 'flip', at: 0 }));
  await assertExplained(t, store.writeText('text.json', '{}'), 'damaged');
  assert.ok(!(await server.keys()).includes('etcd/prod/text.json'));
});
