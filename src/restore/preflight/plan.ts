import { rm } from 'node:fs/promises';
import { Failure, messageOf } from '../../errors.ts';
import type { RestoreArguments } from '../arguments.ts';
import { neededBytes } from '../data/build.ts';
import { type Compared, compareContents } from './compare.ts';
import { openDatabase } from '../../bolt/database.ts';
import { isAtLeast } from '../data/etcdutl.ts';
import { checkFree } from '../host/files.ts';
import { checkEtcdHealth } from '../host/health.ts';
import type { LocalMember } from '../host/member.ts';
import { formatInitialCluster, type Peer, parseInitialCluster, readPeers } from '../data/members.ts';
import { locateCurrentDatabase } from './current-database.ts';
import { checkCertificates } from './certificates.ts';
import { checkEncryption } from './encryption-keys.ts';
import { foreignTokens } from './service-accounts.ts';
import type { Target } from '../target.ts';
import type { Snapshot } from '../data/snapshot.ts';
import { checkTicket, hashFile, toMinorVersion, type Ticket } from '../ticket.ts';

/** What the operator has confirmed in so many words. */
export interface Confirmed
  extends Pick<RestoreArguments, 'replaceHealthy' | 'anotherCluster' | 'initialCluster'> {
  /** of the first node, if this is another one */
  ticket: Ticket | undefined;
}

/** What a restore would do here. Nothing was changed to find it out. */
export interface RestorePlan {
  snapshot: Snapshot;
  /** the verified snapshot */
  file: string;
  compared: Compared;
  /** why the backup could not be compared with the present data */
  notCompared?: string;
  /** Secrets with tokens that the API server will refuse */
  foreignTokens: string[];
  /** when the first certificate of the control plane ends */
  validUntil?: Date;
  /** all members of the restored cluster */
  peers: Peer[];
  /** of the backup, if it has more members than the restored cluster will have, and nobody named those */
  morePeers: Peer[];
  /** whether etcd here lost its data, and then began a new cluster by itself */
  lostData: boolean;
  bumpRevision: number;
  /** for the other nodes; undefined if there are none */
  ticket?: Ticket;
  /** whether there are data now */
  hasData: boolean;
}

const NOTHING = 'Nothing was changed';

/** @throws Failure `refused` if etcd here is healthy */
export async function refuseHealthy({ node, member, signal }: Target, confirmed: Confirmed): Promise<void> {
  // Whoever has a ticket has confirmed it on the first node.
  if (
    confirmed.ticket !== undefined ||
    confirmed.replaceHealthy ||
    !(await checkEtcdHealth(node, member, signal)).isHealthy
  )
    return;
  throw new Failure(
    'refused',
    `etcd on this node is healthy: a restore would throw away everything that was written since the backup. ${NOTHING}. If ` +
      'its data are wrong, or it lost them, add --replace-healthy. To get back a few objects, see "Recover one object" in ' +
      'the manual',
  );
}

