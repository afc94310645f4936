import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { appendFile, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeChunks } from '../../src/backup/write.ts';
import { parseConnectionString } from '../../src/config/stores/azure-store.ts';
import { parseSize } from '../../src/config/quantities.ts';
import { parseStore } from '../../src/config/stores/store.ts';
import { createAzureAuthorizer } from '../../src/storage/azure/credentials.ts';
import { openStore } from '../../src/storage/open.ts';
import type { Store } from '../../src/storage/store.ts';
import { createAgents } from '../../src/util/http.ts';
import { openAzure } from '../stores/azure/setup.ts';
import { openGcs } from '../stores/gcs/setup.ts';
import { CONTAINER, buildConnectionString, startAzure } from '../support/stores/azure-server.ts';
import { neverAbort } from '../support/stores/file-store.ts';
import { BUCKET, startGcs } from '../support/stores/gcs-server.ts';
import { ACCESS_KEY, SECRET_KEY, startS3 } from '../support/stores/s3-server.ts';
import { type Bench, printProgress } from './context.ts';
import { runTimedCommand, measureSeconds } from './measure.ts';
import { measurePairs } from './pairs.ts';
import { buildComparisonRow, type Row } from './rows.ts';
import { withEnv } from '../support/process/env.ts';
import { MIB } from '../support/util/units.ts';

const NAME = 'snapshot';
const KEY = `etcd/prod/${NAME}`;

interface Target {
  store: Store;
  /** The arguments with which curl uploads the same object. */
  curl: string[];
}

/** Starts a server, which ends with the stack. */
type Start = (stack: AsyncDisposableStack, bytes: number) => Promise<Target>;

/** Both sides reach an emulator through the proxy of the tests. */
const SERVERS: Record<string, Start> = {
  'S3 (versitygw)': async (stack) => {
    const server = stack.use(await startS3());
    stack.use(withEnv(server.env()));
    const signing = ['--aws-sigv4', 'aws:amz:us-east-1:s3', '--user', `${ACCESS_KEY}:${SECRET_KEY}`];
    return {
      store: await openStore(
        parseStore(`s3://${server.bucket}/etcd?forcePathStyle=true`),
        'prod',
        neverAbort(),
      ),
      curl: [
        ...signing,
        '-H',
        'x-amz-content-sha256: UNSIGNED-PAYLOAD',
        `${server.url}/${server.bucket}/${KEY}`,
      ],
    };
  },
  // This emulator hashes the entire object again after each part, which takes minutes for 1 GiB.
  'Google (fake-gcs-server)': async (stack) => {
    const { url } = stack.use(await startGcs()).proxy;
    return {
      store: openGcs(url),
      curl: ['-X', 'POST', `${url}/upload/storage/v1/b/${BUCKET}/o?uploadType=media&name=${KEY}`],
    };
  },
  'Azure (Azurite)': async (stack, bytes) => {
    const { proxy } = stack.use(await startAzure());
    const access = parseConnectionString(buildConnectionString(proxy.url));
    const url = new URL(`${access.endpoint}/${CONTAINER}/${KEY}`);
    const headers = { 'x-ms-blob-type': 'BlockBlob', 'content-length': String(bytes) };
    const authorizer = createAzureAuthorizer(access, createAgents(undefined));
    const all = {
      ...headers,
      ...(await authorizer.getHeaders({ method: 'PUT', url, headers }, neverAbort())),
    };
    return {
      store: openAzure(proxy.url),
      curl: [...Object.entries(all).flatMap(([name, value]) => ['-H', `${name}: ${value}`]), url.href],
    };
  },
};

/** Uploads a file to each kind of bucket. A store sends parts with checksums, curl one request without. Neither reads it back. */
export async function benchUploads({ folder, size, runs }: Bench): Promise<Row[]> {
  const bytes = parseSize(size);
  const file = join(folder, 'upload', NAME);
  await mkdir(join(folder, 'upload'));
  for (let left = bytes; left > 0; left -= MIB) await appendFile(file, randomBytes(Math.min(left, MIB)));
  const source = await openStore(parseStore(folder), 'upload', neverAbort());

  async function uploadWithStore({ store }: Target): Promise<void> {
    const pending = await store.create(NAME, bytes);
    await writeChunks(source.read(NAME), (chunk) => pending.write(chunk));
    await pending.flush();
    await pending.publish();
  }
  const uploadWithCurl = ({ curl }: Target) =>
    runTimedCommand('curl', ['-fsS', '--noproxy', '*', '-T', file, ...curl]);

  /** Measures each upload on a new server, because the emulators keep deleted objects in memory. */
  async function measure(start: Start, upload: (target: Target) => Promise<unknown>): Promise<number> {
    await using stack = new AsyncDisposableStack();
    const target = await start(stack, bytes);
    await target.store.prepare();
    const taken = await measureSeconds(() => upload(target));
    assert.deepEqual(await target.store.list(), [{ name: NAME, size: bytes }]);
    return taken;
  }

  const rows: Row[] = [];
  for (const [name, start] of Object.entries(SERVERS)) {
    printProgress(`Uploading ${size} to ${name}`);
    const { ours, theirs } = await measurePairs(
      runs,
      () => measure(start, uploadWithStore),
      () => measure(start, uploadWithCurl),
    );
    rows.push(buildComparisonRow(`upload of ${size} to ${name}, against \`curl\``, ours, theirs, bytes));
  }
  await rm(file);
  return rows;
}
