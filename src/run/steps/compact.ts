import type { LossDecision } from '../../backup/loss/decide.ts';
import type { Code } from '../../codes.ts';
import { Failure, listMessages } from '../../errors.ts';
import { isAtNoSpace } from '../../etcd/alarms.ts';
import { readCompactRevision } from '../../etcd/client/maintenance.ts';
import type { Permit } from '../../etcd/client/connection.ts';
import { compactPhysically } from '../../etcd/cluster/changes.ts';
import { toIdentity } from '../../etcd/cluster/discover.ts';
import { awaitMember } from '../../etcd/cluster/members.ts';
import { mayHaveBeenDone, toEtcdError } from '../../etcd/errors.ts';
import {
  type ClusterStatus,
  COMMITS_UNTIL_FREE,
  formatMember,
  getVoters,
  isCurrent,
  type Member,
} from '../../etcd/types.ts';
import { commitsRepeatedCompaction } from '../../etcd/versions.ts';
import type { Run } from '../context.ts';
import type { BackupGuarantee, Gate } from '../gate.ts';
import {
  canCompactionWait,
  computeTarget,
  computeWindow,
  describeKept,
  explainNothingToCompact,
  explainShrunkWindow,
  hasRoom,
  KEEPS_HISTORY,
  listCompactionWarnings,
  listShorterWindows,
  toReportedWindow,
} from '../plan/compact.ts';
import { skip } from '../plan/decision.ts';
import type { StepResult } from '../plan/steps.ts';

/**
 * Compacts to the current revision minus the window, on every voting member. The call waits only for the member that
 * receives it, and a defragmentation cannot free what a member has not deleted yet. If etcd is full, the window shrinks until
 * there is room.
 * @throws Failure `step`; `refused` if the lock belongs to another run, or the cluster has changed
 */
export async function compact(run: Run, gate: Gate, losses: LossDecision | undefined): Promise<StepResult> {
  const { cluster, config, plan, recorder } = run;
  const newest = findNewestCompactable(gate.guarantee, cluster);
  const from = cluster.compactRevision;
  // The database may have filled up, or an operator may have made room, since the plan was made.
  const current = await gate.begin(
    (now) => isAtNoSpace(now) || (computeTarget(newest, computeWindow(now, config)) ?? 0) > (from ?? 0),
  );
  if (current === undefined) return skip('step-not-needed', 'nothing new to compact');
  if (losses?.compactionWaits && canCompactionWait(current, config, run.isRescue))
    return skip('data-loss-suspected', KEEPS_HISTORY);
  const planned = computeWindow(current, config);
  for (const warning of listCompactionWarnings(current, config))
    if (!listMessages(plan.warnings).includes(warning.message)) recorder.warn(warning.code, warning.message);
  let kept = planned;
  let target = computeTarget(newest, kept);
  // Repeating a compaction only prepares a defragmentation. If the plan expected none, that is not worth streaming the members.
  const isRepeated = (target ?? 0) <= (from ?? 0) && !isCurrent(cluster.hashes);
  let byThisRun = target !== undefined && !isRepeated && (await compactEveryMember(run, gate, target));
  for (const shorter of listShorterWindows(current, config)) {
    const further = computeTarget(newest, shorter) ?? 0;
    const removesMore = shorter.window < kept.window && further > (from ?? 0);
    if (!removesMore || hasRoom(await gate.waitUntilSafe(), config)) continue;
    kept = shorter;
    target = further;
    byThisRun = (await compactEveryMember(run, gate, target)) || byThisRun;
  }
  if (kept !== planned) recorder.warn('retention-adjusted', explainShrunkWindow(planned.window, kept));
  if (target === undefined) {
    recorder.record({ compaction: { ...toReportedWindow(cluster, config, kept, from), from, to: from } });
    return skip('step-not-needed', explainNothingToCompact({ ...cluster, revision: newest }, config, kept));
  }
  const to = await tryReadCompactRevision(run, target);
  recorder.record({
    compaction: { ...toReportedWindow(cluster, config, kept, to ?? target), from, to, target },
  });
  if (byThisRun && to !== undefined && to > target)
    return { status: 'done', reason: `another client compacted further: the history starts at ${to}` };
  if (byThisRun)
    return {
      status: 'done',
      reason: `compacted to ${target}, keeping ${describeKept(cluster, kept, target)}`,
    };
  const begins = to === undefined ? '' : ` (the history starts at ${to})`;
  return skip('step-not-needed', `nothing new: revision ${target} was already compacted${begins}`);
}

