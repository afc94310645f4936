import type { DataResult, MemberData } from '../data/member-data.ts';
import type { LocalMember } from '../host/member.ts';
import { refusalError } from './errors.ts';
import { formatMembers, type Peer, type PeerSurvey, type RunningCluster } from './members.ts';
import { formatJoinCommand } from './rivals.ts';

/** The state of this member and its peers. */
export interface Diagnosis extends PeerSurvey {
  /** Whether the directory `member` exists. */
  hasData: boolean;
  own: DataResult;
  /** Whether etcd on this node accepts writes, or would without NOSPACE. */
  isHealthy: boolean;
  /** The other members. */
  peers: Peer[];
  /** A cluster that is healthy without this node. */
  healthyCluster: RunningCluster | undefined;
  /** That cluster's revision, if it is lower than this member's. Members that lost their data can start such a cluster. */
  olderRevision: number | undefined;
}

export type PeerRevision = { peer: Peer; revision: number };

/** The number of requests that only the WAL holds. With a CORRUPT alarm, etcd would apply none of them. */
export const countPendingEntries = ({ wal, alarms }: MemberData): number =>
  alarms.some(({ type }) => type === 'CORRUPT') ? 0 : wal.pendingEntries;

/** The highest revision that a member can reach with its WAL: each entry is at most one write. */
export const estimateRevision = (data: MemberData): number => data.revision + countPendingEntries(data);

/** @throws Failure `refused` if this member or a cluster on its peers is healthy */
export function refuseHealthy({ isHealthy, healthyCluster, olderRevision, own }: Diagnosis): void {
  if (isHealthy)
    throw refusalError(
      'restore-cluster-healthy',
      'etcd on this node is healthy: a restore would discard everything that was written since the backup. Nothing was ' +
        'changed. If its data is wrong or lost, add --replace-healthy. To recover a few objects, see "Recover one object" ' +
        'in the manual',
    );
  if (healthyCluster === undefined) return;
  const { running, problem } = healthyCluster;
  const [joinCommand] = running.map(formatJoinCommand);
  if (olderRevision !== undefined)
    throw refusalError(
      'restore-newer-data',
      `the cluster on ${formatMembers(running)} is healthy, but it has only revision ${olderRevision}, and this member has ` +
        `${own.data?.revision}. Nothing was changed. If those members have lost their data, run etcd-upkeep restore ` +
        `--from-member --replace-healthy here. If their data is correct, run ${joinCommand} --replace-healthy`,
    );
  throw refusalError(
    'restore-join-instead',
    `the cluster on ${formatMembers(running)} ${problem ? `may be healthy (${problem})` : 'is healthy'}, and only this ` +
      `member is not. Nothing was changed. To repair this member without losing data, run ${joinCommand}. ` +
      'To replace the data of the entire cluster, add --replace-healthy',
  );
}

/** @throws Failure `refused` if --from-member would discard the newer data of a running member */
export function refuseNewerPeer(own: MemberData, best: PeerRevision | undefined, isForced: boolean): void {
  if (best !== undefined && best.revision > estimateRevision(own) && !isForced)
    throw refusalError(
      'restore-newer-data',
      `${formatMembers([best.peer])} has newer data: revision ${best.revision}, and this member has ${own.revision}. Nothing ` +
        'was changed. Run --from-member there. To use this member anyway, stop etcd there first',
    );
}

/** @throws Failure `refused` if etcd would drop all other members at each start */
export function refuseForceNewCluster(member: LocalMember, hasPeers: boolean): void {
  if (!member.forcesNewCluster || !hasPeers) return;
  throw refusalError(
    'restore-node-misconfigured',
    'etcd on this node has --force-new-cluster, so it would remove all other members at each start. Remove that setting, ' +
      'and run the same command again',
  );
}
