import { Failure } from '../../errors.ts';
import type { MemberData, OwnData } from '../data/member-data.ts';
import type { Journal, RestoreJournal } from '../journal.ts';
import type { MemberState } from '../../etcd/admin.ts';
import type { WalIdentity } from '../data/wal.ts';
import type { LocalMember } from '../host/member.ts';
import { refusalError } from './errors.ts';
import {
  formatMembers,
  hasQuorum,
  isSameMember,
  listVoters,
  parseInitialCluster,
  type Peer,
  type RunningCluster,
  toPeer,
} from './members.ts';

// The decisions that a restore and an undo make after the plan was confirmed.

export const BACKUP_ADVICE =
  'To restore a backup instead, run etcd-upkeep restore --undo, and then etcd-upkeep restore NAME';

/** Restored data that nobody has accepted need not stay in place if there was nothing before it. */
export const needsOldData = ({ phase, hadNoData }: Journal): boolean =>
  phase === 'look' ? !hadNoData : ['clean', 'done'].includes(phase);

export const noOldDataError = ({ phase }: Journal, directory: string): Failure =>
  refusalError(
    'restore-nothing-to-do',
    `there is no old data in ${directory} to go back to: there was none, or it was removed. For another ` +
      `backup, ${phase === 'done' ? '' : 'first run etcd-upkeep restore --accept, and then '}run etcd-upkeep ` +
      'restore NAME --replace-healthy',
  );

/** Whether the join has replaced the old member in its own cluster, so that etcd cannot run on the old data. */
export const isMemberRemoved = (journal: Journal, old: MemberData | undefined, clusters: RunningCluster[]) =>
  journal.method === 'join' &&
  journal.isRejoin === true &&
  journal.clusterId === (old?.clusterId ?? journal.clusterId) &&
  !clusters.some(({ members }) => members.some(({ id }) => id === old?.memberId));

/** Why an undo does not wait for etcd. Undefined if etcd should become ready on the old data. */
export function doubtOldData(journal: Journal, old: OwnData, clusters: RunningCluster[]): string | undefined {
  const damage = typeof old === 'string' ? old : old.damage;
  if (damage !== undefined) return damage;
  // etcd can crash on data that passes the checks, and the other members may be lost.
  const isUnfinished = journal.method === 'from-member' && !['look', 'clean', 'done'].includes(journal.phase);
  return isUnfinished && !journal.replacesQuorum && !clusters.some(hasQuorum)
    ? 'the member was not healthy before the restore'
    : undefined;
}

/**
 * Names a cluster that could accept writes beside the old one. If both have the same voting nodes, only one of them can have
 * a majority, so the nodes can go back one by one.
 */
export function describeBlocker(old: MemberData, clusters: readonly RunningCluster[]): string | undefined {
  const voters = listVoters(old.members);
  const hasSameVoters = ({ members }: RunningCluster): boolean =>
    listVoters(members).length === voters.length &&
    listVoters(members).every((member) => voters.some((voter) => isSameMember(member, voter)));
  const other = clusters.find(
    (cluster) => cluster.id !== old.clusterId && hasQuorum(cluster) && !hasSameVoters(cluster),
  );
  return (
    other &&
    `${formatMembers(other.running)} can accept writes in another cluster. Run etcd-upkeep restore --undo there, or join that cluster with etcd-upkeep restore --join`
  );
}

// Never two writable clusters: the first node starts only while no other cluster on its peers has a quorum.

export const listPeers = ({ peers, ticket }: Journal): Peer[] =>
  peers ?? (ticket === undefined ? [] : parseInitialCluster(ticket.initialCluster));

/** A journal of format 1 restores all members at once, so it needs each of them. */
export const selectWritableClusters = (
  clusters: RunningCluster[],
  ownId: string,
  format: 1 | 2,
): RunningCluster[] =>
  clusters.filter((cluster) => cluster.id !== ownId && (format === 1 || hasQuorum(cluster)));

/** Members that etcdutl has listed have a name, but no client URL until they have had a quorum. */
const isSeparate = (members: RunningCluster['members']): boolean =>
  members.length === 1 || members.every(({ clientUrls }) => clientUrls.length === 0);

/** @throws Failure `refused` if the restore was confirmed for a cluster without a quorum, and that cluster has one again */
export function refuseReturnedCluster(journal: RestoreJournal, writable: readonly RunningCluster[]): void {
  // Earlier versions did not record it. But they ended the phase `wait` only when there was no quorum.
  if (journal.replacesQuorum ?? (journal.format === 1 || journal.phase === 'wait')) return;
  const returned = writable.find(({ members, problem }) => problem === undefined && !isSeparate(members));
  if (returned === undefined) return;
  throw refusalError(
    'restore-second-cluster',
    `the cluster on ${formatMembers(returned.running)} has come back since this restore began, and may have newer writes, so ` +
      'etcd on this node stays stopped. To keep those writes, run etcd-upkeep restore --undo here. If etcd then does not start, ' +
      'run etcd-upkeep restore --join here. To discard those writes, run the same command with --replace-healthy',
  );
}

export function describeWritableClusters(writable: readonly RunningCluster[], command: string): string {
  const facts = writable.map(({ members, running, problem }) => {
    const where = formatMembers(running);
    if (problem !== undefined) return `etcd may still run on ${where}: its peer port is open (${problem})`;
    return isSeparate(members)
      ? `etcd on ${where} runs its own cluster: it was restored separately, or it lost its data`
      : `etcd still runs on the old data of ${where}`;
  });
  return `${facts.join('; ')}. Two clusters would accept writes. Only one node is restored: on the others, run ${command}`;
}

export const writableClusterError = (description: string): Failure =>
  refusalError(
    'restore-second-cluster',
    `etcd was not started here: ${description}. Then run the same command here, or repeat --start. To join the other cluster instead, run etcd-upkeep restore --join here`,
  );

export function compareState(member: LocalMember, journal: Journal, ids: WalIdentity, state: MemberState) {
  const { clusterId, memberId, revision, members } = state;
  if (clusterId !== ids.clusterId || memberId !== ids.memberId)
    throw verifyError(
      `member ${memberId} of cluster ${clusterId} responds, but the restored data belongs to member ${ids.memberId} of cluster ${ids.clusterId}`,
    );
  const lowest = journal.revision ?? (journal.method === 'join' ? 0 : journal.bumpRevision);
  if (revision < lowest) throw verifyError(`its revision is ${revision}, and should be at least ${lowest}`);
  // Other nodes may be joining, so the list can be longer. It can be shorter too: a node first removes its old member.
  const own = toPeer(member);
  if (!members.some((one) => isSameMember(one, own) && !one.isLearner))
    throw verifyError(`its members are ${formatMembers(members)}, without a voting ${formatMembers([own])}`);
}

export function compareAlarms([alarm]: MemberState['alarms']): void {
  if (alarm !== undefined)
    throw verifyError(
      `the cluster has the alarm ${alarm.type} for member ${alarm.memberId}. See etcd-upkeep status`,
    );
}

/** An alarm outlives its member, and the member that this node replaced may have raised one. */
export const listStaleAlarms = ({ alarms, members }: MemberState): MemberState['alarms'] =>
  alarms.filter(({ memberId }) => memberId !== '0' && !members.some(({ id }) => id === memberId));

export const verifyError = (difference: string): Failure =>
  new Failure(
    'step',
    'restore-not-verified',
    `the restore could not be verified, so it has stopped here: ${difference}`,
  );
