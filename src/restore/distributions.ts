import { copyFile, mkdir, mkdtemp, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { CommandContext } from '../cli/output.ts';
import { Failure } from '../errors.ts';
import type { RestoreArguments } from './arguments.ts';
import { findEtcdutlProblem } from './data/etcdutl.ts';
import { warnOfAlarms } from './data/member-data.ts';
import { formatCompactTime } from './data/swap.ts';
import { checkFree, exists, listDirectory, move } from '../util/fs.ts';
import { type ControlPlane, findControlPlane, NoEtcdError } from './host/find-control-plane.ts';
import {
  findInstallation,
  getDefaultDataDir,
  type Installation,
  K3S_UNITS,
  type K3sProgram,
} from './host/k3s-server.ts';
import type { Node } from './host/paths.ts';
import { findLockHolder } from './host/processes.ts';
import { restoreInto } from './into.ts';
import { convertForReset } from './k3s.ts';
import { layoutError } from './plan/errors.ts';
import { findSnapshotOnNode, type Snapshot } from './source.ts';

// Finds a distribution whose own procedure the operator follows, and fetches a backup for it. Nothing is changed.

/** A Kubernetes distribution with its own restore procedure, which needs the snapshot as a file. */
interface Distribution {
  name: string;
  k3s?: K3sProgram;
  /** The host directory for the snapshot. */
  snapshots: string;
  /** Returns the operator's steps for the file. */
  describe(file: string): string;
}

const DATABASE = 'member/snap/db';
/** A node with one of these is no new machine, whatever else is installed on it. */
const KUBEADM_TRACES = ['/etc/kubernetes/kubelet.conf', '/var/lib/etcd/member'];

/** Returns the distribution that manages etcd on this node. Undefined for kubeadm and systemd. */
export async function findDistribution(node: Node): Promise<Distribution | undefined> {
  const own = await findControlPlane(node).catch((error: unknown) => {
    if (error instanceof Failure) return error; // the restore reports it, unless a distribution is found
    throw error;
  });
  const installations = (
    await Promise.all([findInstallation(node, 'k3s'), findInstallation(node, 'rke2')])
  ).filter((one) => one !== undefined);
  for (const one of installations)
    if (one.role === 'server' && (await isInUse(node, one, own))) return toDistribution(one);

  // A node with its own etcd can also run the pods of another one.
  if (!(own instanceof NoEtcdError)) return undefined;
  const other = await findOtherDistribution(node, own);
  if (other !== undefined || own.hasPods) return other;
  for (const path of KUBEADM_TRACES) if (await exists(node.toLocalPath(path))) return undefined;

  const agent = installations.find(({ role }) => role === 'agent');
  if (agent !== undefined)
    throw new NoEtcdError(
      `this node is an agent of ${agent.program}, and has no etcd. Run the command on a server`,
      false,
    );
  return installations.map(toDistribution)[0];
}

const toDistribution = ({ program, dataDir, snapshots }: Installation): Distribution => ({
  name: program,
  k3s: program,
  snapshots,
  describe: describeReset(program, dataDir),
});

/** Whether the files of k3s or RKE2 are current, and not leftovers beside another etcd. */
async function isInUse(
  node: Node,
  installation: Installation,
  own: ControlPlane | Failure,
): Promise<boolean> {
  const base = `${installation.dataDir}/`;
  const database = node.toLocalPath(join(base, 'server/db/etcd', DATABASE));
  const hasOwnPods = `${node.manifests}/`.startsWith(`${node.toLocalPath(base)}/`);
  if (hasOwnPods || (await findLockHolder(node, database)) !== undefined) return true;
  if (own instanceof Failure) return own instanceof NoEtcdError && !own.hasPods;
  const { dataDir, isUnprovisioned } = own.member;
  if (dataDir.startsWith(base)) return true;
  if (isUnprovisioned) return exists(database);
  const other = node.toLocalPath(join(dataDir, DATABASE));
  if (!(await exists(database)) || !(await exists(other))) return false;
  return (await stat(database)).mtimeMs > (await stat(other)).mtimeMs;
}

/** The steps of docs.k3s.io/cli/etcd-snapshot and docs.rke2.io/backup_restore, with the flags of `runReset`. */
const describeReset = (program: K3sProgram, dataDir: string) => (file: string) =>
  `With systemd and outside a container, etcd-upkeep restore does the following itself. In a script, add --yes --start.

On every server:

  systemctl stop ${K3S_UNITS[program]}

On this server, with the flags of its unit. On a new machine, add --token with the old token:

  ${program} server --cluster-reset --cluster-reset-restore-path='${file}' --etcd-s3=false --server=${dataDir === getDefaultDataDir(program) ? '' : ` --data-dir='${dataDir}'`}

It can exit with 0 after a failure. If its log says that the membership has been reset:

  systemctl start ${K3S_UNITS[program]}
  rm '${file}'

Then on every other server, whose data it replaces. First set server to https://THIS-SERVER:${program === 'k3s' ? 6443 : 9345}, and token,
in its unit or configuration. Otherwise it can start a second, empty cluster.

  mv ${dataDir}/server/db/etcd ${dataDir}/server/db/etcd-before-restore-$(date +%s)
  systemctl start ${K3S_UNITS[program]}
`;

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

/** Whether the arguments ask for more than a backup. */
export const needsNodeSteps = (given: RestoreArguments): boolean =>
  [given.undo, given.start, given.accept, given.join, given.fromMember].includes(true) ||
  (given.ticket ?? given.initialCluster) !== undefined;

/** Writes the snapshot where the distribution's own command reads it, and prints that command. */
export async function handOver(
  distribution: Distribution,
  node: Node,
  given: RestoreArguments,
  context: CommandContext,
): Promise<void> {
  const { name, k3s, snapshots } = distribution;
  if (needsNodeSteps(given))
    throw layoutError(
      `etcd on this node belongs to ${name}, and here etcd-upkeep restore can only fetch a backup for it. Nothing was changed. ` +
        (k3s
          ? 'For the other steps, systemd must run the server, and etcd-upkeep must run outside a container'
          : `See the ${name} documentation for the other steps`),
    );
  const snapshot = await findSnapshotOnNode(node, given, context);
  const time = formatCompactTime(new Date().toISOString());
  await mkdir(node.toLocalPath(snapshots), { recursive: true, mode: 0o700 });
  const path = node.toLocalPath(join(snapshots, `etcd-upkeep-${time}.db`));
  await checkFree(dirname(path), snapshot.bytes);
  try {
    const local = await (k3s ? fetchForReset(snapshot, path, context) : snapshot.fetch(path, context.signal));
    if (!k3s) await warnOfAlarms(local, context.note);
    const file = node.toHostPath(local);
    context.print(
      `etcd on this node belongs to ${name}, which has its own restore procedure. Nothing was changed.\n` +
        `The verified snapshot is ${file}\n\n${distribution.describe(file)}`,
    );
  } catch (error) {
    await rm(path, { force: true });
    throw error;
  }
}

/** Writes a snapshot without alarms, and with a raised revision if there is an etcdutl. */
async function fetchForReset(snapshot: Snapshot, path: string, context: CommandContext): Promise<string> {
  const { env, note, signal } = context;
  const problem = await findEtcdutlProblem(env['PATH'], signal);
  if (problem !== undefined) {
    note(`the revision will go back: ${problem.message}`);
    const file = await snapshot.fetch(path, signal);
    if (file !== path) await copyFile(file, path);
  } else {
    const work = await mkdtemp(`${path}.`);
    try {
      await restoreInto(work, snapshot, context);
      await move(join(work, 'member/snap/db'), path);
    } finally {
      await rm(work, { recursive: true, force: true });
    }
  }
  await convertForReset(path);
  return path;
}

// The restore procedures of other systems, for a snapshot file. docs/restore-distributions.md summarizes them.

/**
 * k0s' manual (backup.md) and pkg/backup: `k0s restore` needs only these two files in its archive, and leaves the PKI alone.
 * pkg/component/controller/etcd.go: without data and a token, a controller starts a new cluster.
 */
const describeK0s = (file: string): string =>
  `On every controller:

  k0s stop
  mv /var/lib/k0s/etcd "/var/lib/k0s/etcd-before-restore-$(date +%s)"

On a new machine, run k0s install controller instead, and copy /var/lib/k0s/pki from an old controller.

On this controller, pack the snapshot with k0s' configuration file (an empty file if you use the defaults), and restore it:

  cd "$(mktemp -d)" && cp '${file}' etcd-snapshot.db && cp /etc/k0s/k0s.yaml k0s.yaml &&
    tar -czf backup.tar.gz etcd-snapshot.db k0s.yaml && k0s restore backup.tar.gz && k0s start

If the snapshot has an alarm, disarm it now. etcdctl needs etcd/ca.crt and apiserver-etcd-client.* in /var/lib/k0s/pki.

Every other controller needs a new token, or it can start a second, empty cluster. Join them one at a time:

  k0s token create --role=controller --expiry=1h >token        # on this controller
  k0s install controller --force --token-file TOKEN_FILE FLAGS # on the other one, with its previous flags
  k0s start

The revision goes back, so restart k0s on every worker, and every operator. Remove the snapshot and the temporary directory.
`;

/**
 * kOps' manual, operations/etcd_backup_restore_encryption.md. etcd-manager's pkg/backup/vfs.go has the layout, and
 * pkg/etcd/restore.go copies each key into a new cluster.
 */
const describeKops = (file: string): string =>
  `kOps supports only the backups of its etcd-manager, so prefer those. etcd-manager can also read this snapshot in its own
layout. STORE is the cluster's backups/etcd/main in kOps' state store (backups/etcd/events for the Events etcd).

  gzip -c '${file}' >etcd.backup.gz

Upload that file to STORE/upkeep/, with a copy of _etcd_backup.meta from a backup in STORE of the same etcd version.
Check both files: the next step discards the current data before it reads them.

  etcd-manager-ctl --backup-store=STORE restore-backup upkeep

Restart the etcd-manager containers on every control-plane node, and follow /var/log/etcd.log. They form one new cluster, and
copy the keys without their leases, revisions and alarms. Then delete the keys that can no longer expire, and replace the nodes:

  etcdctl del etcd-upkeep/lock
  etcdctl del --prefix /registry/masterleases/
  kops rolling-update cluster --force --yes

Remove the snapshot, etcd.backup.gz and STORE/upkeep/, which etcd-manager never deletes.
`;

/** etcd's op-guide/recovery.md: members that restore one snapshot with the same list and token form one cluster. */
export const describeStatefulSet =
  (namespace: string, name: string) =>
  (file: string): string =>
    `etcd runs in the StatefulSet ${name} of the namespace ${namespace}. Suspend any operator that manages it, check that its
persistentVolumeClaimRetentionPolicy keeps the PVCs, and stop it:

  kubectl --namespace ${namespace} scale statefulset ${name} --replicas=0

For each PVC, start a pod that mounts it as etcd's user, and has etcdutl and a copy of ${file}. Set these variables:

  FILE, DATA      the absolute paths of that copy and of etcd's data directory
  NAME, PEER_URL  the member's --name and --initial-advertise-peer-urls
  MEMBERS         NAME=PEER_URL of all members, separated by commas
  NOW             the output of date +%s000

FILE's content, MEMBERS and NOW must be the same for all members, or they do not form one cluster. In each pod, run:

  cd "\${DATA:?}" && etcdutl snapshot restore "$FILE" --data-dir restored --name "$NAME" \\
    --initial-advertise-peer-urls "$PEER_URL" --initial-cluster "$MEMBERS" \\
    --initial-cluster-token "$NOW" --bump-revision "$NOW" --mark-compacted &&
    mkdir -p member && mv member "member-$NOW" && mv restored/member .

When that has succeeded for every PVC, delete the pods and the snapshot, and scale back to the previous number of replicas.
`;

const SNAPSHOTS = '/var/lib/etcd-upkeep';
const K0S = { name: 'k0s', snapshots: SNAPSHOTS, describe: describeK0s };
const KOPS = { name: 'kOps', snapshots: SNAPSHOTS, describe: describeKops };
