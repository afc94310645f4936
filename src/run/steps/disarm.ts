import type { Usage } from '../../bolt/usage/usage.ts';
import { Failure } from '../../errors.ts';
import { listFullMembers, wasAtNoSpace } from '../../etcd/alarms.ts';
import type { Connection, Permit } from '../../etcd/client/connection.ts';
import { listAlarms } from '../../etcd/client/maintenance.ts';
import { disarmNoSpace } from '../../etcd/cluster/changes.ts';
import { readAlarms } from '../../etcd/cluster/inspect.ts';
import { mayHaveBeenDone, toEtcdError } from '../../etcd/errors.ts';
import { type ClusterStatus, formatMember, type Member } from '../../etcd/types.ts';
import { pause } from '../../util/async.ts';
import type { Run } from '../context.ts';
import type { Gate } from '../gate.ts';
import { adviseOnFullMember, adviseOnKeptHistory, adviseOnSpace, explainDeletion } from '../plan/advice.ts';
import { hasRoom } from '../plan/compact.ts';
import { type Decision, skip } from '../plan/decision.ts';
import {
  adviseOnLearner,
  decideDisarm,
  findFullestMember,
  formatQuotaUsage,
  type FullestMember,
  listMembersWithAssumedQuota,
  MAX_USAGE,
  NEARLY_FULL_USAGE,
  THEN_DISARM,
} from '../plan/quota.ts';
import type { StepResult } from '../plan/steps.ts';

/** Decides by the current alarms: the database may have filled up since the plan was made. */
export async function decideDisarmNow({ client, cluster, config, plan, recorder }: Run): Promise<Decision> {
  if (plan.problems.length > 0) return plan.steps.disarm;
  const { alarms, warnings } = await readAlarms(client, cluster);
  for (const warning of warnings) recorder.warn(warning.code, warning.message);
  return decideDisarm({ ...cluster, alarms }, config, plan.problems);
}

/**
 * Disarms NOSPACE, and no other alarm, once every voting member has room; then verifies that a write works.
 * @throws Failure `step`, `refused`
 */
export async function disarm(run: Run, gate: Gate): Promise<StepResult> {
  const usage = gate.guarantee.kind === 'verified' ? gate.guarantee.manifest.usage : undefined;
  const permit = await gate.requestPermit();
  const { cluster } = permit;
  // An assumed quota must not leave a cluster without writes. If it is right, the first write raises the alarm again.
  const fullest = findFullestMember(cluster, run.config);
  if (fullest !== undefined && fullest.usage >= MAX_USAGE)
    throw stillFullError(fullest, advise(run, cluster, fullest, usage));
  const leader = run.client.connections.get(cluster.leaderId ?? '');
  if (leader === undefined)
    throw new Failure('step', 'member-unreachable', 'NOSPACE was not disarmed: the leader cannot be reached');
  const alarmed = listFullMembers(cluster);
  if (alarmed.length === 0) return skip('step-not-needed', 'there is no longer a NOSPACE alarm');
  await disarmMembers(run, permit, leader, { alarmed, usage });
  run.log.info({ memberIds: alarmed }, 'alarm NOSPACE disarmed, the cluster takes writes again');
  // A large write can raise NOSPACE well below the quota, and does so again if a setting keeps the history.
  const isCrowded = !hasRoom(cluster, run.config) && adviseOnKeptHistory(cluster, run.config) !== undefined;
  if (fullest !== undefined && (fullest.usage >= NEARLY_FULL_USAGE || isCrowded))
    run.recorder.warn(
      'quota-nearly-full',
      `NOSPACE may come back soon: ${formatQuotaUsage(fullest)}. ${advise(run, cluster, fullest, usage)}. ${explainDeletion(cluster)}`,
    );
  return { status: 'done', reason: 'NOSPACE disarmed, and a write works' };
}

const RUN_AGAIN =
  'NOSPACE began during this run, which keeps all history that is newer than its backup. Another run can remove that';

function advise(run: Run, now: ClusterStatus, fullest: FullestMember, usage: Usage | undefined): string {
  if (!wasAtNoSpace(run)) return RUN_AGAIN;
  const { members, returningHistoryBytes: returningBytes = 0 } = run.recorder.state;
  const outcome = members.get(fullest.member.id);
  return adviseOnFullMember({ ...fullest, returningBytes, outcome }, now, run.config, usage);
}

const stillFullError = (fullest: FullestMember, advice: string): Failure =>
  new Failure(
    'refused',
    'etcd-still-full',
    `NOSPACE was not disarmed: ${formatQuotaUsage(fullest)}. The cluster refuses writes. ${advice}`,
  );

/** How long a learner may take to apply a write, and to raise its alarm. */
const LEARNER_ALARM_MS = 1_000;

async function disarmMembers(
  run: Run,
  permit: Permit,
  leader: Connection,
  { alarmed, usage }: { alarmed: readonly string[]; usage: Usage | undefined },
): Promise<void> {
  const { client, config, lock, signal } = run;
  try {
    for (const memberId of alarmed) await disarmMember(permit, leader, memberId);
    const isWritable = await lock.touch();
    if (isWritable && !permit.cluster.members.some(({ learner }) => learner)) return;
    // A learner whose size or quota is unknown can be full. It raises the alarm only after the write has succeeded.
    if (isWritable) await pause(LEARNER_ALARM_MS, signal);
    const { alarms } = await readAlarms(client, permit.cluster);
    const full = listFullMembers({ alarms });
    const learner = permit.cluster.members.find((member) => member.learner && full.includes(member.id));
    if (isWritable && learner === undefined) return;
    const remedy = wasAtNoSpace(run)
      ? `${adviseOnSpace(permit.cluster, config, usage)}. ${THEN_DISARM}`
      : RUN_AGAIN;
    const advice =
      learner === undefined
        ? `${remedy}${adviseOnQuotas(listMembersWithAssumedQuota(permit.cluster, config))}`
        : `Learner ${formatMember(learner)} is full. ${adviseOnLearner(learner)}`;
    throw new Failure(
      'step',
      learner ? 'learner-full' : 'etcd-still-full',
      `NOSPACE came back immediately, so the cluster refuses writes. ${advice}`,
    );
  } catch (error) {
    const { errorCode, message } = toEtcdError(error);
    throw new Failure(
      'step',
      errorCode,
      `NOSPACE was not disarmed, or came back: ${message}. The cluster may refuse writes`,
      { cause: error },
    );
  }
}

function adviseOnQuotas(members: readonly Member[]): string {
  if (members.length === 0) return '';
  return `. Also set QUOTA_BYTES to the value of --quota-backend-bytes: ${members.map(formatMember).join(', ')} does not report it`;
}

/** Disarms one member. If the response is lost, the alarm list shows whether it worked. */
async function disarmMember(permit: Permit, leader: Connection, memberId: string): Promise<void> {
  const error = await disarmNoSpace(permit, leader, memberId).then(() => undefined, toEtcdError);
  if (error === undefined) return;
  if (!mayHaveBeenDone(error.code)) throw error;
  const left = await listAlarms(leader);
  if (listFullMembers({ alarms: left }).includes(memberId)) throw error;
}
