import { mkdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { Failure } from '../../errors.ts';
import { K3S_UNITS, type K3sProgram } from '../k3s/server.ts';
import { exists, listDirectory } from './files.ts';
import { findControlPlane, NoEtcdError } from './find-control-plane.ts';
import type { ControlPlane } from './member.ts';
import type { Node } from './paths.ts';
import { describeK0s, describeKops, describeStatefulSet } from './procedures.ts';
import { findLockHolder } from './processes.ts';

/** A Kubernetes distribution with its own restore procedure, which needs the snapshot as a file. */
export interface Distribution {
  name: string;
  k3s?: K3sProgram;
  /** The host directory for the snapshot. */
  snapshots: string;
  /** Returns the operator's steps for the file. */
  describe(file: string): string;
}

const DATABASE = 'member/snap/db';

/** Returns the distribution that manages etcd on this node. Undefined for kubeadm and systemd. */
export async function findDistribution(node: Node): Promise<Distribution | undefined> {
  const own = await findControlPlane(node).catch((error: unknown) => {
    if (error instanceof Failure) return error; // the restore reports it, unless a distribution is found
    throw error;
  });
  for (const program of ['k3s', 'rke2'] as const) {
    const directory = `/var/lib/rancher/${program}/server`;
    // A new machine has only the unit. RKE2 installs it on agents too, but it is not enabled there.
    const traces = [directory, `/etc/systemd/system/multi-user.target.wants/${K3S_UNITS[program]}.service`];
    const found = await Promise.all(traces.map((path) => exists(node.toLocalPath(path))));
    if (found.includes(true) && (await isInUse(node, program, own)))
      return {
        name: program,
        k3s: program,
        snapshots: `${directory}/db/snapshots`,
        describe: describeReset(program, directory),
      };
  }
  // A node with its own etcd can also run the pods of another one.
  return own instanceof NoEtcdError ? findOtherDistribution(node, own) : undefined;
}

/** Whether the files of k3s or RKE2 are current, and not leftovers beside another etcd. */
async function isInUse(node: Node, program: string, own: ControlPlane | Failure): Promise<boolean> {
  const base = `/var/lib/rancher/${program}/`;
  const database = node.toLocalPath(join(base, 'server/db/etcd', DATABASE));
  const hasOwnPods = `${node.manifests}/`.startsWith(`${node.toLocalPath(base)}/`);
  if (hasOwnPods || (await findLockHolder(node, database)) !== undefined) return true;
  if (own instanceof Failure) return own instanceof NoEtcdError && !own.hasPods;
  const { dataDir, isFuture } = own.member;
  if (dataDir.startsWith(base)) return true;
  if (isFuture) return exists(database);
  const other = node.toLocalPath(join(dataDir, DATABASE));
  if (!(await exists(database)) || !(await exists(other))) return false;
  return (await stat(database)).mtimeMs > (await stat(other)).mtimeMs;
}

/** The steps of docs.k3s.io/cli/etcd-snapshot and docs.rke2.io/backup_restore, with the flags of `runReset`. */
const describeReset = (program: K3sProgram, directory: string) => (file: string) =>
  `With systemd and outside a container, etcd-upkeep restore does the following itself. In a script, add --yes --start.

On every server:

  systemctl stop ${K3S_UNITS[program]}

On this server, with the flags of its unit. On a new machine, add --token with the old token:

  ${program} server --cluster-reset --cluster-reset-restore-path='${file}' --etcd-s3=false --server=

It can exit with 0 after a failure. If its log says that the membership has been reset:

  systemctl start ${K3S_UNITS[program]}
  rm '${file}'

Then on every other server, whose data it replaces. First set server to https://THIS-SERVER:${program === 'k3s' ? 6443 : 9345}, and token,
in its unit or configuration. Otherwise it can start a second, empty cluster.

  mv ${directory}/db/etcd ${directory}/db/etcd-before-restore-$(date +%s)
  systemctl start ${K3S_UNITS[program]}
`;

const SNAPSHOTS = '/var/lib/etcd-upkeep';
const K0S = { name: 'k0s', snapshots: SNAPSHOTS, describe: describeK0s };
const KOPS = { name: 'kOps', snapshots: SNAPSHOTS, describe: describeKops };

/** Finds the distribution of a node that has neither a static pod nor a unit of etcd. */
async function findOtherDistribution(
  node: Node,
  { hasPods }: NoEtcdError,
): Promise<Distribution | undefined> {
  const has = (path: string): Promise<boolean> => exists(node.toLocalPath(path));
  if (await has('/etc/kubernetes/pki/etcd-manager-main')) return KOPS;
  if (!hasPods && (await has('/var/lib/k0s/pki/etcd'))) return K0S;
  const set = await findStatefulSet(node);
  if (set !== undefined) return set;
  // A new machine for k0s has only the program.
  return !hasPods && (await has('/usr/local/bin/k0s')) ? K0S : undefined;
}

/** kubelet keeps the logs of a container in `NAMESPACE_POD_UID/CONTAINER`, also while no API server runs. */
const LOGS = '/var/log/pods';

async function findStatefulSet(node: Node): Promise<Distribution | undefined> {
  for (const directory of await listDirectory(node.toLocalPath(LOGS))) {
    // The UID of a static pod, such as etcd-cp-1, has no dashes.
    const [, namespace, name] = /^([^_]+)_(.+)-\d+_[^_]+-[^_]+$/.exec(directory) ?? [];
    if (namespace === undefined || name === undefined) continue;
    if (await exists(node.toLocalPath(join(LOGS, directory, 'etcd'))))
      return { name: 'a StatefulSet', snapshots: SNAPSHOTS, describe: describeStatefulSet(namespace, name) };
  }
  return undefined;
}

/** Returns a new host path for the snapshot, and creates its directory. */
export async function createSnapshotPath(
  node: Node,
  { snapshots }: Distribution,
  time: string,
): Promise<string> {
  await mkdir(node.toLocalPath(snapshots), { recursive: true, mode: 0o700 });
  return join(snapshots, `etcd-upkeep-${time}.db`);
}
