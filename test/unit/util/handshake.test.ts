import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { after, test } from 'node:test';
import { createAgents, sendRequest } from '../../../src/util/http.ts';
import { createCaFiles } from '../../support/tls/ca-files.ts';
import { freePort } from '../../support/util/free-port.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const folder = await scratchFolder('handshake');
const [single = assert.fail(), twins = assert.fail()] = await createCaFiles(folder.path);
after(() => folder[Symbol.asyncDispose]());

const ROUTES = ['a server', 'a proxy', 'a server behind a proxy'] as const;
const OPTIONS = { timeout: 20_000 };

/** Starts a server that accepts a connection, and never finishes the handshake. */
async function startStalling(route: (typeof ROUTES)[number], ca: Buffer) {
  const [stalled, closed] = [Promise.withResolvers(), Promise.withResolvers()];
  const server = createServer((socket: Socket) => {
    socket.on('error', () => undefined).on('close', closed.resolve);
    socket.on('data', (chunk) => {
      if (route === 'a server behind a proxy' && chunk.includes('CONNECT'))
        socket.write('HTTP/1.1 200 OK\r\n\r\n');
      else stalled.resolve(chunk);
    });
  });
  const port = await freePort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const proxies = { https: { variable: 'HTTPS_PROXY', url: `http://127.0.0.1:${port}` }, direct: '' };
  const agents = createAgents(route === 'a server' ? undefined : proxies, { ca });
  return {
    send: (options: Parameters<typeof sendRequest>[1]) =>
      sendRequest(new URL(`https://127.0.0.1:${port}`), options, agents),
    stalled: stalled.promise,
    closed: closed.promise,
    [Symbol.dispose]: () => void server.close(),
  };
}

for (const [cas, { pem }] of Object.entries({ 'one CA': single, 'two CAs of one name': twins }))
  for (const route of ROUTES) {
    test(
      `with ${cas}, a signal ends the request to ${route} that stalls, and its connection`,
      OPTIONS,
      async () => {
        using server = await startStalling(route, pem);
        const controller = new AbortController();
        const sent = server.send({ signal: controller.signal });
        await server.stalled;
        controller.abort();
        await assert.rejects(sent, { name: 'AbortError' });
        await server.closed;
        await assert.rejects(server.send({ signal: controller.signal }), { name: 'AbortError' });
      },
    );

    test(`with ${cas}, the limit on silence ends the request to ${route} that stalls`, OPTIONS, async () => {
      using server = await startStalling(route, pem);
      const limits = { connectMs: 60_000, silenceMs: 50 };
      await assert.rejects(server.send({ signal: new AbortController().signal, limits }), {
        code: 'ETIMEDOUT',
      });
    });
  }
