import { open } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { parse } from 'yaml';
import type { Failure } from '../../errors.ts';
import { ignoreErrors, readIfExists } from '../../util/fs.ts';
import { getAt } from '../../util/json.ts';
import { layoutError } from '../plan/errors.ts';
import { type Command, parseFlags, UNKNOWN, unwrapCommand } from './command-line.ts';
import type { Node } from './paths.ts';
import { type SocketAddress, toConnectHost } from './processes.ts';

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
  isUnprovisioned?: true;
  name: string;
  /** The advertised peer URLs, separated by commas. */
  peerUrls: string;
  dataDir: string;
  /** The URLs at which this node reaches the member's client API. */
  clientUrls: string[];
  /** The client URLs that it advertises, separated by commas. They can lead to a load balancer. */
  advertisedUrls?: string;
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
  const advertisedUrls = read('advertise-client-urls', true);
  const token = read('initial-cluster-token');
  const [tls, peerTls] = [readTlsFiles(''), readTlsFiles('peer-')];
  return {
    name,
    peerUrls,
    dataDir,
    clientUrls: clients.map(toConnectUrl),
    metricsUrls: metrics.map(toConnectUrl),
    ...(advertisedUrls && { advertisedUrls }),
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

// Reads etcd's settings with the precedence of etcd's server/etcdmain/config.go.

/** How a static pod or a systemd unit starts etcd. */
export interface Launch extends Command {
  /** The host path of the manifest or the unit, for messages. */
  source: string;
  /** Whether the program is a file of the node, and not of an image. */
  isOnHost: boolean;
  /** Returns the host path for a path that etcd opens. Undefined if the node does not have it. */
  locate: (path: string) => string | undefined;
}

/** Returns a setting by the name of its flag. Undefined if it is not set or empty. An optional setting may be uncertain. */
type ReadSetting = (flag: string, isOptional?: boolean) => string | undefined;

export const uncertainError = (source: string, why: string): Failure =>
  layoutError(
    `etcd's settings cannot be determined from ${source}: ${why}. Nothing was changed. On one node only, restore into a directory with ` +
      '--into DIR, and follow the steps that it prints',
  );

/** @throws Failure `configuration` if the settings are uncertain. The returned function throws it for a single setting. */
async function readEtcdSettings(node: Node, launch: Launch): Promise<ReadSetting> {
  const { source, isOnHost, locate } = launch;
  const { args, env } = unwrapCommand(launch);
  const [program = '', ...rest] = args;
  if (!/^etcd(?:[-_]?v?\d[\w.-]*)?$/.test(basename(program)))
    throw uncertainError(source, `it starts etcd through ${basename(program.replaceAll(UNKNOWN, '?'))}`);
  if (isOnHost && (await isScript(node, program)))
    throw uncertainError(source, `${program} is a wrapper script`);
  const { flags, others } = parseFlags(rest);
  // The argument is not quoted, because it may be a secret.
  if (others.length > 0)
    throw uncertainError(source, 'an argument is not a flag, or is only known at run time');
  const lastFlags = new Map(flags);
  const read: ReadSetting = (flag, isOptional) => {
    const value = lastFlags.get(flag) ?? env.get(`ETCD_${flag.toUpperCase().replaceAll('-', '_')}`);
    if (value?.includes(UNKNOWN) && !isOptional)
      throw uncertainError(source, `--${flag} is only known at run time`);
    return value || undefined;
  };
  const configFile = read('config-file');
  if (configFile === undefined) return read;
  const path = locate(configFile);
  if (path === undefined)
    throw uncertainError(source, `its --config-file ${configFile} is not a file on the node`);
  return readConfigFile(node, path);
}

const PROGRAM_DIRECTORIES = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin'];

async function isScript(node: Node, program: string): Promise<boolean> {
  for (const path of program.includes('/')
    ? [program]
    : PROGRAM_DIRECTORIES.map((one) => join(one, program))) {
    if (path.includes(UNKNOWN)) return true;
    await using file = await ignoreErrors(['ENOENT', 'ENOTDIR'], () => open(node.toLocalPath(path)));
    if (file !== undefined) return (await file.read(Buffer.alloc(2), 0, 2, 0)).buffer.toString() === '#!';
  }
  return false;
}

/** With a configuration file, etcd ignores all other flags and variables. */
async function readConfigFile(node: Node, path: string): Promise<ReadSetting> {
  const text = await readIfExists(node.toLocalPath(path));
  if (text === undefined) throw uncertainError(path, 'the file is missing');
  let config: unknown;
  try {
    config = parse(text, { version: '1.1', uniqueKeys: false, logLevel: 'error' });
  } catch {
    throw uncertainError(path, 'it is not valid YAML'); // the parser's message quotes the file
  }
  return (flag) => {
    const [, peer, file] = /^(peer-)?((?:trusted-ca|cert|key)-file)$/.exec(flag) ?? [];
    const value =
      file === undefined
        ? getAt(config, flag)
        : getAt(config, `${peer ? 'peer' : 'client'}-transport-security`, file);
    const isScalar = typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean';
    return (isScalar && String(value)) || undefined;
  };
}
