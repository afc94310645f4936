import { join } from 'node:path';
import { formatJoinCommand } from '../../etcd/join-command.ts';
import { isSameMember, listClientUrls, type RunningCluster, toPeer } from '../plan/members.ts';
import { DATA, NEW } from '../data/swap.ts';
import { readWal } from '../data/wal.ts';
import type { RestoreJournal } from '../journal.ts';
import type { Target } from '../target.ts';
import { tryWithClient, tryWrite } from './client.ts';
import { surveyPeers, waitForPeers } from './peers.ts';
import {
  describeWritableClusters,
  listPeers,
  refuseReturnedCluster,
  writableClusterError,
  selectWritableClusters,
} from '../plan/phases.ts';

/** The clusters on other nodes that must stop before the restored one starts. */
export async function findWritableClusters(
  target: Target,
  journal: RestoreJournal,
): Promise<RunningCluster[]> {
  const { clusters } = await surveyPeers(target, listPeers(journal));
  if (clusters.length === 0) return [];
  const restored = journal.phase === 'start' ? join(target.data, DATA) : join(target.work, NEW);
  // Before the start, other members of the restored cluster can be running only with format 1.
  const ownId = journal.phase === 'start' || journal.format === 1 ? (await readWal(restored)).clusterId : '';
  return selectWritableClusters(clusters, ownId, journal.format);
}

/** Notifies the members of other clusters that they may stop for this restore. @returns the command to run on them */
export async function announceRestore(target: Target, writable: readonly RunningCluster[]): Promise<string> {
  const written = await Promise.all(writable.map((cluster) => writeNotice(target, cluster)));
  return `${formatJoinCommand(toPeer(target.member))}${written.includes(false) ? ' --replace-healthy' : ''}`;
}

/** @throws Failure `refused` if another cluster still has a quorum after `timeoutMs` without a terminal */
export async function waitForOldCluster(
  target: Target,
  journal: RestoreJournal,
  timeoutMs: number,
): Promise<void> {
  let announced = { clusters: '', command: '' };
  const missing = await waitForPeers(target, timeoutMs, async () => {
    const writable = await findWritableClusters(target, journal);
    if (writable.length === 0) return undefined;
    refuseReturnedCluster(journal, writable);
    const clusters = writable.map(({ id }) => `${id}`).join();
    // An undo on another node removes the notice, although this node still waits.
    if (clusters !== announced.clusters || (await isNoticeMissing(target, writable)))
      announced = { clusters, command: await announceRestore(target, writable) };
    return describeWritableClusters(writable, announced.command);
  });
  if (missing !== undefined) throw writableClusterError(missing);
}

// `--join` stops a healthy member only for a restore that was confirmed on another node. While the old cluster still has a
// quorum, that node leaves a notice in it.

export const RESTORE_KEY = 'etcd-upkeep/restore';
const TTL_SECONDS = 3600;

/** Writes the notice, and returns whether that succeeded. A cluster with an alarm refuses the write. */
const writeNotice = (target: Target, cluster: RunningCluster): Promise<boolean> =>
  tryWrite(target, listClientUrls(cluster), (client) =>
    client.put(RESTORE_KEY, target.member.peerUrls, TTL_SECONDS),
  );

/** Whether one of the clusters responds, and has no notice. */
async function isNoticeMissing(target: Target, clusters: readonly RunningCluster[]): Promise<boolean> {
  const values = clusters.map((cluster) =>
    tryWithClient(target, listClientUrls(cluster), async (client) => (await client.get(RESTORE_KEY)) ?? ''),
  );
  return (await Promise.all(values)).includes('');
}

/**
 * Removes the notice after an undo. Otherwise it would be valid again when its author fails. Every node does this,
 * because the author's undo can end before the old cluster has a quorum.
 * @param urls Client URLs of members of a cluster with a quorum.
 */
export async function withdrawNotice(target: Target, urls: readonly string[]): Promise<void> {
  if (await tryWrite(target, urls, (client) => client.delete(RESTORE_KEY))) return;
  if (await tryWithClient(target, urls, (client) => client.get(RESTORE_KEY)))
    target.note(
      `the key ${RESTORE_KEY} could not be deleted, so restore can propose --join on a healthy member. Delete the key with etcdctl del`,
    );
}

/**
 * Whether another node waits to replace this cluster. A notice is void once its author runs in the cluster again.
 * @param urls Client URLs of members of the cluster.
 */
export async function hasNotice(
  target: Target,
  urls: readonly string[],
  running: RunningCluster['running'],
): Promise<boolean> {
  const value = await tryWithClient(target, urls, (client) => client.get(RESTORE_KEY));
  const author = { peerUrls: value?.split(',') ?? [] };
  return (
    Boolean(value) && ![toPeer(target.member), ...running].some((member) => isSameMember(member, author))
  );
}
