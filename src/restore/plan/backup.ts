import type { ArchivedFile } from '../../backup/files.ts';
import type { ClusterMember } from '../../etcd/admin.ts';
import type { RestoreArguments } from '../arguments.ts';
import type { LocalMember } from '../host/member.ts';
import type { Compared } from '../preflight/compare.ts';
import type { Snapshot } from '../source.ts';
import { argumentError, refusalError } from './errors.ts';
import {
  findSelf,
  formatInitialCluster,
  listVoters,
  parseInitialCluster,
  type Peer,
  toPeer,
} from './members.ts';

/** What the restore of a backup would do on this node. */
export interface RestorePlan {
  snapshot: Snapshot;
  /** The path of the verified snapshot. */
  file: string;
  /** The snapshot's revision. */
  revision: number;
  hasAlarms: boolean;
  compared: Compared;
  /** Why the backup could not be compared with the current data. */
  notCompared?: string;
  /** Which resources the API server has no encryption key for. */
  keyWarning?: string;
  /** Secrets with tokens that the API server will refuse. */
  foreignTokens: string[];
  /** When the first certificate of the control plane expires. */
  validUntil?: Date;
  /** The members of the restored cluster, once all have joined. */
  members: Peer[];
  /** The backup's members, unless they belong to a cluster that this node does not replace. */
  backupMembers: Peer[];
  /** Every member that the backup or the current data lists, also as removed. */
  knownIds: { id: string }[];
  /** Files of the backup that this node gets. */
  files: ArchivedFile[];
  /** Whether etcd on this node lost its data, and then started a new cluster by itself. */
  lostData: boolean;
}

/** The members and the contents of the backup and of the current data. */
export interface BackupComparison {
  member: LocalMember;
  inBackup: ClusterMember[];
  inCurrent: ClusterMember[];
  compared: Pick<Compared, 'isSameCluster' | 'isInUse' | 'currentRevision'>;
  notCompared: string | undefined;
}

/** Compares the first two numbers of a version. */
export function isAtLeast(version: string, major: number, minor: number): boolean {
  const [, first, second] = /^v?(\d+)\.(\d+)/.exec(version) ?? [];
  return Number(first) > major || (Number(first) === major && Number(second) >= minor);
}

export function refuseOldEtcd(name: string, version: string | undefined, local: string | undefined): void {
  const [, major, minor] = /^(\d+)\.(\d+)/.exec(version ?? '') ?? [];
  if (local === undefined || major === undefined || isAtLeast(local, Number(major), Number(minor))) return;
  throw refusalError(
    'restore-version-mismatch',
    `etcd on this node is ${local}, and ${name} is from a cluster of version ${major}.${minor}: an older etcd does not start on newer ` +
      `data. Nothing was changed. Upgrade it to ${major}.${minor}, and run the same command again`,
  );
}

/** Whether the current data is a cluster that a member of the backup started alone, and that nobody uses. */
export const hasLostData = ({
  member,
  inBackup,
  inCurrent,
  compared,
  notCompared,
}: BackupComparison): boolean =>
  notCompared === undefined &&
  inCurrent.length === 1 &&
  [inBackup, inCurrent].every((members) => findSelf(member, members)) &&
  (compared.currentRevision === 0 || (compared.isSameCluster === false && !compared.isInUse));

export function refuseOtherCluster(facts: BackupComparison, name: string, directory: string): void {
  if (facts.compared.isSameCluster === false && !hasLostData(facts))
    throw refusalError(
      'restore-other-cluster',
      `${name} is a backup of another cluster: it does not have the same kube-system namespace as ` +
        `${directory}. Nothing was changed. If this node should run that cluster, add --another-cluster`,
    );
}

/** @throws Failure `configuration` if --initial-cluster lacks this node */
export function chooseMembers(facts: BackupComparison, { initialCluster, anotherCluster }: RestoreArguments) {
  const { member, inBackup, inCurrent } = facts;
  // The current data knows the members best. kubeadm's --initial-cluster has only those that existed when the node joined.
  const known = listVoters(hasLostData(facts) || inCurrent.length === 0 ? inBackup : inCurrent);
  const members: Peer[] =
    initialCluster === undefined
      ? known.filter(({ name }) => name !== '')
      : parseInitialCluster(initialCluster);
  const isOwn =
    findSelf(member, inBackup) || (inBackup.length > 1 && !anotherCluster && !member.isUnprovisioned);
  const backupMembers = isOwn ? inBackup : [];
  if (findSelf(member, members)) return { members, backupMembers };
  // The node has a new address, or is a new machine. The others can join it all the same.
  if (initialCluster === undefined) return { members: [toPeer(member)], backupMembers };
  throw argumentError(
    `this node is ${member.name} at ${member.peerUrls}, which is not one of the members ${formatInitialCluster(members)}. ` +
      'Nothing was changed. Add it to --initial-cluster, or omit that flag',
  );
}

/** etcd preallocates two WAL files of 64 MiB each. */
const WAL_BYTES = 128 * 2 ** 20;

/** The disk space for a member whose database has this size. */
export const estimateNewDataBytes = (databaseBytes: number): number => databaseBytes + WAL_BYTES;

/** The peak disk space of a restore: the fetched snapshot and the new data. k3s needs a snapshot of its own, and defragments. */
export const estimatePeakBytes = ({ bytes, isLocal }: Snapshot, isK3s = false): number =>
  (isLocal ? 0 : bytes) + estimateNewDataBytes(bytes) + (isK3s ? 2 * bytes : 0);

/** The usual revision margin: more than an API server writes between the plan and its stop, and under 3 h of the clock. */
const MARGIN = 10_000_000;
/** The margin that etcd's manual recommends. */
const LARGE_MARGIN = 1_000_000_000;

/**
 * Chooses the first revision of a restored cluster. It must be above every revision that a client remembers, also if
 * the old data is gone. So it follows the clock: 1000 for each second since 1970, which is more than a cluster writes.
 * @param known The highest revision in the snapshot and in the old data.
 */
export function chooseRevision(known: number, now: Date): number {
  const clock = now.getTime();
  return Math.max(clock, known + (known > clock + LARGE_MARGIN ? LARGE_MARGIN : MARGIN));
}
