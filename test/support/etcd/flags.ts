import type { MemberSpec } from './member.ts';
import type { KeyPair } from '../tls/pki.ts';
import type { EtcdVersion } from '../tools/tools.ts';

export interface FlagOptions {
  quotaBytes?: number | undefined;
  unsafeNoFsync: boolean;
  heartbeatMs: number;
  electionMs: number;
  token: string;
  initialCluster: string;
  state: 'new' | 'existing';
  /** The server certificate, and the CA that must have signed the certificates of clients and peers. */
  tls: (KeyPair & { ca: string }) | undefined;
  extra: string[];
}

type Addresses = Pick<
  MemberSpec,
  'name' | 'clientUrl' | 'httpUrl' | 'advertisedUrl' | 'listenPeerUrl' | 'peerUrl' | 'dataDir'
>;

/** By default, a member can be added only after all others have been connected for five seconds. Not for tests of `restore`. */
export const ALLOW_ANY_MEMBER_CHANGE = '--strict-reconfig-check=false';

/** The command line of one member. `extra` comes last, so that it wins. */
export function buildEtcdFlags(version: EtcdVersion, member: Addresses, options: FlagOptions): string[] {
  const { tls } = options;
  return [
    `--name=${member.name}`,
    `--data-dir=${member.dataDir}`,
    `--listen-client-urls=${member.clientUrl}`,
    ...(member.httpUrl === member.clientUrl ? [] : [`--listen-client-http-urls=${member.httpUrl}`]),
    `--advertise-client-urls=${member.advertisedUrl}`,
    `--listen-peer-urls=${member.listenPeerUrl}`,
    `--initial-advertise-peer-urls=${member.peerUrl}`,
    `--initial-cluster=${options.initialCluster}`,
    `--initial-cluster-state=${options.state}`,
    `--initial-cluster-token=${options.token}`,
    `--heartbeat-interval=${options.heartbeatMs}`,
    `--election-timeout=${options.electionMs}`,
    '--logger=zap',
    '--bcrypt-cost=4', // the default takes 70 ms of CPU for each sign-in
    ...(options.quotaBytes === undefined ? [] : [`--quota-backend-bytes=${options.quotaBytes}`]),
    ...(options.unsafeNoFsync && version !== '3.4' ? ['--unsafe-no-fsync'] : []), // etcd 3.4 lacks this flag
    ...(tls ? tlsFlags(tls) : []),
    ...options.extra,
  ];
}

function tlsFlags({ ca, cert, key }: KeyPair & { ca: string }): string[] {
  return ['', 'peer-'].flatMap((prefix) => [
    `--${prefix}trusted-ca-file=${ca}`,
    `--${prefix}cert-file=${cert}`,
    `--${prefix}key-file=${key}`,
    `--${prefix}client-cert-auth`,
  ]);
}
