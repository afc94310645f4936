import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { connect, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../util/free-port.ts';
import type { KeyPair } from '../tls/pki.ts';

export interface HttpProxy extends AsyncDisposable {
  /** The URL for `HTTP_PROXY`, including the password if one is required. */
  readonly url: string;
  /** The requests that it received: `CONNECT s3.test:443`, `GET http://s3.test/...`. */
  readonly asked: readonly string[];
}

interface HttpProxyOptions {
  auth?: boolean;
  /** Sends the response to CONNECT. The tunnel starts afterwards. */
  opens?: (client: Duplex) => Promise<void>;
  /** Makes it an `https://` proxy with this certificate. */
  tls?: KeyPair | undefined;
}

const OPEN = 'HTTP/1.1 200 Connection established\r\n\r\n';

async function openImmediately(client: Duplex): Promise<void> {
  client.write(OPEN);
}

/** Sends the response to CONNECT byte by byte. */
export async function respondByteByByte(client: Duplex): Promise<void> {
  for (const byte of OPEN) {
    client.write(byte);
    await sleep(2);
  }
}

/** Sends a response to CONNECT that never ends. */
export async function respondEndlessly(client: Duplex): Promise<void> {
  for (;;) {
    if (client.destroyed) throw new Error('nobody listens any more');
    if (!client.write('x-more: 1\r\n'.repeat(100))) await sleep(1);
  }
}

/** The proxy password of the user `me`. */
export const PROXY_PASSWORD = 'pass/of+the+proxy';

/**
 * Starts a forward proxy like a corporate one. It resolves every name to this machine, so a test can use a name that is
 * reachable only through the proxy.
 */
export async function startHttpProxy({
  auth = false,
  opens = openImmediately,
  tls,
}: HttpProxyOptions = {}): Promise<HttpProxy> {
  const asked: string[] = [];
  const sockets = new Set<Duplex>();
  const wanted = `Basic ${Buffer.from(`me:${PROXY_PASSWORD}`).toString('base64')}`;
  const isKnown = ({ headers }: IncomingMessage) => !auth || headers['proxy-authorization'] === wanted;

  const handleRequest = (incoming: IncomingMessage, outgoing: ServerResponse): void => {
    asked.push(`${incoming.method} ${incoming.url}`);
    if (isKnown(incoming)) forward(incoming, outgoing);
    else
      outgoing.writeHead(407, { 'proxy-authenticate': 'Basic', 'content-type': 'text/html' }).end('<p>who?');
  };
  const server = tls
    ? createTlsServer({ cert: await readFile(tls.cert), key: await readFile(tls.key) }, handleRequest)
    : createServer(handleRequest);
  server.on('connection', (socket: Socket) => sockets.add(socket));
  server.on('connect', (incoming: IncomingMessage, client: Duplex) => {
    asked.push(`CONNECT ${incoming.url}`);
    client.on('error', () => undefined);
    if (isKnown(incoming)) tunnel(incoming, client);
    else client.end('HTTP/1.1 407 Proxy Authentication Required\r\nproxy-authenticate: Basic\r\n\r\n');
  });

  function tunnel({ url = '' }: IncomingMessage, client: Duplex): void {
    const upstream = connect(Number(url.split(':').at(-1)), '127.0.0.1', () => {
      opens(client).then(
        () => client.pipe(upstream).pipe(client),
        () => client.destroy(),
      );
    });
    sockets.add(upstream);
    upstream.on('error', () => client.destroy());
    client.on('close', () => upstream.destroy());
  }

  const port = await freePort();
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  const user = auth ? `me:${encodeURIComponent(PROXY_PASSWORD)}@` : '';
  return {
    url: `${tls ? 'https' : 'http'}://${user}127.0.0.1:${port}`,
    asked,
    [Symbol.asyncDispose]: async () => {
      server.close();
      for (const socket of sockets) socket.destroy();
      await once(server, 'close');
    },
  };
}

function forward(incoming: IncomingMessage, outgoing: ServerResponse): void {
  const { port, pathname, search } = new URL(incoming.url ?? '');
  const { method, headers } = incoming;
  const options = { host: '127.0.0.1', port, path: `${pathname}${search}`, method, headers };
  const upstream = request(options, (response) => {
    outgoing.writeHead(response.statusCode ?? 500, response.headers);
    response.pipe(outgoing);
  });
  upstream.on('error', () => outgoing.writeHead(502, { 'content-type': 'text/html' }).end('<p>nobody there'));
  incoming.pipe(upstream);
}
