import type { Manifest } from '../../backup/manifest.ts';
import { predictSize, USUAL_MAX_GROWTH } from '../../backup/prediction.ts';
import type { Code } from '../../codes.ts';
import type { Config } from '../../config/config.ts';
import {
  type Diagnostic,
  Failure,
  isFailure,
  listMessages,
  rewordStepFailure,
  withCode,
} from '../../errors.ts';
import { isAtNoSpace } from '../../etcd/alarms.ts';
import type { Connection, Permit } from '../../etcd/client/connection.ts';
import {
  awaitNoSnapshotStream,
  defragmentAndAwait,
  type DefragmentationResult,
} from '../../etcd/cluster/defragmentation.ts';
import { toIdentity } from '../../etcd/cluster/discover.ts';
import { writePauses } from '../../etcd/cluster/pauses.ts';
import { EtcdError, mayHaveBeenDone, toEtcdError } from '../../etcd/errors.ts';
import {
  type ClusterStatus,
  formatMember,
  getVoters,
  type Member,
  type MemberStatus,
  type Pause,
  SMALL_DATABASE_BYTES,
} from '../../etcd/types.ts';
import { formatMebibytes } from '../../util/format.ts';
import { extendRun, type Run } from '../context.ts';
import type { Gate } from '../gate.ts';
import { measureSize } from '../measure.ts';
import { adviseOnGrowth, adviseOnRecentDeletion } from '../plan/advice.ts';
import { isRefused, skip } from '../plan/decision.ts';
import {
  decideMember,
  decideMembers,
  isDefragmented,
  joinRefusals,
  listUndecided,
  NO_THRESHOLD,
} from '../plan/defragment.ts';
import { reachesQuota } from '../plan/expected-size.ts';
import { estimatePauseSeconds, findExcess, ignoresMaxPause } from '../plan/pause.ts';
import { getQuota } from '../plan/quota.ts';
import type { StepResult } from '../plan/steps.ts';
import type { MemberOutcome } from '../state.ts';
import { findReasonToMove, moveLeadership } from './defragment/leader.ts';

/** The run, and what belongs to this step alone. */
interface Defragmentation extends Run {
  gate: Gate;
  /** The size after a defragmentation; undefined if it is unknown, or changes no decision. */
  expected: number | undefined;
}

/**
 * Defragments the members that the policy picks, one at a time, followers first and the leader last.
 * @throws Failure `step` or `refused` at the first problem
 */
export async function defragment(run: Run, gate: Gate): Promise<StepResult> {
  const { waitMs: steadyMs, timeoutMs } = run.config.defrag;
  try {
    // The sizes after the compaction decide.
    const wait = run.lock.hasTakenOver ? { steadyMs, timeoutMs } : undefined;
    const begun = await gate.begin((now) => hasWork(now, run.config), wait);
    if (begun === undefined) return skip('step-not-needed', NO_THRESHOLD);
    const isUndecided = listUndecided(begun, run.config).length > 0;
    const expected = isUndecided ? await findExpectedSize(run, begun, gate) : undefined;
    const cluster = isUndecided ? await gate.waitUntilSafe() : begun;
    const input = extendRun(run, { gate, expected });
    const { picked, refused, tooLong: expectedTooLong, growing } = pickMembers(input, cluster);
    const growth = warnOfGrowth(input, cluster, growing);
    const { pauses, tooLong = expectedTooLong } = await defragmentAll(input, picked);
    if (tooLong) run.recorder.warnAndLog(tooLong.code, tooLong.message);
    await recordPauses(run, pauses);

    if (refused) return refused;
    const reason = `${pauses.length} of ${cluster.members.length} members defragmented`;
    if (pauses.length > 0) return { status: 'done', reason };
    const leftOut = tooLong ?? growth;
    return leftOut ? skip(leftOut.code, leftOut.message) : skip('step-not-needed', NO_THRESHOLD);
  } catch (error) {
    const { errorCode, message } = toEtcdError(error); // throws a Failure again
    throw new Failure('step', errorCode, message, { cause: error });
  }
}

/** Whether a member that responds can be worth a defragmentation. Without one that responds, that is unknown. */
function hasWork(cluster: ClusterStatus, config: Config): boolean {
  const decisions = decideMembers(cluster, config, 0).flatMap(({ member, decision }) =>
    member.status ? decision : [],
  );
  return decisions.length === 0 || decisions.some((decision) => decision.do || isRefused(decision));
}

