import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DeleteObjectCommand } from '@aws-sdk/client-s3';
import { startCluster } from '../../support/etcd/cluster.ts';
import { assertCommandEnded, runCommand } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { assertSteps } from '../../support/run/assertions.ts';
import { getReport, listStoreWarnings } from '../../support/run/report.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { startWebhook } from '../../support/run/webhook.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { share } from '../fixtures.ts';

const cluster = share(await startCluster());
const s3 = share(await startS3());

const inBucket = (CLUSTER_NAME: string, prefix = 'etcd') => ({
  ...cluster.env,
  ...BACKUP_ONLY,
  ...s3.env(),
  CLUSTER_NAME,
  BACKUP_STORE: `s3://${s3.bucket}/${prefix}?forcePathStyle=true`,
});

/** Takes a backup, and asserts the number of warnings about the store. @returns the backup's name */
async function backUp(env: Record<string, string>, warnings: number): Promise<string> {
  const report = getReport(await runJob(env));
  assertSteps(report, { backup: 'done' });
  assert.deepEqual([report.exitCode, listStoreWarnings(report).length], [0, warnings], report.summary);
  return String(report.backup?.name);
}

test('the next run after a bucket was emptied takes its backup, and sends one message', async () => {
  await using webhook = await startWebhook();
  const env = { ...inBucket('emptied'), ...webhook.env };
  await backUp(env, 0);
  await s3.clear();
  await backUp(env, 1);
  await backUp(env, 0);
  assert.deepEqual(
    webhook.take().map(({ text }) => text.includes('backups-lost')),
    [true],
  );
});

test("the record of the store is not counted as a user's key", async () => {
  const env = inBucket('counted');
  await backUp(env, 0);
  assert.equal(getReport(await runJob(env)).usage?.total.keys, 0);
});

test('a new prefix, cluster name or server has no warning', async () => {
  await backUp(inBucket('moved'), 0);
  await backUp(inBucket('moved', 'new'), 0);
  await backUp(inBucket('renamed', 'new'), 0);
  await using other = await startS3();
  await backUp({ ...inBucket('moved', 'new'), ...other.env() }, 0);
});

test('delete, and a lifecycle rule that leaves the newest backup, cause no warning', async () => {
  const env = inBucket('pruned');
  const [deleted, expired] = [await backUp(env, 0), await backUp(env, 0), await backUp(env, 0)];
  assertCommandEnded(await runCommand(['delete', deleted, '--yes'], env), 0);
  for (const Key of (await s3.keys()).filter((key) => key.includes(expired)))
    await s3.client.send(new DeleteObjectCommand({ Bucket: s3.bucket, Key }));
  await backUp(env, 0);
});
