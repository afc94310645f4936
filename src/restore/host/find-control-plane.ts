import { X509Certificate } from 'node:crypto';
import { readdir, readFile, stat } from 'node:fs/promises';
import { hostname, networkInterfaces } from 'node:os';
import { dirname, join } from 'node:path';
import { openDatabase } from '../../bolt/database.ts';
import { Failure } from '../../errors.ts';
import { exists, ignoreErrors } from '../../util/fs.ts';
import { WORK } from '../journal.ts';
import { misconfiguredError } from '../plan/errors.ts';
import { extractAddress } from '../plan/members.ts';
import { unwrapCommand } from './command-line.ts';
import { type LocalMember, readMember } from './member.ts';
import type { Node } from './paths.ts';
import { findOtherDatabase } from './processes.ts';
import { type Component, COMPONENTS, findStaticPods, readStaticPod, type StaticPod } from './static-pods.ts';
import { findUnit, type Unit } from './systemd.ts';

/** A server of k3s or RKE2, which runs etcd and the control plane itself. */
export interface K3sServer {
  program: 'k3s' | 'rke2';
  unit: Unit;
  /** Whether the unit starts at boot. */
  isEnabled: boolean;
  /** The host path of the directory `server`. */
  directory: string;
  /** The host path of the administrator's kubeconfig, which the server writes. */
  kubeconfig: string;
  /** The token in its settings. Without one, the server uses the file `token` in `directory`. */
  token: string | undefined;
  /** The port at which other servers join. */
  port: string;
  /** The setting container-runtime-endpoint. Without it, the server runs its own containerd. */
  runtime: string | undefined;
}

/** The components on this node that a restore stops. */
export interface ControlPlane {
  member: LocalMember;
  pods: ReadonlyMap<Component, StaticPod>;
  /** Set if `member.unit` is a server of k3s or RKE2. */
  k3s?: K3sServer;
}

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

/** Reads the manifests or the unit. Unlike `findControlPlane`, it does not compare them with the running etcd. */
export async function readControlPlane(node: Node): Promise<ControlPlane> {
  const pods = await findStaticPods(node);
  const pod = pods.get('etcd');
  const member = pod === undefined ? await findWithoutPod(node, pods) : await readPodMember(node, pod);
  return { member, pods };
}