/** Fetches the backup, and compares it with what is here. @throws Failure if it must not be restored here */
export async function planRestore(
  target: Target,
  snapshot: Snapshot,
  confirmed: Confirmed,
  startedAt: Date,
): Promise<RestorePlan> {
  const { data, work, member, pods, signal, node } = target;
  refuseOldEtcd(snapshot.name, snapshot.backup?.etcdVersion, member.version);
  const validUntil = await checkCertificates(node, target, startedAt);
  await checkFree(data, neededBytes(snapshot));
  const file = await snapshot.fetch(`${work}/snapshot.db`, signal);
  const present = await locateCurrentDatabase(target);
  const prefix = `${pods.get('kube-apiserver')?.flag('etcd-prefix') ?? '/registry'}/`;
  await using backup = await openDatabase(file);
  // A file does not say it before it is opened.
  const version = (await backup.bucket('cluster')).get('clusterVersion')?.toString();
  refuseOldEtcd(snapshot.name, version, member.version);
  let notCompared: string | undefined;
  let compared: Compared | undefined;
  let presentPeers: Peer[] = [];
  if (present !== undefined) {
    try {
      await using now = await openDatabase(present);
      presentPeers = await readPeers(now);
      compared = await compareContents(backup, now, prefix, signal);
    } catch (error) {
      signal.throwIfAborted();
      // Damaged data are a reason for a restore, and must not prevent it.
      notCompared = messageOf(error);
    }
    if (present.startsWith(work)) await rm(present, { force: true }); // makes room for the new data
  }
  compared ??= await compareContents(backup, undefined, prefix, signal);
  const inBackup = await readPeers(backup);
  const lostData =
    notCompared === undefined &&
    isNewCluster(member, compared, presentPeers) &&
    inBackup.some((peer) => isPeer(member, peer));
  if (
    compared.isSameCluster === false &&
    !lostData &&
    !confirmed.anotherCluster &&
    confirmed.ticket === undefined
  )
    throw new Failure(
      'refused',
      `${snapshot.name} is a backup of another cluster: its namespace kube-system has another UID than the one in ` +
        `${node.toHostPath(data)}. ${NOTHING}. If this node should join that cluster, add --another-cluster`,
    );
  await checkEncryption(node, target, compared.sealed);
  const given = confirmed.ticket?.initialCluster ?? confirmed.initialCluster;
  const known = lostData || presentPeers.length === 0 ? inBackup : presentPeers;
  const peers = peersAfter(member, known, given);
  const bumpRevision = Math.max(startedAt.getTime(), compared.presentRevision + MARGIN_REVISIONS);
  const ticket =
    peers.length > 1
      ? await ticketFor(target, { snapshot, file, peers, bumpRevision }, startedAt)
      : undefined;
  if (confirmed.ticket !== undefined && ticket !== undefined)
    checkTicket(confirmed.ticket, { version: member.version, sha256: ticket.sha256, snapshot: file });
  return {
    snapshot,
    file,
    compared,
    ...(notCompared !== undefined && { notCompared }),
    ...(validUntil !== undefined && { validUntil }),
    foreignTokens: await foreignTokens(node, target, compared.tokens),
    peers,
    morePeers: given === undefined && inBackup.length > peers.length ? inBackup : [],
    lostData,
    bumpRevision: confirmed.ticket?.bumpRevision ?? bumpRevision,
    ...(ticket !== undefined && { ticket: confirmed.ticket ?? ticket }),
    hasData: present !== undefined,
  };
}

/** Far more writes than an API server that still runs can make until it is stopped. */
const MARGIN_REVISIONS = 1_000_000_000;

async function ticketFor(
  { member, signal }: Target,
  { snapshot, file, peers, bumpRevision }: Pick<RestorePlan, 'snapshot' | 'file' | 'peers' | 'bumpRevision'>,
  startedAt: Date,
): Promise<Ticket> {
  return {
    format: 1,
    backup: snapshot.name,
    sha256: await hashFile(file, signal),
    initialCluster: formatInitialCluster(peers),
    token: `restored-${startedAt.getTime()}`,
    bumpRevision,
    etcd: toMinorVersion(member.version),
  };
}

function refuseOldEtcd(name: string, version: string | undefined, here: string | undefined): void {
  const [, major, minor] = /^(\d+)\.(\d+)/.exec(version ?? '') ?? [];
  if (here === undefined || major === undefined || isAtLeast(here, Number(major), Number(minor))) return;
  throw new Failure(
    'refused',
    `etcd on this node is ${here}, and ${name} was taken from ${version}: an older etcd does not start on newer ` +
      `data. ${NOTHING}. Give the manifest of etcd an image of ${major}.${minor}, and run the same command again`,
  );
}

/** Whether the data here are those of a cluster that this member began alone, and that nobody uses. */
const isNewCluster = (member: LocalMember, compared: Compared, present: readonly Peer[]): boolean =>
  present.length === 1 &&
  present.every((peer) => isPeer(member, peer)) &&
  (compared.presentRevision === 0 || (compared.isSameCluster === false && !compared.isInUse));

const isPeer = (member: LocalMember, { name, urls }: Peer): boolean =>
  name === member.name && urls.toSorted().join() === member.peerUrls.split(',').toSorted().join();

/**
 * All members that the restored cluster has.
 * @param known by the present data, which know them best: kubeadm's `--initial-cluster` on a node has only those that were
 * there when it joined
 */
function peersAfter(member: LocalMember, known: Peer[], given: string | undefined): Peer[] {
  const peers = given === undefined ? known : parseInitialCluster(given);
  if (peers.some((peer) => isPeer(member, peer))) return peers;
  // A single node may have got a new name or address since.
  if (given === undefined && peers.length <= 1)
    return [{ name: member.name, urls: member.peerUrls.split(',') }];
  const all = peers.map(({ name, urls }) => `${name}=${urls.join()}`).join(', ');
  throw new Failure(
    'configuration',
    `this node is ${member.name} at ${member.peerUrls}, which is not one of the members ${all}. ${NOTHING}. Name the ` +
      'members of the restored cluster: --initial-cluster NAME=https://ADDRESS:2380,...',
  );
}
