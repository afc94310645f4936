import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseS3Store } from '../../../../src/config/stores/s3-store.ts';
import { openS3Store } from '../../../../src/storage/s3/store.ts';
import type { Store } from '../../../../src/storage/store.ts';
import { collect, NAME, neverAbort, isStoreError } from '../../../support/stores/file-store.ts';
import { buildAwsEnv } from '../../../support/stores/s3-server.ts';
import { withEnv } from '../../../support/process/env.ts';
import { MIB } from '../../../support/util/units.ts';

const ROOM_MIB = 100;

type Responder = (request: IncomingMessage, answer: ServerResponse) => void;

/** A store whose server responds as no real one can be made to. */
async function withServer(
  respond: Responder,
  work: (store: Store, connections: () => number) => Promise<void>,
  options: { requestTimeoutMs?: number } = {},
): Promise<void> {
  const server = createServer(respond);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  const port = typeof address === 'object' ? address?.port : 0;
  using _ = withEnv(buildAwsEnv(`http://127.0.0.1:${port}`));
  const config = parseS3Store('s3://backups/etcd?forcePathStyle=true');
  let open = 0;
  server.on('connection', (socket) => {
    open += 1;
    socket.on('close', () => {
      open -= 1;
    });
  });
  try {
    await work(openS3Store({ config, cluster: 'prod', signal: neverAbort(), ...options }), () => open);
  } finally {
    server.closeAllConnections();
    server.close();
  }
}

/** Answers without an end. */
const respondEndlessly =
  (status: number, piece: string, everyMs = 0): Responder =>
  (_, answer) => {
    answer.writeHead(status, { 'content-type': 'application/xml', etag: '"1"' });
    answer.on('error', () => undefined);
    Readable.from(pieces(piece, everyMs)).pipe(answer);
  };

async function* pieces(
  piece: string,
  everyMs: number,
  first = '<?xml version="1.0"?><ListBucketResult>',
): AsyncGenerator<string, void> {
  yield first;
  for (;;) {
    if (everyMs > 0) await sleep(everyMs);
    yield piece;
  }
}

/** What the work takes of memory beyond the most there was before, in MiB. */
async function measureMemory(work: () => Promise<void>): Promise<number> {
  const before = process.resourceUsage().maxRSS;
  await work();
  return (process.resourceUsage().maxRSS - before) / 1024;
}

const ENTRY = `<Contents><Key>etcd/prod/${'x'.repeat(100_000)}</Key><Size>1</Size></Contents>`;
const long = isStoreError('not-a-store', /more than 8\.0 MiB/);

describe('limits on S3 responses', () => {
  test('S3 responses to a listing, a write and a removal, and errors, are limited in size', async () => {
    for (const status of [200, 403, 500]) {
      await withServer(respondEndlessly(status, ENTRY), async (store, connections) => {
        const room = await measureMemory(async () => {
          await assert.rejects(store.list(), long);
          await assert.rejects(store.prepare(), long);
          await assert.rejects(store.remove(NAME), long);
          await assert.rejects(
            store.removeLeftovers(0, () => true),
            long,
          );
          if (status !== 200) await assert.rejects(collect(store.read(NAME)), long);
        });
        assert.ok(room < ROOM_MIB, `${room} MiB`);
        while (connections() > 0) await sleep(5);
      });
    }
  });

  test('a text file in a chunked S3 response is limited in size', async () => {
    await withServer(respondEndlessly(200, 'x'.repeat(100_000)), async (store) => {
      await assert.rejects(store.readText(NAME), isStoreError('too-large', /too large for a manifest/));
    });
  });

  test('interim responses of S3 are limited in number', async () => {
    const early = 'HTTP/1.1 103 Early Hints\r\nlink: </a>\r\n\r\n'.repeat(100);
    const respond: Responder = ({ socket }) => {
      socket.on('error', () => undefined);
      Readable.from(pieces(early, 1, early)).pipe(socket);
    };
    await withServer(respond, async (store, connections) => {
      await assert.rejects(store.list(), isStoreError('other', /interim responses \(1xx\) endlessly/));
      while (connections() > 0) await sleep(5);
    });
  });

  test('the memory that the SDK takes to parse an S3 response is limited', async () => {
    for (const [text, words] of [
      ['<a/>'.repeat(2_000_000), /has 2000002 tags/],
      ['<Contents/>'.repeat(700_000), /has 700002 tags/],
      [`<IsTruncated>false</IsTruncated>${'<a>'.repeat(90_000)}`, /cannot be read/], // deeper than the stack
    ] as const) {
      const page = `<ListBucketResult>${text}</ListBucketResult>`;
      await withServer(
        (_, answer) => void answer.end(page),
        async (store) => {
          const room = await measureMemory(() =>
            assert.rejects(store.list(), isStoreError('not-a-store', words)),
          );
          assert.ok(room < ROOM_MIB, `${room} MiB`);
        },
      );
    }
  });

  test('an S3 request times out, even if a byte arrives now and then', async () => {
    const slow = isStoreError('unreachable', /the server took longer than 0\.3 s/);
    for (const status of [200, 403]) {
      await withServer(
        respondEndlessly(status, ' ', 10),
        async (store, connections) => {
          await assert.rejects(store.list(), slow);
          await assert.rejects(store.remove(NAME), slow);
          if (status === 200) await assert.rejects(collect(store.read(NAME)), slow);
          while (connections() > 0) await sleep(5);
        },
        { requestTimeoutMs: 300 },
      );
    }
    await withServer(
      () => undefined,
      (store) => assert.rejects(store.list(), slow),
      { requestTimeoutMs: 300 },
    );
  });

  test('an S3 object is not read ahead of its reader', async () => {
    let sent = 0;
    const respond: Responder = (_, answer) => {
      const piece = Buffer.alloc(MIB);
      answer.on('error', () => undefined);
      const more = () => {
        sent += 1;
        return piece;
      };
      Readable.from(
        (function* () {
          for (;;) yield more();
        })(),
        { highWaterMark: 1 },
      ).pipe(answer);
    };
    await withServer(respond, async (store, connections) => {
      let got = 0;
      for await (const piece of store.read(NAME)) {
        got += piece.length;
        if (got > 10 * MIB) break;
      }
      while (connections() > 0) await sleep(5);
      assert.ok(sent < 40, `${sent} MiB were sent`);
    });
  });
});

test('the size limit of an S3 client does not apply to other requests of the process', async () => {
  let url = '';
  const respond: Responder = ({ headers }, answer) => {
    url = `http://${headers.host}`;
    answer.end(Buffer.alloc(20 * MIB));
  };
  await withServer(respond, async (store) => {
    await assert.rejects(store.list(), long);
    const response = await new Promise<IncomingMessage>((resolve) => get(url, resolve));
    assert.equal((await buffer(response)).length, 20 * MIB);
  });
});
