import { type Diagnostic, withCode } from '../../errors.ts';
import { createMinuteThrottle, poll } from '../../util/async.ts';
import type { Connection } from '../client/connection.ts';
import { readStatus, readStatusOnce, hasLeader } from '../client/status.ts';
import { EtcdError, mayHaveBeenDone, toEtcdError } from '../errors.ts';
import {
  describeIdentityMismatch,
  getVoters,
  type Identity,
  type Member,
  type MemberStatus,
  toMismatchCode,
} from '../types.ts';
import { explainUnsupportedVersion } from '../versions.ts';
import { type ClusterClient, toIdentity } from './discover.ts';

/** Reads the members' status and health, finds the leader, waits for a member, and tries one member after another. */

/** How long a member may take to apply what was committed before its status was read. A healthy one needs milliseconds. */
const CATCH_UP_MS = 3_000;

/**
 * Reads the status of every member in the list, and notes the problem of each unhealthy one. A member lags if it does not
 * apply in time what any member had committed at the start. A limit in entries would be wrong for a busy cluster, which
 * is always some behind, and for a stuck one, which may be only one behind.
 */
export async function readMembers(
  client: ClusterClient,
  signal?: AbortSignal,
  list: readonly Member[] = client.members,
): Promise<Member[]> {
  let members = await readMembersOnce(client, list);
  const committed = Math.max(0, ...getVoters({ members }).map((member) => member.status?.raftIndex ?? 0));
  for await (const { attempt } of poll({ timeoutMs: CATCH_UP_MS, pauseMs: 5, maxPauseMs: 200, signal })) {
    if (attempt > 1) members = await readMembersOnce(client, list);
    if (!members.some((member) => isBehind(member, committed))) break;
  }
  const term = findDisputedTerm(members);
  return members.map((member) => withProblem(member, committed, term));
}

const isBehind = ({ learner, status }: Member, committed: number): boolean =>
  !learner &&
  status !== undefined &&
  explainUnsupportedVersion(status.version) === undefined &&
  status.raftAppliedIndex < committed;

/** The newest raft term if the voting members do not all follow one leader, otherwise undefined. */
function findDisputedTerm(members: readonly Member[]): number | undefined {
  const leaders = new Set(getVoters({ members }).map((member) => member.status?.leaderId ?? ''));
  return leaders.size > 1 ? Math.max(...members.map((member) => member.status?.raftTerm ?? 0)) : undefined;
}

function withProblem(member: Member, committed: number, term: number | undefined): Member {
  const problem = member.problem ?? findMemberProblem(member, committed, term);
  return problem === undefined ? member : { ...member, problem };
}

function findMemberProblem(member: Member, committed: number, term?: number): Diagnostic | undefined {
  const { learner, status } = member;
  if (learner || status === undefined) return undefined;
  if (!hasLeader(status)) return withCode('cluster-no-leader', 'it sees no leader');
  if (term !== undefined && status.raftTerm < term)
    return withCode('member-lagging', 'it follows a leader of an older term');
  if (isBehind(member, committed))
    return withCode(
      'member-lagging',
      `it lags: it has applied ${status.raftAppliedIndex} of ${committed} committed entries`,
    );
  const unsupported = explainUnsupportedVersion(status.version);
  return unsupported === undefined ? undefined : withCode('etcd-version-unsafe', unsupported);
}

/** Reads each status without judging it. A member that does not respond gets a problem. */
export const readMembersOnce = (client: ClusterClient, list: readonly Member[]): Promise<Member[]> =>
  Promise.all(list.map((member) => readMember(client, member)));

async function readMember(client: ClusterClient, member: Member): Promise<Member> {
  const connection = client.connections.get(member.id);
  if (connection === undefined) {
    const problem =
      client.unreachable.get(member.id) ?? withCode('member-unreachable', 'it cannot be reached');
    return { ...member, problem };
  }
  const expected = toIdentity(client, member);
  const { endpoint } = connection;
  try {
    const status = await readStatus(connection);
    const other = describeIdentityMismatch(expected, status);
    if (other === undefined) return { ...member, endpoint, status };
    return {
      ...member,
      problem: withCode(toMismatchCode(expected, status), `${other} now responds at ${endpoint}`),
    };
  } catch (error) {
    const { errorCode, message } = toEtcdError(error);
    return { ...member, problem: withCode(errorCode, `it does not respond at ${endpoint}: ${message}`) };
  }
}

/** The leader that most of the responding members follow. */
export function findLeader(members: readonly Member[]): string | undefined {
  const voters = getVoters({ members });
  const votes = voters.flatMap((member) => member.status?.leaderId ?? []);
  return voters.find((member) => votes.filter((id) => id === member.id).length > votes.length / 2)?.id;
}

const RESPONSE_POLL_MS = 500;

interface WaitOptions {
  timeoutMs: number;
  signal: AbortSignal;
  /** Called when the member does not respond for the first time, and then once a minute. */
  onSilence?: () => void;
}

/**
 * Waits until the expected member responds.
 * @returns its status; undefined if it did not respond in time; the error `access` if etcd refuses this run from now on,
 *   for example because the password was changed
 */
export async function awaitMember(
  connection: Connection,
  expected: Identity,
  { timeoutMs, signal, onSilence }: WaitOptions,
): Promise<MemberStatus | EtcdError | undefined> {
  const shouldReport = createMinuteThrottle();
  signal.throwIfAborted();
  for await (const { elapsedMs, isExpired } of poll({ timeoutMs, pauseMs: RESPONSE_POLL_MS, signal })) {
    const response = await tryStatus(connection, expected, Math.max(1, timeoutMs - elapsedMs));
    if (response !== undefined) return response;
    if (!isExpired() && shouldReport()) onSilence?.();
  }
  return undefined;
}

/** The member's status, or the error `access`; undefined if it does not respond, or another member does. */
async function tryStatus(
  connection: Connection,
  expected: Identity,
  leftMs: number,
): Promise<MemberStatus | EtcdError | undefined> {
  try {
    const timeoutMs = Math.min(leftMs, connection.settings.commandTimeoutMs);
    const status = await readStatusOnce(connection, timeoutMs);
    return describeIdentityMismatch(expected, status) === undefined ? status : undefined;
  } catch (error) {
    const reason = toEtcdError(error); // throws if the run was ended
    return reason.code === 'access' ? reason : undefined;
  }
}

/**
 * Sends a request to one voting member after another until one responds or refuses. The call must be safe to repeat, because a lost
 * response does not show whether it was executed.
 * @param avoided the ID of a member that gets the request only if there is no other
 * @throws EtcdError of the last member that was tried
 */
export async function tryEachVoter<T>(
  client: ClusterClient,
  avoided: string | undefined,
  call: (connection: Connection) => Promise<T>,
): Promise<T> {
  let last: EtcdError | undefined;
  for (const connection of listVoterConnections(client, avoided)) {
    try {
      return await call(connection);
    } catch (error) {
      last = toEtcdError(error);
      // Members keep their own tokens, so one may refuse what the others accept.
      if (last.code === 'access')
        throw new EtcdError('access', `${last.message} (at ${connection.endpoint})`);
      if (!mayHaveBeenDone(last.code)) throw last;
    }
  }
  throw last ?? new Error('no member to query');
}

function listVoterConnections(client: ClusterClient, avoided: string | undefined): Connection[] {
  const voters = new Set(getVoters(client).map(({ id }) => id));
  const all = [...client.connections].filter(([id]) => voters.has(id));
  const others = all.filter(([id]) => id !== avoided);
  return (others.length > 0 ? others : all).map(([, connection]) => connection);
}
