import type { ClusterMember } from '../../etcd/admin.ts';
import { formatJoinCommand } from '../../etcd/join-command.ts';
import { formatWhen } from '../../util/format.ts';
import type { DataResult, OwnData, RecoverableData } from '../data/member-data.ts';
import type { Health } from '../host/health.ts';
import type { LocalMember } from '../host/member.ts';
import type { RestorableBackup } from '../backups.ts';
import { refusalError } from './errors.ts';
import {
  formatMembers,
  hasQuorum,
  isSameMember,
  type Peer,
  type PeerSurvey,
  type RunningCluster,
} from './members.ts';

/** The state of this member and its peers. */
export interface Diagnosis extends PeerSurvey {
  /** Whether the directory `member` exists. */
  hasData: boolean;
  own: DataResult;
  /** Whether etcd on this node accepts writes, or would without NOSPACE. */
  isHealthy: boolean;
  /** What the health check saw. */
  probe: Pick<Health, 'detail' | 'failure'>;
  /** Set if etcd on this node is not running: its checked data, and a paragraph to print before a question. */
  outage?: { own: OwnData; text: string };
  /** The other members. */
  peers: Peer[];
  /** A cluster that is healthy without this node. */
  healthyCluster: RunningCluster | undefined;
  /** That cluster's revision, if it is lower than this member's, or than `newerData`. Members that lost their data can start such a cluster. */
  olderRevision: number | undefined;
  /** Whether a restore has created that cluster. */
  isRestored?: boolean;
  /** The backup or the other member that shows that this cluster has lost data. */
  newerData?: { name: string; revision: number };
}

export type PeerRevision = { peer: ClusterMember; revision: number };

type Progress = Pick<RecoverableData, 'revision' | 'alarms' | 'wal'>;

/** The number of requests that only the WAL holds. With a CORRUPT alarm, etcd would apply none of them. */
export const countPendingEntries = ({ wal, alarms }: Progress): number =>
  alarms.some(({ type }) => type === 'CORRUPT') ? 0 : (wal?.pendingEntries ?? 0);

/** The highest revision that a member can reach with its WAL: each entry is at most one write. */
export const estimateRevision = (data: Progress): number => data.revision + countPendingEntries(data);

/** @throws Failure `refused` if this member or a cluster on its peers is healthy */
export function refuseHealthy({ isHealthy, healthyCluster, olderRevision, newerData, own }: Diagnosis): void {
  if (isHealthy)
    throw refusalError(
      'restore-cluster-healthy',
      own.alarms.some(({ type }) => type === 'NOSPACE')
        ? 'etcd on this node is full (NOSPACE), which needs no restore. Nothing was changed. To free space without losing data, ' +
            'use etcd-upkeep run: docs/operations.md#a-full-database. Only if its data is wrong or lost, restore a backup with --replace-healthy'
        : 'etcd on this node is healthy: a restore would discard everything that was written since the backup. Nothing was ' +
            'changed. If its data is wrong or lost, restore a backup with --replace-healthy. To recover a few objects, see "Recover one object" ' +
            'in the manual',
    );
  if (healthyCluster === undefined) return;
  const { running, problem } = healthyCluster;
  const [joinCommand] = running.map(formatJoinCommand);
  if (newerData !== undefined)
    throw refusalError(
      'restore-newer-data',
      `the cluster on ${formatMembers(running)} is healthy, but it has only revision ${olderRevision}, and ${newerData.name} has ` +
        `${newerData.revision}. Nothing was changed. If that cluster has lost its data, run the same command with ` +
        `--replace-healthy. If its data is correct, run ${joinCommand}`,
    );
  if (olderRevision !== undefined)
    throw refusalError(
      'restore-newer-data',
      `the cluster on ${formatMembers(running)} is healthy, but it has only revision ${olderRevision}, and this member has ` +
        `${own.data?.revision}. Nothing was changed. If those members have lost their data, run etcd-upkeep restore ` +
        `--from-member --replace-healthy here. If their data is correct, run ${joinCommand} --replace-healthy`,
    );
  const finding = problem
    ? `${describeUnaskedPeers(healthyCluster)}. Nothing was changed. Only if those members are healthy`
    : `the cluster on ${formatMembers(running)} is healthy, and only this member is not. Nothing was changed. To repair this member without losing data`;
  throw refusalError(
    'restore-join-instead',
    `${finding}, run ${joinCommand}. To replace the data of the entire cluster, add --replace-healthy`,
  );
}

export const describeUnaskedPeers = ({ running, problem }: RunningCluster): string =>
  `this node could not ask ${formatMembers(running)} whether they have a quorum (${problem}). First check etcd's log and ` +
  'the peer certificates on every node: docs/troubleshooting.md#peers-reject-each-other';