/** Measures the size after a defragmentation. */
async function findExpectedSize(
  run: Run,
  cluster: ClusterStatus,
  { guarantee }: Gate,
): Promise<number | undefined> {
  const measured = await measureSize(run, cluster, guarantee);
  if (measured !== undefined || guarantee.kind !== 'verified') return measured;
  return predictWithoutMeasurement(guarantee.manifest, cluster, run.config);
}

/** The compaction may have packed the pages instead of freeing them. So the prediction falls with the size in use only if that is safe. */
function predictWithoutMeasurement(
  backup: Manifest,
  cluster: ClusterStatus,
  config: Config,
): number | undefined {
  const predicted = predictSize(backup, cluster);
  const inUse = Math.max(...getVoters(cluster).map(({ status }) => status?.dbSizeInUse ?? 0));
  const atBackup = Math.min(backup.database?.afterDefrag ?? 0, USUAL_MAX_GROWTH * inUse);
  const isRisky = getVoters(cluster).some(
    (one) => one.status && reachesQuota(one.status, getQuota(one, cluster, config), atBackup),
  );
  return isRisky ? Math.max(atBackup, predicted ?? 0) : predicted;
}

/** Keeps the pauses for later predictions. That of a small database says nothing, unless it was too long. */
async function recordPauses({ client, cluster, config }: Run, pauses: readonly Pause[]): Promise<void> {
  const useful = pauses.filter(
    ({ bytes, ms }) => bytes >= SMALL_DATABASE_BYTES || ms > (config.defrag.maxPauseMs || Infinity),
  );
  const connection = client.connections.get(useful[0]?.memberId ?? '');
  if (connection) await writePauses(connection, [...useful.toReversed(), ...(cluster.pauses ?? [])]);
}

/** The members that are worth it, and why others that are must be left alone. */
function pickMembers({ config, expected, recorder }: Defragmentation, cluster: ClusterStatus) {
  const picked: Member[] = [];
  let tooLong: Diagnostic | undefined;
  const growing: { member: Member; reason: string }[] = [];
  const decided = decideMembers(cluster, config, expected);
  for (const { member, decision } of decided) {
    if (member.learner) continue;
    recorder.recordMember(member.id, { defragmented: false, code: decision.code, reason: decision.reason });
    if (decision.do) picked.push(member);
    else if (decision.code === 'defrag-pause-too-long') tooLong = withCode(decision.code, decision.reason);
    else if (decision.code === 'quota-nearly-full') growing.push({ member, reason: decision.reason });
  }
  return { picked, refused: joinRefusals(decided), tooLong, growing };
}

/** Warns once of the nearly full members that were left out because their files would grow. */
function warnOfGrowth(
  { cluster: inspected, config, recorder }: Defragmentation,
  cluster: ClusterStatus,
  growing: readonly { member: Member; reason: string }[],
): Diagnostic | undefined {
  const [first] = growing;
  if (first === undefined) return undefined;
  const names = growing.map(({ member }) => formatMember(member)).join(', ');
  const advice =
    adviseOnRecentDeletion(cluster, inspected, config, recorder.state.usage) ??
    adviseOnGrowth(cluster, config);
  const warning = withCode(
    'quota-nearly-full',
    `etcd is nearly full, and ${first.reason}. This run did not defragment ${names}. ${advice}`,
  );
  // At NOSPACE, the disarm step says how full the database is.
  if (!isAtNoSpace(cluster)) recorder.warnAndLog(warning.code, warning.message);
  return warning;
}

