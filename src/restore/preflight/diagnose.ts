import { join } from 'node:path';
import type { CommandContext } from '../../cli/output.ts';
import { Failure } from '../../errors.ts';
import { toEtcdError } from '../../etcd/errors.ts';
import type { RestoreArguments } from '../arguments.ts';
import { isHealthyCluster, tryWithClient, withClient } from '../cluster/client.ts';
import {
  discoverPeers,
  listenForPeers,
  readPeerRevision,
  surveyPeers,
  waitForPeers,
} from '../cluster/peers.ts';
import { hasNotice } from '../cluster/old-cluster.ts';
import { readMemberData } from '../data/member-data.ts';
import { findRecoverableData } from '../data/recoverable.ts';
import { DATA } from '../data/swap.ts';
import { exists } from '../../util/fs.ts';
import { checkEtcdHealth } from '../host/health.ts';
import { findFatalLine, locateLog } from '../host/logs.ts';
import { type Diagnosis, findNewerData, findOwnCluster, type PeerRevision } from '../plan/diagnosis.ts';
import { refusalError, unverifiableError } from '../plan/errors.ts';
import { describeOutage } from '../plan/outage.ts';
import { listOtherClusters, listRunningPeers, RESTORED_REVISION } from '../plan/join.ts';
import {
  formatMembers,
  listClientUrls,
  listOthers,
  mergePeers,
  type Peer,
  type RunningCluster,
} from '../plan/members.ts';
import { listRestorableBackups } from '../backups.ts';
import type { Target } from '../target.ts';
import { checkCertificates } from './certificates.ts';
import { examineOwnData } from './own-data.ts';

/** Reads this member's data, and probes its peers. It changes nothing. @param given Replaces the search for peers. */
export async function diagnose(target: Target, given?: readonly Peer[]): Promise<Diagnosis> {
  const { member, data } = target;
  const own = await readMemberData(join(data, DATA));
  const all = given ?? (await discoverPeers(target, own.members));
  const peers = listOthers(member, mergePeers(all));
  const [probe, survey] = await Promise.all([checkEtcdHealth(target), surveyPeers(target, peers)]);
  const healthy = await Promise.all(survey.clusters.map((cluster) => isHealthyCluster(target, cluster)));
  const healthyCluster = survey.clusters.find((_, index) => healthy[index]);
  const state =
    healthyCluster &&
    (await tryWithClient(target, listClientUrls(healthyCluster), (client) => client.readState()));
  return {
    ...survey,
    hasData: await exists(join(data, DATA)),
    own,
    isHealthy: probe.isHealthy,
    probe,
    peers,
    healthyCluster,
    olderRevision: state && state.revision < (own.data?.revision ?? 0) ? state.revision : undefined,
    isRestored: (state?.revision ?? 0) > RESTORED_REVISION,
  };
}

/**
 * Adds the members that try to reach this one, if neither its data nor a peer lists them all. kubeadm's settings name only
 * the nodes that joined earlier.
 */
export async function addUnlistedPeers(target: Target, first: Diagnosis): Promise<Diagnosis> {
  const { own, peers, clusters } = first;
  if (peers.length === 0 || [own, ...clusters].some(({ members }) => members.length > 1)) return first;
  const all = mergePeers(peers, await listenForPeers(target).catch(() => []));
  target.signal.throwIfAborted();
  return all.length > peers.length ? diagnose(target, all) : first;
}

/** Checks the cluster that a broken member would be told to join. Without data of its own, the member cannot judge it. */
export async function checkForNewerData(
  target: Target,
  diagnosis: Diagnosis,
  context: CommandContext,
): Promise<Diagnosis> {
  const cluster = findOwnCluster(diagnosis);
  if (diagnosis.isHealthy || cluster === undefined) return diagnosis;
  const backups = await listRestorableBackups(context, cluster.id).catch((error: unknown) => {
    if (!(error instanceof Failure) || context.signal.aborted) throw error;
    context.note(
      `the cluster on ${formatMembers(cluster.running)} is not compared with its backups: ${error.message}`,
    );
    return [];
  });
  const [best] = await readPeerRevisions(
    target,
    diagnosis.clusters.filter((one) => one !== cluster),
  );

  // Read last, because a run may have taken a backup since the diagnosis.
  const state = await tryWithClient(target, listClientUrls(cluster), (client) => client.readState());
  const newerData = state && findNewerData(cluster, state.revision, backups, best);
  return newerData ? { ...diagnosis, olderRevision: state.revision, newerData } : diagnosis;
}

/**
 * Looks for other causes than the data if etcd on this node is not healthy.
 * @throws Failure `refused` if a certificate is not valid, or if etcd rejects the probes
 */
