import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { plainEnv } from '../../support/process/run-program.ts';
import { CONTAINER, startAzure } from '../../support/stores/azure-server.ts';
import { NAME } from '../../support/stores/file-store.ts';
import { BUCKET, startGcs } from '../../support/stores/gcs-server.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { assertMentions } from '../../support/util/mentions.ts';

/** A backup of the bucket's owner, with the names that the suite uses. */
const EXISTING = `etcd/prod/${NAME}`;

/** These tests are slow, and need nothing else of the root. Each store's conformance.test.ts runs them. */
const LARGE_FILES = '^(discard|the signal)|may be large|borrowed|up to 1 MiB';

const testBucket = (args: string[], env: Record<string, string>) =>
  new Promise<{ code: unknown; output: string }>((resolve) => {
    const main = join(import.meta.dirname, 'main.ts');
    execFile(
      process.execPath,
      [`--test-skip-pattern=${LARGE_FILES}`, main, ...args],
      { env: plainEnv(env) },
      (error, stdout, stderr) => resolve({ code: error?.code ?? 0, output: stdout + stderr }),
    );
  });

async function assertSuitePasses(url: string, env: Record<string, string>) {
  const { code, output } = await testBucket([url], env);
  assert.equal(code, 0, output);
  assertMentions(output, `${url}/etcd-upkeep-conformance-`);
  assert.ok(Number(/ pass (\d+)/.exec(output)?.[1]) > 15, output);
}

test('test:bucket runs the suite in S3, and leaves the bucket as it was', async () => {
  await using server = await startS3();
  await server.put(EXISTING, 'backup');
  await server.beginUpload(EXISTING);
  await assertSuitePasses(`s3://${server.bucket}/etcd`, server.env());
  assert.deepEqual([await server.keys(), await server.uploads()], [[EXISTING], [EXISTING]]);
});

for (const [url, start] of [
  [`gs://${BUCKET}`, startGcs],
  [`azblob://${CONTAINER}/etcd`, startAzure],
] as const) {
  test(`test:bucket runs the suite in ${url}, and leaves the bucket as it was`, async () => {
    await using server = await start();
    await server.put(EXISTING, 'backup');
    await assertSuitePasses(url, server.env);
    assert.deepEqual(await server.names(), [EXISTING]);
  });
}

test('test:bucket refuses a missing URL, a directory and a missing bucket before any test', async () => {
  await using server = await startS3();
  for (const [args, exitCode, message] of [
    [[], 2, /^usage: /],
    [['/var/backups'], 2, /^usage: /],
    [['s3://missing'], 4, /^.*s3:\/\/missing\/.*\n$/],
  ] as const) {
    const { code, output } = await testBucket([...args], server.env());
    assert.match(output, message);
    assert.equal(code, exitCode);
  }
});
