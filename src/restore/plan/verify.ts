import { Failure } from '../../errors.ts';
import type { MemberState } from '../../etcd/admin.ts';
import type { WalIdentity } from '../data/wal.ts';
import type { LocalMember } from '../host/member.ts';
import type { Journal } from '../journal.ts';
import { formatMembers, isSameMember, toPeer } from './members.ts';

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
