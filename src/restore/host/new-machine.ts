import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { hostname, networkInterfaces } from 'node:os';
import { ignoreErrors } from '../../util/fs.ts';
import { exists } from './files.ts';
import type { LocalMember } from './member.ts';
import type { Node } from './paths.ts';
import { extractAddress } from '../plan/members.ts';
import { misconfiguredError } from '../plan/errors.ts';

// A new machine has no etcd yet. The restore writes the data, and `kubeadm init` sets up the control plane on it.

export const PKI = '/etc/kubernetes/pki';
export const PEER_CERTIFICATE = `${PKI}/etcd/peer.crt`;
export const ETCD_CA_KEY = `${PKI}/etcd/ca.key`;
const DATA = '/var/lib/etcd';

/** The name and the address that kubeadm gives a node. */
export interface NodeIdentity {
  name: string;
  address: string;
}

/** The member that kubeadm will set up with the node's certificates. Undefined if the node has neither etcd's CA nor a peer certificate. */
export async function readFutureMember(node: Node): Promise<LocalMember | undefined> {
  const certificate = await ignoreErrors(['ENOENT'], () => readFile(node.toLocalPath(PEER_CERTIFICATE)));
  const identity = certificate && parseIdentity(certificate);
  if (identity) return createFutureMember(identity);
  return (await exists(node.toLocalPath(ETCD_CA_KEY)))
    ? createFutureMember(await detectIdentity())
    : undefined;
}

export function createFutureMember({ name, address }: NodeIdentity): LocalMember {
  const host = address.includes(':') ? new URL(`https://[${address}]`).host : address;
  const peerUrls = `https://${host}:2380`;
  return {
    isFuture: true,
    name,
    peerUrls,
    dataDir: DATA,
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
