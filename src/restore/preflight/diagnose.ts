import { join } from 'node:path';
import { openDatabase } from '../../bolt/database.ts';
import { type CommandContext, formatTable } from '../../cli/output.ts';
import { promptUser } from '../../cli/prompt.ts';
import { Failure, formatError } from '../../errors.ts';
import { isStoreUnmounted } from '../../repository/unmounted.ts';
import { formatBytes, formatWhen } from '../../util/format.ts';
import type { RestoreArguments } from '../arguments.ts';
import { isHealthyCluster, tryWithClient } from '../cluster/client.ts';
import {
  discoverPeers,
  listenForPeers,
  readPeerRevision,
  surveyPeers,
  waitForPeers,
} from '../cluster/peers.ts';
import { hasNotice } from '../cluster/old-cluster.ts';
import { type MemberData, readMemberData } from '../data/member-data.ts';
import { DATA } from '../data/swap.ts';
import { exists } from '../../util/fs.ts';
import { checkEtcdHealth } from '../host/health.ts';
import { findLockHolder } from '../host/processes.ts';
import {
  describeLosses,
  describeOwnData,
  type Diagnosis,
  findBestRevision,
  findNewerData,
  findOwnCluster,
  findReasonToRejoin,
  isBehindBackups,
  mayHaveLostData,
  type PeerRevision,
  proposeRemedy,
  refuseHealthy,
} from '../plan/diagnosis.ts';
import { refusalError } from '../plan/errors.ts';
import { listOtherClusters, listRunningPeers } from '../plan/join.ts';
import {
  formatMembers,
  listClientUrls,
  listOthers,
  mergePeers,
  type Peer,
  type RunningCluster,
} from '../plan/members.ts';
import { describeNodeStore, listRestorableBackups, type RestorableBackup } from '../backups.ts';
import type { Target } from '../target.ts';
import { checkRequirements } from './checks.ts';

