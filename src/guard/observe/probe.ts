import { Failure } from '../../errors.ts';
import { LOCK_KEY } from '../../util/etcd-keys.ts';
import { mapConcurrently } from '../../util/async.ts';
import type { EtcdSettings } from '../../etcd/client/connection.ts';
import { ASSUMED_QUOTA, listMemberAlarms, type MemberTarget, readQuota } from '../../etcd/client/status.ts';
import { classifyAddresses, findIpv6Fallback } from '../../etcd/cluster/addresses.ts';
import { isUnanswered, keepDialing } from '../../etcd/cluster/first-contact.ts';
import { searchEndpoints } from '../../etcd/cluster/member-search.ts';
import {
  accessDeniedError,
  AUTH_DISABLED_WARNING,
  EtcdError,
  ignoreEtcdError,
  toEtcdError,
} from '../../etcd/errors.ts';
import { detectKine, kineError } from '../../etcd/kine.ts';
import { listPauseWarnings, RESTORE_RANGE } from '../../etcd/restore-keys.ts';
import { explainUnsupportedVersion } from '../../etcd/versions.ts';
import type { ListedMember, Member, MemberStatus, Quota } from '../../etcd/types.ts';
import { encodeMessage } from '../../etcd/grpc/message.ts';
import { GrpcSession } from '../../etcd/grpc/session.ts';
import type { ClusterProbe } from '../decide/action.ts';

/** The status and the quota of one member. */
interface MemberProbe {
  status: MemberStatus;
  quota: Quota;
}

/** What the first endpoint that responds reports. */
interface FirstProbe extends Pick<ClusterProbe, 'lock' | 'endpoint' | 'warnings'> {
  first: MemberProbe;
  list: ListedMember[];
}

const RANGE = '/etcdserverpb.KV/Range';
const CONCURRENCY = 8;

/**
 * Probes the cluster that a run would work on. If no endpoint responds, or another cluster does, a run's client takes over.
 * That client follows a restore, reads the addresses in the data directory, and waits for a late network.
 *
 * @param quotaBytes QUOTA_BYTES: if it is set, no member's quota is read
 * @throws Failure `unreachable` if no endpoint responds, `configuration` if etcd refuses access or is kine, `refused` if etcd
 *   is too old
 */
export async function probeCluster(
  settings: EtcdSettings,
  quotaBytes: number | undefined,
  signal: AbortSignal,
): Promise<ClusterProbe> {
  const light = await probeMembers(settings, quotaBytes, signal);
  const probe = light && !light.sawOtherCluster ? light : await probeInstead(light, settings, signal);
  const [unsupported] = probe.members.flatMap(
    ({ status }) => (status && explainUnsupportedVersion(status.version)) ?? [],
  );
  if (unsupported === undefined) return probe;
  throw new Failure('refused', 'etcd-version-unsafe', `the guard cannot watch this cluster: ${unsupported}`);
}

async function probeInstead(
  light: ClusterProbe | undefined,
  settings: EtcdSettings,
  signal: AbortSignal,
): Promise<ClusterProbe> {
  const { probeWithClient } = await import('./client-probe.ts');
  return probeWithClient(settings, signal).catch((error: unknown) => {
    // If the endpoints lead to unrelated clusters, the first one counts.
    if (light === undefined || !(error instanceof Failure)) throw error;
    return light;
  });
}

/**
 * Reads each member's status, and the keys of the lock and of a restore. With etcd 3.6.6 and later that is one request to each
 * member and three more; earlier versions report their quota only in their metrics.
 *
 * It uses no gRPC library, and compares no member lists: a run that follows inspects the cluster itself.
 * @returns undefined if no endpoint responds
 */
async function probeMembers(
  settings: EtcdSettings,
  quotaBytes: number | undefined,
  signal: AbortSignal,
): Promise<(ClusterProbe & { sawOtherCluster: boolean }) | undefined> {
  const response = await probeFirstEndpoint(settings, quotaBytes, signal);
  if (response === undefined) return undefined;
  const { first, list, ...seen } = response;
  const probes = new Map([[first.status.memberId, first]]);
  const isMissing = ({ id }: ListedMember): boolean => !probes.has(id);
  const results = new Map<string, MemberProbe | EtcdError>([[seen.endpoint, first]]);
  const probe = async (endpoint: string): Promise<MemberProbe | EtcdError> => {
    const known = results.get(endpoint);
    const target = { endpoint, settings, signal };
    const found =
      known ?? (await withSession(target, (one) => probeMember(one, quotaBytes)).catch(toEtcdError));
    results.set(endpoint, found);
    return found;
  };
  const probeMissing = async (): Promise<void> => {
    for (const [endpoint, result] of results) if (isUnanswered(result)) results.delete(endpoint);
    const missing = list.filter(isMissing);
    if (missing.length > 0) await mapConcurrently(settings.endpoints, CONCURRENCY, probe);
    await mapConcurrently(missing, CONCURRENCY, async (member) => {
      const identity = { clusterId: first.status.clusterId, memberId: member.id };
      const advertised = settings.discoverMembers
        ? classifyAddresses(member, settings.endpoints).endpoints
        : [];
      // Configured endpoints first: an advertised address can lead to another etcd with the same IDs.
      const found = await searchEndpoints<MemberProbe>(
        identity,
        [...settings.endpoints, ...advertised],
        probe,
      );
      if (!Array.isArray(found)) probes.set(member.id, found);
    });
  };
  await keepDialing(
    { settings, signal },
    probeMissing,
    () => list.some(isMissing) && [...results.values()].some(isUnanswered),
  );
  return {
    members: list.map((member) => withStatus(member, probes.get(member.id)?.status)),
    quotas: Object.fromEntries([...probes].map(([id, { quota }]) => [id, quota])),
    alarms: listMemberAlarms([...probes.values()]),
    clusterId: first.status.clusterId,
    sawOtherCluster: [...results.values()].some(
      (found) => 'status' in found && found.status.clusterId !== first.status.clusterId,
    ),
    ...seen,
  };
}

