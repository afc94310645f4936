import { type Diagnostic, Failure, listMessages, withCode } from '../../errors.ts';
import { mapConcurrently } from '../../util/async.ts';
import type { Connection, EtcdSettings } from '../client/connection.ts';
import { AUTH_DISABLED_WARNING, adviseOnAdvertisedName } from '../errors.ts';
import {
  describeIdentityMismatch,
  formatMember,
  type Identity,
  type ListedMember,
  type Member,
  toMismatchCode,
} from '../types.ts';
import { explainUnsupportedVersion } from '../versions.ts';
import { classifyAddresses, isLoopback } from './addresses.ts';
import {
  MAX_PARALLEL_DIALS,
  Dialer,
  isLoadBalancer,
  isResponder,
  mergeMemberLists,
  noResponseError,
  type Responder,
  type Responders,
} from './dialer.ts';
import { isUnanswered, keepDialing } from './first-contact.ts';
import { findListedMembers } from './listed-members.ts';
import { type Miss, searchEndpoints, selectResponses } from './member-search.ts';
import { findSuccession, listUnjoined } from './succession.ts';

/** The members of a cluster, and one connection to each that can be reached. */
export interface ClusterClient extends Disposable {
  /** The cluster ID, in hexadecimal. */
  id: string;
  settings: EtcdSettings;
  /** The members from the member lists, without their status. */
  members: readonly Member[];
  connections: ReadonlyMap<string, Connection>;
  /** Why a member without a connection has none, by member ID. */
  unreachable: ReadonlyMap<string, Diagnostic>;
  /** Warnings about configured and advertised endpoints that are not used. */
  warnings: readonly Diagnostic[];
  /** Why nothing may be written to this cluster, not even the lock: a member's etcd is too old. */
  unsupported?: string | undefined;
  /** True if no configured endpoint responds, and the data directory has led to the members. */
  isIndirect?: boolean;
  /** The same as `Symbol.dispose`. */
  close(): void;
}

/** The IDs by which to recognize this member. */
export const toIdentity = (
  { id }: Pick<ClusterClient, 'id'>,
  member: Pick<ListedMember, 'id'>,
): Identity => ({ clusterId: id, memberId: member.id });

/**
 * Finds all members of the cluster, and connects to them. A member is known by the ID in its responses, not by its
 * address: two endpoints can lead to one member, and a load balancer leads to all of them. Advertised addresses are dialed
 * too, up to a limit, and never in plain text if the operator gave https.
 *
 * @throws Failure `unreachable` if no endpoint responds, `configuration` if etcd refuses the password, if it is kine, or if the endpoints
 *   belong to different clusters
 */
export async function discover(settings: EtcdSettings, signal: AbortSignal): Promise<ClusterClient> {
  const dialer = new Dialer(settings, signal);
  const close = (): void => dialer.closeAllBut();
  try {
    const given = await dialer.dialConfigured();
    const responding = [...given.values()].filter(isResponder);
    const isIndirect = responding.length === 0;
    const all = isIndirect ? await findListedMembers(dialer, given) : responding;
    if (all.length === 0) throw await noResponseError(settings, given, signal);
    const { id, responders, members, findings, unjoined } = await findCurrent(all, {
      settings,
      given,
      dialer,
    });
    const { connections, unreachable } = collectConnections(members, findings);
    dialer.closeAllBut(connections.values());
    const warnings = [...findings.values()].flatMap(({ warning }) => warning ?? []);
    warnings.push(...unjoined, ...listUnusedEndpoints(given, members, settings));
    if (responders.some(({ connection }) => connection.isPasswordUnused))
      warnings.push(AUTH_DISABLED_WARNING);
    const [unsupported] = listFound(findings).flatMap(
      ({ status }) => explainUnsupportedVersion(status.version) ?? [],
    );
    return {
      id,
      settings,
      members,
      connections,
      unreachable,
      warnings,
      unsupported,
      isIndirect,
      close,
      [Symbol.dispose]: close,
    };
  } catch (error) {
    close();
    throw error;
  }
}