/** @returns the pause of each defragmented member, and a warning if one was longer than DEFRAG_MAX_PAUSE */
async function defragmentAll(input: Defragmentation, picked: readonly Member[]) {
  const { config, recorder } = input;
  const { defrag } = config;
  const pauses: Pause[] = [];
  let tooLong: Diagnostic | undefined;
  let waiting = picked;
  while (waiting.length > 0) {
    // Read each time: the leadership may have moved.
    const cluster = await input.gate.waitUntilSafe();
    const { leaderId } = cluster;
    const next = waiting.find((member) => member.id !== leaderId) ?? waiting[0];
    if (next === undefined) break;
    try {
      const mayMove = defrag.moveLeader === 'auto' && next.id === leaderId && getVoters(cluster).length > 1;
      const forced = defrag.moveLeader === true ? 'DEFRAG_MOVE_LEADER is true' : undefined;
      const reasonToMove = mayMove
        ? await findReasonToMove(
            input,
            next,
            pauses.map(({ ms }) => ms),
          )
        : forced;
      const pause = await defragmentWhenReady(input, next, waiting, reasonToMove);
      if (pause !== undefined) pauses.push(pause);
      tooLong ??= findExcess(`${formatMember(next)} paused for`, pause?.ms ?? 0, config);
    } catch (error) {
      // A refusal after the member's defragmentation is about the cluster.
      if (isFailure(error, 'refused') && recorder.state.members.get(next.id)?.defragmented) throw error;
      throw rewordStepFailure(error, (message) => `${formatMember(next)}: ${message}`);
    }
    waiting = waiting.filter((member) => member !== next);

    // The others have the same data, so they would take as long.
    if (tooLong === undefined) continue;
    const spared = waiting.filter((member) => !ignoresMaxPause(member, cluster, config));
    for (const { id } of spared)
      recorder.recordMember(id, { defragmented: false, code: tooLong.code, reason: tooLong.message });
    waiting = waiting.filter((member) => !spared.includes(member));
  }
  return { pauses, tooLong };
}

/**
 * Defragments one member when no client streams a snapshot from it.
 * @param waiting the members that are still to be defragmented
 * @param reasonToMove why the member must give up its leadership first, if it leads
 * @returns undefined if it is no longer worth it: another client has defragmented it
 */
async function defragmentWhenReady(
  input: Defragmentation,
  member: Member,
  waiting: readonly Member[],
  reasonToMove: string | undefined,
): Promise<Pause | undefined> {
  const { client, config, gate, log, recorder, signal } = input;
  const connection = client.connections.get(member.id);
  if (connection === undefined)
    throw new Failure('refused', 'member-unreachable', member.problem?.message ?? 'it is not reachable');
  if (!(await awaitNoSnapshotStream(connection, signal)))
    log.warn({ member: member.name }, 'metrics not readable, snapshot streams of other clients not checked');
  let permit = await gate.requestPermit();
  const leads = member.id === permit.cluster.leaderId;
  if (leads && reasonToMove !== undefined && getVoters(permit.cluster).length > 1) {
    await moveLeadership(input, permit, connection, { leader: member, waiting, reason: reasonToMove });
    permit = await gate.requestPermit();
    if (permit.cluster.leaderId === member.id)
      throw new Failure('refused', 'member-busy', 'it became the leader again, so it was not defragmented');
  }
  const now = permit.cluster.members.find(({ id }) => id === member.id) ?? member;
  const decision = decideMember(now, permit.cluster, config, input.expected);
  recorder.recordMember(member.id, { defragmented: false, code: decision.code, reason: decision.reason });
  if (!decision.do && decision.status === 'refused')
    throw new Failure('refused', decision.code, decision.reason);
  if (!decision.do) return undefined;
  // DEFRAG_WAIT protects the next member. At NOSPACE, waiting after the last one would only delay the first write.
  const isUrgent = waiting.length === 1 && isAtNoSpace(permit.cluster);
  return defragmentNow(input, permit, connection, now, isUrgent ? 0 : config.defrag.waitMs);
}

/** The reason in the report unless a later one replaces it. */
const ENDED_MEANWHILE =
  'the run has ended, but the member may still be defragmenting. If it does not respond again, check its log';

async function defragmentNow(
  { client, config, gate, lock, log, plan, recorder, signal }: Defragmentation,
  permit: Permit,
  connection: Connection,
  member: Member,
  waitMs: number,
): Promise<Pause> {
  const { timeoutMs } = config.defrag;
  const { name, status: before } = member;
  await lock.avoid(member.id);
  // The lease may have expired before it was renewed, and another run may defragment another member.
  await lock.ensure();
  for (const { code, message } of plan.defragRisks)
    if (!listMessages(recorder.state.warnings).includes(message)) recorder.warnAndLog(code, message);
  log.info({ member: name, bytes: before?.dbSize, bytesInUse: before?.dbSizeInUse }, 'member defragmenting');
  recorder.recordMember(member.id, { defragmented: false, code: 'interrupted', reason: ENDED_MEANWHILE });
  try {
    const result = await defragmentAndAwait(permit, connection, toIdentity(client, member), {
      timeoutMs,
      signal,
      onSilence: (ms) =>
        log.warn({ member: name, seconds: toSeconds(ms) }, 'member does not answer yet, waiting for it'),
    });
    const seconds = toSeconds(result.ms);
    const { failure, ...outcome } = evaluateResult(result, before, timeoutMs);
    recorder.recordMember(member.id, {
      ...outcome,
      unavailableSeconds: seconds,
      expectedPauseSeconds: estimatePauseSeconds(member, permit.cluster),
      dbSizeBefore: before?.dbSize,
      dbSizeAfter: result.after instanceof EtcdError ? undefined : result.after?.dbSize,
    });
    if (failure !== undefined) throw failure;
    log.info({ member: name, seconds, reason: outcome.reason }, 'member defragmented');
    await gate.waitUntilSafe({ steadyMs: waitMs, timeoutMs: timeoutMs });
    return {
      memberId: member.id,
      at: new Date().toISOString(),
      ms: Math.round(result.ms),
      bytes: before?.dbSizeInUse ?? 0,
    };
  } finally {
    if (!signal.aborted) await lock.avoid(undefined);
  }
}

