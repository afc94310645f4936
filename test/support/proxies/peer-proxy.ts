import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../util/free-port.ts';

/** A proxy in front of the peer URL of a member of a plain-text cluster. */
export interface PeerProxy extends AsyncDisposable {
  readonly url: string;
  /**
   * Throttles the log entries to the member with this hexadecimal ID, while heartbeats pass: the member keeps its
   * leader and falls behind. This works because entries have a stream of their own.
   */
  starve(memberId: string, bytesAtOnce?: number): void;
  /** Ends the throttling. */
  feed(): void;
}

/** Slow enough for a value of a few kilobytes to take minutes, and never silent for so long that etcd would redial. */
const TRICKLE_BYTES = 16;
const TRICKLE_MS = 100;

export async function startPeerProxy(peerUrl: string): Promise<PeerProxy> {
  const target = new URL(peerUrl);
  const port = await freePort();
  const sockets = new Set<Socket>();
  let starved: string | undefined;
  let trickleBytes = TRICKLE_BYTES;

  const server = createServer((client) => {
    const upstream = connect(Number(target.port), target.hostname);
    let request = '';
    client.on('data', (data: Buffer) => {
      if (request.length < 4096) request += data.toString('latin1');
    });
    for (const [socket, other] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      sockets.add(socket);
      socket.on('error', () => other.destroy());
      socket.on('close', () => {
        sockets.delete(socket);
        other.destroy();
      });
    }
    client.pipe(upstream);
    const isStarved = () =>
      starved !== undefined &&
      request.startsWith('GET /raft/stream/msgapp') &&
      parseSenderId(request) === starved;
    void pump(upstream, client, () => (isStarved() ? trickleBytes : Infinity));
  });
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');

  return {
    url: `http://127.0.0.1:${port}`,
    starve: (memberId, bytesAtOnce = TRICKLE_BYTES) => {
      trickleBytes = bytesAtOnce;
      starved = memberId;
    },
    feed: () => {
      starved = undefined;
    },
    [Symbol.asyncDispose]: async () => {
      server.close();
      for (const socket of sockets) socket.destroy();
      await once(server, 'close');
    },
  };
}

/** The ID of the requesting member, from etcd's own header. */
const parseSenderId = (request: string): string | undefined => /^X-Server-From: (\w+)/im.exec(request)?.[1];

async function pump(from: Socket, to: Socket, getLimit: () => number): Promise<void> {
  try {
    // A socket without an encoding yields buffers; its type does not say so.
    for await (const data of from as AsyncIterable<Buffer>) {
      for (let offset = 0; offset < data.length && !to.destroyed;) {
        const end = Math.min(offset + getLimit(), data.length);
        to.write(data.subarray(offset, end));
        offset = end;
        if (offset < data.length) await sleep(TRICKLE_MS);
      }
    }
    to.end();
  } catch {
    to.destroy(); // the other member went away
  }
}
