import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import { Failure, formatDiagnostic, toDiagnostic } from '../../src/errors.ts';
import type { StoreErrorCode } from '../../src/storage/store.ts';
import { isStoreError } from '../support/stores/file-store.ts';
import { waitUntil } from '../support/util/wait.ts';

/** Starts an HTTP server on loopback. */
export async function startServer(respond: RequestListener) {
  const requests: IncomingHttpHeaders[] = [];
  const sockets = new Set<Socket>();
  const server = createServer(respond)
    .on('request', ({ headers }) => requests.push(headers))
    .on('connection', (socket) => sockets.add(socket.on('close', () => sockets.delete(socket))));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  return {
    url: `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`,
    requests,
    waitUntilIdle: () => waitUntil('the client closes its connections', () => sockets.size === 0),
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  };
}

export const respondWith =
  (status: number, body: string): RequestListener =>
  (_, response) =>
    void response.writeHead(status, { 'content-type': 'text/xml' }).end(body);

/**
 * Asserts that a request fails, and returns the message and the code for a snapshot.
 * @param expected the code of the store error, or `configuration` for a failure of that kind
 */
export async function describeRejection(
  request: Promise<unknown>,
  expected: StoreErrorCode | 'configuration',
): Promise<string> {
  const error = await request.then(
    () => assert.fail('the request succeeded'),
    (reason: unknown) => reason,
  );
  if (expected === 'configuration')
    assert.ok(error instanceof Failure && error.kind === expected, String(error));
  else isStoreError(expected)(error);
  return formatDiagnostic(toDiagnostic(error)).replaceAll(/127\.0\.0\.1:\d+/g, 'HOST');
}
