import { mkdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { exists, listDirectory } from './files.ts';
import type { Node } from './paths.ts';
import { findStaticPods } from './static-pods.ts';
import { findUnit } from './systemd.ts';

/** A Kubernetes that restores its etcd in a way of its own, for which it needs a snapshot as a file. */
export interface Distribution {
  name: string;
  /** the folder on the node that the snapshot goes to */
  snapshots: string;
  /** What the operator has to do with the file. */
  describe(file: string): string;
}

/** Both are built on the same code: docs.k3s.io/cli/etcd-snapshot, docs.rke2.io/backup_restore. */
const RANCHER = [
  { program: 'k3s', unit: 'k3s' },
  { program: 'rke2', unit: 'rke2-server' },
];

/** Finds out whether etcd on this node belongs to such a distribution. */
export async function findDistribution(node: Node): Promise<Distribution | undefined> {
  for (const { program, unit } of RANCHER) {
    const folder = `/var/lib/rancher/${program}/server`;
    if (await exists(node.toLocalPath(folder)))
      return {
        name: program,
        snapshots: `${folder}/db/snapshots`,
        describe: rancherSteps(program, unit, folder),
      };
  }
  // A control plane may have an etcd of its own, and pods of somebody else's.
  if ((await findStaticPods(node)).has('etcd') || (await findUnit(node)) !== undefined) return undefined;
  const pods = await statefulSet(node);
  return (
    pods && { name: 'a StatefulSet', snapshots: '/var/lib/etcd-upkeep', describe: statefulSetSteps(pods) }
  );
}

const rancherSteps = (program: string, unit: string, folder: string) => (file: string) =>
  `On every server:

  systemctl stop ${unit}

On this server:

  ${program} server --cluster-reset --cluster-reset-restore-path='${file}'
  systemctl start ${unit}

Then on every other server, whose data it replaces:

  mv ${folder}/db ${folder}/db-before-restore
  systemctl start ${unit}
`;

interface PodSet {
  namespace: string;
  name: string;
}

/** kubelet keeps the logs of a container in `NAMESPACE_POD_UID/CONTAINER`, also while no API server runs. */
const LOGS = '/var/log/pods';

async function statefulSet(node: Node): Promise<PodSet | undefined> {
  for (const folder of await listDirectory(node.toLocalPath(LOGS))) {
    const [, namespace, name] = /^([^_]+)_(.+)-\d+_[^_]+$/.exec(folder) ?? [];
    if (namespace === undefined || name === undefined) continue;
    if (await exists(node.toLocalPath(join(LOGS, folder, 'etcd')))) return { namespace, name };
  }
  return undefined;
}

const statefulSetSteps =
  ({ namespace, name }: PodSet) =>
  (file: string) =>
    `etcd runs in the StatefulSet ${name} of the namespace ${namespace}. Stop it:

  kubectl --namespace ${namespace} scale statefulset ${name} --replicas=0

Then, for each of its volumes, in a pod that mounts it and has this file, restore into an empty folder of it:

  etcd-upkeep restore ${basename(file)} --into DIR

With several members, etcdutl snapshot restore needs the --name, the --initial-advertise-peer-urls and the --initial-cluster
of each. Put the new folder member in the place of the old one, and scale up again.
`;

/** Where the snapshot is written on the node: a name that no earlier one has. */
export async function snapshotPath(node: Node, { snapshots }: Distribution, time: string): Promise<string> {
  await mkdir(node.toLocalPath(snapshots), { recursive: true, mode: 0o700 });
  return join(snapshots, `etcd-upkeep-${time}.db`);
}
