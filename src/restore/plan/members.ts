import { createHash } from 'node:crypto';
import type { ClusterMember } from '../../etcd/admin.ts';
import type { LocalMember } from '../host/member.ts';
import { argumentError } from './errors.ts';

/** A member's name and address, as --initial-cluster gives them. */
export type Peer = Pick<ClusterMember, 'name' | 'peerUrls'>;

export const compareNames = (a: Peer, b: Peer): number => (a.name < b.name ? -1 : 1);

export const toPeer = ({ name, peerUrls }: LocalMember): Peer => ({ name, peerUrls: peerUrls.split(',') });

/** etcd identifies members by their peer URLs: a name can change, and need not be unique. */
export const isSameMember = (a: Pick<Peer, 'peerUrls'>, b: Pick<Peer, 'peerUrls'>): boolean =>
  a.peerUrls.some((url) => b.peerUrls.includes(url));

/** Finds this node's member in a list. */
export const findSelf = <T extends Peer>(member: LocalMember, members: readonly T[]): T | undefined =>
  members.find((one) => isSameMember(one, toPeer(member)));

export const listOthers = (member: LocalMember, peers: readonly Peer[]): Peer[] =>
  peers.filter((peer) => !isSameMember(peer, toPeer(member)));

/** Names members for a message: `cp-2 (https://10.0.0.2:2380) and cp-3 (...)`. */
export const formatMembers = (peers: readonly Peer[]): string =>
  peers
    .toSorted(compareNames)
    .map(({ name, peerUrls }) => (name ? `${name} (${peerUrls.join()})` : peerUrls.join()))
    .join(' and ');

export const formatInitialCluster = (peers: readonly Peer[]): string =>
  peers.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`)).join(',');

/** Reads the value of `--initial-cluster`. @throws Failure `configuration` */
export function parseInitialCluster(text: string): Peer[] {
  const urls = new Map<string, string[]>();
  for (const part of text.split(',')) {
    const [, name, url] = /^([^=]+)=(https?:\/\/[^/]+:\d+)$/.exec(part.trim()) ?? [];
    if (name === undefined || url === undefined)
      throw argumentError(
        `--initial-cluster has the invalid entry ${JSON.stringify(part)}: it should be NAME=https://ADDRESS:2380 for each member, ` +
          'separated by commas',
      );
    urls.getOrInsert(name, []).push(url);
  }
  return [...urls].map(([name, peerUrls]) => ({ name, peerUrls }));
}

/** etcd's default for --initial-cluster-token. */
const DEFAULT_TOKEN = 'etcd-cluster';

/**
 * Chooses the token of the restored cluster. The IDs of a cluster and its first members follow from the token, so an old
 * token would let old members take the restored member over. Only a cluster that always had one member keeps its IDs.
 * @param known All members that the old data and the backup list.
 */
export function chooseToken(
  member: LocalMember,
  known: readonly Pick<ClusterMember, 'id'>[],
  now: Date,
): string {
  const urls = member.peerUrls.split(',').toSorted().join('');
  // `computeMemberID` in etcd's membership/member.go
  const toId = (token: string): string =>
    createHash('sha1').update(`${urls}${token}`).digest().readBigUInt64BE().toString(16);
  const tokens = [member.token ?? DEFAULT_TOKEN, DEFAULT_TOKEN];
  const kept = tokens.find((token) => known.length > 0 && known.every(({ id }) => id === toId(token)));
  return kept ?? `restored-${now.getTime()}`;
}

/** A cluster, as one of its running members lists it. */
export interface RunningCluster {
  /** Undefined if servers listen on the peer ports, but do not say what they are. */
  id: string | undefined;
  members: readonly ClusterMember[];
  /** The members on other nodes that run, or may run. */
  running: readonly ClusterMember[];
  /** Why some of them could not be identified, such as a TLS error. */
  problem?: string;
}

export interface PeerSurvey {
  clusters: RunningCluster[];
  /** Peers whose machines do not respond at all. Their etcd can be running behind a network fault, or start later. */
  silent: Peer[];
}

/** Joins lists of peers. Of two entries for one member, the first stays. */
export function mergePeers(...lists: (readonly Peer[])[]): Peer[] {
  const all = lists.flat().map(({ name, peerUrls }) => ({ name, peerUrls }));
  return all.filter((peer, index) => all.findIndex((other) => isSameMember(peer, other)) === index);
}

export const listVoters = (members: readonly ClusterMember[]): ClusterMember[] =>
  members.filter(({ isLearner }) => !isLearner);

/** Whether the cluster can accept writes without this node. */
export const hasQuorum = ({ members, running }: RunningCluster): boolean =>
  2 * listVoters(running).length > listVoters(members).length;

export const listClientUrls = ({ running }: RunningCluster): string[] =>
  listVoters(running).flatMap(({ clientUrls }) => clientUrls);

/** Returns the host of a URL, without the brackets of an IPv6 address. */
export const extractAddress = (url: string): string => new URL(url).hostname.replace(/^\[(.*)\]$/, '$1');

/** The cluster ID of a copy that only applies its WAL. Old members cannot reach it, and --join does not take it. */
export const REPLAY_CLUSTER_ID = '1';
