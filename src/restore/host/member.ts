import { type Launch, readEtcdSettings, uncertainError } from './etcd-settings.ts';
import type { Node } from './paths.ts';
import { type SocketAddress, toConnectHost } from './processes.ts';
import type { Component, StaticPod } from './static-pods.ts';
import type { Unit } from './systemd.ts';
import { layoutError } from '../plan/errors.ts';

interface TlsFiles {
  ca: string;
  cert: string;
  key: string;
}

/** The etcd member of this node, whether it runs or not. Paths are host paths. */
export interface LocalMember {
  /** The systemd unit. Undefined for a static pod. */
  unit?: string;
  /** Set on a new machine, where kubeadm has not set up etcd yet. */
  isFuture?: true;
  name: string;
  /** The advertised peer URLs, separated by commas. */
  peerUrls: string;
  dataDir: string;
  /** The URLs at which this node reaches the member's client API. */
  clientUrls: string[];
  /** Further URLs that serve `/health`. */
  metricsUrls: string[];
  tls?: TlsFiles;
  peerTls?: TlsFiles;
  /** etcd's version from the image tag or the unit's program, if it is known. */
  version?: string;
  /** The value of --initial-cluster. With kubeadm it lacks the members that joined later. */
  initialCluster: string;
  /** The value of --initial-cluster-token, if it is set. */
  token?: string;
  /** Set if etcd starts with --force-new-cluster. */
  forcesNewCluster?: true;
  /** The TCP addresses that etcd listens on. */
  sockets: SocketAddress[];
}

/** A server of k3s or RKE2, which runs etcd and the control plane itself. */
export interface K3sServer {
  program: 'k3s' | 'rke2';
  unit: Unit;
  /** The host path of the directory `server`. */
  directory: string;
  /** The token in its settings. Without one, the server uses the file `token` in `directory`. */
  token: string | undefined;
  /** The port at which other servers join. */
  port: string;
}

/** The components on this node that a restore stops. */
export interface ControlPlane {
  member: LocalMember;
  pods: ReadonlyMap<Component, StaticPod>;
  /** Set if `member.unit` is a server of k3s or RKE2. */
  k3s?: K3sServer;
}

const DEFAULT_CLIENT_URL = 'http://localhost:2379';
const DEFAULT_PEER_URL = 'http://localhost:2380';
const TCP_URL = /^(https?):\/\/(\[.+\]|[^:/]*):(\d+)$/;
/** The values that Go's strconv.ParseBool reads as true. */
const TRUE = /^(?:1|t|true)$/i;

/** @throws Failure `configuration` if the settings are uncertain, or describe a layout that cannot be restored */
export async function readMember(node: Node, launch: Launch): Promise<LocalMember> {
  const { source, locate } = launch;
  const read = await readEtcdSettings(node, launch);
  const name = read('name') ?? 'default';
  const given = read('data-dir') ?? `${name}.etcd`;
  const dataDir = locate(given);
  if (dataDir === undefined)
    throw uncertainError(source, `its data directory ${given} is not a known path on the node`);
  if (read('wal-dir'))
    throw layoutError(
      `${source} has --wal-dir, so etcd's data is in two places, which cannot be swapped atomically. Restore into a ` +
        'directory with --into DIR, and move the files manually',
    );
  const listUrls = (flag: string, byDefault = ''): ListenUrl[] =>
    (read(flag) ?? byDefault).split(',').flatMap((item) => {
      const url = item.trim();
      const [, scheme, host, port] = TCP_URL.exec(url) ?? [];
      if (scheme !== undefined && host !== undefined) return [{ scheme, host, port: Number(port) }];
      if (url === '' || /^unixs?:/.test(url)) return [];
      throw uncertainError(source, `--${flag} has an invalid URL`);
    });
  const readTlsFiles = (prefix: string): TlsFiles | undefined => {
    const [ca, cert, key] = ['trusted-ca-file', 'cert-file', 'key-file'].map((file) => {
      const path = read(prefix + file);
      return path && (locate(path) ?? path);
    });
    return ca && cert && key ? { ca, cert, key } : undefined;
  };
  const clients = listUrls('listen-client-urls', DEFAULT_CLIENT_URL);
  if (clients.length === 0)
    throw layoutError(
      `${source} has only unix sockets in --listen-client-urls, so the result of a restore cannot be checked. Add a ` +
        'TCP URL, or restore into a directory with --into DIR',
    );
  const metrics = [...listUrls('listen-metrics-urls'), ...listUrls('listen-client-http-urls')];
  const peers = listUrls('listen-peer-urls', DEFAULT_PEER_URL);
  const sockets = [...clients, ...metrics, ...peers].map(({ host, port }) => ({ host, port }));
  const peerUrls = (read('initial-advertise-peer-urls') ?? DEFAULT_PEER_URL).replaceAll(' ', '');
  const token = read('initial-cluster-token');
  const [tls, peerTls] = [readTlsFiles(''), readTlsFiles('peer-')];
  return {
    name,
    peerUrls,
    dataDir,
    clientUrls: clients.map(toConnectUrl),
    metricsUrls: metrics.map(toConnectUrl),
    ...(tls && { tls }),
    ...(peerTls && { peerTls }),
    initialCluster:
      read('initial-cluster') ??
      peerUrls
        .split(',')
        .map((url) => `${name}=${url}`)
        .join(','),
    ...(token && { token }),
    ...(TRUE.test(read('force-new-cluster') ?? '') && { forcesNewCluster: true }),
    sockets,
  };
}

interface ListenUrl extends SocketAddress {
  scheme: string;
}

const toConnectUrl = ({ scheme, host, port }: ListenUrl): string =>
  `${scheme}://${toConnectHost(host)}:${port}`;
