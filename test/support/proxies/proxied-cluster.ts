import assert from 'node:assert/strict';
import { type CallHook, type CallProxy, startCallProxy } from './call-proxy.ts';
import type { ClusterOptions } from '../etcd/cluster-layout.ts';
import { type Cluster, startCluster, type Member } from '../etcd/cluster.ts';
import { type Scratch, scratchFolder } from '../util/scratch-folder.ts';
import { awaitOrTimeOut } from '../util/wait.ts';

type MemberHook = (memberName: string, ...call: Parameters<CallHook>) => ReturnType<CallHook>;

/** A plaintext cluster with a call proxy in front of every member, and a store. */
export interface ProxiedCluster extends AsyncDisposable {
  readonly cluster: Cluster;
  /** The proxies, in the order of the members. */
  readonly proxies: readonly CallProxy[];
  readonly store: string;
  /** The job's environment: quick, and every member is worth defragmenting whatever its size. */
  env(extra?: Record<string, string>): Record<string, string>;
  proxy(memberId: string): CallProxy;
  /** Sets a hook for one method at every proxy. The hook gets the name of the called member. */
  readonly before: (method: string, hook: MemberHook) => void;
}

export async function startProxiedCluster(options: ClusterOptions = {}): Promise<ProxiedCluster> {
  const stack = new AsyncDisposableStack();
  const proxies: CallProxy[] = [];
  const store: Scratch = stack.use(await scratchFolder('store'));
  const advertise = async ({ index, clientUrl }: { index: number; clientUrl: string }) => {
    const proxy = stack.use(await startCallProxy(clientUrl));
    proxies[index] = proxy;
    return proxy.url;
  };
  try {
    const cluster = stack.use(await startCluster({ advertise, ...options }));
    return {
      cluster,
      proxies,
      store: store.path,
      env: (extra) => ({
        ...cluster.env,
        BACKUP_STORE: `file://${store.path}`,
        LOCK_TTL: '5s',
        COMPACTION_RETENTION: '2',
        DEFRAG_WAIT: '0s',
        DEFRAG_MIN_DB_SIZE: '0',
        DEFRAG_MIN_FRAGMENTATION: '0',
        ...extra,
      }),
      proxy(memberId) {
        const index = cluster.members.findIndex(({ id }) => id === memberId);
        const found = proxies[index];
        assert.ok(found, `there is no proxy before ${memberId}`);
        return found;
      },
      before(method, hook) {
        for (const [index, proxy] of proxies.entries()) {
          proxy.before(method, (...call) => hook(cluster.member(index).name, ...call));
        }
      },
      [Symbol.asyncDispose]: () => stack.disposeAsync(),
    };
  } catch (error) {
    await stack.disposeAsync();
    throw error;
  }
}

export interface HeldCalls {
  /** Resolves when such a call has arrived; rejects when none has after a minute, say because the job failed. */
  reached(): Promise<void>;
  /** Forwards the held calls. */
  release(): void;
}

/** Holds every call of that method at every member, before it gets there, until it is released. */
export function holdCalls(proxied: ProxiedCluster, method: string): HeldCalls {
  const arrived = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  proxied.before(method, () => {
    arrived.resolve();
    return released.promise;
  });
  return { reached: () => awaitOrTimeOut(arrived.promise, `a call of ${method}`), release: released.resolve };
}

/** Runs the action once, at the first call of that method. Every such call waits for its end. */
export function beforeFirst(
  proxied: ProxiedCluster,
  method: string,
  action: (memberName: string) => unknown,
): void {
  let acting: Promise<unknown> | undefined;
  proxied.before(method, async (name) => {
    acting ??= Promise.resolve(action(name));
    await acting;
  });
}

/** How many calls of that method have arrived at all members. */
export const countCalls = ({ proxies }: ProxiedCluster, method: string): number =>
  proxies.flatMap(({ calls }) => calls).filter((call) => call === method).length;

export const findMember = ({ cluster }: ProxiedCluster, nameOrId: string): Member =>
  cluster.members.find(({ name, id }) => name === nameOrId || id === nameOrId) ?? assert.fail(nameOrId);

/** The member that a MoveLeader request names in its one field, a varint. */
export function findTransferee(proxied: ProxiedCluster, request: Buffer): Member {
  const id = [...request.subarray(6)].reduceRight((sum, byte) => (sum << 7n) | BigInt(byte & 0x7f), 0n);
  return findMember(proxied, id.toString(16));
}