/** Reads this member's data, and probes its peers. It changes nothing. @param given Replaces the search for peers. */
export async function diagnose(target: Target, given?: readonly Peer[]): Promise<Diagnosis> {
  const { node, member, data, signal } = target;
  const own = await readMemberData(join(data, DATA));
  const all = given ?? (await discoverPeers(target, own.members));
  const peers = listOthers(member, mergePeers(all));
  const [{ isHealthy }, survey] = await Promise.all([
    checkEtcdHealth(node, member, signal),
    surveyPeers(target, peers),
  ]);
  const healthy = await Promise.all(survey.clusters.map((cluster) => isHealthyCluster(target, cluster)));
  const healthyCluster = survey.clusters.find((_, index) => healthy[index]);
  const state =
    healthyCluster &&
    (await tryWithClient(target, listClientUrls(healthyCluster), (client) => client.readState()));
  const olderRevision = state && state.revision < (own.data?.revision ?? 0) ? state.revision : undefined;
  return {
    ...survey,
    hasData: await exists(join(data, DATA)),
    own,
    isHealthy,
    peers,
    healthyCluster,
    olderRevision,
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

/** The running peers with their revisions, newest first. With `onePerCluster`, only one member of each cluster is probed. */
export async function readPeerRevisions(
  target: Target,
  clusters: readonly RunningCluster[],
  onePerCluster = false,
): Promise<PeerRevision[]> {
  const peers = mergePeers(...clusters.map(({ running }) => (onePerCluster ? running.slice(0, 1) : running)));
  const found = await Promise.all(
    peers.map(async (peer) => ({ peer, revision: (await readPeerRevision(target, peer)) ?? 0 })),
  );
  return found.toSorted((a, b) => b.revision - a.revision);
}

/** This member's data, if a new cluster can start from it. Otherwise the reason. */
export async function findRecoverableData(
  { node, data, signal }: Target,
  { own }: Diagnosis,
): Promise<MemberData | string> {
  if (own.data === undefined) return own.problem;
  const { members, memberId } = own.data;
  if (!members.some(({ id, isLearner }) => id === memberId && !isLearner)) return 'it is not a voting member';
  const path = join(data, DATA, 'snap/db');
  // The file of a running etcd changes during the walk. It is verified after the stop in any case.
  if ((await findLockHolder(node, path)) !== undefined) return own.data;
  try {
    await using database = await openDatabase(path);
    await database.visitRevisions(() => undefined, signal);
    return own.data;
  } catch (error) {
    signal.throwIfAborted();
    return formatError(error);
  }
}

/** Why this member should leave its cluster even if that is healthy. Undefined if there is no reason. */
export async function findReasonToLeave(
  target: Target,
  diagnosis: Pick<Diagnosis, 'own' | 'clusters'>,
): Promise<string | undefined> {
  if (await hasNotice(target, target.member.clientUrls, listRunningPeers(diagnosis)))
    return 'another node is being restored';
  for (const cluster of listOtherClusters(diagnosis)) {
    const state = await tryWithClient(target, listClientUrls(cluster), (client) => client.readState());
    if (state !== undefined && state.revision > (diagnosis.own.data?.revision ?? 0))
      return `the cluster on ${formatMembers(cluster.running)} has replaced this member's cluster`;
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

/** The arguments that carry out a remedy. */
export interface Remedy extends Partial<Pick<RestoreArguments, 'join' | 'fromMember' | 'which'>> {
  /** etcd on this node is healthy only because it has started a new, empty cluster. */
  lostData?: true;
  /** Why the chosen backup may be the wrong one. The plan repeats it before its prompt. */
  caveat?: string | undefined;
}

const MAX_LISTED = 20;

/** Explains the state of the cluster, and chooses the remedy that loses least. The remedy then shows its plan. */
export async function chooseRemedy(
  target: Target,
  diagnosis: Diagnosis,
  { replaceHealthy }: RestoreArguments,
  context: CommandContext,
): Promise<Remedy> {
  const { print } = context;
  const listBackups = () => listRestorableBackups(context, diagnosis.own.data?.clusterId);
  if (replaceHealthy && (diagnosis.isHealthy || findOwnCluster(diagnosis)))
    return pickFromList(target, await listBackups(), context);
  const reason = (await findReasonToLeave(target, diagnosis)) ?? findReasonToRejoin(diagnosis);
  if (reason && !diagnosis.newerData) {
    print(`Proposed: --join, because ${reason}.\n\n`);
    return { join: true };
  }
  const missed = !mayHaveLostData(diagnosis)
    ? []
    : await listBackups().catch((error: unknown) => {
        if (!(error instanceof Failure) || context.signal.aborted) throw error;
        if (isStoreUnmounted(context.env)) context.note(error.message);
        return [];
      });
  if (isBehindBackups(diagnosis, missed)) {
    print(
      'etcd on this node is healthy, but its revision is lower than that of its backups: it has lost its data.\n',
    );
    return { ...(await pickFromList(target, missed, context)), lostData: true };
  }
  if (!replaceHealthy) refuseHealthy(diagnosis);

  const own = await findRecoverableData(target, diagnosis);
  const emptied = diagnosis.newerData && diagnosis.healthyCluster;
  const [best] = await readPeerRevisions(
    target,
    diagnosis.clusters.filter((one) => one !== emptied),
  );
  print(describeOwnData(diagnosis, own));
  const backups = await listBackups().catch((error: unknown) => {
    if (!(error instanceof Failure) || findBestRevision(own, best) === 0) throw error;
    context.signal.throwIfAborted();
    context.note(`the backups could not be listed: ${error.message}`);
    return [];
  });
  const { method, text } = proposeRemedy(own, best, backups, new Date(), replaceHealthy);
  if (method === 'backup') return pickFromList(target, backups, context);
  print(text);
  return method === 'join' ? { join: true } : { fromMember: true };
}

const formatLossNote = ({ isBeforeLoss, isAfterLoss }: RestorableBackup): string =>
  isBeforeLoss ? 'before the loss' : isAfterLoss ? 'after the loss' : '';

async function pickFromList(
  target: Target,
  backups: readonly RestorableBackup[],
  context: CommandContext,
): Promise<Remedy> {
  if (backups.length === 0) return { which: 'latest' }; // The error for `latest` names the stores that were searched.
  await checkRequirements(
    backups.map(({ name }) => name),
    context,
  );
  const listed = backups.filter(({ isBeforeLoss }, index) => index < MAX_LISTED || isBeforeLoss);
  const proposed = listed.findIndex(({ isProposed }) => isProposed) + 1;
  const columns = {
    '#': (backup: RestorableBackup) => String(listed.indexOf(backup) + 1),
    BACKUP: ({ name }: RestorableBackup) => name,
    TAKEN: ({ takenAt }: RestorableBackup) => formatWhen(takenAt),
    UNPACKED: ({ bytes }: RestorableBackup) => formatBytes(bytes),
    STORE: ({ store }: RestorableBackup) => store,
    ...(new Set(listed.map(({ clusterId }) => clusterId)).size > 1 && {
      'CLUSTER ID': ({ clusterId }: RestorableBackup) => clusterId,
    }),
    ...(listed.some(formatLossNote) && { NOTE: formatLossNote }),
  };
  const more = backups.length - listed.length;
  context.print(
    `\n${formatTable(columns, listed)}${more > 0 ? `and ${more} older ones: use --before TIME\n` : ''}\n${describeLosses(backups, new Date())}${describeNodeStore(target.node.root, context)}`,
  );
  const question = backups.every(({ caveat }) => caveat)
    ? 'The last good backup is not in this list. Type no to stop, or a number or name to restore another one anyway:'
    : `Choose the newest backup from before the failure. Type its number or name, or no to stop${proposed > 0 ? ` [${proposed}]` : ''}:`;
  for (;;) {
    const answer = await promptUser(question, context, target);
    if (answer === undefined || /^(no?|q)$/i.test(answer))
      throw new Failure('backup', 'not-confirmed', 'nothing was changed: no backup was chosen');
    const chosen = backups.find(({ name }) => name === answer) ?? listed[Number(answer || proposed) - 1];
    if (chosen !== undefined) return { which: chosen.name, caveat: chosen.caveat };
    context.note(`there is no backup ${JSON.stringify(answer)} in the list. Type no to stop`);
  }
}
