import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

/** A server that responds to every request with whatever `answer` writes, and counts the bytes that it sent. */
export interface HostileServer extends AsyncDisposable {
  readonly url: string;
  /** The bytes sent to clients, including those in the kernel's buffers. */
  sent(): number;
}

export type Responder = (write: (bytes: string | Buffer) => Promise<void>) => Promise<void>;

export async function startHostileServer(answer: Responder): Promise<HostileServer> {
  const sockets = new Set<Socket>();
  let gone = 0;
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined); // the client disconnected
    socket.on('close', () => {
      gone += socket.bytesWritten;
      sockets.delete(socket);
    });
    socket.once('data', () => void answer((bytes) => send(socket, bytes)).catch(() => undefined));
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  if (address === null || typeof address === 'string') throw new Error('it listens on no port');
  return {
    url: `http://127.0.0.1:${address.port}`,
    sent: () => [...sockets].reduce((sum, { bytesWritten }) => sum + bytesWritten, gone),
    [Symbol.asyncDispose]: async () => {
      for (const socket of sockets) socket.destroy();
      server.close();
      await once(server, 'close');
    },
  };
}

async function send(socket: Socket, bytes: string | Buffer): Promise<void> {
  if (socket.destroyed) throw new Error('the client is gone');
  if (socket.write(bytes)) return;
  const closed = new AbortController();
  await Promise.race([once(socket, 'drain', closed), once(socket, 'close', closed)]);
  closed.abort();
}

const MIB = Buffer.alloc(2 ** 20, 'x');

/** Sends that response head, and then an endless body. */
export const respondEndlessly =
  (head: string): Responder =>
  async (write) => {
    await write(`${head}\r\n\r\n`);
    for (;;) await write(MIB);
  };

/** The same bytes again and again, with a pause in between. */
export const respondRepeatedly =
  (bytes: string, pauseMs = 0): Responder =>
  async (write) => {
    for (;;) {
      await write(bytes);
      await sleep(pauseMs);
    }
  };