/** @throws Failure `refused` if --from-member would discard the newer data of a running member */
export function refuseNewerPeer(own: Progress, best: PeerRevision | undefined, isForced: boolean): void {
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

/** The healthy cluster on the peers, unless there is newer data. */
export const findOwnCluster = ({ healthyCluster, olderRevision }: Diagnosis): RunningCluster | undefined =>
  healthyCluster?.id !== undefined && olderRevision === undefined ? healthyCluster : undefined;

/** @throws Failure `refused` if the cluster has a quorum, and another member is the broken one */
export function findReasonToRejoin(diagnosis: Diagnosis): string | undefined {
  const { isHealthy, clusters, own, peers } = diagnosis;
  const cluster = findOwnCluster(diagnosis);
  if (!isHealthy && cluster !== undefined)
    return `the cluster on ${formatMembers(cluster.running)} has a quorum, and only this member is broken`;
  // A CORRUPT alarm makes every member unhealthy.
  const corrupt = own.members.filter(({ id }) =>
    own.alarms.some(({ type, memberId }) => type === 'CORRUPT' && memberId === id),
  );
  if (corrupt.length === 0 || !clusters.some(hasQuorum)) return undefined;
  const ownId =
    own.data?.memberId ?? own.members.find((one) => !peers.some((peer) => isSameMember(peer, one)))?.id;
  if (corrupt.some(({ id }) => id === ownId)) return 'the CORRUPT alarm is raised for this member';
  throw refusalError(
    'restore-join-instead',
    `the cluster has a quorum, and its CORRUPT alarm is raised for ${formatMembers(corrupt)}. Nothing was changed. Run ` +
      'etcd-upkeep restore --join there. To restore a backup instead, specify its name',
  );
}

/** An etcd that finds no data starts a new cluster, which is healthy if it has one member. */
export const mayHaveLostData = ({ isHealthy, healthyCluster, own }: Diagnosis): boolean =>
  isHealthy && healthyCluster === undefined && own.data !== undefined && own.members.length === 1;

/** Runs go on backing up an empty cluster, so a backup from before the loss counts alone. */
export function isBehindBackups({ own: { data } }: Diagnosis, backups: readonly RestorableBackup[]): boolean {
  if (data === undefined || backups.length === 0) return false;
  const kept = backups.find(({ isBeforeLoss, isProposed }) => isBeforeLoss && isProposed);
  return (kept ? [kept] : backups).every(({ revision }) => revision > estimateRevision(data));
}

/**
 * Finds what shows that a healthy cluster on the peers has lost its data. Its revision would never decrease otherwise.
 * @param best the most up-to-date running member outside that cluster
 */
export function findNewerData(
  { id, members }: RunningCluster,
  revision: number,
  backups: readonly RestorableBackup[],
  best: PeerRevision | undefined,
): Diagnosis['newerData'] {
  const isAlone = members.length === 1;
  const proposed = backups.find(({ isProposed }) => isProposed) ?? backups[0];
  // After an undone restore, the newest backup has another ID and a higher revision. The cluster's own backups then count.
  const isOwn = ({ clusterId }: RestorableBackup): boolean => clusterId === id;
  const backup = isAlone || proposed?.isBeforeLoss ? proposed : (backups.find(isOwn) ?? proposed);
  if (backup !== undefined && backup.revision > revision)
    return { name: `the backup ${backup.name}`, revision: backup.revision };
  if (isAlone && best !== undefined && best.revision > revision)
    return { name: formatMembers([best.peer]), revision: best.revision };
  return undefined;
}

export const describeLosses = (backups: readonly RestorableBackup[], now: Date): string =>
  backups
    .filter(({ isBeforeLoss }) => isBeforeLoss)
    .map(
      ({ name, takenAt }) =>
        `Data loss is suspected after ${name}, taken ${formatWhen(takenAt, now)}. Newer backups may lack that data.\n`,
    )
    .join('');

/** Names a running member that is newer than the backup. A member that has lost its data may know of it only from that backup. */
export function describeSurvivor(
  { own, healthyCluster }: Diagnosis,
  best: PeerRevision | undefined,
  revision: number,
): string {
  if (own.members.length > 1 || best === undefined || best.revision <= revision) return '';
  if (healthyCluster?.running.some((one) => isSameMember(one, best.peer))) return '';
  return (
    `${formatMembers([best.peer])} has newer data than this backup: revision ${best.revision}. To keep that data, answer no, ` +
    'and run etcd-upkeep restore there.\n\n'
  );
}
