import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { RELEASED_IDENTITY, RELEASED_STORE } from '../../support/backups/released-store.ts';
import { assertCommandEnded, runCommand } from '../../support/process/run-command.ts';
import { startS3Proxy } from '../../support/proxies/s3-proxy.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

test('fetch latest reads the other store if either one does not respond', async () => {
  await using server = await startS3();
  await using proxy = await startS3Proxy(server.url);
  await using scratch = await scratchFolder('fetched');
  proxy.fail(() => ({ kind: 'hang' }));
  const [silent, access] = [`s3://${server.bucket}?forcePathStyle=true`, server.env(proxy.url)];
  async function fetchLatest(file: string, stores: Record<string, string>): Promise<string> {
    const env = { CLUSTER_NAME: 'prod', BACKUP_AGE_IDENTITY_FILE: RELEASED_IDENTITY, ...stores };
    return assertCommandEnded(await runCommand(['fetch', 'latest', join(scratch.path, file)], env), 0).stderr;
  }
  const [first, second] = await Promise.all([
    fetchLatest('1.db', { ...access, BACKUP_STORE: silent, BACKUP_COPY_STORE: RELEASED_STORE }),
    fetchLatest('2.db', { ...toCopyEnv(access), BACKUP_STORE: RELEASED_STORE, BACKUP_COPY_STORE: silent }),
  ]);
  assert.match(first, /read from the second store, .*, because the store did not respond within 30 s/);
  assert.match(second, /the second store may have a newer backup.*did not respond within 30 s/);
});
