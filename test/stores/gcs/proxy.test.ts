import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:https';
import { after, describe, test } from 'node:test';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { openStore } from '../../../src/storage/open.ts';
import type { Store } from '../../../src/storage/store.ts';
import { neverAbort, isStoreError } from '../../support/stores/file-store.ts';
import { freePort } from '../../support/util/free-port.ts';
import { BUCKET } from '../../support/stores/gcs-server.ts';
import { PROXY_PASSWORD, startHttpProxy } from '../../support/proxies/http-proxy.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const folder = await scratchFolder('gcs-proxy');
const authority = await createAuthority(folder.path);
const { cert, key } = await authority.server({ name: 'gcs', hosts: ['gcs.test'] });
/** Has an empty bucket. */
const server = createServer({ cert: await readFile(cert), key: await readFile(key) }, (_, response) => {
  response.end(JSON.stringify({ kind: 'storage#objects' }));
});
const port = await freePort();
server.listen(port, '127.0.0.1');
await once(server, 'listening');
after(async () => {
  server.closeAllConnections();
  server.close();
  await folder[Symbol.asyncDispose]();
});

/** By a name that only the proxy knows. */
async function open(env: Record<string, string>): Promise<Store> {
  const { store } = loadStoreSettings({
    BACKUP_STORE: `gs://${BUCKET}`,
    STORAGE_EMULATOR_HOST: `https://gcs.test:${port}`,
    ...env,
  });
  return openStore(store, 'prod', neverAbort());
}

describe('Google Cloud Storage behind a proxy', () => {
  test('Google Cloud Storage behind a proxy is not trusted without its CA', async () => {
    await using proxy = await startHttpProxy();
    const store = await open({ HTTPS_PROXY: proxy.url });
    await assert.rejects(
      store.list(),
      isStoreError('unreachable', /certificate is not trusted.*NODE_EXTRA_CA_CERTS/),
    );
  });

  test('Google Cloud Storage behind a proxy is reached with a password and a CA of its own', async () => {
    // What Node does with NODE_EXTRA_CA_CERTS when it starts.
    setDefaultCACertificates([...getCACertificates(), await readFile(authority.ca, 'utf8')]);
    await using proxy = await startHttpProxy({ auth: true });
    const store = await open({ HTTPS_PROXY: proxy.url });
    assert.deepEqual(await store.list(), []);
    assert.deepEqual(proxy.asked, [`CONNECT gcs.test:${port}`]);
  });

  test('Google Cloud Storage behind a proxy is not reached without the password, and the proxy is named', async () => {
    await using proxy = await startHttpProxy({ auth: true });
    const store = await open({ HTTPS_PROXY: proxy.url.replace(encodeURIComponent(PROXY_PASSWORD), 'wrong') });
    await assert.rejects(
      store.list(),
      isStoreError('unreachable', /proxy in HTTPS_PROXY refused the connection.*407/),
    );
  });
});
