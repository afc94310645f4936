import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { freePort } from '../util/free-port.ts';

/** A port that accepts and counts connections, records what it receives, and never responds. */
export interface SilentServer extends AsyncDisposable {
  readonly address: string;
  readonly connections: () => number;
  /** All that was sent here. */
  readonly bytes: () => Buffer;
}

export async function startSilentServer(): Promise<SilentServer> {
  const sockets = new Set<Socket>();
  const chunks: Buffer[] = [];
  let connections = 0;
  const server = createServer((socket) => {
    connections += 1;
    sockets.add(socket);
    socket.on('data', (chunk: Buffer) => chunks.push(chunk));
    socket.on('error', () => socket.destroy());
  });
  const port = await freePort();
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  return {
    address: `127.0.0.1:${port}`,
    connections: () => connections,
    bytes: () => Buffer.concat(chunks),
    [Symbol.asyncDispose]: async () => {
      const closed = once(server, 'close');
      server.close();
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}
