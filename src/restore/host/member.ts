import { Failure } from '../../errors.ts';
import type { Component, StaticPod } from './static-pods.ts';

interface TlsFiles {
  ca: string;
  cert: string;
  key: string;
}

/** The etcd of this node, running or not. Paths are the node's. */
export interface LocalMember {
  /** undefined: a static pod */
  unit?: string;
  /** it is not set up yet */
  isFuture?: true;
  name: string;
  /** its own, comma separated */
  peerUrls: string;
  dataDir: string;
  /** where it answers clients, and only `/health` and metrics */
  clientUrls: string[];
  metricsUrls: string[];
  tls?: TlsFiles;
  /** what it shows the other members */
  peerTls?: TlsFiles;
  /** undefined if nothing says it */
  version?: string;
  /** what it was told at its first start: on kubeadm's later nodes not all members */
  initialCluster: string;
  /** The value of --initial-cluster-token, if it is set. */
  token?: string;
  /** Set if etcd starts with --force-new-cluster. */
  forcesNewCluster?: true;
  ports: number[];
}

/** What runs on this node and has to stop. */
export interface ControlPlane {
  member: LocalMember;
  pods: ReadonlyMap<Component, StaticPod>;
}

type Settings = Pick<StaticPod, 'flag' | 'onNode'>;

const DEFAULT_CLIENT_URL = 'http://localhost:2379';
const DEFAULT_PEER_URL = 'http://localhost:2380';

/**
 * Reads what etcd is told, by its manifest or its unit.
 * @throws Failure `configuration` if its data are laid out in a way that cannot be restored
 */
export function parseMemberSettings(source: string, { flag, onNode }: Settings): LocalMember {
  const dataDir = flag('data-dir');
  const name = flag('name') ?? 'default';
  if (dataDir === undefined)
    throw new Failure('configuration', `${source} has no --data-dir, so the place of etcd's data is unknown`);
  if (flag('wal-dir'))
    throw new Failure(
      'configuration',
      `${source} has --wal-dir, so etcd's data are in two places: this command cannot swap both at once. Restore into a ` +
        'folder with --into, and move its files by hand',
    );
  const peerUrls = flag('initial-advertise-peer-urls') ?? DEFAULT_PEER_URL;
  const clientUrls = listOf(flag('listen-client-urls') ?? DEFAULT_CLIENT_URL);
  const metricsUrls = listOf(flag('listen-metrics-urls') ?? '');
  const listening = [...clientUrls, ...metricsUrls, ...listOf(flag('listen-peer-urls') ?? DEFAULT_PEER_URL)];
  const tlsOf = (prefix: string): TlsFiles | undefined => {
    const [ca, cert, key] = ['trusted-ca-file', 'cert-file', 'key-file'].map((file) => flag(prefix + file));
    return ca && cert && key ? { ca: onNode(ca), cert: onNode(cert), key: onNode(key) } : undefined;
  };
  const token = flag('initial-cluster-token');
  const [tls, peerTls] = [tlsOf(''), tlsOf('peer-')];
  return {
    name,
    peerUrls,
    dataDir: onNode(dataDir),
    clientUrls: clientUrls.map(reachable),
    metricsUrls: metricsUrls.map(reachable),
    ...(tls && { tls }),
    ...(peerTls && { peerTls }),
    initialCluster: flag('initial-cluster') ?? `${name}=${peerUrls}`,
    ...(token && { token }),
    ...(flag('force-new-cluster') === 'true' && { forcesNewCluster: true }),
    ports: [...new Set(listening.map(portOf))],
  };
}

const listOf = (text: string): string[] => text.split(',').filter((part) => part !== '');

/** A member that listens on all addresses is asked on this machine's own. */
const reachable = (url: string): string =>
  url.replace('//0.0.0.0:', '//127.0.0.1:').replace('//[::]:', '//[::1]:');

const portOf = (url: string): number => Number(new URL(url).port);
