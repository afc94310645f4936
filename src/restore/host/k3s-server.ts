import { extname, join } from 'node:path';
import { parse } from 'yaml';
import { exists, listDirectory } from '../../util/fs.ts';
import { getAt } from '../../util/json.ts';
import { layoutError, misconfiguredError } from '../plan/errors.ts';
import { parseFlags, UNKNOWN } from './command-line.ts';
import { type ControlPlane, detectIdentity, type K3sServer } from './find-control-plane.ts';
import type { LocalMember } from './member.ts';
import type { Node } from './paths.ts';
import { toConnectHost } from './processes.ts';
import { findUnit, readText, type Unit } from './systemd.ts';

// Reads the settings of a k3s server. RKE2 is built on k3s, and has the same settings and files under its own name.

export const K3S_UNITS = { k3s: 'k3s', rke2: 'rke2-server' } as const;
export type K3sProgram = K3sServer['program'];

const SHORT_FLAGS: Record<string, string> = { c: 'config', d: 'data-dir', i: 'node-ip', t: 'token' };
const RKE2_PORT = '9345';

/** @returns undefined if systemd does not run the server @throws Failure `configuration` if its settings are uncertain */
export async function findK3sServer(node: Node, program: K3sProgram): Promise<ControlPlane | undefined> {
  const unit = await findUnit(node, K3S_UNITS[program]);
  if (unit?.args[1] !== 'server') return undefined;
  if (unit.args.some((arg) => arg.includes(UNKNOWN)))
    throw layoutError(`an argument in ${unit.source} is only known at run time. Nothing was changed`);
  const read = await readSettings(node, program, unit);
  if (read('disable-etcd') === 'true' || read('datastore-endpoint') !== undefined)
    throw layoutError(`${program} on this node runs no etcd. Run the command on a node that does`);
  const tokenFile = read('token-file');
  const k3s = {
    program,
    unit,
    directory: join(read('data-dir') ?? `/var/lib/rancher/${program}`, 'server'),
    token: tokenFile === undefined ? read('token') : (await readText(node, tokenFile))?.trim(),
    port: program === 'rke2' ? RKE2_PORT : (read('supervisor-port') ?? read('https-listen-port') ?? '6443'),
    runtime: read('container-runtime-endpoint'),
  };
  const address = read('node-ip')?.split(',')[0] ?? (await detectIdentity(read('flannel-iface'))).address;
  const name = read('node-name') ?? (await detectIdentity()).name;
  return { k3s, member: await describeMember(node, k3s, name, toConnectHost(address)), pods: new Map() };
}

/** Flags override the configuration files, which override variables. Of a list, only the first entry is read. */
async function readSettings(node: Node, program: K3sProgram, { args, env }: Unit) {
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
  return (name: string): string | undefined => {
    const [inFile] = [files.map((file) => getAt(file, name)).findLast(Boolean)].flat();
    return (flags.get(name) ?? (typeof inFile === 'string' ? inFile : readVariable(name))) || undefined;
  };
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
