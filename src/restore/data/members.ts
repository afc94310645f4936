import { createHash } from 'node:crypto';
import type { Database } from '../../bolt/database.ts';
import { Failure } from '../../errors.ts';
import type { ClusterMember } from '../../etcd/admin.ts';
import { getAt, getList, getString } from '../../util/json.ts';
import type { LocalMember } from '../host/member.ts';

/** A member's name and address, as --initial-cluster gives them. */
export type Peer = Pick<ClusterMember, 'name' | 'peerUrls'>;

/** Parses etcd's JSON of one member or of a list. IDs have 64 bits, so they are taken from the source text. */
export function parseMembers(json: string): ClusterMember[] {
  const parsed: unknown = JSON.parse(json, (key, value: unknown, context?: { source?: string }) =>
    key === 'id' ? BigInt(context?.source ?? 0).toString(16) : value,
  );
  return [parsed ?? []].flat().map((member) => ({
    id: getString(member, 'id'),
    name: getString(member, 'name'),
    peerUrls: getList(member, 'peerURLs').map(String),
    clientUrls: getList(member, 'clientURLs').map(String),
    isLearner: getAt(member, 'isLearner') === true,
  }));
}

const compareNames = (a: Peer, b: Peer): number => (a.name < b.name ? -1 : 1);

/** The members that a database lists, sorted by name. */
export async function readStoredMembers(database: Database): Promise<ClusterMember[]> {
  const values = [...(await database.readBucket('members')).values()];
  return values.flatMap((json) => parseMembers(json.toString())).toSorted(compareNames);
}

export const toPeer = ({ name, peerUrls }: LocalMember): Peer => ({ name, peerUrls: peerUrls.split(',') });

/** etcd identifies members by their peer URLs: a name can change, and need not be unique. */
export const isSameMember = (a: Pick<Peer, 'peerUrls'>, b: Pick<Peer, 'peerUrls'>): boolean =>
  a.peerUrls.some((url) => b.peerUrls.includes(url));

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
      throw new Failure(
        'configuration',
        'argument-invalid',
        `--initial-cluster has the invalid entry ${JSON.stringify(part)}: it should be NAME=https://ADDRESS:2380 for each member, ` +
          'separated by commas',
      );
    urls.set(name, [...(urls.get(name) ?? []), url]);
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

/** The IDs of the members that were removed from a cluster. */
export const readRemovedMembers = async (database: Database): Promise<{ id: string }[]> =>
  [...(await database.readBucket('members_removed')).keys()].map((id) => ({ id }));
