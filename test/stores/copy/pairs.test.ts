import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  ENCRYPTED,
  PLAIN,
  RELEASED_IDENTITY,
  RELEASED_STORE,
  ZSTD,
} from '../../support/backups/released-store.ts';
import { listFiles, readSingleBackup } from '../../support/backups/stored-backup.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { runJson } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { startAzure } from '../../support/stores/azure-server.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { startGcs } from '../../support/stores/gcs-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { MIB } from '../../support/util/units.ts';
import { share } from '../fixtures.ts';
import { startProxiedS3 } from '../s3/setup.ts';

const folder = share(await scratchFolder('pairs'));
const s3 = share(await startProxiedS3());
const gcs = share(await startGcs());
const azure = share(await startAzure());

/** For each kind of store: the URL of a prefix in it, and the variables that reach it. */
const FILE = { toUrl: (prefix: string) => `file://${join(folder.path, prefix)}`, env: {} };
const BUCKETS = [
  { toUrl: (prefix: string) => `s3://backups/${prefix}?forcePathStyle=true`, env: s3.env, server: s3 },
  { toUrl: (prefix: string) => `gs://backups/${prefix}`, env: gcs.env, server: gcs },
  { toUrl: (prefix: string) => `azblob://backups/${prefix}`, env: azure.env, server: azure },
];

const toEnv = (from: typeof FILE, source: string, to: typeof FILE, target: string) => ({
  BACKUP_STORE: from.toUrl(source),
  ...from.env,
  BACKUP_COPY_STORE: to.toUrl(target),
  ...toCopyEnv(to.env),
});

for (const bucket of BUCKETS) {
  test(`backups are copied to ${bucket.toUrl('first')} without a key, and within that service`, async () => {
    const names = [ENCRYPTED, ZSTD, PLAIN];
    const env = { ...toEnv(FILE, '', bucket, 'first'), BACKUP_STORE: `file://${RELEASED_STORE}` };
    const first = await runJson(['copy'], env);
    assert.deepEqual([first.copied, first.present, first.backups, first.warnings], [names, [], 3, undefined]);
    const again = await runJson(['copy'], env);
    assert.deepEqual([again.copied, again.present], [[], names]);
    const files = (await listFiles(RELEASED_STORE)).map((path) => `first/${path}`);
    assert.deepEqual(await bucket.server.names(), files);

    const within = toEnv(bucket, 'first', bucket, 'second');
    const { copied, warningCodes } = await runJson(['copy'], within);
    assert.deepEqual([copied, warningCodes], [names, ['config-suspicious']]);
    const withKey = { ...within, BACKUP_AGE_IDENTITY_FILE: RELEASED_IDENTITY };
    const { backups } = await runJson(['verify', 'all', '--store', 'copy'], withKey);
    assert.partialDeepStrictEqual(
      backups,
      names.map((name) => ({ name, whole: true })),
    );
  });
}

test('a backup with more parts than upload buffers is intact after it was copied through every kind of store', async () => {
  await using cluster = await startCluster();
  await fill(cluster, { keys: 34, valueBytes: MIB });
  const settings = { CLUSTER_NAME: 'prod', BACKUP_STORE: FILE.toUrl('0'), BACKUP_COMPRESSION: 'none' };
  assertRunEnded(await runJob({ ...cluster.env, ...BACKUP_ONLY, ...settings }), 0, 'nothing-needed');
  const original = await readSingleBackup(join(folder.path, '0'));
  const stores = [FILE, ...BUCKETS];
  for (const [index, from] of stores.entries()) {
    const { copied } = await runJson(
      ['copy'],
      toEnv(from, `${index}`, stores[index + 1] ?? FILE, `${index + 1}`),
    );
    assert.deepEqual(copied, [original.manifest.name]);
  }
  const copy = await readSingleBackup(join(folder.path, `${stores.length}`));
  assert.ok((await readFile(copy.file)).equals(await readFile(original.file)));
});
