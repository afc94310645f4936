import { stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Failure } from '../../errors.ts';
import { unwrapCommand } from './command-line.ts';
import { exists } from './files.ts';
import { type ControlPlane, type LocalMember, readMember } from './member.ts';
import { findMovedManifests, hasUsedData } from './moved-manifests.ts';
import { createFutureMember, detectIdentity, readFutureMember } from './new-machine.ts';
import type { Node } from './paths.ts';
import { findOtherDatabase } from './processes.ts';
import { findStaticPods, type StaticPod } from './static-pods.ts';
import { findUnit, type Unit } from './systemd.ts';
import { misconfiguredError } from '../plan/errors.ts';

const KUBEADM_DATA = '/var/lib/etcd';

/** The node has no trace of a static pod or a systemd unit of etcd. */
export class NoEtcdError extends Failure {
  /** Whether it has other static pods of a control plane. */
  readonly hasPods: boolean;

  constructor(message: string, hasPods: boolean) {
    super('configuration', 'restore-no-etcd', message);
    this.hasPods = hasPods;
  }
}

/** @throws Failure `configuration` if the node has no etcd, or if its settings are uncertain or cannot be restored */
export async function findControlPlane(node: Node): Promise<ControlPlane> {
  const pods = await findStaticPods(node);
  const pod = pods.get('etcd');
  const member = pod === undefined ? await findWithoutPod(node, pods) : await readPodMember(node, pod);
  if (pod !== undefined && !pods.has('kube-apiserver')) {
    const moved = await findMovedManifests(node, pods);
    if (moved.has('kube-apiserver')) throw movedError(node, moved);
  }
  if (pods.size > 0) await checkOneFileSystem(node);
  const other = await findOtherDatabase(
    node,
    member.sockets,
    node.toLocalPath(join(member.dataDir, 'member/snap/db')),
  );
  if (other === undefined) return { member, pods };
  throw misconfiguredError(
    `the running etcd (process ${other.pid}) uses ${other.path}, but its settings specify the data directory ` +
      `${member.dataDir}. Nothing was changed. If the settings are correct, stop that etcd (after systemctl daemon-reload, ` +
      'if it is a unit). Otherwise correct them. Then run the same command again',
  );
}

/** A machine without etcd can get its certificates from the backup. @throws `error` if this is not such a machine */
export async function assumeNewMachine(node: Node, error: unknown): Promise<ControlPlane> {
  if (!(error instanceof NoEtcdError) || error.hasPods) throw error;
  // A worker, a node with data, or the image itself without the node's files.
  for (const path of ['/etc/kubernetes/kubelet.conf', '/app/lib/main.js'])
    if (await exists(node.toLocalPath(path))) throw error;
  if (await hasUsedData(node.toLocalPath(KUBEADM_DATA))) throw error;
  return { member: createFutureMember(await detectIdentity()), pods: new Map() };
}

async function readPodMember(node: Node, { file, image, command, locate }: StaticPod): Promise<LocalMember> {
  const source = join(node.toHostPath(node.manifests), file);
  const [, version] = /:v?(\d+\.\d+\.\d+)[^/]*$/.exec(image) ?? [];
  const member = await readMember(node, { ...command, source, isOnHost: false, locate });
  return { ...member, ...(version !== undefined && { version }) };
}

async function readUnitMember(node: Node, unit: Unit): Promise<LocalMember> {
  const member = await readMember(node, unit);
  const [program = 'etcd'] = unwrapCommand(unit).args;
  // A program that does not run is no reason to refuse: the operator may be about to reinstall it.
  const result = await node.run([program, '--version'], AbortSignal.timeout(60_000)).catch(() => undefined);
  const [, version] = /^etcd Version: (\d+\.\d+\.\d+)/.exec(result?.stdout ?? '') ?? [];
  return { ...member, unit: 'etcd', ...(version !== undefined && { version }) };
}

/** Finds the member of a systemd unit, or of a new machine. */
async function findWithoutPod(node: Node, pods: ControlPlane['pods']): Promise<LocalMember> {
  const unit = await findUnit(node, 'etcd');
  const member = unit && (await readUnitMember(node, unit));
  const future = await readFutureMember(node);
  const data = node.toLocalPath(KUBEADM_DATA);
  const hasData = await hasUsedData(data);
  // Debian's package installs a unit, also on a kubeadm node that only needed etcdctl.
  const isUnitInDoubt = future !== undefined && hasData && node.toLocalPath(member?.dataDir ?? '/') !== data;
  if (member !== undefined && !isUnitInDoubt) return member;
  const moved = await findMovedManifests(node, pods);
  if (moved.has('etcd')) throw movedError(node, moved);
  const missing = `there is no etcd manifest in ${node.toHostPath(node.manifests)}`;
  const putBack = `If you moved manifests away, move all of them to ${node.toHostPath(node.stopped)}, and run the same command again`;
  if (hasData && (future !== undefined || pods.size > 0))
    throw misconfiguredError(
      `${missing}, but ${KUBEADM_DATA} has etcd's data. Nothing was changed. ${putBack}. If that data is obsolete, rename ` +
        `${KUBEADM_DATA}/member`,
    );
  if (pods.size > 0)
    throw new NoEtcdError(
      `${missing}, although this node has ${[...pods.keys()].join(', ')}. Nothing was changed. ${putBack}. If etcd is ` +
        'external, run the command on its hosts',
      true,
    );
  if (future !== undefined) return future;
  throw new NoEtcdError(
    `there is no etcd on this node: neither a manifest in ${node.toHostPath(node.manifests)} nor the systemd unit etcd. ` +
      `${putBack}. Otherwise run it on a control-plane node with the node's files mounted at /host, or restore into a ` +
      'directory with --into DIR',
    false,
  );
}

function movedError(node: Node, moved: ReadonlyMap<string, string>): Failure {
  const stopped = node.toHostPath(node.stopped);
  const paths = [...moved.values()].map((path) =>
    /^[\w./-]+$/.test(path) ? path : `'${path.replaceAll("'", `'\\''`)}'`,
  );
  return misconfiguredError(
    `${node.toHostPath(node.manifests)} has no manifest for ${[...moved.keys()].join(', ')}, so the restore could not start ` +
      'the control plane. Nothing was changed. If these are the current manifests, move them, and run the same command ' +
      `again: mkdir -p ${stopped} && mv ${paths.join(' ')} ${stopped}/`,
  );
}

/** Manifests are moved by renaming, which is atomic. */
async function checkOneFileSystem({ manifests, stopped, toHostPath }: Node): Promise<void> {
  const nearest = (await exists(stopped)) ? stopped : dirname(stopped);
  if (!(await exists(manifests)) || !(await exists(nearest))) return;
  if ((await stat(manifests)).dev === (await stat(nearest)).dev) return;
  throw misconfiguredError(
    `${toHostPath(manifests)} and ${toHostPath(stopped)} are on different file systems, so the manifests cannot be moved ` +
      `atomically. Nothing was changed. Make ${toHostPath(stopped)} a symlink to a new directory next to the manifests`,
  );
}
