import type { Failure } from '../../errors.ts';
import type { Journal } from '../journal.ts';
import { refusalError } from './errors.ts';
import { formatMembers, hasQuorum, parseInitialCluster, type Peer, type RunningCluster } from './members.ts';

// Never two writable clusters: the first node starts only while no other cluster on its peers has a quorum.

export const listPeers = ({ peers, ticket }: Journal): Peer[] =>
  peers ?? (ticket === undefined ? [] : parseInitialCluster(ticket.initialCluster));

/** The command that makes a node join the cluster of this member. */
export function formatJoinCommand({ peerUrls }: Peer): string {
  const { hostname, host, port } = new URL(peerUrls[0] ?? '');
  return `etcd-upkeep restore --join ${port === '2380' ? hostname.replaceAll(/[[\]]/g, '') : host}`;
}

/** A journal of format 1 restores all members at once, so it needs each of them. */
export const selectRivals = (clusters: RunningCluster[], ownId: string, format: 1 | 2): RunningCluster[] =>
  clusters.filter((cluster) => cluster.id !== ownId && (format === 1 || hasQuorum(cluster)));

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
  refusalError(
    'restore-second-cluster',
    `etcd was not started here: ${description}. Then run the same command here, or repeat --start. To join the other cluster instead, run etcd-upkeep restore --join here`,
  );
