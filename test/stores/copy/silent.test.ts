import { join } from 'node:path';
import { test } from 'node:test';
import { RELEASED_IDENTITY, RELEASED_STORE } from '../../support/backups/released-store.ts';
import { assertCommandEnded, runCommand } from '../../support/process/run-command.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { buildAwsEnv } from '../../support/stores/s3-server.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { startHttpServer } from '../fixtures.ts';

test('fetch latest reads the other store if either one does not respond', async () => {
  await using server = await startHttpServer(() => undefined);
  await using scratch = await scratchFolder('fetched');
  const [silent, access] = ['s3://backups?forcePathStyle=true', buildAwsEnv(server.url)];
  async function fetchLatest(file: string, stores: Record<string, string>): Promise<string> {
    const env = { CLUSTER_NAME: 'prod', BACKUP_AGE_IDENTITY_FILE: RELEASED_IDENTITY, ...stores };
    return assertCommandEnded(await runCommand(['fetch', 'latest', join(scratch.path, file)], env), 0).stderr;
  }
  const [first, second] = await Promise.all([
    fetchLatest('1.db', { ...access, BACKUP_STORE: silent, BACKUP_COPY_STORE: RELEASED_STORE }),
    fetchLatest('2.db', { ...toCopyEnv(access), BACKUP_STORE: RELEASED_STORE, BACKUP_COPY_STORE: silent }),
  ]);
  assertMentions(first, RELEASED_STORE, '30 s');
  assertMentions(second, '[store-unreachable]', '30 s');
});
