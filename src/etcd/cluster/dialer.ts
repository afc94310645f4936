import { Failure, withCode } from '../../errors.ts';
import { mapConcurrently } from '../../util/async.ts';
import { Connection, type EtcdSettings } from '../client/connection.ts';
import { listMembers } from '../client/maintenance.ts';
import { readStatus, readStatusOnce, hasLeader } from '../client/status.ts';
import {
  accessDeniedError,
  DialTimeout,
  EtcdError,
  formatEndpointErrors,
  ignoreEtcdError,
  noEndpointError,
  toEtcdError,
} from '../errors.ts';
import { GrpcSession } from '../grpc/session.ts';
import { detectKine, kineError } from '../kine.ts';
import type { ListedMember, Member, MemberStatus } from '../types.ts';
import { findIpv6Fallback } from './addresses.ts';
import { isUnanswered, keepDialing } from './first-contact.ts';

/** The member that responded at an endpoint. */
export interface Responder {
  connection: Connection;
  status: MemberStatus;
  /** The member's list of members; undefined for a learner, which does not give one. */
  members?: readonly ListedMember[];
}

/** The member, or the error, of each endpoint that was dialed. */
export type Responders = ReadonlyMap<string, Responder | EtcdError>;

export const isResponder = (responder: Responder | EtcdError): responder is Responder =>
  !(responder instanceof EtcdError);

/** Whether the connection failed without a sign of a server, such as a TLS error. */
const isAbsent = (responder: Responder | EtcdError): boolean =>
  !isResponder(responder) && responder.code === 'unreachable' && responder.errorCode === 'member-unreachable';

/** How many endpoints are dialed in parallel. */
export const MAX_PARALLEL_DIALS = 16;
/** How many advertised endpoints are dialed in all. This limits the time that a list of dead addresses can cost. */
const MAX_ADVERTISED = 64;

/**
 * Opens the connections of a run, and can close them all. It remembers the result of each endpoint, so a dead one costs
 * one timeout.
 */
export class Dialer {
  readonly settings: EtcdSettings;
  readonly signal: AbortSignal;
  private readonly opened: Connection[] = [];
  private readonly responders = new Map<string, Promise<Responder | EtcdError>>();
  private advertised = 0;

  constructor(settings: EtcdSettings, signal: AbortSignal) {
    this.settings = settings;
    this.signal = signal;
  }

  /** Dials all endpoints of ETCDCTL_ENDPOINTS. */
  async dialConfigured(): Promise<Responders> {
    const dial = (endpoint: string): Promise<[string, Responder | EtcdError]> =>
      keepDialing(
        this,
        () => this.dialWithFallback(endpoint),
        ([, result]) => isUnanswered(result),
      );
    return new Map(await mapConcurrently(this.settings.endpoints, MAX_PARALLEL_DIALS, dial));
  }

  private async dialWithFallback(endpoint: string): Promise<[string, Responder | EtcdError]> {
    const first = await this.dial(endpoint);
    const fallback = findIpv6Fallback(endpoint, this.settings.endpoints);
    if (fallback === undefined || !isAbsent(first)) return [endpoint, first];

    const second = await this.dial(fallback);
    return isAbsent(second) ? [endpoint, first] : [fallback, second];
  }

  /** Dials an endpoint that a member advertises. @param isRetry dials it again if it has not responded */
  async dialAdvertised(endpoint: string, isRetry: boolean): Promise<Responder | EtcdError> {
    const known = this.responders.get(endpoint);
    if (known !== undefined) return isRetry && isUnanswered(await known) ? this.dial(endpoint) : known;
    this.advertised += 1;
    if (this.advertised > MAX_ADVERTISED)
      return new EtcdError('other', `not used: the limit is ${MAX_ADVERTISED} advertised URLs`);
    return this.dial(endpoint);
  }

  private dial(endpoint: string): Promise<Responder | EtcdError> {
    const connection = new Connection(endpoint, this.settings, this.signal);
    this.opened.push(connection);
    const responder = dialMember(connection);
    this.responders.set(endpoint, responder);
    return responder;
  }

  /** Lists the members that have responded so far, of any cluster. */
  async listResponders(): Promise<Responder[]> {
    return (await Promise.all(this.responders.values())).filter(isResponder);
  }

  /** Closes all connections except these. */
  closeAllBut(kept: Iterable<Connection> = []): void {
    const used = new Set(kept);
    for (const connection of this.opened) if (!used.has(connection)) connection.close();
  }
}

async function dialMember(connection: Connection): Promise<Responder | EtcdError> {
  try {
    // The first error counts: the call fails at once if the connection is refused, `dial` if there is no response.
    const [, responder] = await Promise.all([connection.dial(), identify(connection)]);
    return responder;
  } catch (error) {
    connection.close();
    return await detectKine(connection, toEtcdError(error));
  }
}

/** Reads which member this is. @throws EtcdError `no-member` if it is not a member */
async function identify(connection: Connection): Promise<Responder> {
  const found = await readStatus(connection);
  // A learner would refuse the member list, and count that as a failed call.
  if (found.isLearner) return { connection, status: found };
  const members = await readMemberList(connection);
  checkMember(members, found.memberId);
  return { connection, status: found, members };
}

async function readMemberList(connection: Connection): Promise<ListedMember[]> {
  try {
    return await listMembers(connection);
  } catch (error) {
    const { code, errorCode, message } = toEtcdError(error);
    if (code === 'no-member') throw error;
    throw new EtcdError(code, `its member list could not be read: ${message}`, { cause: error, errorCode });
  }
}

/** etcd recommends at most seven. The list is part of the report and of the manifest, so its length needs a limit. */
const MAX_MEMBERS = 500;

