import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { isIPv6 } from 'node:net';
import { pause } from '../../util/async.ts';
import { findSelf, listOthers, mergePeers, parseInitialCluster, type Peer, toPeer } from '../plan/members.ts';
import { readTls } from '../host/health.ts';
import type { LocalMember } from '../host/member.ts';
import type { Target } from '../target.ts';
import { argumentError } from '../plan/errors.ts';

/** How long to listen for peers. etcd dials a member that is down several times a second. */
const LISTEN_MS = 1500;

/** The other members that this node knows of: by its data, by its settings, or because they try to reach it. */
export async function discoverPeers(target: Target, inData: readonly Peer[]): Promise<Peer[]> {
  const { member } = target;
  // The settings are those of the first start, so they can name members that were removed long ago.
  if (listOthers(member, inData).length > 0) return mergePeers(listOthers(member, inData));
  const configured = listOthers(member, readConfiguredPeers(member));
  return configured.length > 0 || member.isFuture
    ? configured
    : listOthers(member, await listenForPeers(target));
}

function readConfiguredPeers({ initialCluster }: LocalMember): Peer[] {
  try {
    return parseInitialCluster(initialCluster);
  } catch {
    return []; // such as unix:// URLs, which no other node can use
  }
}

/**
 * Listens on the peer port for a moment, if etcd does not. kubeadm's first node names no other member in its settings, so
 * this is the only way to find them after it has lost its data.
 */
async function listenForPeers({ node, member, signal }: Target): Promise<Peer[]> {
  const { protocol, hostname, port } = new URL(toPeer(member).peerUrls[0] ?? '');
  const found: Peer[] = [];
  const record = ({ headers }: IncomingMessage, response: ServerResponse): void => {
    const urls = headers['x-peerurls'];
    if (typeof urls === 'string') found.push({ name: '', peerUrls: urls.split(',') });
    response.writeHead(503).end();
  };
  const server =
    protocol === 'https:'
      ? createHttpsServer({ ...(await readTls(node, member.peerTls)), requestCert: true }, record)
      : createHttpServer(record);
  const isListening = await new Promise((resolve) => {
    server.on('error', () => resolve(false));
    server.listen(Number(port), hostname.replaceAll(/[[\]]/g, ''), () => resolve(true));
  });
  try {
    if (isListening) await pause(LISTEN_MS, signal);
  } finally {
    server.close();
    server.closeAllConnections();
  }
  return mergePeers(found);
}

/** Reads the argument of --join. The scheme and the port are this member's by default. @throws Failure `configuration` */
export function parseHost(host: string, member: LocalMember): Peer {
  const own = new URL(toPeer(member).peerUrls[0] ?? '');
  const url = URL.parse(
    host.includes('://') ? host : `${own.protocol}//${isIPv6(host) ? `[${host}]` : host}`,
  );
  if (url === null || !url.protocol.startsWith('http') || url.pathname !== '/' || url.username !== '')
    throw argumentError(
      `--join ${JSON.stringify(host)} should be a host, HOST:PORT, or a peer URL such as https://10.0.0.1:2380`,
    );
  const peer = { name: '', peerUrls: [`${url.protocol}//${url.hostname}:${url.port || own.port}`] };
  if (findSelf(member, [peer]))
    throw argumentError(`--join ${host} is this node: specify a node whose etcd is running`);
  return peer;
}