/** Finds the cluster of the endpoints and its members or, if a restore has replaced that cluster, its successor. */
async function findCurrent(given: readonly Responder[], search: Omit<SearchContext, 'id'>) {
  const amongGiven = await findSuccession(given);
  const selected = selectCluster(given.filter((one) => !amongGiven?.replaced.includes(one)));
  const found = await findAll(selected.responders, { ...search, id: selected.id });

  // The successor may respond only at the addresses that the replaced members advertise.
  const succession = amongGiven ?? (await findSuccession(await search.dialer.listResponders()));
  const unjoined = succession ? listUnjoined(succession) : [];
  if (!succession?.replaced.some(({ status }) => status.clusterId === selected.id))
    return { ...selected, ...found, unjoined };
  const { id, responders } = succession;
  return { id, responders, ...(await findAll(responders, { ...search, id })), unjoined };
}

/**
 * Finds all members that the given endpoints list, then for those that only the members found so far list: an
 * outdated or wrong list can lack members. Ends when there is no new member.
 */
async function findAll(responders: readonly Responder[], search: SearchContext) {
  const findings = new Map<string, Finding>();
  for (;;) {
    const members = mergeMemberLists([...responders, ...listFound(findings)]);
    if (members === undefined) throw onlyLearnersError(responders);
    const unknown = members.filter(({ id }) => !findings.has(id));
    if (unknown.length === 0) return { members, findings };
    await mapConcurrently(unknown, MAX_PARALLEL_DIALS, async (member) => {
      findings.set(member.id, await findMember(member, search));
    });
  }
}

const listFound = (findings: ReadonlyMap<string, Finding>): Responder[] =>
  [...findings.values()].flatMap(({ found }) => ('code' in found ? [] : found));

function collectConnections(members: readonly Member[], findings: ReadonlyMap<string, Finding>) {
  const connections = new Map<string, Connection>();
  const unreachable = new Map<string, Diagnostic>();
  for (const { id, problem } of members) {
    const found = findings.get(id)?.found;
    if (found === undefined) continue;
    if ('connection' in found) connections.set(id, found.connection);
    else
      unreachable.set(id, problem ? withCode(problem.code, `${problem.message}; ${found.message}`) : found);
  }
  return { connections, unreachable };
}

/**
 * Finds the cluster that the endpoints belong to, and its own responders. A member that was recreated alone is now a
 * cluster of its own: it counts as an unhealthy member of the cluster that lists its address.
 */
function selectCluster(responders: readonly Responder[]): { id: string; responders: readonly Responder[] } {
  const byCluster = Map.groupBy(responders, ({ status }) => status.clusterId);
  const complete = [...byCluster].filter(([, own]) => {
    const members = own.flatMap((responder) => responder.members ?? []);
    return responders.every((one) => own.includes(one) || isAdvertisedBy(one, members));
  });
  const [only, ...more] = complete;
  if (only !== undefined && more.length === 0) return { id: only[0], responders: only[1] };
  const seen = responders
    .map((responder) => `${responder.connection.endpoint}: ${responder.status.clusterId}`)
    .join(', ');
  throw new Failure(
    'configuration',
    'etcd-endpoint-unusable',
    `ETCDCTL_ENDPOINTS has members of different clusters (${seen}). During a restore, run etcd-upkeep ` +
      'restore --join on each node that has not joined yet. Otherwise, use the endpoints of one cluster',
  );
}

const isAdvertisedBy = ({ connection }: Responder, members: readonly ListedMember[]): boolean =>
  members.some((member) =>
    classifyAddresses(member, [connection.endpoint]).endpoints.includes(connection.endpoint),
  );

function onlyLearnersError(responders: readonly Responder[]): Failure {
  const learners = responders.map(({ connection }) => connection.endpoint).join(', ');
  return new Failure(
    'unreachable',
    'etcd-endpoint-unusable',
    `ETCDCTL_ENDPOINTS has only learners (${learners}), which cannot be backed up: add the endpoint of a voting member`,
  );
}

/**
 * Warnings about given endpoints that did not respond. One that a member advertises is left out: that member is reported
 * itself.
 */
function listUnusedEndpoints(
  given: Responders,
  members: readonly Member[],
  settings: EtcdSettings,
): Diagnostic[] {
  const own = new Set(members.flatMap((member) => classifyAddresses(member, settings.endpoints).endpoints));
  return [...given].flatMap(([endpoint, responder]) => {
    if (isResponder(responder)) return [];
    const isNoMember = responder.code === 'no-member' || responder.code === 'kine';
    if (!isNoMember && own.has(endpoint)) return [];
    const what = isNoMember ? 'is not used' : 'did not respond';
    return withCode(
      'etcd-endpoint-unusable',
      `${endpoint} in ETCDCTL_ENDPOINTS ${what}: ${responder.message}`,
    );
  });
}

