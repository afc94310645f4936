import assert from 'node:assert/strict';
import { setMaxListeners } from 'node:events';
import { test } from 'node:test';
import { withEnv } from '../../support/process/env.ts';
import { startHttpProxy } from '../../support/proxies/http-proxy.ts';
import { buildAwsEnv } from '../../support/stores/s3-server.ts';
import { createCaFiles } from '../../support/tls/ca-files.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { share, startHttpServer } from '../fixtures.ts';
import { openFromEnv } from './setup.ts';

const folder = share(await scratchFolder('aborted'));
const proxy = share(await startHttpProxy());
/** The limit of the AWS SDK's own agents. */
const SOCKETS = 50;

for (const { name, path, server: tls } of (await createCaFiles(folder.path)).slice(0, 2))
  for (const [route, host] of Object.entries({
    'without a proxy': '127.0.0.1',
    'through a proxy': 's3.test',
  }))
    test(`with ${name}, ${route}, a request works after many were aborted`, { timeout: 60_000 }, async () => {
      await using server = await startHttpServer(
        (response, { url }) => url?.includes('/next') && response.end('ok'),
        tls,
      );
      const settings = { AWS_CA_BUNDLE: path, HTTPS_PROXY: proxy.url, NO_PROXY: '127.0.0.1' };
      using _ = withEnv(buildAwsEnv(server.url.replace('127.0.0.1', host), settings));
      const store = openFromEnv();
      const controller = new AbortController();
      setMaxListeners(0, controller.signal);
      const hang = () => assert.rejects(store.withSignal(controller.signal).readText('hangs'));
      const waiting = Array.from({ length: SOCKETS + 1 }, hang);
      await waitUntil('the requests have arrived', () => server.requests.length >= SOCKETS);
      controller.abort();
      await Promise.all(waiting);
      assert.equal(await store.readText('next'), 'ok');
      assert.ok(server.countConnections() <= SOCKETS + 2);
    });
