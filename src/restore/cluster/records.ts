import { join } from 'node:path';
import type { AdminClient, MemberState } from '../../etcd/admin.ts';
import {
  ACCEPTED_KEY,
  type Lineage,
  LINEAGE_KEY,
  MAX_PREDECESSORS,
  parseLineageKey,
  type RestoreOrigin,
  toPausedKey,
} from '../../etcd/restore-keys.ts';
import { LOCK_KEY } from '../../util/etcd-keys.ts';
import { DATA } from '../data/swap.ts';
import { readWal } from '../data/wal.ts';
import type { Target } from '../target.ts';
import { tryWithClient, tryWrite } from './client.ts';

// Shows in etcd which nodes wait for --accept. A restore works without these keys, so failed requests are ignored.

const writeMark = (
  target: Target,
  write: (client: AdminClient, own: MemberState) => Promise<void>,
): Promise<void> =>
  tryWithClient(target, target.member.clientUrls, async (client) => write(client, await client.readState()));

export async function markPaused(target: Target): Promise<void> {
  if (!target.pods.has('kube-controller-manager') && !target.pods.has('kube-scheduler')) return;
  await writeMark(target, (client, { memberId }) => client.put(toPausedKey(memberId), target.member.name));
}

export const clearPaused = (target: Target): Promise<void> =>
  writeMark(target, (client, { memberId }) => client.delete(toPausedKey(memberId)));

export const markAccepted = (target: Target): Promise<void> =>
  writeMark(target, async (client, { clusterId, memberId }) => {
    await client.delete(toPausedKey(memberId));
    await client.put(ACCEPTED_KEY, `${clusterId} ${memberId}`);
  });

/** Whether another member of this cluster is known to have accepted the restore. It needs no quorum. */
export async function isAcceptedElsewhere(target: Target): Promise<boolean> {
  const value = await tryWithClient(target, target.member.clientUrls, (client) => client.get(ACCEPTED_KEY));
  if (value === undefined) return false;
  const [clusterId, memberId] = value.split(' ');
  const own = await readWal(join(target.data, DATA)).catch(() => undefined);
  return own === undefined || (clusterId === own.clusterId && memberId !== own.memberId);
}

/** Like `isAcceptedElsewhere`, but false in any doubt, because the controllers start on this answer. */
export async function hasPeerAccepted(target: Target): Promise<boolean> {
  const isAccepted = await tryWithClient(target, target.member.clientUrls, async (client) => {
    const own = await client.readState();
    const [clusterId, memberId = ''] = (await client.get(ACCEPTED_KEY))?.split(' ') ?? [];
    // A cluster of one keeps its IDs, so its backup can contain the acceptance of an earlier restore.
    return clusterId === own.clusterId && (await client.get(toPausedKey(memberId))) === undefined;
  });
  return isAccepted ?? false;
}

/**
 * Records a restore in the restored cluster. It can be repeated. A failure is only noted, because the restore matters more.
 * @param origin.predecessors Runs will prune the backups of these clusters. Name only clusters that ran on this node: the
 *   cluster of a backup can still be running elsewhere.
 */
export async function tryRecordLineage(target: Target, origin: RestoreOrigin): Promise<void> {
  const isRecorded = await tryWrite(target, target.member.clientUrls, async (client) => {
    const { clusterId } = await client.readState();
    const earlier = parseLineageKey(await client.get(LINEAGE_KEY), clusterId, ...origin.predecessors);
    const ids = new Set([...origin.predecessors, ...(earlier?.predecessors ?? [])]);
    const predecessors = [...ids].filter((id) => id !== clusterId).slice(0, MAX_PREDECESSORS);
    const lineage: Lineage = { ...origin, clusterId, predecessors, restoredAt: new Date().toISOString() };
    await client.put(LINEAGE_KEY, JSON.stringify(lineage));
  });
  if (!isRecorded)
    target.note(
      `the key ${LINEAGE_KEY} could not be written, so runs will neither prune nor copy backups with an earlier cluster ID`,
    );
}

/**
 * A backup contains the lock of the run that took it. Its lease starts anew with every election, so it could keep the
 * guard out for minutes while a full k3s restarts.
 */
export const tryDeleteRestoredLock = (target: Target, revision: number): Promise<boolean> =>
  tryWrite(target, target.member.clientUrls, (client) => client.deleteIfCreatedBy(LOCK_KEY, revision));

/** The old member may hang, and must not delay the restore. */
export const READ_TIMEOUT_MS = 2000;

/** Lists the cluster of this node's data and, if its member still responds, that cluster's predecessors. */
export async function listReplaced(target: Target, clusterId: string | undefined): Promise<string[]> {
  if (clusterId === undefined) return [];
  const { clientUrls } = target.member;
  const value = await tryWithClient(target, clientUrls, (client) => client.get(LINEAGE_KEY), READ_TIMEOUT_MS);
  return [clusterId, ...(parseLineageKey(value, clusterId)?.predecessors ?? [])];
}
