import { Failure } from '../../errors.ts';
import { at, listAt, textAt } from '../../kubernetes/fields.ts';
import type { Database } from '../../bolt/database.ts';

/** A voting member, as all others know it. */
export interface Peer {
  name: string;
  urls: readonly string[];
}

/** The voting members that a database names, by name. One that never started has no name, and is left out. */
export async function readPeers(database: Database): Promise<Peer[]> {
  const peers: Peer[] = [];
  for (const text of (await database.bucket('members')).values()) {
    const member: unknown = JSON.parse(text.toString());
    const name = textAt(member, 'name');
    if (name !== '' && at(member, 'isLearner') !== true)
      peers.push({ name, urls: listAt(member, 'peerURLs').map(String) });
  }
  return peers.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** As etcd's `--initial-cluster` has it. */
export const formatInitialCluster = (peers: readonly Peer[]): string =>
  peers.flatMap(({ name, urls }) => urls.map((url) => `${name}=${url}`)).join(',');

/** Reads the value of `--initial-cluster`. @throws Failure `configuration` */
export function parseInitialCluster(text: string): Peer[] {
  const urls = new Map<string, string[]>();
  for (const part of text.split(',')) {
    const [, name, url] = /^([^=]+)=(https?:\/\/[^/]+:\d+)$/.exec(part.trim()) ?? [];
    if (name === undefined || url === undefined)
      throw new Failure(
        'configuration',
        `--initial-cluster has the part ${JSON.stringify(part)}: it should be NAME=https://ADDRESS:2380 for each member, ` +
          'with commas between them',
      );
    urls.set(name, [...(urls.get(name) ?? []), url]);
  }
  return [...urls].map(([name, all]) => ({ name, urls: all }));
}
