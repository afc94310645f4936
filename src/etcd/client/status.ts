import type { IncomingMessage } from 'node:http';
import { readBounded } from '../../util/bounded.ts';
import { createAgents, sendRequest } from '../../util/http.ts';
import { EtcdError, NO_LEADER } from '../errors.ts';
import type { Message } from '../grpc/message.ts';
import { type Alarm, DEFAULT_QUOTA_BYTES, type MemberStatus, type Quota } from '../types.ts';
import { canReportQuota, explainUnsupportedVersion } from '../versions.ts';
import type { Connection } from './connection.ts';
import { toAlarm, toHexId, parseResponseId, retryRepeatable, parseInteger } from './responses.ts';
import { buildTlsOptions } from './tls.ts';

/** Reads a member's status. @throws EtcdError */
export const readStatus = (connection: Connection): Promise<MemberStatus> =>
  retryRepeatable(() => readStatusOnce(connection));

/** Like `readStatus`, without retries: for polling. */
export const readStatusOnce = async (connection: Connection, timeoutMs?: number): Promise<MemberStatus> =>
  parseMemberStatus(await connection.fullStatus(timeoutMs));

/**
 * Reads etcd's `StatusResponse` (api/etcdserverpb/rpc.proto). etcd3's copy of that file lacks the quota (12) and the
 * downgrade (13), which etcd reports from 3.6 on.
 * @throws EtcdError if it is not valid
 */
export function parseMemberStatus(message: Message): MemberStatus {
  const [header] = message.getMessages(1);
  if (header === undefined) throw new EtcdError('other', 'the member sent a status without a header');
  const version = message.getString(2);
  const leaderId = message.getId(4);
  const quota = parseInteger(message.getSigned(12), 'the quota', Number.MIN_SAFE_INTEGER); // below 0: none
  const [downgrade] = message.getMessages(13);
  // An old etcd does not report it, which must not look like a file that is all free space.
  const inUse = message.getSigned(explainUnsupportedVersion(version) === undefined ? 9 : 3);
  return {
    memberId: parseResponseId(header.getUnsigned(2), "the member's ID"),
    clusterId: parseResponseId(header.getUnsigned(1), "the cluster's ID"),
    version,
    dbSize: parseInteger(message.getSigned(3), 'the db size'),
    dbSizeInUse: parseInteger(inUse, 'the db size in use'),
    ...(leaderId !== '0' && { leaderId }),
    isLearner: message.isTrue(10),
    revision: parseInteger(header.getSigned(3), 'the revision'),
    raftTerm: parseInteger(message.getUnsigned(6), 'the raft term'),
    raftIndex: parseInteger(message.getUnsigned(5), 'the raft index'),
    raftAppliedIndex: parseInteger(message.getUnsigned(7), 'the raft applied index'),
    errors: message.getStrings(8),
    ...(quota !== 0 && { quotaBytes: quota }),
    ...(downgrade?.isTrue(1) && { downgradeTo: downgrade.getString(2) }),
  };
}

/** Whether the member follows a leader. */
export const hasLeader = ({ leaderId, errors }: MemberStatus): boolean =>
  leaderId !== undefined && !errors.includes(NO_LEADER);

/** The alarms in the Status of these members, which needs no quorum. */
export function listMemberAlarms(members: readonly { status?: MemberStatus }[]): Alarm[] {
  const errors = members.flatMap(({ status }) => status?.errors ?? []);
  const alarms = errors.flatMap((text) => {
    // etcd leaves the ID out if it is 0, which means no certain member.
    const match = /^\s*(?:memberID:(\d+)\s+)?alarm:(\w+)/.exec(text);
    return match?.[2] ? toAlarm(toHexId(match[1] ?? '0'), match[2]) : [];
  });
  return deduplicateAlarms(alarms);
}

export const deduplicateAlarms = (alarms: readonly Alarm[]): Alarm[] => [
  ...new Map(alarms.map((alarm) => [`${alarm.memberId} ${alarm.type}`, alarm])).values(),
];

const QUOTA_METRIC = 'etcd_server_quota_backend_bytes';

/** The quota of a member that does not report one. */
export const ASSUMED_QUOTA: Quota = { kind: 'assumed', bytes: DEFAULT_QUOTA_BYTES };

/** A file grows only a little beyond its quota before etcd refuses writes. */
const MAX_OVERSHOOT = 1.1;

