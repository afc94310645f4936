import type { Store } from '../../../src/storage/store.ts';
import type { Fault } from '../../support/proxies/fault-proxy.ts';
import type { Bucket } from '../../support/stores/etcd-and-cloud.ts';
import { injectAt } from '../faults.ts';

/** What holds the store under test: a directory, a bucket. */
export interface Root extends AsyncDisposable {
  /** A store in it: of the cluster `prod`, by the real clock, with a signal that never comes, unless told otherwise. */
  open(options?: { cluster?: string; signal?: AbortSignal; now?: () => number }): Store;
  /** Everything that there is of the cluster `prod`, finished or not, past the store; sorted. */
  remains(): Promise<string[]>;
  /** Puts a file at that path below the root, past the store. */
  put(path: string, content: string): Promise<unknown>;
  /**
   * Leaves what a run of `prod` leaves that is killed while it writes the file of that name. Undefined if the service
   * removes that by itself, and lists none of it.
   */
  leave?(name: string): Promise<unknown>;
  /** Takes everything away. */
  clear(): Promise<void>;
  /** Runs `work` while writes fail for that reason. Undefined for a real bucket, which has no fault injection. */
  readonly faults?: Record<'access' | 'no-space', (work: () => Promise<void>) => Promise<void>>;
}

/** What the test at hand has: a root that holds nothing, and a store in it that is prepared. */
export type Fixture = () => { root: Root; store: Store };

export const acceptAnyName = (): boolean => true;

/** Writes and publishes a file. */
export async function write(store: Store, name: string, bytes: Uint8Array): Promise<void> {
  const pending = await store.create(name);
  await pending.write(bytes);
  await pending.flush();
  await pending.publish();
}

export const listNames = async (store: Store): Promise<string[]> =>
  (await store.list()).map(({ name }) => name);

/** The root `etcd/` in an emulator. Its proxy refuses the operations that match `writes` with one of the two faults. */
export function toBucketRoot<Request extends { operation: string; count: number }>(
  server: Bucket<Request>,
  open: Root['open'],
  { writes, denied, full }: { writes: RegExp; denied: Fault; full: Fault },
): Root {
  const directory = 'etcd/prod/';
  const withFault = (fault: Fault) => async (work: () => Promise<void>) => {
    server.proxy.fail(injectAt(writes, fault));
    await work();
    server.proxy.reset();
  };
  return {
    open,
    remains: async () =>
      [...(await server.names()), ...(await server.unfinished())]
        .flatMap((name) => (name.startsWith(directory) ? name.slice(directory.length) : []))
        .toSorted(),
    put: (path, content) => server.put(`etcd/${path}`, content),
    clear: () => server.clear().then(() => server.proxy.reset()),
    faults: { access: withFault(denied), 'no-space': withFault(full) },
    [Symbol.asyncDispose]: server[Symbol.asyncDispose],
  };
}
