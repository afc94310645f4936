import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { isIPv6 } from 'node:net';
import { formatError, getErrorCode } from '../../errors.ts';
import type { ClusterMember } from '../../etcd/admin.ts';
import { parseMembers } from '../../etcd/cluster/data-directory.ts';
import { explainSelfSigned } from '../../etcd/errors.ts';
import { getAt } from '../../util/json.ts';
import { pause, poll } from '../../util/async.ts';
import {
  findSelf,
  listOthers,
  mergePeers,
  parseInitialCluster,
  type Peer,
  type PeerSurvey,
  type RunningCluster,
  toPeer,
} from '../plan/members.ts';
import { readTls } from '../host/access.ts';
import { EXIT_MS, sendGet } from '../host/health.ts';
import type { Target } from '../target.ts';
import type { LocalMember } from '../host/member.ts';
import { argumentError } from '../plan/errors.ts';

// Finds out what runs on the other nodes. It uses etcd's peer port, which needs no password and responds without a quorum.

type PeerResponse =
  | { clusterId: string; members: ClusterMember[] }
  | { clusterId?: undefined; state: 'stopped' | 'silent' | 'unknown'; reason: string };

const TIMEOUT_MS = 2000;
const HASH_TIMEOUT_MS = 30_000;
const MAX_BYTES = 2 ** 20;
/** Marks the responses of `listenForPeers`, so that a restore on another node does not take them for etcd's. */
const LISTENER_HEADER = 'x-etcd-upkeep-listener';
const SILENT = ['ABORT_ERR', 'ETIMEDOUT', 'EHOSTUNREACH', 'ENETUNREACH', 'ENOTFOUND', 'EAI_AGAIN'];

/** Requests the member list from these peers, and then from the members in it. It never contacts this node. */
export async function surveyPeers(target: Target, peers: readonly Peer[]): Promise<PeerSurvey> {
  const responses = new Map<string, PeerResponse>();
  const requestAll = async (some: readonly Peer[]): Promise<void> => {
    const urls = listOthers(target.member, some).flatMap(({ peerUrls }) => peerUrls);
    const missing = [...new Set(urls)].filter((url) => !responses.has(url));
    await Promise.all(missing.map(async (url) => responses.set(url, await requestMembers(target, url))));
  };
  const listViews = () => [...responses.values()].filter((response) => response.clusterId !== undefined);
  await requestAll(peers);
  await requestAll(listViews().flatMap(({ members }) => members));

  const listResponses = ({ peerUrls }: Peer): PeerResponse[] =>
    peerUrls.flatMap((url) => responses.get(url) ?? []);
  const findProblem = (peer: Peer): string | undefined =>
    listResponses(peer).flatMap((one) => ('state' in one && one.state === 'unknown' ? [one.reason] : []))[0];
  const toCluster = (id: string | undefined, members: readonly ClusterMember[]): RunningCluster => {
    // A first member that has lost its data starts alone, with its old IDs. It does not count for its old cluster.
    const isInCluster = (response: PeerResponse): boolean =>
      response.clusterId !== undefined &&
      response.clusterId === id &&
      (response.members.length > 1 || members.length === 1);
    const isRunning = (member: Peer): boolean =>
      findProblem(member) !== undefined || listResponses(member).some(isInCluster);
    const problem = members.map(findProblem).find(Boolean);
    return { id, members, running: members.filter(isRunning), ...(problem && { problem }) };
  };
  // Two clusters can have the same ID: etcd starts a new one with the old IDs if the first member loses its data.
  const distinct = new Map(
    listViews().map((view) => [[view.clusterId, ...view.members.map(({ id }) => id)].join(), view]),
  );
  const clusters = [...distinct.values()].map(({ clusterId, members }) => toCluster(clusterId, members));
  const all = mergePeers([toPeer(target.member)], peers);
  const unidentified = toCluster(
    undefined,
    all.map((peer) => ({ ...peer, id: '', clientUrls: [], isLearner: false })),
  );
  const isSilent = (peer: Peer): boolean =>
    listResponses(peer).every((one) => 'state' in one && one.state === 'silent');
  return {
    clusters: [...clusters, unidentified].filter(({ running }) => running.length > 0),
    silent: all.slice(1).filter(isSilent),
  };
}