/**
 * The quota in a member's status or, for versions that do not have it there, in its metrics. Otherwise
 * the fallback of QUOTA_PREFER_REPORTED, unless the size of the file shows that the real quota is higher.
 */
export async function readQuota(
  target: MemberTarget,
  { version, quotaBytes, dbSize }: MemberStatus,
): Promise<Quota> {
  if (quotaBytes !== undefined && canReportQuota(version)) return toQuota(quotaBytes);
  const { quotaFallbackBytes = 0 } = target.settings;
  const fallback = dbSize < MAX_OVERSHOOT * quotaFallbackBytes ? quotaFallbackBytes : undefined;
  return toQuota((await readMetrics(target)).get(QUOTA_METRIC) ?? fallback);
}

function toQuota(bytes: number | undefined): Quota {
  if (bytes === undefined || Number.isNaN(bytes)) return ASSUMED_QUOTA;
  return bytes < 0 ? { kind: 'none' } : { kind: 'known', bytes };
}

const MAX_METRICS_BYTES = 8 << 20;

/** The endpoint, TLS settings and abort signal of a request to a member. */
export type MemberTarget = Pick<Connection, 'endpoint' | 'settings' | 'signal'>;

/**
 * Reads a member's metrics from `/metrics` on its client URL, by name; only those without labels. Never throws for etcd's
 * errors, because every use has a fallback: `--listen-client-http-urls` moves `/metrics` elsewhere.
 */
export async function readMetrics(target: MemberTarget): Promise<ReadonlyMap<string, number>> {
  const lines = (await tryFetchMetrics(target)).matchAll(/^([a-z_]+) (\S+)$/gm);
  const pairs = Array.from(lines, ([, name = '', value]) => [name, Number(value)] as const);
  return new Map(pairs.filter(([, value]) => Number.isFinite(value)));
}

/** How many calls of a gRPC method a member is handling now, by its metrics; undefined if they cannot be read. */
export async function countOpenCalls(connection: MemberTarget, method: string): Promise<number | undefined> {
  const text = await tryFetchMetrics(connection);
  if (text === '') return undefined;
  const count = (metric: string): number => {
    const lines = text.matchAll(
      new RegExp(`^${metric}\\{[^}]*grpc_method="${method}"[^}]*\\} (\\S+)$`, 'gm'),
    );
    return [...lines].reduce((sum, [, value]) => sum + Number(value), 0);
  };
  return count('grpc_server_started_total') - count('grpc_server_handled_total');
}

/** Returns the member's metrics in the text format; empty if they cannot be read. */
async function tryFetchMetrics(target: MemberTarget): Promise<string> {
  const body = await tryHttpGet(target, '/metrics', target.settings.commandTimeoutMs, (response, signal) =>
    response.statusCode === 200 ? readBounded(response, MAX_METRICS_BYTES, signal) : undefined,
  );
  return body?.toString() ?? '';
}

/** Requests a path of a member's client URL. @returns the result of `read`; undefined if the request fails */
export async function tryHttpGet<T>(
  target: MemberTarget,
  path: string,
  timeoutMs: number,
  read: (response: IncomingMessage, signal: AbortSignal) => Promise<T> | T,
): Promise<T | undefined> {
  const signal = AbortSignal.any([target.signal, AbortSignal.timeout(timeoutMs)]);
  let response: IncomingMessage | undefined;
  try {
    const url = new URL(path, target.endpoint);
    const tls = url.protocol === 'https:' ? buildTlsOptions(url, target.settings.tls) : {};
    response = await sendRequest(url, { signal }, createAgents(undefined, tls));
    return await read(response, signal);
  } catch {
    target.signal.throwIfAborted();
    return undefined;
  } finally {
    response?.destroy(); // the rest is not read
  }
}

const CLOCK_TIMEOUT_MS = 2_000;

/**
 * Reads a member's clock from the Date header of an HTTP response, because no gRPC call reports it.
 * @returns milliseconds since 1970, rounded down to a second; undefined if the client URL serves only gRPC
 */
export const readMemberClock = (target: MemberTarget): Promise<number | undefined> =>
  tryHttpGet(
    target,
    '/version',
    CLOCK_TIMEOUT_MS,
    ({ headers }) => Date.parse(headers.date ?? '') || undefined,
  );
