import { extname, join, resolve } from 'node:path';
import { parse } from 'yaml';
import { Failure } from '../../errors.ts';
import { exists, listDirectory } from '../../util/fs.ts';
import { getAt } from '../../util/json.ts';
import { layoutError, misconfiguredError } from '../plan/errors.ts';
import { type Command, parseFlags, UNKNOWN } from './command-line.ts';
import { type ControlPlane, detectIdentity, type K3sServer } from './find-control-plane.ts';
import type { LocalMember } from './member.ts';
import type { Node } from './paths.ts';
import { toConnectHost } from './processes.ts';
import { findUnit, readText } from './systemd.ts';

// Reads the settings of a k3s server. RKE2 is built on k3s, and has the same settings and files under its own name.

export const K3S_UNITS = { k3s: 'k3s', rke2: 'rke2-server' } as const;
export type K3sProgram = K3sServer['program'];

const SHORT_FLAGS: Record<string, string> = {
  c: 'config',
  d: 'data-dir',
  i: 'node-ip',
  o: 'write-kubeconfig',
  t: 'token',
};
const RKE2_PORT = '9345';

export const getDefaultDataDir = (program: K3sProgram): string => `/var/lib/rancher/${program}`;

const isUnitEnabled = (node: Node, name: string): Promise<boolean> =>
  exists(node.toLocalPath(`/etc/systemd/system/multi-user.target.wants/${name}.service`));

/** What a node has of k3s or RKE2. Paths are host paths. */
export interface Installation {
  program: K3sProgram;
  /** `unused` has only the unit of a server, which is not enabled and has never run. */
  role: 'server' | 'agent' | 'unused';
  dataDir: string;
  snapshots: string;
}

/** Unlike `findK3sServer`, this needs no systemd, and refuses nothing: the files may be leftovers beside another etcd. */
export async function findInstallation(node: Node, program: K3sProgram): Promise<Installation | undefined> {
  const unit = await findUnit(node, K3S_UNITS[program]).catch(ignoreFailure);
  const settings = await readSettings(node, program, unit ?? { args: [], env: new Map() }).catch(
    ignoreFailure,
  );
  const readPath = (name: string): string | undefined => {
    const path = settings?.read(name);
    return path?.includes(UNKNOWN) === false ? resolve('/', path) : undefined;
  };
  const dataDir = readPath('data-dir') ?? getDefaultDataDir(program);
  const found = {
    program,
    dataDir,
    snapshots: readPath('etcd-snapshot-dir') ?? join(dataDir, 'server/db/snapshots'),
  };

  const has = (name: string): Promise<boolean> => exists(node.toLocalPath(join(dataDir, name)));
  if ((await has('server')) || (await isUnitEnabled(node, K3S_UNITS[program])))
    return { ...found, role: 'server' };
  // RKE2 installs the unit of a server on agents too.
  if (await isUnitEnabled(node, `${program}-agent`)) return { ...found, role: 'agent' };
  if (unit?.args[1] !== 'server') return undefined;
  return { ...found, role: (await has('agent/kubelet.kubeconfig')) ? 'agent' : 'unused' };
}

function ignoreFailure(error: unknown): undefined {
  if (error instanceof Failure) return undefined;
  throw error;
}

/** @returns undefined if systemd does not run the server @throws Failure `configuration` if its settings are uncertain */
export async function findK3sServer(node: Node, program: K3sProgram): Promise<ControlPlane | undefined> {
  const unit = await findUnit(node, K3S_UNITS[program]);
  if (unit?.args[1] !== 'server') return undefined;
  if (unit.args.some((arg) => arg.includes(UNKNOWN)))
    throw layoutError(`an argument in ${unit.source} is only known at run time. Nothing was changed`);
  const { read, etcdFlags } = await readSettings(node, program, unit);
  if (read('disable-etcd') === 'true' || read('datastore-endpoint') !== undefined)
    throw layoutError(`${program} on this node runs no etcd. Run the command on a node that does`);
  const base = read('data-dir') ?? getDefaultDataDir(program);
  if (!base.startsWith('/'))
    throw layoutError(`the data-dir of ${program} is a relative path. Nothing was changed. Make it absolute`);
  const moved = etcdFlags.find((flag) => /^-*(?:data|wal)-dir=/.test(flag));
  if (moved !== undefined)
    throw layoutError(
      `${program} has the etcd-arg ${moved}, but its reset writes only to ${base}/server/db/etcd. Nothing was changed. ` +
        "Move etcd's files there, and remove that setting",
    );

  const tokenFile = read('token-file');
  const k3s = {
    program,
    unit,
    directory: join(base, 'server'),
    token: tokenFile === undefined ? read('token') : (await readText(node, tokenFile))?.trim(),
    port: program === 'rke2' ? RKE2_PORT : (read('supervisor-port') ?? read('https-listen-port') ?? '6443'),
    kubeconfig:
      read('write-kubeconfig') ?? read('kubeconfig-output') ?? `/etc/rancher/${program}/${program}.yaml`,
    isEnabled: await isUnitEnabled(node, K3S_UNITS[program]),
    runtime: read('container-runtime-endpoint'),
  };
  const address = read('node-ip')?.split(',')[0] ?? (await detectIdentity(read('flannel-iface'))).address;
  const name = read('node-name') ?? (await detectIdentity()).name;
  return { k3s, member: await describeMember(node, k3s, name, toConnectHost(address)), pods: new Map() };
}

