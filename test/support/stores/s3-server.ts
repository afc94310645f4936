import { hash } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import {
  AbortMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  ListMultipartUploadsCommand,
  paginateListObjectsV2,
  PutObjectCommand,
  S3Client,
} from '@aws-sdk/client-s3';
import { type ServerProcess, startServerProcess } from '../process/server-process.ts';
import type { KeyPair } from '../tls/pki.ts';
import { versitygw } from '../tools/tools.ts';
import { freePort } from '../util/free-port.ts';
import { scratchFolder } from '../util/scratch-folder.ts';

export interface S3Options {
  /** The address to listen on, instead of loopback. */
  host?: string;
  /** The certificate with which it serves HTTPS. */
  tls?: KeyPair;
  /** Its only key, instead of the one that `env` has. */
  credentials?: { accessKeyId: string; secretAccessKey: string };
  /** Keeps every version of an object, and can lock them. */
  versioning?: boolean;
  /** Can lock objects, and keeps no versions: what is locked cannot be removed at all. */
  objectLock?: boolean;
}

/** A real S3 server on this machine, with one bucket in it. */
export interface S3Server extends AsyncDisposable {
  readonly url: string;
  readonly bucket: string;
  /** A client for the tests themselves, which bypasses every proxy. */
  readonly client: S3Client;
  readonly pid: number | undefined;
  /** Has each object as a file. With TLS, `client` does not trust the server. */
  readonly directory: string;
  /** The `AWS_*` variables for the job under test, which finds the server, or a proxy in front of it, at that URL. */
  env(url?: string): Record<string, string>;
  /** Every key in the bucket, sorted. */
  keys(): Promise<string[]>;
  /** The keys of uploads that were begun and neither completed nor aborted. */
  uploads(): Promise<string[]>;
  put(key: string, content: string | Buffer): Promise<unknown>;
  /** Writes many objects directly to the server's disk, which is much faster than requests. */
  putMany(objects: readonly (readonly [key: string, content: string])[]): void;
  read(key: string): Promise<Buffer>;
  beginUpload(key: string): Promise<unknown>;
  /** Removes all keys and aborts all uploads. */
  clear(): Promise<void>;
  start(): Promise<void>;
  /** Sends SIGKILL and waits for the exit. */
  kill(): Promise<void>;
}

export const ACCESS_KEY = 'AKIATESTTESTTESTTEST';
export const SECRET_KEY = 'secret/of+the+tests';
export const BUCKET = 'backups';

/** Keeps tests from finding credentials or settings of the machine that they run on. */
const ISOLATED_ENV = {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
  AWS_CONFIG_FILE: '/dev/null',
};

export async function startS3(options: S3Options = {}): Promise<S3Server> {
  const { host = '127.0.0.1', tls, versioning = false, objectLock = versioning } = options;
  const { credentials = { accessKeyId: ACCESS_KEY, secretAccessKey: SECRET_KEY } } = options;
  const binary = await versitygw();
  const scratch = await scratchFolder('s3');
  const folder = (name: string) => join(scratch.path, name);
  const [root, metadata, versions] = [folder('root'), folder('metadata'), folder('versions')];
  for (const path of [root, metadata, versions]) await mkdir(path);
  const port = await freePort();
  const url = `${tls ? 'https' : 'http'}://${host}:${port}`;
  const args = ['--port', `${host}:${port}`, '--quiet', '--keep-alive'];
  if (tls) args.push('--cert', tls.cert, '--key', tls.key);
  args.push('posix', '--sidecar', metadata);
  if (versioning) args.push('--versioning-dir', versions);
  args.push(root);
  const client = new S3Client({
    endpoint: url,
    region: 'us-east-1',
    forcePathStyle: true,
    credentials,
  });
  let server: ServerProcess | undefined;

  async function start(): Promise<void> {
    const env = { ROOT_ACCESS_KEY: credentials.accessKeyId, ROOT_SECRET_KEY: credentials.secretAccessKey };
    server = await startServerProcess('versitygw', [binary, ...args], { url, env });
  }

  async function kill(): Promise<void> {
    await server?.[Symbol.asyncDispose]();
  }

  async function keys(): Promise<string[]> {
    const found: string[] = [];
    for await (const page of paginateListObjectsV2({ client }, { Bucket: BUCKET })) {
      found.push(...(page.Contents ?? []).map(({ Key = '' }) => Key));
    }
    return found.toSorted();
  }

  async function unfinished() {
    const { Uploads = [] } = await client.send(new ListMultipartUploadsCommand({ Bucket: BUCKET }));
    return Uploads;
  }

  async function clear(): Promise<void> {
    for (const Key of await keys()) await client.send(new DeleteObjectCommand({ Bucket: BUCKET, Key }));
    for (const { Key, UploadId } of await unfinished()) {
      await client.send(new AbortMultipartUploadCommand({ Bucket: BUCKET, Key, UploadId }));
    }
  }

  function putMany(objects: Parameters<S3Server['putMany']>[0]): void {
    for (const [key, content] of objects) {
      const [file, attributes] = [join(root, BUCKET, key), join(metadata, BUCKET, key, 'meta')];
      for (const path of [dirname(file), attributes]) mkdirSync(path, { recursive: true });
      writeFileSync(file, content);
      writeFileSync(join(attributes, 'etag'), `"${hash('md5', content)}"`);
    }
  }

  async function remove(): Promise<void> {
    client.destroy();
    await kill();
    await scratch[Symbol.asyncDispose]();
  }

  try {
    await start();
    if (!tls)
      await client.send(new CreateBucketCommand({ Bucket: BUCKET, ObjectLockEnabledForBucket: objectLock }));
    else await mkdir(join(root, BUCKET));
  } catch (error) {
    await remove();
    throw error;
  }
  return {
    url,
    bucket: BUCKET,
    client,
    directory: join(root, BUCKET),
    get pid() {
      return server?.pid;
    },
    env: (at = url) => buildAwsEnv(at),
    keys,
    uploads: async () => (await unfinished()).map(({ Key = '' }) => Key).toSorted(),
    put: (Key, Body) => client.send(new PutObjectCommand({ Bucket: BUCKET, Key, Body })),
    putMany,
    read: async (Key) => {
      const { Body } = await client.send(new GetObjectCommand({ Bucket: BUCKET, Key }));
      return Buffer.from((await Body?.transformToByteArray()) ?? []);
    },
    beginUpload: (Key) => client.send(new CreateMultipartUploadCommand({ Bucket: BUCKET, Key })),
    clear,
    start,
    kill,
    [Symbol.asyncDispose]: remove,
  };
}

/** The `AWS_*` variables of a job that finds its S3 server at that URL. */
export function buildAwsEnv(url: string, extra: Record<string, string> = {}): Record<string, string> {
  return {
    ...ISOLATED_ENV,
    AWS_ENDPOINT_URL_S3: url,
    AWS_REGION: 'us-east-1',
    AWS_ACCESS_KEY_ID: ACCESS_KEY,
    AWS_SECRET_ACCESS_KEY: SECRET_KEY,
    ...extra,
  };
}
