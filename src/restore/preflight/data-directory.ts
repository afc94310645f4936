import { lstat } from 'node:fs/promises';
import { readControlPlane } from '../host/find-control-plane.ts';
import { findK3sServer } from '../host/k3s-server.ts';
import { refusalError } from '../plan/errors.ts';
import type { Target } from '../target.ts';

// A plan tells the operator to check the path and the disk of etcd's data, so both can change during its prompt.

export const isOnAnotherDisk = ({ data, device }: Target): Promise<boolean> =>
  lstat(data).then(
    ({ dev }) => dev !== device,
    () => false,
  );

/** Reads the node's configuration again. @throws Failure `refused` if the plan is for another directory than etcd's */
export async function refuseChangedDataDirectory(target: Target): Promise<void> {
  const { node, k3s, member, data } = target;
  const current = member.isUnprovisioned
    ? target
    : await (k3s ? findK3sServer(node, k3s.program) : readControlPlane(node));
  const path = node.toLocalPath((current ?? target).member.dataDir);
  if (path === data && !(await isOnAnotherDisk(target))) return;
  const change = path === data ? 'on another disk' : node.toHostPath(path);
  throw refusalError(
    'restore-node-misconfigured',
    `the plan is for ${node.toHostPath(data)}, but etcd's data directory is now ${change}. Nothing was changed. When etcd has ` +
      'restarted there, check its data. If it is still wrong or lost, run etcd-upkeep restore again',
  );
}