const toSeconds = (ms: number): number => Math.round(ms / 100) / 10;

/**
 * The result for one member by what was observed: only a success that etcd reports, or a file without its unused space,
 * counts as a defragmentation.
 */
function evaluateResult(
  result: DefragmentationResult,
  before: MemberStatus | undefined,
  timeoutMs: number,
): MemberOutcome & { failure?: Failure } {
  const { error, after, ms } = result;
  if (error !== undefined && !mayHaveBeenDone(error.code))
    return toFailedOutcome(error.errorCode, `etcd did not defragment it: ${error.message}`, error);
  if (after === undefined) return toFailedOutcome('defrag-unresponsive', explainNoResponse(result), error);
  if (error === undefined) return { defragmented: true, reason: 'defragmented' };
  if (after instanceof EtcdError)
    return toFailedOutcome('defrag-unresponsive', explainLostAccess(error, after), error);
  if (before === undefined || !isDefragmented(before, after))
    return toFailedOutcome(
      error.errorCode === 'etcd-disk-full' ? error.errorCode : 'defrag-failed',
      explainUnchangedSize(error, after),
      error,
    );
  if (ms > timeoutMs) {
    const took = `took ${toSeconds(ms)} s, longer than DEFRAG_TIMEOUT (${timeoutMs / 1000} s)`;
    return toFailedOutcome(
      'member-slow',
      `it was defragmented, but ${took}. Raise DEFRAG_TIMEOUT, and check the member's disk`,
      error,
    );
  }
  const sizes = `its file went from ${formatMebibytes(before.dbSize)} to ${formatMebibytes(after.dbSize)}`;
  return {
    defragmented: true,
    reason: `defragmented: ${sizes}, although its response was lost (${error.message})`,
  };
}

const toFailedOutcome = (code: Code, reason: string, cause: EtcdError | undefined) => ({
  defragmented: code === 'member-slow',
  code,
  reason,
  failure: new Failure('step', code, reason, { cause }),
});

const explainLostAccess = (lost: EtcdError, { message }: EtcdError): string =>
  `the result of its defragmentation is unknown: its response was lost (${lost.message}), and now etcd refuses this run: ` +
  `${message}. Do not defragment another member before it responds`;

function explainNoResponse({ error, ms }: DefragmentationResult): string {
  const why = error === undefined ? '' : ` (${error.message})`;
  return (
    `it has not responded since its defragmentation started ${toSeconds(ms)} s ago${why}. Check its log, its disk, and ` +
    'whether kubelet restarts it. Do not defragment another member before it responds'
  );
}

/** etcd writes the new database beside the old one and leaves it there if the disk is full (etcd#18810). */
const SECOND_COPY =
  'A second copy (db.tmp.*) may fill the disk, in member/snap of its data directory. Remove it when no ' +
  'defragmentation is running, and free 1.5 times as much space as the database has in use';

/** etcd reports a defragmentation that failed as `other`. Any other code here means a lost response. */
function explainUnchangedSize({ code, message }: EtcdError, after: MemberStatus): string {
  const file = `its file is no smaller than before (${formatMebibytes(after.dbSize)})`;
  if (code === 'other') return `its defragmentation failed: ${message}, and ${file}. ${SECOND_COPY}`;
  return `the result of its defragmentation is unknown: its response was lost (${message}), and ${file}. ${SECOND_COPY}`;
}
