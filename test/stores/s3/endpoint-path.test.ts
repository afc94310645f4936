import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertCommandEnded, runCommand } from '../../support/process/run-command.ts';
import { BUCKET } from '../../support/stores/s3-server.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { injectAt, S3_DENIED } from '../faults.ts';
import { share, startHttpServer } from '../fixtures.ts';
import { S3_STORE, startProxiedS3 } from './setup.ts';

const server = share(await startProxiedS3());
const { proxy } = server;

async function list(exitCode: number, env: Record<string, string>, ...args: string[]): Promise<string> {
  const all = { ...server.env, CLUSTER_NAME: 'prod', BACKUP_STORE: S3_STORE, ...env };
  return assertCommandEnded(await runCommand(['list', ...args], all), exitCode).stderr;
}

test("the error names the bucket in an endpoint's path, and the endpoint works without it", async () => {
  for (const path of [`/${BUCKET}`, `/${BUCKET}/`, `/${BUCKET}/etcd`])
    assertMentions(
      await list(4, { AWS_ENDPOINT_URL_S3: proxy.url + path }),
      'AWS_ENDPOINT_URL',
      ` /${BUCKET} `,
    );
  await list(0, { AWS_ENDPOINT_URL_S3: proxy.url });
});

test('the error of a second store names its own variable', async () => {
  const copy = {
    BACKUP_COPY_STORE: `s3://${BUCKET}/copy?forcePathStyle=true`,
    BACKUP_COPY_AWS_ENDPOINT_URL: `${proxy.url}/${BUCKET}`,
  };
  assertMentions(await list(4, copy, '--store=copy'), 'BACKUP_COPY_AWS_ENDPOINT_URL', ` /${BUCKET} `);
});

test('another path is mentioned, but not shown', async () => {
  const error = await list(4, { AWS_ENDPOINT_URL_S3: `${proxy.url}/t0ken` });
  assertMentions(error, 'path');
  assert.doesNotMatch(error, /t0ken/);
});

test('a wrong key or region is not blamed on the path', async () => {
  for (const wrong of [{ AWS_ACCESS_KEY_ID: 'unknown' }, { AWS_REGION: 'eu-west-9' }])
    assert.doesNotMatch(
      await list(4, { AWS_ENDPOINT_URL_S3: `${proxy.url}/${BUCKET}`, ...wrong }),
      /AWS_ENDPOINT_URL/,
    );
});

test('a gateway can need a path, even the name of the bucket', async () => {
  await using gateway = await startHttpServer((response) =>
    response.end('<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>'),
  );
  for (const path of ['/storage/v1/s3', `/${BUCKET}`]) {
    await list(0, { AWS_ENDPOINT_URL_S3: gateway.url + path });
    assert.ok(gateway.requests.at(-1)?.path.startsWith(`${path}/${BUCKET}/?`));
  }
});

test('the path comes before the permission if a policy denies the misread listing', async () => {
  proxy.fail(injectAt('GetObject', S3_DENIED));
  const error = await list(4, { AWS_ENDPOINT_URL_S3: `${proxy.url}/${BUCKET}` });
  assert.match(error, /AWS_ENDPOINT_URL.*s3:ListBucket.*\[store-access-denied\]/);
});

test('a final slash is no path', async () => {
  proxy.fail(injectAt('ListObjectsV2', S3_DENIED));
  const error = await list(4, { AWS_ENDPOINT_URL_S3: `${proxy.url}/` });
  assertMentions(error, 's3:ListBucket');
  assert.doesNotMatch(error, /\bpath\b/);
});
