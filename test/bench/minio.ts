import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CreateBucketCommand, PutBucketPolicyCommand, S3Client } from '@aws-sdk/client-s3';
import { ACCESS_KEY, BUCKET, SECRET_KEY } from '../support/stores/s3-server.ts';
import { buildTool } from '../support/tools/build-tool.ts';
import type { Tool } from '../support/tools/tool-list.ts';
import { CACHE } from '../support/tools/tools.ts';
import { freePort } from '../support/util/free-port.ts';
import { startServerProcess } from '../support/process/server-process.ts';

/** MinIO's versions are dates, which Go cannot resolve. Without micromamba, set MINIO_BIN. */
const MINIO: Tool = {
  name: 'minio',
  version: '2025.01.20.14.49.07',
  versionArgs: ['--version'],
  package: 'github.com/minio/minio',
  conda: 'minio-server',
};

async function findMinio(): Promise<string> {
  const binary = process.env['MINIO_BIN'] ?? join(CACHE, `${MINIO.name}-${MINIO.version}`);
  if (!existsSync(binary))
    await buildTool(MINIO, binary).catch((cause: unknown) => {
      throw new Error('could not install MinIO: install micromamba, or set MINIO_BIN', { cause });
    });
  return binary;
}

/** Starts MinIO on loopback, with one bucket. It accepts unsigned uploads, which fill it in half the time. */
export async function startMinio(directory: string) {
  const address = `127.0.0.1:${await freePort()}`;
  const url = `http://${address}`;
  const env = {
    MINIO_ROOT_USER: ACCESS_KEY,
    MINIO_ROOT_PASSWORD: SECRET_KEY,
    MINIO_BROWSER: 'off',
    MINIO_UPDATE: 'off',
  };
  const flags = ['server', '--quiet', '--address', address, resolve(directory)];
  const server = await startServerProcess('minio', [await findMinio(), ...flags], {
    url,
    readyPath: '/minio/health/cluster',
    env,
  });
  const client = new S3Client({
    endpoint: url,
    region: 'us-east-1',
    forcePathStyle: true,
    credentials: { accessKeyId: ACCESS_KEY, secretAccessKey: SECRET_KEY },
  });
  const upload = {
    Effect: 'Allow',
    Principal: '*',
    Action: 's3:PutObject',
    Resource: `arn:aws:s3:::${BUCKET}/*`,
  };
  const Policy = JSON.stringify({ Version: '2012-10-17', Statement: [upload] });
  await client.send(new CreateBucketCommand({ Bucket: BUCKET }));
  await client.send(new PutBucketPolicyCommand({ Bucket: BUCKET, Policy }));
  client.destroy();
  return { ...server, url };
}
