import type { Failure } from '../../errors.ts';
import type { MemberData } from '../data/member-data.ts';
import type { Journal } from '../journal.ts';
import { refusalError } from './errors.ts';
import { formatMembers, hasQuorum, isSameMember, listVoters, type RunningCluster } from './members.ts';

// The decisions that a restore and an undo make after the plan was confirmed.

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

/**
 * Names a cluster that could accept writes beside the old one. If both have the same voting nodes, only one of them can have
 * a majority, so the nodes can go back one by one.
 */
export function describeBlocker(old: MemberData, clusters: readonly RunningCluster[]): string | undefined {
  const voters = listVoters(old.members);
  const hasSameVoters = ({ members }: RunningCluster): boolean =>
    listVoters(members).length === voters.length &&
    listVoters(members).every((member) => voters.some((voter) => isSameMember(member, voter)));
  const rival = clusters.find(
    (cluster) => cluster.id !== old.clusterId && hasQuorum(cluster) && !hasSameVoters(cluster),
  );
  return (
    rival &&
    `${formatMembers(rival.running)} can accept writes in another cluster. Run etcd-upkeep restore --undo there, or join that cluster with etcd-upkeep restore --join`
  );
}
