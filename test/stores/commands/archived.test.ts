import assert from 'node:assert/strict';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { DeleteObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { toManifestName, toReleaseName } from '../../../src/backup/catalog.ts';
import { runRestore } from '../../etcd/restore/run-restore.ts';
import { createDatedStore, getBackupName, runWithStore } from '../../support/backups/dated-store.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runCommand,
  runJson,
} from '../../support/process/run-command.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { startAzure } from '../../support/stores/azure-server.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { refuse } from '../faults.ts';
import { share } from '../fixtures.ts';
import { startProxiedS3 } from '../s3/setup.ts';

const cluster = share(await startCluster());
const { store: source, earlier } = await createDatedStore(cluster, 1, 2, 3, 4, 5);
share(source);
const [dataOnly = '', outdated = '', held = '', foreign = '', legacy = ''] = earlier;
const readManifest = (name: string) => readFile(join(source.path, 'prod', toManifestName(name)), 'utf8');
for (const [name, fields] of [
  [held, { hold: 'before the upgrade '.repeat(50) }],
  [foreign, { cluster: { name: 'prod', id: 'cafe' } }],
] as const) {
  const manifest = { ...JSON.parse(await readManifest(name)), ...fields };
  await writeFile(join(source.path, 'prod', toManifestName(name)), JSON.stringify(manifest));
}

/** A bucket whose objects can be archived. Names are those in the directory of the cluster. */
interface ArchivingBucket {
  url: string;
  env: Record<string, string>;
  /** The command that rehydrates an object. */
  advice: string;
  names(): Promise<string[]>;
  /** Writes an object without metadata. */
  put(name: string, text: string): Promise<unknown>;
  setArchived(name: string, isArchived: boolean): Promise<unknown>;
}

async function startAzureBucket(): Promise<ArchivingBucket> {
  const server = share(await startAzure());
  return {
    url: 'azblob://backups',
    env: server.env,
    advice: 'az storage blob set-tier',
    names: () => server.names(),
    put: (name, text) => server.put(`prod/${name}`, text),
    setArchived: (name, isArchived) => server.setTier(`prod/${name}`, isArchived ? 'Archive' : 'Cool'),
  };
}

/** The S3 server has no archive, so a proxy changes its responses. */
async function startS3Bucket(): Promise<ArchivingBucket> {
  const server = share(await startProxiedS3());
  /** For each object in Glacier: whether it has no restored copy. */
  const glacier = new Map<string, boolean>();
  const relabel = (xml: string) =>
    xml.replaceAll(/<Contents>.*?<\/Contents>/gs, (one) =>
      glacier.has(/<Key>(.*?)</.exec(one)?.[1] ?? '') ? one.replace('STANDARD', 'GLACIER') : one,
    );
  server.proxy.fail(({ operation, key }) => {
    if (operation === 'ListObjectsV2') return { kind: 'change', body: relabel };
    if (operation === 'GetObject' && glacier.get(key)) return refuse(403, 'InvalidObjectState');
    if (operation !== 'HeadObject' || !glacier.has(key)) return undefined;
    const restore = glacier.get(key) ? undefined : 'ongoing-request="false"';
    return { kind: 'change', headers: { 'x-amz-storage-class': 'GLACIER', 'x-amz-restore': restore } };
  });
  return {
    url: 's3://backups?forcePathStyle=true',
    env: server.env,
    advice: 'aws s3api restore-object',
    names: () => server.keys(),
    put: async (name, Body) => {
      const object = { Bucket: server.bucket, Key: `prod/${name}` };
      // This server keeps the metadata of an object that is overwritten.
      await server.client.send(new DeleteObjectCommand(object));
      await server.client.send(new PutObjectCommand({ ...object, Body }));
    },
    setArchived: async (name, isArchived) => glacier.set(`prod/${name}`, isArchived),
  };
}

