import { join } from 'node:path';
import type { ControlPlane } from './member.ts';
import type { Node } from './paths.ts';
import { findLockHolder, isBoundTo, listListeners, type SocketAddress } from './processes.ts';
import { readBindAddress } from './static-pods.ts';

/** Describes each component of the control plane that is still running. */
export async function listRunningComponents(
  target: ControlPlane & { node: Node; data: string },
): Promise<string[]> {
  const { node, member, pods, data } = target;
  const listeners = await listListeners(node);
  const isInUse = (bind: SocketAddress): boolean => listeners.some((listener) => isBoundTo(listener, bind));
  const running: string[] = [];
  const holder = await findLockHolder(node, join(data, 'member/snap/db'));
  const ports = new Set(member.sockets?.filter(isInUse).map(({ port }) => port));
  if (holder !== undefined) running.push(`etcd (process ${holder} has the database open)`);
  else if (ports.size > 0) running.push(`etcd (port ${[...ports].join(', ')} is in use)`);
  for (const [component, pod] of pods) {
    if (component === 'etcd') continue;
    const bind = readBindAddress(pod);
    if (isInUse(bind)) running.push(`${component} (port ${bind.port} is in use)`);
  }
  return running;
}
