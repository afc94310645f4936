import type { Socket } from 'node:net';

/**
 * Cuts a connection with a TCP reset. During a shutdown, `resetAndDestroy` fails with EINVAL and never closes the socket,
 * and Node then loops for ever when it exits.
 */
export function resetSocket(socket: Socket): void {
  if (socket.writableEnded && !socket.writableFinished) socket.destroy();
  else socket.resetAndDestroy();
}
