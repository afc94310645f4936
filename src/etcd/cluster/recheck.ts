import { Failure } from '../../errors.ts';
import { isAtNoSpace } from '../alarms.ts';
import type { Log } from '../../log.ts';
import { createMinuteThrottle, poll } from '../../util/async.ts';
import { listAlarms, listMembersLinearizable } from '../client/maintenance.ts';
import { listMemberAlarms } from '../client/status.ts';
import { toEtcdError } from '../errors.ts';
import type { ClusterStatus, Verdict } from '../types.ts';
import type { ClusterClient } from './discover.ts';
import { measureAgain } from './disk.ts';
import { readDowngrade } from './inspect.ts';
import { tryEachVoter, findLeader, readMembers } from './members.ts';

export interface RecheckInput {
  client: ClusterClient;
  /** The cluster as it was when the plan was made. */
  planned: ClusterStatus;
  /** The rules of the plan for the step that wants to change something. */
  decide: (now: ClusterStatus) => Verdict;
  log: Log;
  signal: AbortSignal;
}

/** How long the rules must allow the step without a break, and how much longer to wait for that; milliseconds. */
export interface Wait {
  steadyMs: number;
  timeoutMs: number;
  /** Adds an entry to the log first. Without writes, a member that can no longer apply any would not lag. */
  needsNewEntry?: boolean;
  /** Replaces this wait as soon as NOSPACE begins. */
  atNoSpace?: Wait;
}

/** Long enough for an election, too short to overlook an unhealthy member. */
export const BEFORE_A_CHANGE: Wait = { steadyMs: 0, timeoutMs: 10_000 };
const PAUSES = { pauseMs: 50, maxPauseMs: 500 };

/**
 * Reads the cluster again until the rules of the plan allow the step.
 * @throws Failure `refused` if they never will, or do not in time
 */
export async function awaitApproval(
  input: RecheckInput,
  { steadyMs, timeoutMs, needsNewEntry, atNoSpace }: Wait,
): Promise<ClusterStatus> {
  const { client, planned, decide, log, signal } = input;
  const shouldWarn = createMinuteThrottle();
  let allowedSince: number | undefined;
  let last: Verdict = { kind: 'go' };
  for await (const { isExpired } of poll({ ...PAUSES, timeoutMs: steadyMs + timeoutMs, signal })) {
    const { cluster, verdict } = await readAndDecide();
    if (verdict.kind === 'never') throw new Failure('refused', verdict.code, verdict.reason);
    if (atNoSpace && cluster && isAtNoSpace(cluster)) return awaitApproval(input, atNoSpace);
    const now = performance.now();
    allowedSince = verdict.kind === 'go' ? (allowedSince ?? now) : undefined;
    if (cluster !== undefined && allowedSince !== undefined && now - allowedSince >= steadyMs) return cluster;
    if (verdict.kind === 'not-now' && !isExpired() && shouldWarn())
      log.warn({ reason: verdict.reason }, 'cluster is not well yet, waiting for it');
    last = verdict;
  }
  if (last.kind !== 'go') throw new Failure('refused', last.code, last.reason);
  throw new Failure(
    'refused',
    'cluster-unhealthy',
    `the cluster did not stay healthy for ${steadyMs / 1000} s`,
  );

  async function readAndDecide(): Promise<{ cluster?: ClusterStatus; verdict: Verdict }> {
    try {
      if (needsNewEntry) await tryEachVoter(client, undefined, listAlarms);
      const cluster = await readAgain(client, planned, signal);
      return { cluster, verdict: decide(cluster) };
    } catch (error) {
      const { errorCode: code, message } = toEtcdError(error);
      return { verdict: { kind: 'not-now', code, reason: `the member list could not be read: ${message}` } };
    }
  }
}

/**
 * The cluster as it is now: its member list, the status of every member, the alarms, whether a downgrade is enabled, and
 * the free space of the disk.
 * The rest (quotas, hashes, revisions) stays as it was read for the plan.
 * @throws EtcdError if the member list cannot be read
 */
async function readAgain(
  client: ClusterClient,
  planned: ClusterStatus,
  signal: AbortSignal,
): Promise<ClusterStatus> {
  const list = await tryEachVoter(client, undefined, listMembersLinearizable);
  const members = await readMembers(client, signal, list);
  const now = { members, leaderId: findLeader(members) };
  const disk = planned.disk && (await measureAgain(planned.disk));
  return {
    ...planned,
    ...now,
    downgrade: await readDowngrade(client, now),
    ...(planned.disk && { disk, isDiskUnknown: disk === undefined && !planned.disk.isGuess }),
    // The Status of every member has all alarms. Asking for the alarm list would add an entry to the cluster's log.
    alarms: listMemberAlarms(members),
  };
}
