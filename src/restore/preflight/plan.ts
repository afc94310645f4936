import { rm } from 'node:fs/promises';
import { openDatabase } from '../../bolt/database.ts';
import { Failure, formatError } from '../../errors.ts';
import type { ClusterMember } from '../../etcd/admin.ts';
import type { RestoreArguments } from '../arguments.ts';
import { listVoters } from '../cluster/peers.ts';
import { estimatePeakBytes } from '../data/build.ts';
import { isAtLeast } from '../data/etcdutl.ts';
import { readStoredAlarms } from '../data/member-data.ts';
import {
  formatInitialCluster,
  isSameMember,
  type Peer,
  parseInitialCluster,
  readStoredMembers,
  readRemovedMembers,
  toPeer,
} from '../data/members.ts';
import type { Snapshot } from '../data/snapshot.ts';
import { checkFree } from '../host/files.ts';
import type { LocalMember } from '../host/member.ts';
import type { Target } from '../target.ts';
import { checkCertificates } from './certificates.ts';
import { type Compared, compareContents } from './compare.ts';
import { locateCurrentDatabase } from './current-database.ts';
import { checkEncryption } from './encryption-keys.ts';
import { findForeignTokens } from './service-accounts.ts';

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
  /** Whether etcd on this node lost its data, and then started a new cluster by itself. */
  lostData: boolean;
}

const NOTHING = 'Nothing was changed';

/** Fetches the backup, and compares it with the current data. @throws Failure if it must not be restored here */
export async function planRestore(
  target: Target,
  snapshot: Snapshot,
  given: Pick<RestoreArguments, 'anotherCluster' | 'initialCluster'>,
  startedAt: Date,
): Promise<RestorePlan> {
  const { data, work, member, pods, signal, node } = target;
  refuseOldEtcd(snapshot.name, snapshot.backup?.etcdVersion, member.version);
  const validUntil = await checkCertificates(node, target, startedAt);
  await checkFree(data, estimatePeakBytes(snapshot));
  const file = await snapshot.fetch(`${work}/snapshot.db`, signal);
  const currentFile = await locateCurrentDatabase(target);
  const prefix = `${pods.get('kube-apiserver')?.getFlag('etcd-prefix') ?? '/registry'}/`;
  await using backup = await openDatabase(file);
  // A file has no manifest, so its version is known only now.
  const version = (await backup.readBucket('cluster')).get('clusterVersion')?.toString();
  refuseOldEtcd(snapshot.name, version, member.version);
  const inBackup = await readStoredMembers(backup);
  const knownIds = [...inBackup, ...(await readRemovedMembers(backup))];
  let notCompared: string | undefined;
  let compared: Compared | undefined;
  let inCurrent: ClusterMember[] = [];
  if (currentFile !== undefined) {
    try {
      await using current = await openDatabase(currentFile);
      inCurrent = await readStoredMembers(current);
      knownIds.push(...inCurrent, ...(await readRemovedMembers(current)));
      compared = await compareContents(backup, current, prefix, signal);
    } catch (error) {
      signal.throwIfAborted();
      // Damaged data is a reason for a restore, and must not prevent it.
      notCompared = formatError(error);
    }
    if (currentFile.startsWith(work)) await rm(currentFile, { force: true }); // frees space for the new data
  }
  compared ??= await compareContents(backup, undefined, prefix, signal);
  const isInBackup = inBackup.some((peer) => isSameMember(peer, toPeer(member)));
  const lostData = notCompared === undefined && isInBackup && isNewCluster(member, compared, inCurrent);
  if (compared.isSameCluster === false && !lostData && !given.anotherCluster)
    throw new Failure(
      'refused',
      'restore-other-cluster',
      `${snapshot.name} is a backup of another cluster: its kube-system namespace has a different UID from the one in ` +
        `${node.toHostPath(data)}. ${NOTHING}. If this node should run that cluster, add --another-cluster`,
    );
  await checkEncryption(node, target, compared.encryptedSecrets);
  // The current data knows the members best. kubeadm's --initial-cluster has only those that existed when the node joined.
  const known = listVoters(lostData || inCurrent.length === 0 ? inBackup : inCurrent).filter(
    ({ name }) => name !== '',
  );
  return {
    snapshot,
    file,
    revision: await backup.readRevision(),
    hasAlarms: (await readStoredAlarms(backup)).length > 0,
    compared,
    ...(notCompared !== undefined && { notCompared }),
    ...(validUntil !== undefined && { validUntil }),
    foreignTokens: await findForeignTokens(node, target, compared.tokens),
    members: chooseMembers(member, known, given.initialCluster),
    backupMembers:
      isInBackup || (inBackup.length > 1 && !given.anotherCluster && !member.isFuture) ? inBackup : [],
    knownIds,
    lostData,
  };
}

function refuseOldEtcd(name: string, version: string | undefined, local: string | undefined): void {
  const [, major, minor] = /^(\d+)\.(\d+)/.exec(version ?? '') ?? [];
  if (local === undefined || major === undefined || isAtLeast(local, Number(major), Number(minor))) return;
  throw new Failure(
    'refused',
    'restore-version-mismatch',
    `etcd on this node is ${local}, and ${name} was taken from ${version}: an older etcd does not start on newer ` +
      `data. ${NOTHING}. Use a ${major}.${minor} image in the etcd manifest, and run the same command again`,
  );
}

/** Whether the current data is a cluster that this member started alone, and that nobody uses. */
const isNewCluster = (member: LocalMember, compared: Compared, current: readonly Peer[]): boolean =>
  current.length === 1 &&
  current.every((peer) => isSameMember(peer, toPeer(member))) &&
  (compared.currentRevision === 0 || (compared.isSameCluster === false && !compared.isInUse));

function chooseMembers(member: LocalMember, known: Peer[], given: string | undefined): Peer[] {
  const members = given === undefined ? known : parseInitialCluster(given);
  if (members.some((peer) => isSameMember(peer, toPeer(member)))) return members;
  // The node has a new address, or is a new machine. The others can join it all the same.
  if (given === undefined) return [toPeer(member)];
  throw new Failure(
    'configuration',
    'argument-invalid',
    `this node is ${member.name} at ${member.peerUrls}, which is not one of the members ${formatInitialCluster(members)}. ` +
      `${NOTHING}. Add it to --initial-cluster, or omit that flag`,
  );
}