/** What is needed to find a member. */
interface SearchContext {
  /** The cluster's ID. */
  id: string;
  settings: EtcdSettings;
  /** The responses of the given endpoints. */
  given: Responders;
  /** Dials the endpoints that members advertise. */
  dialer: Dialer;
}

/** The member with its connection, or the reason why it was not found. */
interface Finding {
  found: Responder | Diagnostic;
  /** A warning about advertised addresses that are not used. */
  warning?: Diagnostic;
}

const NOT_CONFIGURED = withCode(
  'member-address-unusable',
  'no endpoint in ETCDCTL_ENDPOINTS points to it, and DISCOVER_MEMBERS is false',
);
const NOT_STARTED = withCode(
  'member-not-started',
  'it was added and never started: it has no name and no client URLs',
);

/**
 * A configured endpoint wins over an advertised address, which can lead to another etcd with the same IDs: all
 * single-member clusters with default flags share them. Only a load balancer in front of several members is bypassed.
 */
async function findMember(member: ListedMember, search: SearchContext): Promise<Finding> {
  const identity = toIdentity(search, member);
  const given = selectResponses<Responder>(identity, search.given.values());
  const [asGiven] = given;
  if (!search.settings.discoverMembers) return { found: asGiven ?? NOT_CONFIGURED };
  if (member.name === '' && member.clientUrls.length === 0 && asGiven === undefined)
    return { found: NOT_STARTED };
  const { endpoints, plain, refused } = classifyAddresses(member, search.settings.endpoints);
  const useGiven = (found: Responder): Finding => {
    if (plain.length === 0) return { found };
    const message = `member ${formatMember(member)} is reached through ${found.connection.endpoint} in ETCDCTL_ENDPOINTS: ${explainPlainText(plain)}`;
    return { found, warning: withCode('member-address-unusable', truncateReason(message)) };
  };
  for (const responder of given) {
    const isAdvertised = endpoints.includes(responder.connection.endpoint);
    if (isAdvertised || !(await isLoadBalancer(responder))) return useGiven(responder);
  }
  const found = await keepDialing(
    search.dialer,
    (isRetry) =>
      searchEndpoints<Responder>(identity, endpoints, (one) => search.dialer.dialAdvertised(one, isRetry)),
    (misses) => Array.isArray(misses) && misses.some(({ result }) => isUnanswered(result)),
  );
  if (!Array.isArray(found)) return { found };
  if (asGiven !== undefined) return useGiven(asGiven);
  const problems = found.map((miss) => explainMiss(identity, miss));
  const reasons = [
    ...listMessages(problems),
    ...(plain.length > 0 ? [explainPlainText(plain)] : []),
    ...refused,
  ];
  const why = reasons.length > 0 ? truncateReason(reasons.join('; ')) : 'it advertises no client URL';
  return { found: withCode(problems[0]?.code ?? 'member-address-unusable', why) };
}

const MAX_REASON_CHARS = 800;

/** Cuts a reason, because the manifest has those of all members, and must stay readable. */
const truncateReason = (text: string): string =>
  text.length > MAX_REASON_CHARS ? `${text.slice(0, MAX_REASON_CHARS)}...` : text;

const ONLY_LOOPBACK =
  ' (it advertises a loopback address, as on k0s. If it also listens on another address, add that to ETCDCTL_ENDPOINTS)';

/** Says why an advertised endpoint is not used. */
function explainMiss(expected: Identity, { endpoint, result }: Miss<Responder>): Diagnostic {
  if (!isResponder(result)) {
    const advice = adviseOnAdvertisedName(result);
    const code = advice === '' ? result.errorCode : 'member-address-unusable';
    return withCode(code, `${endpoint}: ${result.message}${advice}`);
  }
  const other = describeIdentityMismatch(expected, result.status);
  const isLocal = result.status.clusterId === expected.clusterId && isLoopback(endpoint);
  return withCode(
    toMismatchCode(expected, result.status),
    `${endpoint}: ${other} responds there${isLocal ? ONLY_LOOPBACK : ''}`,
  );
}

/** The problem with addresses in plain text, and what to do. */
const explainPlainText = (plain: readonly string[]): string =>
  `it advertises plain text (${plain.join(', ')}), which is not used if ETCDCTL_ENDPOINTS is https. Set its ` +
  '--advertise-client-urls to https, or add its https URL to ETCDCTL_ENDPOINTS';
