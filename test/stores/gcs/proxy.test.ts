import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { openStore } from '../../../src/storage/open.ts';
import { startHttpProxy } from '../../support/proxies/http-proxy.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertExplained } from '../errors.ts';
import { startHttpServer } from '../fixtures.ts';

test('Google Cloud Storage behind a proxy needs its CA and the password of the proxy', async (t) => {
  await using folder = await scratchFolder('gcs-proxy');
  const authority = await createAuthority(folder.path);
  await using server = await startHttpServer(
    (response) => response.end(JSON.stringify({ kind: 'storage#objects' })),
    await authority.server({ name: 'gcs', hosts: ['gcs.test'] }),
  );
  await using proxy = await startHttpProxy({ auth: true });
  // Only the proxy knows this name.
  const host = server.host.replace('127.0.0.1', 'gcs.test');
  const list = async (HTTPS_PROXY: string) => {
    const env = { BACKUP_STORE: 'gs://backups', STORAGE_EMULATOR_HOST: `https://${host}`, HTTPS_PROXY };
    return (await openStore(loadStoreSettings(env).store, 'prod', neverAbort())).list();
  };
  await assertExplained(t, list(proxy.url), 'unreachable', 'NODE_EXTRA_CA_CERTS');

  // Node does the same with NODE_EXTRA_CA_CERTS when it starts.
  setDefaultCACertificates([...getCACertificates(), await readFile(authority.ca, 'utf8')]);
  assert.deepEqual(await list(proxy.url), []);
  assert.deepEqual(proxy.asked, Array(2).fill(`CONNECT ${host}`));
  await assertExplained(t, list(proxy.url.replace('me:', 'you:')), 'unreachable', 'HTTPS_PROXY', '407');
});