/** Flags override the configuration files, which override variables. Of a list, only the first entry is read. */
async function readSettings(node: Node, program: K3sProgram, { args, env }: Command) {
  const flags = new Map<string, string>();
  for (const [given, value] of parseFlags(args).flags) {
    const name = SHORT_FLAGS[given] ?? given;
    if (name !== 'node-ip' || !flags.has(name)) flags.set(name, value);
  }
  const readVariable = (name: string): string | undefined =>
    env.get(`${program}_${name}`.toUpperCase().replaceAll('-', '_'));
  const main = readVariable('config-file') ?? flags.get('config') ?? `/etc/rancher/${program}/config.yaml`;
  const dropIns = (await listDirectory(node.toLocalPath(`${main}.d`)))
    .filter((name) => ['.yaml', '.yml'].includes(extname(name).toLowerCase()))
    .toSorted();
  const files: unknown[] = [];
  for (const path of [main, ...dropIns.map((name) => join(`${main}.d`, name))]) {
    const text = (await readText(node, path)) ?? '';
    try {
      // Every value stays a string: a token may look like a number.
      files.push(parse(text, { schema: 'failsafe', uniqueKeys: false, logLevel: 'error' }));
    } catch {
      throw misconfiguredError(`${path} is not valid YAML. Correct it`); // the parser's message quotes the file
    }
  }

  const read = (name: string): string | undefined => {
    const [inFile] = [files.map((file) => getAt(file, name)).findLast(Boolean)].flat();
    return (flags.get(name) ?? (typeof inFile === 'string' ? inFile : readVariable(name))) || undefined;
  };
  const etcdFlags = [
    ...parseFlags(args).flags.flatMap(([name, value]) => (name === 'etcd-arg' ? value : [])),
    ...files.flatMap((file) => [getAt(file, 'etcd-arg'), getAt(file, 'etcd-arg+')].flat()),
  ].filter((flag) => typeof flag === 'string');
  return { read, etcdFlags };
}

/** The addresses and files are fixed in k3s' pkg/etcd/etcd.go. A new machine has no certificates before its reset. */
async function describeMember(
  node: Node,
  { program, directory }: K3sServer,
  name: string,
  host: string,
): Promise<LocalMember> {
  const locate = (ca: string, own: string) => ({
    ca: `${directory}/tls/etcd/${ca}.crt`,
    cert: `${directory}/tls/etcd/${own}.crt`,
    key: `${directory}/tls/etcd/${own}.key`,
  });
  const [tls, peerTls] = [locate('server-ca', 'client'), locate('peer-ca', 'peer-server-client')];
  const found = await Promise.all(
    [tls, peerTls].flatMap(Object.values<string>).map((path) => exists(node.toLocalPath(path))),
  );
  const loopback = host.startsWith('[') ? '[::1]' : '127.0.0.1';
  return {
    unit: K3S_UNITS[program],
    name,
    peerUrls: `https://${host}:2380`,
    dataDir: join(directory, 'db/etcd'),
    clientUrls: [`https://${host}:2379`],
    // Not the metrics port 2381, which reports health before etcd serves clients.
    metricsUrls: [`https://${loopback}:2382`],
    ...(found.every(Boolean) && { tls, peerTls }),
    initialCluster: `${name}=https://${host}:2380`,
    sockets: [host, loopback].flatMap((one) => [2379, 2380].map((port) => ({ host: one, port }))),
  };
}
