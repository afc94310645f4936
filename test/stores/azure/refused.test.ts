import assert from 'node:assert/strict';
import { beforeEach, test } from 'node:test';
import type { Fault } from '../../support/proxies/fault-proxy.ts';
import { startAzure } from '../../support/stores/azure-server.ts';
import { collect, isStoreError, NAME } from '../../support/stores/file-store.ts';
import { assertExplained, assertRetained } from '../errors.ts';
import { injectAt, refuse } from '../faults.ts';
import { share } from '../fixtures.ts';
import { openAzure } from './setup.ts';

const server = share(await startAzure());
const store = openAzure(server.proxy.url);
beforeEach(() => server.clear().then(() => server.proxy.reset()));

test('a wrong Azure account key is refused before anything is written', async (t) => {
  const key = Buffer.alloc(64, 'wrong').toString('base64');
  await assertExplained(t, openAzure(server.proxy.url, { key }).prepare(), 'access');
  assert.deepEqual(await server.names(), []);
});

test('a missing Azure container is reported', async (t) => {
  const other = openAzure(server.proxy.url, { container: 'other' });
  await assertExplained(t, other.prepare(), 'no-store');
});

for (const [headers, until] of [
  [{ 'x-ms-immutability-policy-until-date': 'Thu, 01 May 2131 00:00:00 GMT' }, '2131-05-01T00:00:00Z'],
  [{ 'x-ms-legal-hold': 'true' }, undefined],
  [{}, undefined],
] as const) {
  test(`Azure refuses to remove a retained blob: ${JSON.stringify(headers)}`, async (t) => {
    await store.writeText(NAME, 'text');
    server.proxy.fail(({ operation }) => {
      if (operation === 'remove') return refuse(409, 'BlobImmutableDueToPolicy');
      return operation === 'look' ? { kind: 'change', headers } : undefined;
    });
    await assertRetained(t, store.remove(NAME), until);
  });
}

test('a space in a query to Azure is not sent as +', async () => {
  const spaced = openAzure(server.proxy.url, { cluster: 'a b+c' });
  await spaced.writeText(NAME, 'text');
  assert.deepEqual(await spaced.list(), [{ name: NAME, size: 4 }]);
  assert.match(server.proxy.requests.at(-1)?.target ?? '', /prefix=etcd%2Fa%20b%2Bc%2F/);
});

test('an older API version is used if the server refuses the new one, as Azure Stack Hub does', async () => {
  const body = '<Error><Code>InvalidHeaderValue</Code><HeaderName>x-ms-version</HeaderName></Error>';
  const tooNew: Fault = {
    kind: 'page',
    status: 400,
    body,
    headers: { 'x-ms-error-code': 'InvalidHeaderValue' },
  };
  server.proxy.fail(({ headers }) => (String(headers['x-ms-version']) > '2017-11-09' ? tooNew : undefined));
  const hub = openAzure(server.proxy.url);
  await hub.prepare();
  await hub.writeText(NAME, 'text');
  assert.equal(await hub.readText(NAME), 'text');
  await hub.remove(NAME);
  assert.equal(server.proxy.requests.length - server.proxy.forwarded.length, 1);
  // The first request of this client is a HEAD.
  await openAzure(server.proxy.url).writeText(NAME, 'text');
  server.proxy.fail(() => tooNew);
  await assert.rejects(openAzure(server.proxy.url).list(), /InvalidHeaderValue/);
});

test("a web server's 404 does not count as a missing blob", async () => {
  server.proxy.fail(() => ({ kind: 'page', status: 404 }));
  await assert.rejects(store.readText(NAME), isStoreError('not-a-store'));
  await assert.rejects(store.remove(NAME), isStoreError('not-a-store'));
});

test('a blob that changes while it is read is refused', async () => {
  await server.put(`etcd/prod/${NAME}`, 'x'.repeat(3_000_000));
  server.proxy.fail(({ operation, count }) => {
    if (operation !== 'read') return undefined;
    return count === 0 ? { kind: 'cut', at: 2_000_000 } : refuse(412, 'ConditionNotMet');
  });
  await assert.rejects(collect(store.read(NAME)), isStoreError('changed'));
});

test('a blob whose response was lost is stored once, and is recognised as ours', async () => {
  server.proxy.fail(injectAt('put', { kind: 'lose-answer' }, 0, 1));
  await store.writeText(NAME, 'text');
  assert.equal(await store.readText(NAME), 'text');
});

test('an upload fails if another program completes the blob while its blocks are sent', async (t) => {
  const file = await store.create(NAME);
  await file.write(Buffer.alloc(9 * 2 ** 20));
  server.proxy.fail(async ({ operation }) => {
    if (operation !== 'commit') return undefined;
    await server.put(`etcd/prod/${NAME}`, 'another');
    return refuse(400, 'InvalidBlockList');
  });
  await assertExplained(t, file.flush(), 'taken');
  await file.discard();
  assert.equal(await store.readText(NAME), 'another');
});

test('a blob of another size than what was sent is refused', async (t) => {
  server.proxy.fail(injectAt('look', { kind: 'change', headers: { 'content-length': '3' } }, 1, 2));
  await assertExplained(t, store.writeText(NAME, 'text'), 'damaged');
  assert.deepEqual(await server.names(), []);
});
