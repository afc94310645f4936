import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFile, readFile } from 'node:fs/promises';
import type { RequestListener } from 'node:http';
import { createServer } from 'node:https';
import { createServer as createPlainServer } from 'node:net';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { formatError } from '../../../src/errors.ts';
import { openApi } from '../../../src/kubernetes/api.ts';
import { createAgents, type Proxies, sendRequest } from '../../../src/util/http.ts';
import { COMPILE_CACHE } from '../../support/process/run-job.ts';
import { createCaFiles } from '../../support/tls/ca-files.ts';
import { freePort } from '../../support/util/free-port.ts';
import { startHttpProxy } from '../../support/proxies/http-proxy.ts';
import type { KeyPair } from '../../support/tls/pki.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { resetSocket } from '../../support/util/reset-socket.ts';

const folder = await scratchFolder('http');
const files = await createCaFiles(folder.path);
after(() => folder[Symbol.asyncDispose]());

async function startServer({ cert, key }: KeyPair, answer: RequestListener = (_request, it) => it.end('{}')) {
  const server = createServer({ cert: await readFile(cert), key: await readFile(key) }, answer);
  const port = await freePort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  return {
    port,
    [Symbol.asyncDispose]: async () => {
      server.closeAllConnections();
      server.close();
    },
  };
}

const through = (url: string): Proxies => ({
  http: { variable: 'HTTP_PROXY', url },
  https: { variable: 'HTTPS_PROXY', url },
  direct: 'localhost',
});

/** Returns the status of the response, or the error. */
async function request(url: string, ca: Buffer, proxies?: Proxies): Promise<unknown> {
  const agents = createAgents(proxies, { ca });
  try {
    const response = await sendRequest(new URL(url), { signal: AbortSignal.timeout(60_000) }, agents);
    response.destroy();
    return response.statusCode;
  } catch (error) {
    return formatError(error);
  } finally {
    agents.httpsAgent.destroy();
  }
}

for (const { name, path, pem, server: pair } of files) {
  describe(`agents that trust ${name}`, () => {
    test(`agents that trust ${name} reach the server`, async () => {
      await using server = await startServer(pair);
      assert.equal(await request(`https://127.0.0.1:${server.port}`, pem), 200);
    });

    test(`agents that trust ${name} reach the server through a proxy`, async () => {
      await using server = await startServer(pair);
      await using proxy = await startHttpProxy();
      assert.equal(await request(`https://s3.test:${server.port}`, pem, through(proxy.url)), 200);
      assert.equal(await request(`https://localhost:${server.port}`, pem, through(proxy.url)), 200);
      assert.deepEqual(new Set(proxy.asked), new Set([`CONNECT s3.test:${server.port}`]));
    });

    test(`agents that trust ${name} refuse a certificate for another host, and say so`, async () => {
      await using server = await startServer(pair);
      await using proxy = await startHttpProxy();
      assert.match(
        String(await request(`https://other.test:${server.port}`, pem, through(proxy.url))),
        /does not match certificate's altnames/,
      );
    });

    test(`agents that trust ${name} refuse the server of another CA`, async () => {
      const other = files.find((file) => file.pem !== pem && !file.pem.equals(pem));
      assert.ok(other);
      await using server = await startServer(other.server);
      assert.match(String(await request(`https://127.0.0.1:${server.port}`, pem)), /unable to (get|verify)/);
    });
  });

  test(`an API server is reached with ${name} in the kubeconfig`, async () => {
    await using server = await startServer(pair);
    const access = { server: `https://127.0.0.1:${server.port}`, caFile: path, token: 'x' };
    using api = openApi(access, AbortSignal.timeout(60_000));
    assert.equal((await api.getOnce('/version')).status, 200);
  });
}

test('a sink is reached with the CAs in NODE_EXTRA_CA_CERTS', async () => {
  await using servers = new AsyncDisposableStack();
  const urls: string[] = [];
  for (const { server } of files)
    urls.push(`https://127.0.0.1:${servers.use(await startServer(server)).port}`);
  const path = join(folder.path, 'all.pem');
  // The last two files are the same.
  await writeFile(
    path,
    files.slice(0, 2).map(({ pem }) => pem),
  );
  const script = `
    import { post } from ${JSON.stringify(import.meta.resolve('../../../src/sinks/send.ts'))};
    for (const url of ${JSON.stringify(urls)})
      await post({ url: new URL(url), body: '{}', contentType: 'text/plain' }, { signal: AbortSignal.timeout(60_000) });`;
  const env = plainEnv({ NODE_EXTRA_CA_CERTS: path, ...COMPILE_CACHE });
  await runProgram(process.execPath, ['--input-type=module', '--eval', script], { env });
});

test('a connection that the server closes when it is used again is replaced', async () => {
  let connections = 0;
  const server = createPlainServer((socket) => {
    connections += 1;
    let requests = 0;
    socket.on('error', () => undefined);
    socket.on('data', () => {
      requests += 1;
      if (requests > 1) resetSocket(socket);
      else socket.write('HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}');
    });
  });
  const port = await freePort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const agents = createAgents(undefined, { keepAlive: true });
  try {
    for (const _ of ['new', 'closed']) {
      const options = { signal: AbortSignal.timeout(60_000) };
      const response = await sendRequest(new URL(`http://127.0.0.1:${port}`), options, agents);
      assert.equal(response.statusCode, 200);
      await response.toArray();
    }
    assert.equal(connections, 2);
  } finally {
    agents.httpAgent.destroy();
    server.close();
  }
});
