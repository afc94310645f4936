import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { ignoring } from '../../storage/file/system.ts';
import type { LocalMember } from './member.ts';
import type { Node } from './paths.ts';

const CERTIFICATE = '/etc/kubernetes/pki/etcd/peer.crt';
const DATA = '/var/lib/etcd';

/**
 * The etcd that kubeadm will set up on a machine that has only its certificates yet: they say its name and its address.
 * Undefined if there are none.
 */
export async function futureMember(node: Node): Promise<LocalMember | undefined> {
  const text = await ignoring(['ENOENT'], () => readFile(node.toLocalPath(CERTIFICATE)));
  if (text === undefined) return undefined;
  const { subject, subjectAltName = '' } = new X509Certificate(text);
  const [, name] = /^CN=(.+)$/m.exec(subject) ?? [];
  const addresses = [...subjectAltName.matchAll(/IP Address:([^,\s]+)/g)].map(([, address = '']) => address);
  const address = addresses.find((one) => !/^(127\.|0:0:0:0:0:0:0:1$)/.test(one));
  if (name === undefined || address === undefined) return undefined;
  const host = address.includes(':') ? `[${address}]` : address;
  const peerUrls = `https://${host}:2380`;
  return {
    isFuture: true,
    name,
    peerUrls,
    listenPeerUrls: [peerUrls],
    dataDir: DATA,
    clientUrls: [`https://${host}:2379`],
    metricsUrls: [],
    initialCluster: `${name}=${peerUrls}`,
    ports: [],
  };
}

/** kubeadm refuses a folder with data unless it is told that they are wanted. */
export const SET_UP =
  'Set up the control plane on these data, with the flags or the --config of the original installation: kubeadm init ' +
  '--ignore-preflight-errors=DirAvailable--var-lib-etcd';
