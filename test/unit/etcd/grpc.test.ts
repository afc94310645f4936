import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type OutgoingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadConfig } from '../../../src/config/config.ts';
import { Interrupted } from '../../../src/errors.ts';
import { EtcdError, type EtcdErrorCode } from '../../../src/etcd/errors.ts';
import { GrpcSession } from '../../../src/etcd/grpc/session.ts';
import { readSnapshotChunks } from '../../../src/etcd/snapshot/chunks.ts';
import { startRefusingServer } from '../../support/etcd/refusing-grpc-server.ts';
import { encodeMessage, encodeFrame } from '../../support/etcd/snapshot-frames.ts';
import { MIB } from '../../support/util/units.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const METHOD = '/etcdserverpb.Maintenance/Snapshot';
const { etcd: settings } = loadConfig({ ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1' });
const never = new AbortController().signal;

const connectTo = (port: number): Promise<GrpcSession> =>
  GrpcSession.connect({ endpoint: `http://127.0.0.1:${port}`, settings, signal: never });

/** Returns the error of a streaming call to that port; undefined if the call succeeds. */
async function catchStreaming(port: number): Promise<unknown> {
  using session = await connectTo(port);
  const { stream, ended } = session.startCall(METHOD);
  stream.resume();
  return await ended.catch((error: unknown) => error);
}

/** Returns the error of a unary call to that port. */
async function catchUnary(port: number): Promise<unknown> {
  using session = await connectTo(port);
  return await session.call(METHOD).catch((error: unknown) => error);
}

/** A server that does this with every call. */
async function serve(respond: (stream: ServerHttp2Stream) => void) {
  const server = createServer();
  server.on('stream', (stream: ServerHttp2Stream) => {
    stream.on('error', () => undefined);
    respond(stream);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  assert.ok(address !== null && typeof address === 'object');
  return { port: address.port, [Symbol.dispose]: () => void server.close() };
}

const trailers =
  (headers: OutgoingHttpHeaders) =>
  (stream: ServerHttp2Stream): void => {
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers(headers));
    stream.end();
  };

describe('GrpcSession', () => {
  test('a call of an unknown gRPC method fails with the message of the server', async () => {
    await using server = await startRefusingServer();
    const error = await catchStreaming(server.port);
    assert.ok(error instanceof EtcdError);
    assert.deepEqual([error.code, error.message.includes(METHOD)], ['other', true], error.message);
  });

  const rows: [status: number, sent: string | undefined, EtcdErrorCode, message: string][] = [
    [14, 'etcdserver%3A no leader', 'no-leader', 'etcdserver: no leader'],
    [7, '100%25 of nothing', 'access', '100% of nothing'],
    [2, 'disk 100%25 full: caf%C3%A9', 'other', 'disk 100% full: café'],
    [4, '%zz', 'timeout', '%zz'],
    [16, undefined, 'access', ''],
    [99, 'why', 'other', 'why'],
  ];
  for (const [status, sent, code, message] of rows)
    test(`streaming and unary gRPC calls that are refused with ${status} (${sent}) fail with ${code}`, async () => {
      using server = await serve(trailers({ 'grpc-status': status, ...(sent && { 'grpc-message': sent }) }));
      for (const error of [await catchStreaming(server.port), await catchUnary(server.port)]) {
        assert.ok(error instanceof EtcdError && error.message !== '');
        assert.deepEqual([error.code, error.message], [code, message || error.message]);
      }
    });

  test('a gRPC call with the status OK ends without an error', async () => {
    using server = await serve(trailers({ 'grpc-status': '0' }));
    assert.equal(await catchStreaming(server.port), undefined);
  });

  test('a gRPC call to a server without gRPC reports the HTTP status', async () => {
    using server = await serve((stream) => {
      stream.respond({ ':status': 404 });
      stream.end();
    });
    const error = await catchStreaming(server.port);
    assert.ok(error instanceof EtcdError);
    assert.equal(error.code, 'other');
    assertMentions(error.message, 404);
  });

  test('a gRPC call whose connection is cut fails as unreachable', async () => {
    using server = await serve((stream) => stream.session?.destroy());
    const error = await catchStreaming(server.port);
    assert.ok(error instanceof EtcdError);
    assert.equal(error.code, 'unreachable');
  });
});

test('GrpcSession does not connect if the signal is already aborted', async () => {
  const endpoint = 'http://127.0.0.1:1';
  const end = new Interrupted('SIGTERM');
  await assert.rejects(GrpcSession.connect({ endpoint, settings, signal: AbortSignal.abort(end) }), end);
});

/** The size of etcd's blobs. */
const BLOB_BYTES = 32 * 1024;

/** A server that responds to every call with `bytes` as a snapshot. */
async function serveSnapshot(bytes: Buffer) {
  const server = await serve((stream) => {
    stream.respond({ ':status': 200 }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    for (let at = 0; at < bytes.length; at += BLOB_BYTES) {
      const blob = bytes.subarray(at, at + BLOB_BYTES);
      stream.write(encodeFrame(encodeMessage({ remaining_bytes: bytes.length - at - blob.length, blob })));
    }
    stream.end();
  });
  const session = await connectTo(server.port);
  const close = (): void => {
    session.close();
    server[Symbol.dispose]();
  };
  return { session, [Symbol.dispose]: close };
}

for (const size of [1, MIB - 1, MIB, MIB + 1, 9 * MIB + 12_345]) {
  test(`readSnapshotChunks yields ${size} bytes unchanged, and a chunk is valid until two more are requested`, async () => {
    const bytes = randomBytes(size);
    using server = await serveSnapshot(bytes);
    const seen: Buffer[] = [];
    let before: { chunk: Buffer; copy: Buffer } | undefined;
    for await (const { announced, chunk } of readSnapshotChunks(server.session)) {
      await sleep(5); // more data can arrive meanwhile
      assert.equal(announced, size);
      if (before !== undefined)
        assert.ok(before.chunk.equals(before.copy), `chunk ${seen.length - 1} has changed`);
      before = { chunk, copy: Buffer.from(chunk) };
      seen.push(before.copy);
    }
    assert.ok(Buffer.concat(seen).equals(bytes));
    assert.ok(seen.slice(0, -1).every(({ length }) => length === MIB));
    assert.equal(seen.length, Math.ceil(size / MIB));
  });
}

test('readSnapshotChunks ends the call when the caller stops iterating', async (t) => {
  using server = await serveSnapshot(randomBytes(9 * MIB));
  const startCall = t.mock.method(server.session, 'startCall');
  for await (const _ of readSnapshotChunks(server.session)) break;
  assert.ok(startCall.mock.calls[0]?.result?.stream.destroyed);
});
