import assert from 'node:assert/strict';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { parseS3Store } from '../../../src/config/stores/s3-store.ts';
import { listClusters } from '../../../src/storage/open.ts';
import type { PendingFile, Store } from '../../../src/storage/store.ts';
import { withEnv } from '../../support/process/env.ts';
import { type S3Proxy, startS3Proxy } from '../../support/proxies/s3-proxy.ts';
import { NAME, neverAbort } from '../../support/stores/file-store.ts';
import { type S3Options, startS3 } from '../../support/stores/s3-server.ts';
import { openBucket } from '../open-bucket.ts';

export const S3_STORE = 's3://backups/etcd?forcePathStyle=true';
export const KEY = `etcd/prod/${NAME}`;

interface OpenOptions {
  cluster?: string;
  query?: string;
  prefix?: string;
  signal?: AbortSignal;
  now?: () => number;
}

/** Starts a server and a proxy in front of it. `env` points at the proxy. */
export async function startProxiedS3(options: S3Options = {}) {
  await using stack = new AsyncDisposableStack();
  const server = stack.use(await startS3(options));
  const proxy = stack.use(await startS3Proxy(server.url));
  const started = stack.move();
  return {
    ...server,
    proxy,
    env: server.env(proxy.url),
    names: () => server.keys(),
    unfinished: () => server.uploads(),
    [Symbol.asyncDispose]: () => started.disposeAsync(),
  };
}

/** Like `startProxiedS3`, for a store in this process. `store` is that of the cluster `prod` below `etcd/`. */
export async function startS3Fixture(options: S3Options = {}) {
  const stack = new AsyncDisposableStack();
  const server = stack.use(await startProxiedS3(options));
  stack.use(withEnv(server.env));
  const open = ({ cluster = 'prod', query = '', prefix = '/etcd', ...rest }: OpenOptions = {}): Store => {
    const config = parseS3Store(`s3://${server.bucket}${prefix}?forcePathStyle=true${query}`);
    return openBucket({ config, cluster, signal: neverAbort(), ...rest });
  };
  return { ...server, open, store: open(), [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

/** Opens a store as a command does: with the variables of this process, and `extra`. */
export function openFromEnv(extra: Record<string, string> = {}): Store {
  const { store: config } = loadStoreSettings({ ...process.env, BACKUP_STORE: S3_STORE, ...extra });
  assert.ok(config.kind === 's3');
  return openBucket({ config, cluster: 'prod', signal: neverAbort() });
}

/** The clusters below a path in the bucket. */
export const listS3Clusters = (path: string, isBackup: (name: string) => boolean = () => true) =>
  listClusters(parseS3Store(`s3://${path}?forcePathStyle=true`), isBackup, neverAbort());

/** Writes a file. If that fails, it discards the file. */
export async function upload(store: Store, name: string, content: Buffer): Promise<PendingFile> {
  const pending = await store.create(name);
  try {
    await pending.write(content);
    await pending.flush();
    return pending;
  } catch (error) {
    await pending.discard();
    throw error;
  }
}

/** The names of the operations that the proxy has seen. */
export const listOperations = ({ proxy }: { proxy: S3Proxy }): string[] =>
  proxy.requests.map(({ operation }) => operation);
