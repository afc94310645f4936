import type { ClientRequest } from 'node:http';
import type { Socket } from 'node:net';

declare module 'node:http' {
  interface Agent {
    /** Calls `createConnection` for a request, synchronously. Node does not document it. */
    createSocket(request: ClientRequest, ...rest: unknown[]): void;
  }
}

/** The event of a request for each socket that is opened for it, but not yet handed to it. */
export const PENDING_SOCKET = 'pendingSocket';

const abortError = (): Error =>
  Object.assign(new Error('the request was aborted'), { name: 'AbortError', code: 'ABORT_ERR' });

/**
 * Destroys a socket together with the request that waits for it. Node ignores the abort of a request until the request has its
 * socket. With a proxy, or with `withTrust`, that is only after the TLS handshake, which may never end.
 */
export function tieToRequest(socket: Socket, request: ClientRequest): void {
  const end = (error = abortError()): void => {
    if (!request.socket) socket.on('error', () => undefined).destroy(error);
  };
  const destroy = request.destroy.bind(request);
  request.destroy = (error) => {
    end(error);
    return destroy(error);
  };
  if (request.destroyed) end();
  // The first socket is opened in the request's constructor, before there can be a listener.
  else queueMicrotask(() => request.socket ?? request.emit(PENDING_SOCKET, socket));
}