/** Finds the prefixes below which there is no key. Each has to end with a slash. If etcd does not respond, it finds none. */
export async function findEmptyPrefixes(
  target: MemberTarget,
  prefixes: readonly string[],
): Promise<string[]> {
  const counts = await withSession(target, (session) =>
    mapConcurrently(prefixes, CONCURRENCY, async (prefix) => {
      // 0 is the character after the slash. Field 7 is `serializable`, and 9 is `count_only`.
      const range = encodeMessage({ 1: prefix, 2: `${prefix.slice(0, -1)}0`, 7: true, 9: true });
      return (await session.call(RANGE, range)).getSigned(4);
    }),
  ).catch(ignoreEtcdError);
  return prefixes.filter((_, index) => counts?.[index] === '0');
}

/** 0 if there is no such key, and undefined if etcd does not respond. */
export async function readModRevision(target: MemberTarget, key: string): Promise<number | undefined> {
  const range = encodeMessage({ 1: key, 7: true, 8: true }); // Field 8 is `keys_only`.
  const response = await withSession(target, (session) => session.call(RANGE, range)).catch(ignoreEtcdError);
  return response && Number(response.getMessages(2)[0]?.getSigned(3) ?? 0);
}

const withStatus = (member: ListedMember, status: MemberStatus | undefined): Member =>
  status === undefined ? member : { ...member, status };

/** Reads the status, the member list and the lock from the first endpoint that responds. */
async function probeFirstEndpoint(
  settings: EtcdSettings,
  quotaBytes: number | undefined,
  signal: AbortSignal,
): Promise<FirstProbe | undefined> {
  let kine: string | undefined;
  const fallbacks = settings.endpoints.flatMap((one) => findIpv6Fallback(one, settings.endpoints) ?? []);
  for (const endpoint of [...settings.endpoints, ...fallbacks]) {
    try {
      return await withSession({ endpoint, settings, signal }, async (session) => {
        const [first, list, lock, restoreKeys] = await Promise.all([
          probeMember(session, quotaBytes),
          session.listMembers().then(refuseProxy),
          readLockValue(session),
          listRestoreKeys(session),
        ]);
        const warnings = listPauseWarnings(restoreKeys, list);
        if (session.isPasswordUnused) warnings.unshift(AUTH_DISABLED_WARNING);
        return { first, list, lock, endpoint, warnings };
      });
    } catch (error) {
      const reason = await detectKine({ endpoint, settings, signal }, toEtcdError(error));
      if (reason.code === 'kine') kine ??= endpoint;
      if (reason.code === 'access') throw accessDeniedError(endpoint, reason);
    }
  }
  if (kine !== undefined) throw kineError(kine);
  return undefined;
}

/** If etcd refuses the read, it lists none. */
async function listRestoreKeys(session: GrpcSession): Promise<string[]> {
  const range = encodeMessage({ 1: RESTORE_RANGE.from, 2: RESTORE_RANGE.below, 7: true });
  const response = await session.call(RANGE, range).catch(ignoreEtcdError);
  return response?.getMessages(2).map((pair) => pair.getString(1)) ?? [];
}

async function withSession<T>(target: MemberTarget, work: (session: GrpcSession) => Promise<T>): Promise<T> {
  using session = await GrpcSession.open(target);
  return await work(session);
}

async function probeMember(session: GrpcSession, quotaBytes: number | undefined): Promise<MemberProbe> {
  const status = await session.readStatus();
  const quota = quotaBytes === undefined ? await readQuota(session.target, status) : ASSUMED_QUOTA;
  return { status, quota };
}

/** etcd's grpc-proxy lists proxies, without IDs. */
function refuseProxy(members: ListedMember[]): ListedMember[] {
  if (members.length > 0 && members.every(({ id }) => id !== '0')) return members;
  throw new EtcdError('no-member', "it is not an etcd member: use the members' own endpoints");
}

const readLockValue = async (session: GrpcSession): Promise<string | undefined> =>
  (await session.call(RANGE, encodeMessage({ 1: LOCK_KEY }))).getMessages(2)[0]?.getString(5);
