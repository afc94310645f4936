import type { Access } from '../etcd/etcdctl.ts';
import { freePort } from '../util/free-port.ts';
import { type EtcdVersion, etcdBinary } from '../tools/tools.ts';
import { startServerProcess } from '../process/server-process.ts';

/** etcd's own grpc-proxy, which serves plaintext. */
export interface GrpcProxy extends AsyncDisposable {
  readonly url: string;
}

export interface GrpcProxyOptions {
  version?: EtcdVersion;
  /** The credentials with which it connects to the members. */
  access?: Access;
  /** Registers its address in etcd under this prefix. Its member list then consists of the registered proxies. */
  resolverPrefix?: string;
  /** The URL that it advertises instead of its own address. */
  advertised?: string | undefined;
}

/** A proxy in front of these members, ready to take connections. */
export async function startGrpcProxy(
  endpoints: readonly string[],
  { version = '3.6', access = {}, resolverPrefix, advertised }: GrpcProxyOptions = {},
): Promise<GrpcProxy> {
  const address = `127.0.0.1:${await freePort()}`;
  const url = `http://${address}`;
  const { tls } = access;
  const args = [
    `--endpoints=${endpoints.join(',')}`,
    `--listen-addr=${address}`,
    '--data-dir=.',
    ...(tls ? [`--cacert=${tls.ca}`, `--cert=${tls.cert}`, `--key=${tls.key}`] : []),
    `--advertise-client-url=${advertised ?? address}`,
    ...(resolverPrefix === undefined ? [] : [`--resolver-prefix=${resolverPrefix}`, '--resolver-ttl=60']),
  ];
  const binary = await etcdBinary(version);
  return {
    ...(await startServerProcess('grpc-proxy', [binary, 'grpc-proxy', 'start', ...args], { url })),
    url,
  };
}
