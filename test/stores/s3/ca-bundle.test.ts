import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { withEnv } from '../../support/process/env.ts';
import { isStoreError, NAME, neverAbort } from '../../support/stores/file-store.ts';
import { buildAwsEnv, startS3 } from '../../support/stores/s3-server.ts';
import { createCaFiles } from '../../support/tls/ca-files.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { MIB } from '../../support/util/units.ts';
import { share } from '../fixtures.ts';
import { openBucket } from '../open-bucket.ts';
import { openFromEnv, upload } from './setup.ts';

const folder = share(await scratchFolder('ca-bundle'));
const files = await createCaFiles(folder.path);

for (const { name, path, server } of files) {
  test(`a store is written with ${name} in AWS_CA_BUNDLE`, async () => {
    await using s3 = await startS3({ tls: server });
    using _ = withEnv(buildAwsEnv(s3.url, { AWS_CA_BUNDLE: path }));
    await upload(openFromEnv(), NAME, Buffer.alloc(6 * MIB));
  });
}

const listCopy = (env: Record<string, string>) => {
  const copy = { BACKUP_COPY_STORE: 's3://backups/copy?forcePathStyle=true', ...env };
  const config = loadStoreSettings({ ...process.env, ...copy }).copy()?.config;
  assert.ok(config?.kind === 's3');
  return openBucket({ config, cluster: 'prod', signal: neverAbort() }).list();
};

test('a second store with its own endpoint trusts the inherited bundle and the public CAs', async () => {
  const [privateCa, publicCa] = [
    await createAuthority(folder.path, 'private'),
    await createAuthority(folder.path, 'public'),
  ];
  await using internal = await startS3({ tls: await privateCa.server({ name: 'internal' }) });
  await using cloud = await startS3({ tls: await publicCa.server({ name: 'cloud' }) });
  const defaults = getCACertificates('default');
  setDefaultCACertificates([...defaults, await readFile(publicCa.ca, 'utf8')]);
  using _defaults = { [Symbol.dispose]: () => setDefaultCACertificates(defaults) };
  using _ = withEnv(buildAwsEnv(cloud.url, { AWS_CA_BUNDLE: privateCa.ca }));
  for (const { url } of [cloud, internal])
    assert.deepEqual(await listCopy({ BACKUP_COPY_AWS_ENDPOINT_URL: url }), []);
  // The bundle still replaces the public CAs for the endpoint that it was set for.
  const untrusted = isStoreError('unreachable', 'CA_BUNDLE');
  await assert.rejects(listCopy({}), untrusted);
  const ownBundle = { BACKUP_COPY_AWS_ENDPOINT_URL: cloud.url, BACKUP_COPY_AWS_CA_BUNDLE: privateCa.ca };
  await assert.rejects(listCopy(ownBundle), untrusted);
});
