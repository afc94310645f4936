import { isSameMember, toPeer } from '../data/members.ts';
import type { Target } from '../target.ts';
import { tryWithClient } from './client.ts';
import { listClientUrls, type RunningCluster } from './peers.ts';

// `--join` stops a healthy member only for a restore that was confirmed on another node. While the old cluster still has a
// quorum, that node leaves a notice in it.

export const RESTORE_KEY = 'etcd-upkeep/restore';
const TTL_SECONDS = 3600;

/** @returns whether it was written. A cluster with an alarm refuses the write. */
export async function writeNotice(target: Target, cluster: RunningCluster): Promise<boolean> {
  const written = await tryWithClient(target, listClientUrls(cluster), async (client) => {
    await client.put(RESTORE_KEY, target.member.peerUrls, TTL_SECONDS);
    return true;
  });
  return written ?? false;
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
