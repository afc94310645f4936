import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { RetainedError, type Store } from '../../../src/storage/store.ts';
import { type AzureServer, startAzure } from '../../support/stores/azure-server.ts';
import type { Fault } from '../../support/proxies/fault-proxy.ts';
import { collect, isBackupFailure, NAME, isStoreError } from '../../support/stores/file-store.ts';
import { openAzure } from './setup.ts';

const refusal = (status: number, code: string): Fault => ({ kind: 'answer', status, code });

describe('what Azure Blob Storage refuses', () => {
  let server: AzureServer;
  let store: Store;

  before(async () => {
    server = await startAzure();
    store = openAzure(server.proxy.url);
  });
  beforeEach(async () => {
    server.proxy.reset();
    await server.clear();
  });
  after(() => server[Symbol.asyncDispose]());

  test('a missing Azure container is reported', async () => {
    const other = openAzure(server.proxy.url, { container: 'other' });
    await assert.rejects(other.prepare(), isStoreError('no-store', /the container does not exist/));
  });

  for (const [headers, why, until] of [
    [
      { 'x-ms-immutability-policy-until-date': 'Thu, 01 May 2031 00:00:00 GMT' },
      /until 2031-05-01 00:00:00/,
      '2031-05-01T00:00:00Z',
    ],
    [{ 'x-ms-legal-hold': 'true' }, /it has a legal hold/, undefined],
    [{}, /its immutability policy/, undefined],
  ] as const) {
    test(`Azure refuses to remove a retained blob: ${JSON.stringify(headers)}`, async () => {
      await store.writeText(NAME, 'text');
      server.proxy.fail(({ operation }) => {
        if (operation === 'remove') return refusal(409, 'BlobImmutableDueToPolicy');
        return operation === 'look' ? { kind: 'change', headers } : undefined;
      });
      await assert.rejects(store.remove(NAME), (error) => {
        assert.ok(error instanceof RetainedError);
        assert.deepEqual(error.until, until && new Date(until));
        return isBackupFailure(why)(error);
      });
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
      return count === 0 ? { kind: 'cut', at: 2_000_000 } : refusal(412, 'ConditionNotMet');
    });
    await assert.rejects(collect(store.read(NAME)), isStoreError('changed'));
  });

  test('a blob whose response was lost is stored once, and is recognised as ours', async () => {
    server.proxy.fail(({ operation, count }) =>
      operation === 'put' && count === 0 ? { kind: 'lose-answer' } : undefined,
    );
    await store.writeText(NAME, 'text');
    assert.equal(await store.readText(NAME), 'text');
  });

  test('an upload fails if another program completes the blob while its blocks are sent', async () => {
    const file = await store.create(NAME);
    await file.write(Buffer.alloc(9 * 2 ** 20));
    server.proxy.fail(async ({ operation }) => {
      if (operation !== 'commit') return undefined;
      await server.put(`etcd/prod/${NAME}`, 'another');
      return refusal(400, 'InvalidBlockList');
    });
    await assert.rejects(file.flush(), isStoreError('taken', /another program wrote a blob with this name/));
    await file.discard();
    assert.equal(await store.readText(NAME), 'another');
  });

  test('a blob of another size than what was sent is refused', async () => {
    server.proxy.fail(({ operation, count }) =>
      operation === 'look' && count === 1
        ? { kind: 'change', headers: { 'content-length': '3' } }
        : undefined,
    );
    await assert.rejects(store.writeText(NAME, 'text'), isStoreError('damaged', /stored 3 of 4 bytes/));
    assert.deepEqual(await server.names(), []);
  });
});
