import { type Cluster, startCluster } from '../etcd/cluster.ts';
import { startTcpProxy, type TcpProxy } from './tcp-proxy.ts';
import type { ClusterOptions } from '../etcd/cluster-layout.ts';

/** A cluster with a TCP proxy in front of every member, for faults on the wire. */
export interface TcpProxiedCluster extends AsyncDisposable {
  readonly cluster: Cluster;
  /** The proxies, in the order of the members. */
  readonly proxies: readonly TcpProxy[];
}

/** Starts members that advertise their proxies; three by default. */
export async function startTcpProxiedCluster(options: ClusterOptions = {}): Promise<TcpProxiedCluster> {
  const stack = new AsyncDisposableStack();
  const proxies: TcpProxy[] = [];
  const advertise = async ({ index, clientUrl }: { index: number; clientUrl: string }) => {
    const proxy = stack.use(await startTcpProxy(clientUrl));
    proxies[index] = proxy;
    return proxy.url;
  };
  try {
    const cluster = stack.use(await startCluster({ size: 3, advertise, ...options }));
    return { cluster, proxies, [Symbol.asyncDispose]: () => stack.disposeAsync() };
  } catch (error) {
    await stack.disposeAsync();
    throw error;
  }
}