/** Never past the revision of the backup: history that no backup has must stay. */
function findNewestCompactable(guarantee: BackupGuarantee, { revision }: ClusterStatus): number {
  return guarantee.kind === 'verified' ? Math.min(revision, guarantee.manifest.revision) : revision;
}

/**
 * Sends `COMMITS_UNTIL_FREE` compactions, each to every member before the next. Every request commits; with only one, the
 * sizes would be old and no member would seem worth a defragmentation. A new revision makes etcd read all of its keys again,
 * so the same one is repeated where that is enough.
 *
 * @returns whether this run compacted anything; false if every member had already deleted that history
 */
export async function compactEveryMember(run: Run, gate: Gate, target: number): Promise<boolean> {
  const compacted = new Map<string, { member: Member; byThisRun: boolean }>();
  const canRepeat = getVoters(run.cluster).every(({ status }) =>
    commitsRepeatedCompaction(status?.version ?? ''),
  );
  const revisions = Array.from({ length: COMMITS_UNTIL_FREE }, (_, index) =>
    canRepeat ? target : target - index,
  ).toReversed();
  for (const revision of revisions.filter((it) => it > 0)) {
    const permit = await gate.requestPermit();
    for (const member of getVoters(permit.cluster)) {
      run.recorder.showProgress(`compacting ${member.name} to revision ${revision}`);
      const before = compacted.get(member.id)?.byThisRun === true;
      const isNew = await compactMember(run, permit, member, revision);
      compacted.set(member.id, { member, byThisRun: isNew || before });
      // Raft passes one member's compaction on to the others, even if this step fails later.
      if (isNew) run.recorder.record({ compactedTo: revision });
    }
  }
  for (const { member, byThisRun } of compacted.values()) {
    run.log.info(
      { member: member.name, target },
      byThisRun ? 'member compacted' : 'member had compacted already',
    );
  }
  return [...compacted.values()].some(({ byThisRun }) => byThisRun);
}

/** How many times a member gets the request if it exceeds the deadline or its response is lost. It continues meanwhile. */
const MAX_ATTEMPTS = 2;

/** @returns whether this run compacted the revision; false if it was compacted before */
async function compactMember(
  { client, cluster, config, log, signal }: Run,
  permit: Permit,
  member: Member,
  revision: number,
): Promise<boolean> {
  const memberError = (code: Code, message: string, options?: ErrorOptions): Failure =>
    new Failure('step', code, `${formatMember(member)} ${message}`, options);
  const connection = client.connections.get(member.id);
  if (connection === undefined) {
    const why = member.problem?.message ?? 'it is not reachable';
    throw memberError('member-unreachable', `could not be compacted: ${why}`);
  }
  const { timeoutMs } = config.compaction;
  for (let attempt = 1; ; attempt += 1) {
    const error = await compactPhysically(permit, connection, revision, timeoutMs).then(
      () => undefined,
      toEtcdError,
    );
    if (error === undefined) return true;
    // On the second attempt this is the end of this run's own compaction, whose first response did not arrive. Unless there was
    // nothing to compact, and the first request did not arrive either.
    if (error.code === 'compacted') return attempt > 1 && revision > (cluster.compactRevision ?? 0);
    const { message: reason } = error;
    if (!mayHaveBeenDone(error.code))
      throw memberError(error.errorCode, `did not compact to ${revision}: ${reason}`, { cause: error });
    if (attempt >= MAX_ATTEMPTS)
      throw memberError(
        'member-slow',
        `did not finish its compaction to ${revision} in time: ${reason}. It may still be compacting. Check its log and its disk, or raise COMPACTION_TIMEOUT`,
        { cause: error },
      );
    const timedOut = error.code === 'timeout';
    log.warn(
      { member: member.name, revision, timeoutMs, reason },
      timedOut
        ? 'member still compacting after COMPACTION_TIMEOUT, asking again'
        : 'answer of a compaction lost, asking again',
    );
    if (!timedOut) await awaitMember(connection, toIdentity(client, member), { timeoutMs, signal });
  }
}

async function tryReadCompactRevision(
  { client, cluster, log }: Run,
  target: number,
): Promise<number | undefined> {
  const connection = client.connections.get(cluster.leaderId ?? '') ?? [...client.connections.values()][0];
  if (connection === undefined) return undefined;
  try {
    return await readCompactRevision(connection, target);
  } catch (error) {
    log.warn({ reason: toEtcdError(error).message }, 'compact revision not read');
    return undefined;
  }
}