for (const [title, bucket] of [
  ['Azure', await startAzureBucket()],
  ['S3', await startS3Bucket()],
] as const) {
  // The tests are steps on one bucket.
  describe(`archived backups in ${title}`, () => {
    const env = { CLUSTER_NAME: 'prod', BACKUP_STORE: bucket.url, ...bucket.env };
    const asCopy = {
      CLUSTER_NAME: 'prod',
      BACKUP_STORE: source.path,
      BACKUP_COPY_STORE: bucket.url,
      ...toCopyEnv(bucket.env),
    };
    const archive = async (...names: string[]) => {
      for (const name of names) await bucket.setArchived(name, true);
    };
    let newest = '';

    test('archived backups are listed as archived and complete', async () => {
      assertCommandEnded(await runCommand(['copy'], asCopy), 0);
      await bucket.put(toManifestName(legacy), await readManifest(legacy));
      await archive(...earlier, ...[outdated, held, foreign, legacy].map(toManifestName));
      const { backups } = await runJson(['list'], env);
      const expected = earlier.map((name) => ({ name, complete: true, archived: true }));
      assert.partialDeepStrictEqual(backups, expected);
      assert.match(backups[2].held, /^before the upgrade/);
      const { stdout, stderr } = assertCommandEnded(await runCommand(['list'], env), 0);
      assert.equal(stdout.match(/ archived$/gm)?.length, earlier.length);
      assertMentions(stderr, bucket.advice);
    });

    test('archived backups are not called broken by the commands that read them', async () => {
      await using scratch = await scratchFolder('archived');
      const onlyOurs = { ...env, CLUSTER_ID: JSON.parse(await readManifest(held)).cluster.id };
      await assertCommandRefused(
        ['fetch', 'latest', join(scratch.path, 'db')],
        onlyOurs,
        4,
        'backup-archived',
        dataOnly,
        bucket.advice,
      );
      const restored = await runRestore(
        scratch.path,
        [outdated, '--into', join(scratch.path, 'member')],
        env,
      );
      assertMentions(assertCommandEnded(restored, 4).stderr, bucket.advice);
      const { backups } = await runJson(['verify', 'all'], env, 4);
      assert.partialDeepStrictEqual(
        backups,
        earlier.map((name) => ({ name, notVerified: true, archived: true })),
      );
      const { failed } = await runJson(['copy'], { ...env, BACKUP_COPY_STORE: scratch.path }, 4);
      assert.equal(failed.length, earlier.length);
      for (const { problem } of failed) assertMentions(problem, bucket.advice);
    });

    test("archived backups are pruned, unless they are held, another cluster's or unknown", async () => {
      const result = await runWithStore(cluster, source, { ...env, BACKUP_KEEP_LAST: '1' });
      const { warnings, warningCodes } = assertRunEnded(result, 0, 'nothing-needed');
      newest = getBackupName(result);
      const kept = [legacy, foreign, held, newest].flatMap((name) => [
        `prod/${name}`,
        `prod/${toManifestName(name)}`,
      ]);
      assert.deepEqual(await bucket.names(), kept);
      assert.ok(warningCodes.includes('store-file-unexpected'));
      assertMentions(warnings.join(), legacy);
    });

    test('archived backups can be released, also if the release is archived before it reaches the second store', async () => {
      assertCommandEnded(await runCommand(['release', held], env), 0);
      await archive(toReleaseName(held), newest, toManifestName(newest));
      const withCopy = { ...env, BACKUP_COPY_STORE: source.path };
      assert.deepEqual((await runJson(['copy', held], withCopy)).present, [held]);
      // Fails if the release did not arrive.
      await rm(join(source.path, 'prod', toReleaseName(held)));
      assertCommandEnded(await runCommand(['delete', held, '--yes'], env), 0);
    });

    test('archived backups stay the latest without a summary, and can be fetched once they are rehydrated', async () => {
      await using scratch = await scratchFolder('archived');
      const file = join(scratch.path, 'db');
      for (const name of [newest, toManifestName(newest)]) await bucket.setArchived(name, false);
      assert.equal((await runJson(['list'], env)).backups[0].archived, undefined);
      const { manifest } = await runJson(['fetch', 'latest', file], env);
      await rm(file);
      await bucket.put(toManifestName(newest), JSON.stringify(manifest));
      await archive(toManifestName(newest));
      await assertCommandRefused(['fetch', 'latest', file], env, 4, 'backup-archived', newest, bucket.advice);
    });
  });
}
