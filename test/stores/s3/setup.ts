import { parseS3Store } from '../../../src/config/stores/s3-store.ts';
import { openS3Store } from '../../../src/storage/s3/store.ts';
import type { Store } from '../../../src/storage/store.ts';
import { NAME, neverAbort } from '../../support/stores/file-store.ts';
import { type S3Proxy, startS3Proxy } from '../../support/proxies/s3-proxy.ts';
import { type S3Options, type S3Server, startS3 } from '../../support/stores/s3-server.ts';
import { withEnv } from '../../support/process/env.ts';

export const KEY = `etcd/prod/${NAME}`;

interface OpenOptions {
  cluster?: string;
  query?: string;
  prefix?: string;
  signal?: AbortSignal;
  now?: () => number;
}

export interface S3Fixture extends AsyncDisposable {
  readonly server: S3Server;
  readonly proxy: S3Proxy;
  /** Through the proxy, for the cluster `prod` below `etcd/`. */
  readonly store: Store;
  open(options?: OpenOptions): Store;
}

/** A server, a proxy in front of it and a store that knows only the proxy. */
export async function startS3Fixture(options: S3Options = {}): Promise<S3Fixture> {
  const stack = new AsyncDisposableStack();
  try {
    const server = stack.use(await startS3(options));
    const proxy = stack.use(await startS3Proxy(server.url));
    stack.use(withEnv(server.env(proxy.url)));
    const open: S3Fixture['open'] = ({ cluster = 'prod', query = '', prefix = '/etcd', ...rest } = {}) => {
      const config = parseS3Store(`s3://${server.bucket}${prefix}?forcePathStyle=true${query}`);
      return openS3Store({ config, cluster, signal: neverAbort(), ...rest });
    };
    return { server, proxy, open, store: open(), [Symbol.asyncDispose]: () => stack.disposeAsync() };
  } catch (error) {
    await stack.disposeAsync();
    throw error;
  }
}

/** The names of the operations that the proxy has seen. */
export const listOperations = ({ proxy }: S3Fixture): string[] =>
  proxy.requests.map(({ operation }) => operation);
