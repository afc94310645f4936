import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { buildEtcdFlags } from './flags.ts';
import { createMember, type Member } from './member.ts';
import { type Access, type EtcdAuth, runEtcdctl } from './etcdctl.ts';
import { freePort } from '../util/free-port.ts';
import { type Authority, createAuthority, type KeyPair, LOOPBACK } from '../tls/pki.ts';
import type { EtcdVersion } from '../tools/tools.ts';

/** The certificates of a TLS cluster. */
export interface ClusterPki {
  folder: string;
  authority: Authority;
  ca: string;
  /** The certificate that every member presents to clients and peers. */
  server: KeyPair;
  client: KeyPair;
}

/** What the members of one cluster have in common. */
export interface ClusterLayout {
  folder: string;
  token: string;
  options: ClusterOptions;
  pki: ClusterPki | undefined;
  /** The credentials for etcdctl. They include the password once authentication is on. */
  access: Access;
}

export interface MemberAddress {
  index: number;
  name: string;
  clientUrl: string;
  httpUrl: string;
  advertisedUrl: string;
  listenPeerUrl: string;
  peerUrl: string;
  dataDir: string;
  logFile: string;
  failUrl: string | undefined;
}

/** Long enough for two busy cores, short enough that a lost leader is replaced within about three seconds. */
const HEARTBEAT_MS = 100;
const ELECTION_MS = 1500;
/** A single member elects itself after one to two of these timeouts, and has no competitor. */
const LONE_ELECTION_MS = 500;

export async function prepareLayout(folder: string, options: ClusterOptions): Promise<ClusterLayout> {
  const pki = options.tls ? await createPki(join(folder, 'pki'), options.host) : undefined;
  if (pki === undefined) return { folder, token: randomUUID(), options, pki, access: {} };
  const nameless = await pki.authority.client({ name: 'gateway', commonName: '' });
  const access = { tls: { ca: pki.ca, ...pki.client }, gatewayTls: { ca: pki.ca, ...nameless } };
  return { folder, token: randomUUID(), options, pki, access };
}

async function createPki(folder: string, host?: string): Promise<ClusterPki> {
  const authority = await createAuthority(folder);
  const server = await authority.server({
    name: 'server',
    hosts: [...LOOPBACK, ...(host ? [host.replaceAll(/[[\]]/g, '')] : [])],
  });
  const client = await authority.client({ name: 'client' });
  return { folder, authority, ca: authority.ca, server, client };
}

export async function allocateAddress(layout: ClusterLayout, index: number): Promise<MemberAddress> {
  const scheme = layout.pki ? 'https' : 'http';
  const { host = '127.0.0.1', clientPort } = layout.options;
  const fixed = index === 0 ? clientPort : undefined;
  const clientUrl = `${scheme}://${host}:${fixed ?? (await freePort())}`;
  const httpUrl = layout.options.httpElsewhere ? `${scheme}://${host}:${await freePort()}` : clientUrl;
  const listenPeerUrl = `${scheme}://${host}:${await freePort()}`;
  return {
    index,
    name: layout.options.nameMember?.(index) ?? `m${index}`,
    clientUrl,
    httpUrl,
    advertisedUrl: (await layout.options.advertise?.({ index, clientUrl })) ?? clientUrl,
    listenPeerUrl,
    peerUrl: (await layout.options.advertisePeer?.({ index, peerUrl: listenPeerUrl })) ?? listenPeerUrl,
    dataDir: join(layout.folder, `m${index}`),
    logFile: join(layout.folder, `m${index}.log`),
    failUrl: layout.options.failPoints ? `http://127.0.0.1:${await freePort()}` : undefined,
  };
}

/** The value of `--initial-cluster`. */
export function formatInitialCluster(addresses: { name: string; peerUrl: string }[]): string {
  return addresses.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
}

/** Describes the member at an address, without starting it. */
export function defineMember(
  layout: ClusterLayout,
  address: MemberAddress,
  version: EtcdVersion,
  joining: { initialCluster: string; state: 'new' | 'existing' },
): Member {
  const { options, pki, token } = layout;
  const extra =
    typeof options.extraArgs === 'function' ? options.extraArgs(address.index) : (options.extraArgs ?? []);
  return createMember({
    ...address,
    version,
    access: layout.access,
    flags: (now) =>
      buildEtcdFlags(now, address, {
        ...joining,
        token,
        extra,
        quotaBytes: options.quotaBytes,
        unsafeNoFsync: options.unsafeNoFsync ?? true,
        heartbeatMs: options.heartbeatMs ?? HEARTBEAT_MS,
        electionMs: options.electionMs ?? ((options.size ?? 1) > 1 ? ELECTION_MS : LONE_ELECTION_MS),
        tls: pki && { ca: pki.ca, ...pki.server },
      }),
    etcdctl: (url, args) => runEtcdctl([url], layout.access, args),
  });
}

export interface ClusterOptions {
  /** Voting members; 1 by default. */
  size?: number;
  /** One for all members or one for each; 3.6 by default. Minor versions side by side must be neighbours. */
  version?: EtcdVersion | EtcdVersion[];
  /** Returns a member's name; m0, m1 and so on by default. */
  nameMember?: (index: number) => string;
  /** If true, clients and peers must present a certificate. */
  tls?: boolean;
  /** The local address that the members listen on and advertise; 127.0.0.1 by default. */
  host?: string;
  /** The client port of the first member; a free port by default. */
  clientPort?: number;
  /**
   * Turns password authentication on. etcd requires the user `root`, who gets the root role. With `snapshot`, these are
   * the credentials that the snapshot already has.
   */
  auth?: EtcdAuth;
  quotaBytes?: number;
  /** If true, members can be crashed at a fail point in their own code. Needs etcd 3.6. */
  failPoints?: boolean;
  /** Additional etcd flags, which override the defaults. */
  extraArgs?: string[] | ((index: number) => string[]);
  /** Serves only gRPC on the client port, so that neither metrics nor a quota before 3.6.6 can be read there. */
  httpElsewhere?: boolean;
  /** The parent of the cluster's directory; by default a memory file system, if it has enough space. */
  dataDir?: string;
  /** Returns the client URL that a member advertises, such as that of a proxy. Called before the member starts. */
  advertise?: (member: { index: number; clientUrl: string }) => string | Promise<string>;
  /** Returns the peer URL that a member advertises. */
  advertisePeer?: (member: { index: number; peerUrl: string }) => string | Promise<string>;
  /** Whether etcd skips fsync; true by default. */
  unsafeNoFsync?: boolean;
  heartbeatMs?: number;
  electionMs?: number;
  /** A snapshot file to start from; its hash is checked. */
  snapshot?: string;
}