export async function examineOutage(
  target: Target,
  diagnosis: Diagnosis,
  { replaceHealthy, join: joins }: RestoreArguments,
  earlierLine: string,
  context: CommandContext,
): Promise<Diagnosis> {
  const { dataDir, unit, isUnprovisioned } = target.member;
  const { failure, detail } = diagnosis.probe;
  if (diagnosis.isHealthy || isUnprovisioned) return diagnosis;
  await checkCertificates(target, new Date());
  if (failure === 'rejected' && !target.k3s) throw unverifiableError(detail);
  // k3s writes new certificates at its start, so the result can be verified.
  if (failure === 'rejected' && !replaceHealthy)
    throw unverifiableError(
      detail,
      `${unit} renews its certificates when it restarts. To continue anyway, add --replace-healthy`,
    );
  if (failure !== 'closed') return diagnosis;

  const fatalLine = earlierLine || (await findFatalLine(target));
  // A join discards the data anyway, so it does not wait for a store.
  const own = await (joins ? findRecoverableData(target) : examineOwnData(target, context));
  const text = describeOutage(diagnosis, { own, dataDir, log: locateLog('etcd', unit), fatalLine });
  return { ...diagnosis, outage: { own, text } };
}

const APPLY_TIMEOUT_MS = 5000;

/**
 * If the WAL is older than the database, etcd takes each new entry for an applied one. Such members still form a quorum, and
 * etcd 3.5 even reports that it is healthy.
 */
export async function isClusterStalled(
  target: Target,
  { isHealthy, healthyCluster, outage }: Diagnosis,
): Promise<boolean> {
  if (outage || !(isHealthy || healthyCluster)) return false;
  const own = await findRecoverableData(target, true);
  if (typeof own === 'string' || own.wal) return false;
  const urls = [...target.member.clientUrls, ...(healthyCluster ? listClientUrls(healthyCluster) : [])];
  const timesOut = (url: string): Promise<boolean> =>
    withClient(target, [url], (client) => client.readState(), APPLY_TIMEOUT_MS).then(
      () => false,
      (error: unknown) => toEtcdError(error).code === 'timeout',
    );
  if (healthyCluster?.problem || !(await Promise.all(urls.map(timesOut))).every(Boolean)) return false;
  // A peer that cannot report its revision may only be overloaded, and have newer data.
  return (await readPeerRevisions(target, healthyCluster ? [healthyCluster] : [])).every(
    ({ revision }) => revision > 0,
  );
}

/** The running peers with their revisions, newest first. With `onePerCluster`, only one member of each cluster is probed. */
export async function readPeerRevisions(
  target: Target,
  clusters: readonly RunningCluster[],
  onePerCluster = false,
): Promise<PeerRevision[]> {
  const peers = clusters.flatMap(({ running }) => (onePerCluster ? running.slice(0, 1) : running));
  const found = await Promise.all(
    peers.map(async (peer) => ({ peer, revision: (await readPeerRevision(target, peer)) ?? 0 })),
  );
  return found.toSorted((a, b) => b.revision - a.revision);
}

/** Why this member should leave its cluster even if that is healthy. Undefined if there is no reason. */
export async function findReasonToLeave(
  target: Target,
  diagnosis: Pick<Diagnosis, 'own' | 'clusters' | 'outage'>,
): Promise<string | undefined> {
  if (!diagnosis.outage && (await hasNotice(target, target.member.clientUrls, listRunningPeers(diagnosis))))
    return 'another node is being restored';
  for (const cluster of listOtherClusters(diagnosis)) {
    const state = await tryWithClient(target, listClientUrls(cluster), (client) => client.readState());
    if (state !== undefined && state.revision > (diagnosis.own.data?.revision ?? 0))
      return `the cluster on ${formatMembers(cluster.running)} has a higher revision, as after a restore, and this member is not part of it`;
  }
  return undefined;
}

/** How long a script's --join waits for a restore to begin while the cluster is healthy. */
const BEGIN_WAIT_MS = 30_000;

/** @throws Failure `refused` if no restore begins, without a terminal */
export async function waitForRestoreToBegin(target: Target, { own, peers }: Diagnosis): Promise<void> {
  const missing = await waitForPeers(target, BEGIN_WAIT_MS, async () => {
    const { clusters } = await surveyPeers(target, peers);
    if ((await findReasonToLeave(target, { own, clusters })) !== undefined) return undefined;
    return 'etcd on this node is healthy, so it keeps running until a restore begins on another node';
  });
  if (missing !== undefined)
    throw refusalError(
      'restore-cluster-healthy',
      `${missing}. Nothing was changed. To stop it now and wait for that restore, add --replace-healthy`,
    );
}
