import assert from 'node:assert/strict';
import { get, type IncomingMessage, type RequestListener } from 'node:http';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseS3Store } from '../../../src/config/stores/s3-store.ts';
import { choosePartSize } from '../../../src/storage/object-store/upload.ts';
import { S3_PART_LIMITS } from '../../../src/storage/s3/client.ts';
import { withEnv } from '../../support/process/env.ts';
import { collect, isStoreError, NAME, neverAbort } from '../../support/stores/file-store.ts';
import { buildAwsEnv } from '../../support/stores/s3-server.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { MIB } from '../../support/util/units.ts';
import { describeRejection, respondWith, startServer } from '../fake-service.ts';
import { openBucket } from '../open-bucket.ts';

/** Opens a store on a server that responds as no real one can be made to. */
async function startStore(respond: RequestListener, options: { requestTimeoutMs?: number } = {}) {
  const stack = new DisposableStack();
  const server = stack.use(await startServer(respond));
  stack.use(withEnv(buildAwsEnv(server.url)));
  const config = parseS3Store('s3://backups/etcd?forcePathStyle=true');
  const store = openBucket({ config, cluster: 'prod', signal: neverAbort(), ...options });
  return { ...server, store, [Symbol.dispose]: () => stack.dispose() };
}

const respondEndlessly =
  (status: number, chunk: string, everyMs = 0): RequestListener =>
  (_, response) => {
    response.writeHead(status, { 'content-type': 'application/xml', etag: '"1"' });
    response.on('error', () => undefined);
    Readable.from(repeatChunk(chunk, everyMs)).pipe(response);
  };

async function* repeatChunk(
  chunk: string,
  everyMs: number,
  first = '<?xml version="1.0"?><ListBucketResult>',
): AsyncGenerator<string, void> {
  yield first;
  for (;;) {
    if (everyMs > 0) await sleep(everyMs);
    yield chunk;
  }
}

const ENTRY = `<Contents><Key>etcd/prod/${'x'.repeat(100_000)}</Key><Size>1</Size></Contents>`;

const assertTimesOut = async (request: Promise<unknown>) =>
  assertMentions(await describeRejection(request, 'unreachable'), '0.3 s');

describe('limits on S3 responses', () => {
  test('S3 responses to a listing, a write and a removal, and errors, are limited in size', async () => {
    for (const status of [200, 403, 500]) {
      using server = await startStore(respondEndlessly(status, ENTRY));
      const { store } = server;
      const requests: (() => Promise<unknown>)[] = [
        () => store.list(),
        () => store.prepare(),
        () => store.remove(NAME),
        () => store.removeLeftovers(0, () => true),
        ...(status === 200 ? [] : [() => collect(store.read(NAME))]),
      ];
      for (const request of requests)
        assertMentions(await describeRejection(request(), 'not-a-store'), '8.0 MiB');
      await server.waitUntilIdle();
    }
  });

  test('a text file in a chunked S3 response is limited in size', async () => {
    using server = await startStore(respondEndlessly(200, 'x'.repeat(100_000)));
    await assert.rejects(server.store.readText(NAME), isStoreError('too-large'));
  });

  test('interim responses of S3 are limited in number', async () => {
    const early = 'HTTP/1.1 103 Early Hints\r\nlink: </a>\r\n\r\n'.repeat(100);
    using server = await startStore(({ socket }) => {
      Readable.from(repeatChunk(early, 1, early)).pipe(socket.on('error', () => undefined));
    });
    assertMentions(await describeRejection(server.store.list(), 'other'), '1xx');
    await server.waitUntilIdle();
  });

  test('an S3 response with too many tags is refused before the SDK parses it', async () => {
    for (const [text, ...tags] of [
      ['<a/>'.repeat(2_000_000), 2_000_002],
      ['<Contents/>'.repeat(700_000), 700_002],
      [`<IsTruncated>false</IsTruncated>${'<a>'.repeat(90_000)}`], // deeper than the stack
    ] as const) {
      using server = await startStore(respondWith(200, `<ListBucketResult>${text}</ListBucketResult>`));
      assertMentions(await describeRejection(server.store.list(), 'not-a-store'), ...tags);
    }
  });

  test('an S3 request times out, even if a byte arrives now and then', async () => {
    for (const respond of [respondEndlessly(200, ' ', 10), respondEndlessly(403, ' ', 10), () => undefined]) {
      using server = await startStore(respond, { requestTimeoutMs: 300 });
      const { store } = server;
      await Promise.all([store.list(), store.remove(NAME), collect(store.read(NAME))].map(assertTimesOut));
      await server.waitUntilIdle();
    }
  });

  test('an S3 object is not read ahead of its reader', async () => {
    let sent = 0;
    using server = await startStore((_, response) => {
      const send = (error?: Error | null): void => {
        sent += 1;
        if (!error && sent < 100) response.write(Buffer.alloc(MIB), send);
      };
      response.on('error', () => undefined);
      send();
    });
    let received = 0;
    for await (const chunk of server.store.read(NAME)) {
      received += chunk.length;
      if (received > 10 * MIB) break;
    }
    await server.waitUntilIdle();
    assert.ok(sent < 40, `${sent} MiB were sent`);
  });

  test('the size limit of an S3 client does not apply to other requests of the process', async () => {
    using server = await startStore((_, response) => void response.end(Buffer.alloc(20 * MIB)));
    await assert.rejects(server.store.list(), isStoreError('not-a-store'));
    const response = await new Promise<IncomingMessage>((resolve) => get(server.url, resolve));
    assert.equal((await buffer(response)).length, 20 * MIB);
  });
});

const [GIB, TIB] = [2 ** 30, 2 ** 40];
const URL = 's3://backups/etcd/prod/x';

test('S3 parts are as large as the snapshot needs, a multiple of 1 MiB, and at least 5 MiB', () => {
  const EXPECTED: [snapshot: number, part: number, buffers: number][] = [
    [0, 5, 4],
    [8 * GIB, 5, 4],
    [48 * GIB, 5, 4],
    [48.8 * GIB, 6, 4],
    [100 * GIB, 11, 4],
    [300 * GIB, 32, 3],
    [450 * GIB, 47, 2],
    [900 * GIB, 94, 1],
  ];
  for (const [bytes, part, buffers] of EXPECTED)
    assert.deepEqual(
      choosePartSize(S3_PART_LIMITS, URL, bytes),
      { partBytes: part * MIB, buffers },
      `${bytes}`,
    );
});

test('10,000 parts hold the snapshot and what zstd and age add to it, and their buffers fit into the pod', () => {
  for (let bytes = GIB; bytes <= 900 * GIB; bytes *= 1.37) {
    const { partBytes, buffers } = choosePartSize(S3_PART_LIMITS, URL, bytes);
    assert.ok(partBytes * S3_PART_LIMITS.maxParts >= bytes * 1.005, `${bytes}`);
    assert.ok(partBytes * buffers <= 96 * MIB, `${bytes}`);
  }
});

test('a snapshot that does not fit into an S3 upload is refused', () => {
  const refusal = { code: 'too-large', message: /1\.0 TiB.* 928\.2 GiB/ };
  assert.throws(() => choosePartSize(S3_PART_LIMITS, URL, TIB), refusal);
});