/**
 * Checks that a member responded and not a proxy, by looking for its own ID in its member list. Behind a proxy each
 * response can come from another member, so a snapshot would not belong to the status that was read before it.
 * @throws EtcdError `no-member`; `other` if the list is not valid
 */
function checkMember(members: readonly ListedMember[], memberId: string): void {
  const ids = new Set(members.map(({ id }) => id));
  if (members.length > MAX_MEMBERS)
    throw new EtcdError(
      'other',
      `its member list has ${members.length} members, and the limit is ${MAX_MEMBERS}`,
    );
  if (ids.size < members.length) throw new EtcdError('other', 'its member list contains a member twice');
  if (!ids.has(memberId))
    throw new EtcdError(
      'no-member',
      `it is not a member: its own member list does not contain its ID, ${memberId}`,
    );
}

/** A balancer that picks one of three members at random goes unnoticed once in 729 times. */
const BALANCER_PROBES = 6;

/**
 * Whether new connections to the responder's endpoint reach other members. The probes use Node's HTTP/2, as the snapshot
 * does: if a name has several addresses, it can pick another one than the gRPC library.
 */
export async function isLoadBalancer({ connection, status, members }: Responder): Promise<boolean> {
  if (members?.length === 1) return false;
  const probe = async (): Promise<MemberStatus> => {
    using session = await GrpcSession.open(connection);
    return await session.readStatus();
  };
  const probes = Array.from({ length: BALANCER_PROBES }, () => probe().catch(ignoreEtcdError));
  return (await Promise.all(probes)).some((found) => found && found.memberId !== status.memberId);
}

/** A member that returned its member list. */
type ListingResponder = Responder & Required<Pick<Responder, 'members'>>;

const hasMemberList = (responder: Responder): responder is ListingResponder =>
  responder.members !== undefined;

/**
 * Merges the member lists; undefined if there is none. If two lists describe a member differently, the list of the member
 * that has applied most wins. A member that is missing in one of the lists counts as unhealthy for the whole run, so that
 * nothing is changed: one of the lists is outdated or wrong.
 */
export function mergeMemberLists(responders: readonly Responder[]): Member[] | undefined {
  const listers = [...new Set(responders)]
    .filter(hasMemberList)
    .toSorted((a, b) => b.status.raftAppliedIndex - a.status.raftAppliedIndex);
  if (listers.length === 0) return undefined;
  const byId = new Map<string, ListedMember>();
  for (const member of listers.flatMap(({ members }) => members))
    if (!byId.has(member.id)) byId.set(member.id, member);
  return [...byId.values()].slice(0, MAX_MEMBERS).map((member) => withAgreement(member, listers));
}

function withAgreement(member: ListedMember, listers: readonly ListingResponder[]): Member {
  const named = listers.map(({ members }) => members.find(({ id }) => id === member.id));
  const learner = named.every((it) => it === undefined || it.learner);
  const missing = listers.filter((_lister, index) => named[index]?.learner !== learner);
  if (missing.length === 0) return member;
  const [one, ...more] = missing.map(({ connection }) => connection.endpoint);
  const where = more.length === 0 ? one : `${one} and ${more.length} more`;
  const problem = `the member lists contradict each other: it is not a ${learner ? 'learner' : 'voting member'} in the list from ${where}`;
  return { ...member, learner, problem: withCode('cluster-changed', problem) };
}

/** The failure of a run that got no response from any endpoint. */
export async function noResponseError(
  settings: EtcdSettings,
  given: Responders,
  signal: AbortSignal,
): Promise<Failure> {
  const failed = [...given].flatMap(([endpoint, error]) => (isResponder(error) ? [] : [{ endpoint, error }]));
  const denied = failed.find(({ error }) => error.code === 'access');
  if (denied) return accessDeniedError(denied.endpoint, denied.error);
  const kine = failed.find(({ error }) => error.code === 'kine');
  if (kine) return kineError(kine.endpoint);
  const reasons = formatEndpointErrors(failed);
  if (failed.some(({ error }) => error.code === 'no-member')) return noMemberError(reasons);
  const mayHaveConnected = failed.some(({ error }) => !(error instanceof DialTimeout));
  if (settings.credentials && mayHaveConnected && (await isAliveWithoutPassword(settings, signal)))
    return passwordUncheckedError(reasons);
  return noEndpointError(failed);
}

const noMemberError = (reasons: string): Failure =>
  new Failure(
    'unreachable',
    'etcd-endpoint-unusable',
    `no endpoint in ETCDCTL_ENDPOINTS points to a voting member: ${reasons}. Use the members' own endpoints`,
  );

const passwordUncheckedError = (reasons: string): Failure =>
  new Failure(
    'unreachable',
    'cluster-no-leader',
    `etcd responds, but could not check the password of ETCDCTL_USER: ${reasons}. That needs a quorum: check the other ` +
      'members. For an emergency backup, use a client certificate without ETCDCTL_USER',
  );

/** Whether a member responds without a password: that it sees no leader, or that it needs a password. */
async function isAliveWithoutPassword(settings: EtcdSettings, signal: AbortSignal): Promise<boolean> {
  const { credentials: _unused, ...anonymous } = settings;
  const connections = settings.endpoints.map((endpoint) => new Connection(endpoint, anonymous, signal));
  return (await Promise.all(connections.map(isAlive))).includes(true);
}

async function isAlive(connection: Connection): Promise<boolean> {
  try {
    return !hasLeader(await readStatusOnce(connection));
  } catch (error) {
    return toEtcdError(error).code === 'access';
  } finally {
    connection.close();
  }
}
