import type { Cluster } from './cluster-handle.ts';
import { callGateway } from './gateway.ts';

/** Raises an alarm with the request that members send. etcdctl has no command for this. */
export async function setAlarm(
  cluster: Cluster,
  alarm: 'NOSPACE' | 'CORRUPT',
  member = cluster.member(0),
): Promise<void> {
  const body = { action: 'ACTIVATE', memberID: BigInt(`0x${member.id}`).toString(), alarm };
  await callGateway(member.httpUrl, cluster.access, 'maintenance/alarm', { body });
  await cluster.waitHealthy(); // every member has applied it
}