async function requestMembers(target: Target, url: string, mayRetry = true): Promise<PeerResponse> {
  try {
    const { text, headers } = await getFromPeer(target, `${url}/members`, TIMEOUT_MS);
    if (headers[LISTENER_HEADER]) return { state: 'stopped', reason: `${url}: a restore listens there` };
    const clusterId = headers['x-etcd-cluster-id'];
    if (typeof clusterId !== 'string') throw new Error('its response has no cluster ID');
    return { clusterId, members: parseMembers(text) };
  } catch (error) {
    target.signal.throwIfAborted();
    const code = getErrorCode(error) ?? '';
    const state = code === 'ECONNREFUSED' ? 'stopped' : SILENT.includes(code) ? 'silent' : 'unknown';
    if (state !== 'unknown' || !mayRetry)
      return { state, reason: `${url}: ${explainSelfSigned(formatError(error))}` };
    await pause(EXIT_MS, target.signal);
    return requestMembers(target, url, false);
  }
}

/** A member's revision. etcd hashes its database to respond, so use this only for a member without a quorum. */
export const readPeerRevision = async (target: Target, peer: Peer): Promise<number | undefined> =>
  Number(getAt(await readPeerJson(target, peer, '/members/hashkv', HASH_TIMEOUT_MS), 'header', 'revision')) ||
  undefined;

/** The version of a member's cluster, such as `3.6.0`. */
export const readClusterVersion = async (target: Target, peer: Peer): Promise<string | undefined> =>
  /^\d+\.\d+.*/.exec(
    String(getAt(await readPeerJson(target, peer, '/version', TIMEOUT_MS), 'etcdcluster')),
  )?.[0];

/** @returns undefined if the request fails */
async function readPeerJson(
  target: Target,
  { peerUrls }: Peer,
  path: string,
  timeoutMs: number,
): Promise<unknown> {
  try {
    return JSON.parse((await getFromPeer(target, `${peerUrls[0]}${path}`, timeoutMs)).text);
  } catch {
    target.signal.throwIfAborted();
    return undefined;
  }
}

async function getFromPeer({ node, member, signal }: Target, url: string, timeoutMs: number) {
  // With --peer-auto-tls there is no CA, and etcd does not verify its peers either.
  const tls =
    member.peerTls === undefined ? { rejectUnauthorized: false } : await readTls(node, member.peerTls);
  // /members/hashkv needs a JSON body; the other paths ignore it.
  const request = { body: '{}', headers: { 'content-length': '2' } };
  return sendGet(url, tls, { ...request, timeoutMs, maxBytes: MAX_BYTES, signal });
}

const POLL_MS = 500;
const REMIND_MS = 60_000;
/** How long a script waits for the other nodes. It covers the restore of a large backup on the first one. */
export const SCRIPT_WAIT_MS = 30 * 60_000;

/**
 * Polls until other nodes have done their part, and prints what it waits for.
 * @param findMissing Returns what is still missing, or undefined if the wait is over.
 * @param timeoutMs Applies only without a terminal.
 * @returns what was still missing when the time was up
 */
export async function waitForPeers(
  { isInteractive, note, signal, whileIdle }: Target,
  timeoutMs: number,
  findMissing: () => Promise<string | undefined>,
): Promise<string | undefined> {
  const policy = { timeoutMs: isInteractive ? Infinity : timeoutMs, pauseMs: POLL_MS, signal, whileIdle };
  let missing: string | undefined;
  let noted = { missing: '', at: 0 };
  for await (const { elapsedMs, isExpired } of poll(policy)) {
    missing = await findMissing();
    if (missing === undefined || isExpired()) break;
    if (missing !== noted.missing || elapsedMs - noted.at > REMIND_MS) {
      note(`waiting: ${missing}`);
      noted = { missing, at: elapsedMs };
    }
  }
  return missing;
}

/** How long to listen for peers. etcd dials a member that is down several times a second. */
const LISTEN_MS = 1500;

/** The other members that this node knows of: by its data, by its settings, or because they try to reach it. */
export async function discoverPeers(target: Target, inData: readonly Peer[]): Promise<Peer[]> {
  const { member } = target;
  // The settings are those of the first start, so they can name members that were removed long ago.
  if (listOthers(member, inData).length > 0) return mergePeers(listOthers(member, inData));
  const configured = listOthers(member, readConfiguredPeers(member));
  return configured.length > 0 || member.isUnprovisioned
    ? configured
    : listOthers(member, await listenForPeers(target));
}

export function readConfiguredPeers({ initialCluster }: LocalMember): Peer[] {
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
export async function listenForPeers({ node, member, signal }: Target): Promise<Peer[]> {
  const { protocol, hostname, port } = new URL(toPeer(member).peerUrls[0] ?? '');
  const found: Peer[] = [];
  const record = ({ headers }: IncomingMessage, response: ServerResponse): void => {
    const urls = headers['x-peerurls'];
    if (typeof urls === 'string') found.push({ name: '', peerUrls: urls.split(',') });
    response.writeHead(503, { [LISTENER_HEADER]: 'true' }).end();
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
