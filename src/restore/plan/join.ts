import { Failure } from '../../errors.ts';
import type { ClusterMember, MemberState } from '../../etcd/admin.ts';
import { formatJoinCommand } from '../../etcd/join-command.ts';
import { explainUnsupportedVersion } from '../../etcd/versions.ts';
import type { RestoreArguments } from '../arguments.ts';
import type { LocalMember } from '../host/member.ts';
import type { JoinJournal } from '../journal.ts';
import { isAtLeast } from './backup.ts';
import { type Diagnosis, refuseForceNewCluster } from './diagnosis.ts';
import { argumentError, refusalError } from './errors.ts';
import {
  findSelf,
  formatMembers,
  hasQuorum,
  listVoters,
  REPLAY_CLUSTER_ID,
  type RunningCluster,
} from './members.ts';
import { listPeers } from './phases.ts';
import { type Ticket, toMinorVersion } from '../ticket.ts';

// A healthy member is stopped only with --replace-healthy, or for a restore that is in progress on another node.

export const listRunningPeers = ({ own, clusters }: Pick<Diagnosis, 'own' | 'clusters'>) =>
  clusters.filter(({ id }) => id === own.data?.clusterId).flatMap(({ running }) => running);

const listsMember = ({ members }: RunningCluster, id: string): boolean =>
  members.some((one) => one.id === id);

/**
 * The writable clusters that may have replaced this member's. Two have the old ID: a cluster of one that lost its data,
 * and a k3s server that was reset before.
 */
export const listOtherClusters = ({ own, clusters }: Pick<Diagnosis, 'own' | 'clusters'>) =>
  clusters.filter(
    (one) =>
      own.data &&
      hasQuorum(one) &&
      (one.id !== own.data.clusterId || own.members.length === 1 || !listsMember(one, own.data.memberId)),
  );

/** Decides when the member stops, and the `fields` of the journal that limit what it joins. @throws Failure */
export function decideJoin(member: LocalMember, found: Diagnosis, given: RestoreArguments, ticket?: Ticket) {
  const { peers, isHealthy, own } = found;
  if (member.isUnprovisioned)
    throw new Failure(
      'configuration',
      'restore-no-etcd',
      'etcd is not set up on this machine: add it with kubeadm join --control-plane',
    );
  if (peers.length === 0)
    throw argumentError(
      'this node has no record of another member. Specify a node of the cluster: etcd-upkeep restore --join HOST',
    );
  refuseForceNewCluster(member, true);
  const minor = toMinorVersion(member.version);
  if (ticket !== undefined && minor !== ticket.etcd && ![minor, ticket.etcd].includes('unknown'))
    throw refusalError(
      'restore-version-mismatch',
      `etcd on this node is ${minor}, and ${ticket.etcd} on the first node. Nothing was changed. Use the same version on both`,
    );
  const oldClusterId =
    isHealthy && own.members.length > 1 && given.replaceHealthy ? own.data?.clusterId : undefined;
  const fields = {
    isHostGiven: given.host !== undefined,
    acceptsOlder: given.host !== undefined && given.replaceHealthy,
    ...(ticket && { ticket }),
    ...(oldClusterId && own.data && { oldClusterId, oldMemberId: own.data.memberId }),
  };
  return { waitsForRestore: isHealthy && !given.replaceHealthy && !ticket, fields };
}

/** Why the ticket's restore seems to be over. `all-running` holds only if this member has no reason to leave. */
export function findTicketDoubt(diagnosis: Diagnosis, ticket: Ticket): 'used' | 'all-running' | undefined {
  const { isHealthy, own } = diagnosis;
  if (!isHealthy) return undefined;
  if ((own.data?.revision ?? 0) >= ticket.bumpRevision) return 'used';
  const running = listVoters(listRunningPeers(diagnosis)).length + 1;
  return own.members.length > 1 && running >= listVoters(own.members).length ? 'all-running' : undefined;
}

export const expiredTicketError = (doubt: 'used' | 'all-running'): Failure =>
  refusalError(
    'restore-nothing-to-do',
    `etcd on this node is healthy, and ${doubt === 'used' ? 'already runs on restored data' : 'no node has stopped for a restore'}: the ` +
      "ticket's restore is over. Nothing was changed. A new restore on the first node prints a new ticket",
  );

export function refuseOldMember(version: string | undefined, clusterVersion: string | undefined): void {
  const [major, minor] = clusterVersion?.split('.') ?? [];
  // An older cluster has no learners: it would add a voting member, and could lose its quorum.
  const unsupported = explainUnsupportedVersion(version ?? '');
  if (unsupported !== undefined)
    throw refusalError('restore-version-mismatch', `this node cannot join: ${unsupported}`);
  if (version === undefined || minor === undefined || isAtLeast(version, Number(major), Number(minor)))
    return;
  throw refusalError(
    'restore-version-mismatch',
    `etcd on this node is ${version}, and the cluster runs ${major}.${minor}: an older etcd cannot join it. Upgrade it to ${major}.${minor}`,
  );
}

