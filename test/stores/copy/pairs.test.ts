import assert from 'node:assert/strict';
import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { startAzure } from '../../support/stores/azure-server.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { startGcs } from '../../support/stores/gcs-server.ts';
import { assertCommandEnded, runJson, runCommand } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { readSingleBackup } from '../../support/backups/stored-backup.ts';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const folder = stack.use(await scratchFolder('pairs'));
const s3 = stack.use(await startS3());
const gcs = stack.use(await startGcs());
const azure = stack.use(await startAzure());

/** For each kind of store: the URL of a prefix in it, and the variables that reach it. */
const KINDS = {
  file: { toUrl: (prefix: string) => `file://${join(folder.path, prefix)}`, env: {} },
  S3: { toUrl: (prefix: string) => `s3://backups/${prefix}?forcePathStyle=true`, env: s3.env() },
  Google: { toUrl: (prefix: string) => `gs://backups/${prefix}`, env: gcs.env },
  Azure: { toUrl: (prefix: string) => `azblob://backups/${prefix}`, env: azure.env },
};
type Kind = keyof typeof KINDS;
const ORDER: readonly Kind[] = ['file', 'S3', 'Google', 'Azure'];

/** Makes one uncompressed backup in the prefix `source` of the file store. */
async function createSource() {
  await using cluster = await startCluster();
  await fill(cluster, { keys: 42, valueBytes: 2 ** 20 });
  await mkdir(join(folder.path, 'source'));
  const result = await runJob({
    ...cluster.env,
    CLUSTER_NAME: 'prod',
    BACKUP_STORE: KINDS.file.toUrl('source'),
    BACKUP_COMPRESSION: 'none',
    COMPACTION_ENABLED: 'false',
    DEFRAG_ENABLED: 'false',
  });
  assertCommandEnded(result, 0);
  const { file, manifest } = await readSingleBackup(join(folder.path, 'source'));
  return { name: manifest.name, bytes: await readFile(file) };
}

const source = await createSource();

// The copies from the file store come first, and are the sources of the other pairs.
for (const from of ORDER) {
  for (const to of ORDER) {
    test(`a backup of 40 MiB is copied from ${from} to ${to}, and fetched from there`, async () => {
      assert.ok(source.bytes.length >= 40 * 2 ** 20);
      await mkdir(join(folder.path, `from-${from}`), { recursive: true });
      const env = {
        CLUSTER_NAME: 'prod',
        BACKUP_STORE: KINDS[from].toUrl(from === 'file' ? 'source' : 'from-file'),
        ...KINDS[from].env,
        BACKUP_COPY_STORE: KINDS[to].toUrl(`from-${from}`),
        ...toCopyEnv(KINDS[to].env),
      };
      const { copied, warnings = [] } = await runJson(['copy'], env);
      assert.deepEqual(copied, [source.name]);
      assert.match(warnings.join(), from === to && to !== 'file' ? /^both stores are / : /^$/);
      const file = join(folder.path, `${from}-${to}.db`);
      assertCommandEnded(await runCommand(['fetch', 'latest', file, '--store', 'copy'], env), 0);
      assert.ok((await readFile(file)).equals(source.bytes));
      await rm(file);
    });
  }
}
