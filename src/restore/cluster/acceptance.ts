import { join } from 'node:path';
import type { AdminClient, MemberState } from '../../etcd/admin.ts';
import { ACCEPTED_KEY, toPausedKey } from '../../etcd/restore-keys.ts';
import { DATA } from '../data/swap.ts';
import { readWal } from '../data/wal.ts';
import type { Target } from '../target.ts';
import { tryWithClient } from './client.ts';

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