export interface Destination {
  cluster: RunningCluster;
  state: Omit<MemberState, 'memberId'>;
}

/** A first node with a journal of format 1 lists this member already, and has no quorum without it. */
export function findReservedPlace(member: LocalMember, clusters: RunningCluster[]): Destination | undefined {
  const cluster = clusters.find((one) => {
    const self = findSelf(member, one.members);
    return one.id !== REPLAY_CLUSTER_ID && !hasQuorum(one) && self?.name && self.clientUrls.length === 0;
  });
  if (cluster?.id === undefined) return undefined;
  return { cluster, state: { clusterId: cluster.id, revision: 0, members: cluster.members, alarms: [] } };
}

export function listJoinable(clusters: RunningCluster[], journal: JoinJournal): RunningCluster[] {
  const { oldClusterId, oldMemberId } = journal;
  const isOld = (one: RunningCluster): boolean =>
    one.id === oldClusterId && (oldMemberId === undefined || listsMember(one, oldMemberId));
  return clusters.filter(
    (one) => ![undefined, REPLAY_CLUSTER_ID].includes(one.id) && !isOld(one) && hasQuorum(one),
  );
}

/** Every restored cluster has a higher revision (see `chooseRevision`), and no other cluster gets there. */
export const RESTORED_REVISION = 1e12;

/** @returns the cluster with the highest revision among those `found` that this node may join, or what is missing */
export function chooseCluster(
  member: LocalMember,
  journal: JoinJournal,
  clusters: readonly RunningCluster[],
  found: readonly Destination[],
  ownRevision: number,
): Destination | string {
  const { isHostGiven, acceptsOlder, ticket } = journal;
  const candidates: Destination[] = [];
  let skipped: string | undefined;
  for (const { cluster, state } of found) {
    // Members that lost their data can have started an empty cluster by themselves.
    const isNamed = isHostGiven && clusters.length === 1;
    const isPlausible = state.members.length > 1 || state.revision > RESTORED_REVISION || isNamed;
    const isNewer = state.revision >= ownRevision || (clusters.length === 1 && acceptsOlder);
    const isWanted = ticket ? state.revision >= ticket.bumpRevision : isPlausible && isNewer;
    if (isWanted) candidates.push({ cluster, state });
    else {
      // Without the revision, because the message is printed whenever it changes.
      const reason = isPlausible ? 'has older data' : 'was not restored, and may have started empty';
      skipped = `the cluster on ${formatMembers(cluster.running)} ${reason}; to join it anyway, run ${formatJoinCommand(cluster.running[0] ?? {})} --replace-healthy`;
    }
  }
  const [best] = candidates.toSorted((a, b) => b.state.revision - a.state.revision);
  if (best === undefined) {
    const problem = skipped ?? clusters.find((one) => one.problem !== undefined)?.problem;
    // This node may not know the restored one, and a second restore would create a second cluster.
    const advice = ticket
      ? 'Run etcd-upkeep restore --start on the node that printed the ticket'
      : 'If another node is already restored, stop this command, and name that node: etcd-upkeep restore --join HOST. ' +
        'Only if no node is restored, run etcd-upkeep restore on one node';
    return `no restored etcd runs on ${formatMembers(listPeers(journal))} yet${problem ? ` (${problem})` : ''}. ${advice}`;
  }
  // The first node clears inherited alarms after it has freed the space: an earlier learner would copy the full database.
  // If CORRUPT names another member, this one has the good data.
  const { members, alarms } = best.state;
  const others = members.filter((one) => one !== findSelf(member, members));
  const alarm = alarms.find(
    ({ type, memberId }) =>
      members.length === 1 || (type === 'CORRUPT' && others.some(({ id }) => id === memberId)),
  );
  if (alarm === undefined) return best;
  const advice =
    alarm.type === 'NOSPACE' ? '. If this lasts, see docs/troubleshooting.md#a-join-waits-at-nospace' : '';
  return `the cluster of ${formatMembers(best.cluster.running)} has the alarm ${alarm.type}${advice}`;
}

/** The next step if etcd keeps refusing a learner. It adds none while a voting member is down, such as this one at an old address. */
export function adviseOnRefusal(member: LocalMember, clusters: readonly RunningCluster[]): string {
  const down = clusters.flatMap(({ members, running }) =>
    listVoters(members).filter((one) => !findSelf(member, [one]) && !running.some(({ id }) => id === one.id)),
  );
  const steps = down.map(
    (one) =>
      `The member ${formatMembers([one])} does not respond. Start it, or if it is gone from that address for good, run etcdctl member remove ${one.id}`,
  );
  return [...new Set(steps)].join('. ') || 'If this lasts, see docs/troubleshooting.md#a-stuck-learner';
}

/** Whether the cluster had this member before. `old` is its entry in the cluster's list. */
export function isRejoining(journal: JoinJournal, old: ClusterMember | undefined, hasOwnId: boolean) {
  const wasVoter = old !== undefined && !old.isLearner && old.clientUrls.length > 0;
  return !journal.ticket && (journal.isRejoin === true || hasOwnId || wasVoter);
}
