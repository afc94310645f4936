import { join } from 'node:path';
import { openDatabase } from '../../bolt/database.ts';
import { Failure, formatError } from '../../errors.ts';
import { isHealthyCluster, tryWithClient } from '../cluster/client.ts';
import { discoverPeers } from '../cluster/discover.ts';
import { formatJoinCommand } from '../cluster/old-cluster.ts';
import {
  listClientUrls,
  mergePeers,
  type PeerSurvey,
  type RunningCluster,
  readPeerRevision,
  surveyPeers,
} from '../cluster/peers.ts';
import {
  countPendingEntries,
  type DataResult,
  type MemberData,
  readMemberData,
} from '../data/member-data.ts';
import { formatMembers, isSameMember, type Peer, toPeer } from '../data/members.ts';
import { DATA } from '../data/swap.ts';
import { exists } from '../host/files.ts';
import { checkEtcdHealth } from '../host/health.ts';
import { findLockHolder } from '../host/processes.ts';
import type { Target } from '../target.ts';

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

/** Reads this member's data, and probes its peers. It changes nothing. @param given Replaces the search for peers. */
export async function diagnose(target: Target, given?: readonly Peer[]): Promise<Diagnosis> {
  const { node, member, data, signal } = target;
  const own = await readMemberData(join(data, DATA));
  const all = given ?? (await discoverPeers(target, own.members));
  const peers = mergePeers(all).filter((peer) => !isSameMember(peer, toPeer(member)));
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

/** @throws Failure `refused` if this member or a cluster on its peers is healthy */
export function refuseHealthy({ isHealthy, healthyCluster, olderRevision, own }: Diagnosis): void {
  if (isHealthy)
    throw new Failure(
      'refused',
      'restore-cluster-healthy',
      'etcd on this node is healthy: a restore would discard everything that was written since the backup. Nothing was ' +
        'changed. If its data is wrong or lost, add --replace-healthy. To recover a few objects, see "Recover one object" ' +
        'in the manual',
    );
  if (healthyCluster === undefined) return;
  const { running, problem } = healthyCluster;
  const [joinCommand] = running.map(formatJoinCommand);
  if (olderRevision !== undefined)
    throw new Failure(
      'refused',
      'restore-newer-data',
      `the cluster on ${formatMembers(running)} is healthy, but it has only revision ${olderRevision}, and this member has ` +
        `${own.data?.revision}. Nothing was changed. If those members have lost their data, run etcd-upkeep restore ` +
        `--from-member --replace-healthy here. If their data is correct, run ${joinCommand} --replace-healthy`,
    );
  throw new Failure(
    'refused',
    'restore-join-instead',
    `the cluster on ${formatMembers(running)} ${problem ? `may be healthy (${problem})` : 'is healthy'}, and only this ` +
      `member is not. Nothing was changed. To repair this member without losing data, run ${joinCommand}. ` +
      'To replace the data of the entire cluster, add --replace-healthy',
  );
}

/** The running peers with their revisions, newest first. With `onePerCluster`, only one member of each cluster is probed. */
export async function readPeerRevisions(
  target: Target,
  clusters: readonly RunningCluster[],
  onePerCluster = false,
): Promise<{ peer: Peer; revision: number }[]> {
  const peers = mergePeers(...clusters.map(({ running }) => (onePerCluster ? running.slice(0, 1) : running)));
  const found = await Promise.all(
    peers.map(async (peer) => ({ peer, revision: (await readPeerRevision(target, peer)) ?? 0 })),
  );
  return found.toSorted((a, b) => b.revision - a.revision);
}

/** The highest revision that a member can reach with its WAL: each entry is at most one write. */
export const estimateRevision = (data: MemberData): number => data.revision + countPendingEntries(data);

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
