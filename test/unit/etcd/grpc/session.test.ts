import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type OutgoingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import { describe, test } from 'node:test';
import { loadConfig } from '../../../../src/config/config.ts';
import { Interrupted } from '../../../../src/errors.ts';
import { EtcdError, type EtcdErrorCode } from '../../../../src/etcd/errors.ts';
import { GrpcSession } from '../../../../src/etcd/grpc/session.ts';
import { startRefusingServer } from '../../../support/etcd/refusing-grpc-server.ts';

const METHOD = '/etcdserverpb.Maintenance/Snapshot';
const { etcd: settings } = loadConfig({
  ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1',
  ETCDCTL_DIAL_TIMEOUT: '1s',
});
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
  server.on('stream', (stream) => {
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

  const rows: [name: string, headers: OutgoingHttpHeaders, code: EtcdErrorCode, message: string][] = [
    [
      "etcd's own description, percent-encoded",
      { 'grpc-status': '14', 'grpc-message': 'etcdserver%3A no leader' },
      'no-leader',
      'etcdserver: no leader',
    ],
    [
      'a percent-encoded sentence',
      { 'grpc-status': '7', 'grpc-message': '100%25 of nothing' },
      'access',
      '100% of nothing',
    ],
    [
      'a percent-encoded UTF-8 message',
      { 'grpc-status': '2', 'grpc-message': 'disk 100%25 full: caf%C3%A9' },
      'other',
      'disk 100% full: café',
    ],
    ['an invalid percent-encoding', { 'grpc-status': '4', 'grpc-message': '%zz' }, 'timeout', '%zz'],
    ['a status without a message', { 'grpc-status': '16' }, 'access', 'no reason given'],
    ['an unknown status', { 'grpc-status': '99', 'grpc-message': 'why' }, 'other', 'why'],
  ];
  for (const [name, headers, code, message] of rows) {
    test(`streaming and unary gRPC calls that are refused with ${name} fail with ${code}`, async () => {
      using server = await serve(trailers(headers));
      for (const error of [await catchStreaming(server.port), await catchUnary(server.port)]) {
        assert.ok(error instanceof EtcdError);
        assert.deepEqual([error.code, error.message], [code, message]);
      }
    });
  }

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
    assert.deepEqual([error.code, error.message], ['other', 'HTTP status 404 instead of a gRPC response']);
  });

  test('a gRPC call whose connection is cut fails as unreachable', async () => {
    using server = await serve((stream) => stream.session?.destroy());
    const error = await catchStreaming(server.port);
    assert.ok(error instanceof EtcdError);
    assert.equal(error.code, 'unreachable');
    assert.match(error.message, /^the connection (?:failed|was closed) before the response was complete/);
  });
});

test('GrpcSession does not connect if the signal is already aborted', async () => {
  const endpoint = 'http://127.0.0.1:1';
  const end = new Interrupted('SIGTERM');
  await assert.rejects(GrpcSession.connect({ endpoint, settings, signal: AbortSignal.abort(end) }), end);
});
