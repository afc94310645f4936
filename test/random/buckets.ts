import { GetObjectCommand, paginateListObjectsV2 } from '@aws-sdk/client-s3';
import { parseConnectionString } from '../../src/config/stores/azure-store.ts';
import { createAzureAuthorizer } from '../../src/storage/azure/credentials.ts';
import { findXmlElements, findXmlText } from '../../src/storage/azure/xml.ts';
import { createAgents } from '../../src/util/http.ts';
import { CONTAINER, buildConnectionString, startAzure } from '../support/stores/azure-server.ts';
import type { CloudServer } from '../support/stores/etcd-and-cloud.ts';
import type { Fault, FaultRule } from '../support/proxies/fault-proxy.ts';
import { neverAbort } from '../support/stores/file-store.ts';
import { BUCKET, startGcs } from '../support/stores/gcs-server.ts';
import { startS3Proxy } from '../support/proxies/s3-proxy.ts';
import { startS3 } from '../support/stores/s3-server.ts';
import type { StorageBase } from './storage-base.ts';
import { CLUSTER } from './shape.ts';

/** The fields that the requests of every kind of bucket share. */
export interface BucketRequest {
  /** The server's name for the operation, for example `ListObjectsV2` or `list`. */
  operation: string;
}

export interface BucketStorage extends StorageBase {
  kind: 'S3' | 'GCS' | 'Azure';
  /** The server's response when it is overloaded. */
  busy: Fault;
  /** Sets the fault rule. Without a rule, every request passes. */
  fail(rule?: FaultRule<BucketRequest>): void;
  /** Stops responding until the returned function is called. */
  stop(): Promise<() => unknown>;
}

const nothing = (): undefined => undefined;

export async function startS3Bucket(): Promise<BucketStorage> {
  const server = await startS3();
  const proxy = await startS3Proxy(server.url);
  const { client, bucket: Bucket } = server;
  return {
    kind: 'S3',
    busy: { kind: 'answer', status: 503, code: 'SlowDown' },
    env: { ...server.env(proxy.url), BACKUP_STORE: `s3://${server.bucket}?forcePathStyle=true` },
    list: async () => {
      const found = new Map<string, number>();
      for await (const { Contents = [] } of paginateListObjectsV2({ client }, { Bucket }))
        for (const { Key = '', LastModified } of Contents)
          found.set(toFileName(Key), LastModified?.getTime() ?? 0);
      return found;
    },
    read: async (name) => {
      const { Body } = await client.send(new GetObjectCommand({ Bucket, Key: `${CLUSTER}/${name}` }));
      return Buffer.from((await Body?.transformToByteArray()) ?? []);
    },
    leftovers: () => server.uploads(),
    // The time of an upload cannot be set.
    ageLeftovers: async () => false,
    fail: (rule = nothing) => proxy.fail(rule),
    stop: async () => {
      await server.kill();
      return () => server.start();
    },
    [Symbol.asyncDispose]: async () => {
      await proxy[Symbol.asyncDispose]();
      await server[Symbol.asyncDispose]();
    },
  };
}

const toFileName = (key: string): string => key.slice(CLUSTER.length + 1);

export async function startGcsBucket(): Promise<BucketStorage> {
  const server = await startGcs();
  return {
    kind: 'GCS',
    busy: { kind: 'answer', status: 429, code: 'rateLimitExceeded' },
    ...wrapCloudServer(server, `gs://${BUCKET}`),
    list: async () => {
      const response = await fetch(`${server.url}/storage/v1/b/${BUCKET}/o`);
      const { items = [] }: { items?: { name: string; updated: string }[] } = Object(await response.json());
      return new Map(items.map(({ name, updated }) => [toFileName(name), Date.parse(updated)]));
    },
  };
}

export async function startAzureContainer(): Promise<BucketStorage> {
  const server = await startAzure();
  const access = parseConnectionString(buildConnectionString(server.proxy.url));
  const authorizer = createAzureAuthorizer(access, createAgents(undefined));
  return {
    kind: 'Azure',
    busy: { kind: 'answer', status: 503, code: 'ServerBusy' },
    ...wrapCloudServer(server, `azblob://${CONTAINER}`),
    list: async () => {
      const url = new URL(`${access.endpoint}/${CONTAINER}?restype=container&comp=list`);
      const headers = await authorizer.getHeaders({ method: 'GET', url }, neverAbort());
      const response = await fetch(url, { headers });
      const blobs = findXmlElements(await response.text(), 'Blob');
      return new Map(
        blobs.map((blob) => [
          toFileName(findXmlText(blob, 'Name') ?? ''),
          Date.parse(findXmlText(blob, 'Last-Modified') ?? ''),
        ]),
      );
    },
  };
}

/** Wraps the emulator of either cloud. Both keep their data in memory, so they cannot be restarted. */
function wrapCloudServer<Request extends BucketRequest>(
  server: CloudServer<Request> & { read(name: string): Promise<Buffer> },
  url: string,
): Omit<BucketStorage, 'kind' | 'busy' | 'list'> {
  const fail = (rule: FaultRule<BucketRequest> = nothing) => server.proxy.fail(rule);
  return {
    env: { ...server.env, BACKUP_STORE: url },
    read: (name) => server.read(`${CLUSTER}/${name}`),
    leftovers: async () => server.unfinished().map(toFileName),
    ageLeftovers: async () => false,
    fail,
    stop: async () => {
      fail(() => ({ kind: 'reset' }));
      return () => fail();
    },
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
  };
}
