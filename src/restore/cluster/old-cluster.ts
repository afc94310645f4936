import { join } from 'node:path';
import { Failure } from '../../errors.ts';
import { formatMembers, isSameMember, type Peer, parseInitialCluster, toPeer } from '../data/members.ts';
import { DATA, NEW } from '../data/swap.ts';
import { readWal } from '../data/wal.ts';
import type { Journal, RestoreJournal } from '../journal.ts';
import type { Target } from '../target.ts';
import { tryWithClient } from './client.ts';
import { hasQuorum, listClientUrls, type RunningCluster, surveyPeers, waitForPeers } from './peers.ts';

// Never two writable clusters: the first node starts only while no other cluster on its peers has a quorum.

export const listPeers = ({ peers, ticket }: Journal): Peer[] =>
  peers ?? (ticket === undefined ? [] : parseInitialCluster(ticket.initialCluster));

/** The command that makes a node join the cluster of this member. */
export function formatJoinCommand({ peerUrls }: Peer): string {
  const { hostname, host, port } = new URL(peerUrls[0] ?? '');
  return `etcd-upkeep restore --join ${port === '2380' ? hostname.replaceAll(/[[\]]/g, '') : host}`;
}

/** The clusters on other nodes that must stop before the restored one starts. */
export async function findRivals(target: Target, journal: RestoreJournal): Promise<RunningCluster[]> {
  const { clusters } = await surveyPeers(target, listPeers(journal));
  if (clusters.length === 0) return [];
  const restored = journal.phase === 'start' ? join(target.data, DATA) : join(target.work, NEW);
  // Before the start, other members of the restored cluster can be running only with format 1.
  const ownId = journal.phase === 'start' || journal.format === 1 ? (await readWal(restored)).clusterId : '';
  // A journal of format 1 restores all members at once, so it needs each of them.
  return clusters.filter((cluster) => cluster.id !== ownId && (journal.format === 1 || hasQuorum(cluster)));
}

export function describeRivals(rivals: readonly RunningCluster[], command: string): string {
  const facts = rivals.map(({ members, running, problem }) => {
    const where = formatMembers(running);
    if (problem !== undefined) return `etcd may still run on ${where}: its peer port is open (${problem})`;
    // Members that etcdutl has listed have a name, but no client URL until they have had a quorum.
    return members.length === 1 || members.every(({ clientUrls }) => clientUrls.length === 0)
      ? `etcd on ${where} runs its own cluster: it was restored separately, or it lost its data`
      : `etcd still runs on the old data of ${where}`;
  });
  return `${facts.join('; ')}. Two clusters would accept writes. Only one node is restored: on the others, run ${command}`;
}

export const rivalsError = (description: string): Failure =>
  new Failure(
    'refused',
    'restore-second-cluster',
    `etcd was not started here: ${description}. Then run the same command here, or repeat --start. To join the other cluster instead, run etcd-upkeep restore --join here`,
  );

/** Notifies the members of other clusters that they may stop for this restore. @returns the command to run on them */
export async function announceRestore(target: Target, rivals: readonly RunningCluster[]): Promise<string> {
  const written = await Promise.all(rivals.map((cluster) => writeNotice(target, cluster)));
  return `${formatJoinCommand(toPeer(target.member))}${written.includes(false) ? ' --replace-healthy' : ''}`;
}

/** @throws Failure `refused` if another cluster still has a quorum after `timeoutMs` without a terminal */
export async function waitForOldCluster(
  target: Target,
  journal: RestoreJournal,
  timeoutMs: number,
): Promise<void> {
  let announced = { clusters: '', command: '' };
  const missing = await waitForPeers(target, timeoutMs, async () => {
    const rivals = await findRivals(target, journal);
    if (rivals.length === 0) return undefined;
    const clusters = rivals.map(({ id }) => `${id}`).join();
    if (clusters !== announced.clusters)
      announced = { clusters, command: await announceRestore(target, rivals) };
    return describeRivals(rivals, announced.command);
  });
  if (missing !== undefined) throw rivalsError(missing);
}

// `--join` stops a healthy member only for a restore that was confirmed on another node. While the old cluster still has a
// quorum, that node leaves a notice in it.

export const RESTORE_KEY = 'etcd-upkeep/restore';
const TTL_SECONDS = 3600;

/** Writes the notice, and returns whether that succeeded. A cluster with an alarm refuses the write. */
async function writeNotice(target: Target, cluster: RunningCluster): Promise<boolean> {
  const written = await tryWithClient(target, listClientUrls(cluster), async (client) => {
    await client.put(RESTORE_KEY, target.member.peerUrls, TTL_SECONDS);
    return true;
  });
  return written ?? false;
}

/**
 * Whether another node waits to replace this cluster. A notice is void once its author runs in the cluster again.
 * @param urls Client URLs of members of the cluster.
 */
export async function hasNotice(
  target: Target,
  urls: readonly string[],
  running: RunningCluster['running'],
): Promise<boolean> {
  const value = await tryWithClient(target, urls, (client) => client.get(RESTORE_KEY));
  const author = { peerUrls: value?.split(',') ?? [] };
  return (
    Boolean(value) && ![toPeer(target.member), ...running].some((member) => isSameMember(member, author))
  );
}