/** @throws Failure `configuration` if the node has no etcd, or if its settings are uncertain or cannot be restored */
export async function findControlPlane(node: Node): Promise<ControlPlane> {
  const { member, pods } = await readControlPlane(node);
  if (pods.has('etcd') && !pods.has('kube-apiserver')) {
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
  return { member: createUnprovisionedMember(await detectIdentity()), pods: new Map() };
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
  const unprovisioned = await readUnprovisionedMember(node);
  const data = node.toLocalPath(KUBEADM_DATA);
  const hasData = await hasUsedData(data);
  // Debian's package installs a unit, also on a kubeadm node that only needed etcdctl.
  const isUnitInDoubt =
    unprovisioned !== undefined && hasData && node.toLocalPath(member?.dataDir ?? '/') !== data;
  if (member !== undefined && !isUnitInDoubt) return member;
  const moved = await findMovedManifests(node, pods);
  if (moved.has('etcd')) throw movedError(node, moved);
  const missing = `there is no etcd manifest in ${node.toHostPath(node.manifests)}`;
  const putBack = `If you moved manifests away, move all of them to ${node.toHostPath(node.stopped)}, and run the same command again`;
  if (hasData && (unprovisioned !== undefined || pods.size > 0))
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
  if (unprovisioned !== undefined) return unprovisioned;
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

// Finds the traces of a control plane whose manifests an operator has moved away, as most restore guides recommend.

/** These directories and their direct subdirectories are searched. */
const USUAL_PLACES = ['/etc/kubernetes', '/root', '/tmp', '/var/tmp', '/home'];
const MAX_SUBDIRECTORIES = 200;
const MAX_MANIFEST_BYTES = 2 ** 20;

/** Returns the host paths of manifests outside kubelet's directory, for the components that are not in `pods`. */
async function findMovedManifests(node: Node, pods: ControlPlane['pods']): Promise<Map<Component, string>> {
  const missing = COMPONENTS.filter((component) => !pods.has(component));
  const list = (directory: string) =>
    readdir(node.toLocalPath(directory), { withFileTypes: true }).catch(() => []);
  const found = new Map<Component, string>();
  for (const place of new Set([dirname(node.toHostPath(node.manifests)), ...USUAL_PLACES])) {
    const below = (await list(place)).filter((entry) => entry.isDirectory()).slice(0, MAX_SUBDIRECTORIES);
    for (const directory of [place, ...below.map(({ name }) => join(place, name))])
      for (const { name } of await list(directory)) {
        const component = missing.find((one) => name.includes(one) && !found.has(one));
        const path = join(directory, name);
        if (component !== undefined && (await isManifest(node, path, component))) found.set(component, path);
      }
  }
  return found;
}

/** Only files of root count: any user can write to /tmp. */
async function isManifest(node: Node, path: string, component: Component): Promise<boolean> {
  try {
    const { uid, size } = await stat(node.toLocalPath(path));
    return (
      uid === 0 && size < MAX_MANIFEST_BYTES && (await readStaticPod(node, path))?.component === component
    );
  } catch {
    return false;
  }
}

/** Whether a directory has data that etcd has run on. Data that a restore has just built for a new machine does not count. */
async function hasUsedData(directory: string): Promise<boolean> {
  if (!(await exists(join(directory, 'member')))) return false;
  if (!(await exists(join(directory, WORK)))) return true;
  const path = join(directory, 'member/snap/db');
  if (!(await exists(path))) return false;
  try {
    await using database = await openDatabase(path);
    // A member publishes its client URLs when it starts.
    return [...(await database.readBucket('members')).values()].some((member) =>
      member.includes('"clientURLs"'),
    );
  } catch {
    return true;
  }
}

// A new machine has no etcd yet. The restore writes the data, and `kubeadm init` sets up the control plane on it.

export const PKI = '/etc/kubernetes/pki';
export const PEER_CERTIFICATE = `${PKI}/etcd/peer.crt`;
export const ETCD_CA_KEY = `${PKI}/etcd/ca.key`;

/** The name and the address that kubeadm gives a node. */
interface NodeIdentity {
  name: string;
  address: string;
}

/** The member that kubeadm will set up with the node's certificates. Undefined if the node has neither etcd's CA nor a peer certificate. */
async function readUnprovisionedMember(node: Node): Promise<LocalMember | undefined> {
  const certificate = await ignoreErrors(['ENOENT'], () => readFile(node.toLocalPath(PEER_CERTIFICATE)));
  const identity = certificate && parseIdentity(certificate);
  if (identity) return createUnprovisionedMember(identity);
  return (await exists(node.toLocalPath(ETCD_CA_KEY)))
    ? createUnprovisionedMember(await detectIdentity())
    : undefined;
}

export function createUnprovisionedMember({ name, address }: NodeIdentity): LocalMember {
  const host = address.includes(':') ? new URL(`https://[${address}]`).host : address;
  const peerUrls = `https://${host}:2380`;
  return {
    isUnprovisioned: true,
    name,
    peerUrls,
    dataDir: KUBEADM_DATA,
    clientUrls: [`https://${host}:2379`],
    metricsUrls: [],
    initialCluster: `${name}=${peerUrls}`,
    sockets: [],
  };
}

/** Reads the identity from etcd's peer certificate. Undefined if it has none, or is not a certificate. */
export function parseIdentity(certificate: Uint8Array): NodeIdentity | undefined {
  const { subject = '', subjectAltName = '' } = parseCertificate(certificate) ?? {};
  const [, name] = /^CN=(.+)$/m.exec(subject) ?? [];
  const addresses = [...subjectAltName.matchAll(/IP Address:([^,\s]+)/g)].map(([, address = '']) => address);
  const address = addresses.find((one) => !/^(127\.|0:0:0:0:0:0:0:1$)/.test(one));
  if (name === undefined || address === undefined) return undefined;
  return { name, address: address.includes(':') ? extractAddress(`https://[${address}]`) : address };
}

export function parseCertificate(content: Uint8Array): X509Certificate | undefined {
  try {
    return new X509Certificate(content);
  } catch {
    return undefined;
  }
}

export const isLocalAddress = (address: string): boolean =>
  Object.values(networkInterfaces()).some((addresses) => addresses?.some((one) => one.address === address));

/** Returns kubeadm's defaults: the host name, and an address of the interface, by default that with the default route. */
export async function detectIdentity(given?: string): Promise<NodeIdentity> {
  const device = given ?? /^(\S+)\t0{8}\t/m.exec(await readFile('/proc/net/route', 'utf8'))?.[1] ?? '';
  const interfaces = networkInterfaces();
  const found = [interfaces[device], ...Object.values(interfaces)]
    .flatMap((addresses) => addresses ?? [])
    .find(({ internal, address }) => !internal && !/^(fe80:|169\.254\.)/.test(address));
  if (found === undefined)
    throw misconfiguredError('this machine has no IP address for etcd. Configure its network first');
  return { name: hostname().toLowerCase(), address: found.address };
}
