import { getTotalBytes, isMostlyLeases, LEASES_ADVICE } from '../../bolt/usage/usage.ts';
import { Failure } from '../../errors.ts';
import type { Connection, Permit } from '../../etcd/client/connection.ts';
import { listAlarms } from '../../etcd/client/maintenance.ts';
import { disarmNoSpace } from '../../etcd/cluster/changes.ts';
import { readAlarms } from '../../etcd/cluster/inspect.ts';
import { mayHaveBeenDone, toEtcdError } from '../../etcd/errors.ts';
import { type ClusterStatus, formatMember, getVoters, type Member } from '../../etcd/types.ts';
import { pause } from '../../util/async.ts';
import { formatMebibytes } from '../../util/format.ts';
import type { Run } from '../context.ts';
import type { BackupGuarantee, Gate } from '../gate.ts';
import { adviseOnKeptHistory, explainDisabledDefrag } from '../plan/advice.ts';
import { hasRoom } from '../plan/compact.ts';
import { type Decision, skip } from '../plan/decision.ts';
import { filterAlarms } from '../plan/health.ts';
import {
  adviseOnLearner,
  adviseOnQuota,
  decideDisarm,
  describeQuotaConflict,
  findFullestMember,
  formatQuotaUsage,
  getQuota,
  isTooFullToDisarm,
  listMembersWithAssumedQuota,
  MAX_USAGE_TO_DISARM,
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
  const { guarantee } = gate;
  const permit = await gate.requestPermit();
  const { cluster } = permit;
  refuseWhileFull(cluster, run, guarantee);
  const leader = run.client.connections.get(cluster.leaderId ?? '');
  if (leader === undefined)
    throw new Failure('step', 'member-unreachable', 'NOSPACE was not disarmed: the leader cannot be reached');
  const alarmed = filterAlarms(cluster, 'NOSPACE').map(({ memberId }) => memberId);
  if (alarmed.length === 0) return skip('step-not-needed', 'there is no longer a NOSPACE alarm');
  await disarmMembers(run, permit, leader, { alarmed, guarantee });
  run.log.info({ memberIds: alarmed }, 'alarm NOSPACE disarmed, the cluster takes writes again');
  const fullest = findFullestMember(cluster, run.config);
  if (fullest !== undefined && !hasRoom(cluster, run.config))
    run.recorder.warn(
      'quota-nearly-full',
      `NOSPACE may come back soon: ${formatQuotaUsage(fullest)}. ${adviseOnSpace(cluster, run.config, guarantee)}`,
    );
  return { status: 'done', reason: 'NOSPACE disarmed, and a write works' };
}

function refuseWhileFull(now: ClusterStatus, { cluster, config }: Run, guarantee: BackupGuarantee): void {
  for (const member of getVoters(now)) {
    const quota = getQuota(member, now, config);
    const { status } = member;
    // An assumed quota must not leave a cluster without writes. If it is right, the first write raises the alarm again.
    if (status === undefined || quota.kind !== 'known' || !isTooFullToDisarm(status.dbSize, quota)) continue;
    const free = status.dbSize - status.dbSizeInUse;
    const before = cluster.members.find(({ id }) => id === member.id)?.status;
    const excess = status.dbSize - MAX_USAGE_TO_DISARM * quota.bytes;
    let advice = adviseOnSpace(now, config, guarantee, excess);
    if (before !== undefined && status.dbSize > 2 * before.dbSize) advice = WRITTEN_MEANWHILE;
    if (!isTooFullToDisarm(status.dbSizeInUse, quota))
      advice = `A defragmentation frees ${formatMebibytes(free)}: see why the defragment step did not`;
    const disabled = explainDisabledDefrag(now, config);
    if (disabled) advice += `. ${disabled.remedy}`;
    advice += `. The file has to shrink by ${formatMebibytes(excess)}, to below 90 % of the quota`;
    const conflict = describeQuotaConflict([member], now, config);
    // Only the setting is in the way, so nothing has to be deleted or raised.
    if (conflict && !isTooFullToDisarm(status.dbSize, now.quotas[member.id] ?? quota))
      advice = `${conflict}. ${adviseOnHistory(config, guarantee, excess) ?? 'Then run again'}`;
    throw new Failure(
      'refused',
      'etcd-still-full',
      `NOSPACE was not disarmed: the database of ${formatMember(member)} still uses ${status.dbSize} of ${quota.bytes} bytes. The ` +
        `cluster refuses writes. ${advice}`,
    );
  }
}

const WRITTEN_MEANWHILE = 'Most of it was written during this run: run again';

/**
 * What frees space, by what this run's backup was seen to hold.
 * @param excess the bytes by which the file has to shrink
 */
function adviseOnSpace(
  cluster: ClusterStatus,
  config: Run['config'],
  guarantee: BackupGuarantee,
  excess = Infinity,
): string {
  const usage = getUsage(guarantee);
  if (usage && isMostlyLeases(usage)) return `It has ${usage.leases?.count} leases: ${LEASES_ADVICE}`;
  // Without a measurement, removing the history comes first: it shows whether anything has to be deleted.
  const kept = usage === undefined && adviseOnKeptHistory(cluster, config);
  if (kept) return `Do not delete anything yet. ${kept}`;
  return (
    adviseOnHistory(config, guarantee, excess) ?? `Delete what is not needed, or ${adviseOnQuota(config)}`
  );
}

const getUsage = (guarantee: BackupGuarantee) =>
  guarantee.kind === 'verified' ? guarantee.manifest.usage : undefined;

/** Undefined unless history is what fills the database. */
function adviseOnHistory(
  { compaction }: Run['config'],
  guarantee: BackupGuarantee,
  excess: number,
): string | undefined {
  const values = getUsage(guarantee)?.total;
  if (values === undefined) return undefined;
  // Unless a setting keeps it, the history in the backup has been compacted since.
  const isKept = !compaction.enabled || !compaction.shortenWhenFull;
  if (values.historyBytes <= values.liveBytes && !(isKept && values.historyBytes > excess)) return undefined;
  const history = `${formatMebibytes(values.historyBytes)} of ${formatMebibytes(getTotalBytes(values))} in values`;
  const shorten = compaction.shortenWhenFull ? '' : ' or set COMPACTION_SHORTEN_WHEN_FULL=true';
  const remedy = compaction.enabled ? `lower COMPACTION_RETENTION${shorten}` : 'set COMPACTION_ENABLED=true';
  return `History takes ${history}, so do not delete anything: ${remedy}, and run again`;
}

/** How long a learner may take to apply a write, and to raise its alarm. */
const LEARNER_ALARM_MS = 1_000;

async function disarmMembers(
  { client, config, lock, signal }: Run,
  permit: Permit,
  leader: Connection,
  { alarmed, guarantee }: { alarmed: readonly string[]; guarantee: BackupGuarantee },
): Promise<void> {
  try {
    for (const memberId of alarmed) await disarmMember(permit, leader, memberId);
    const isWritable = await lock.touch();
    if (isWritable && !permit.cluster.members.some(({ learner }) => learner)) return;
    // A learner whose size or quota is unknown can be full. It raises the alarm only after the write has succeeded.
    if (isWritable) await pause(LEARNER_ALARM_MS, signal);
    const { alarms } = await readAlarms(client, permit.cluster);
    const full = filterAlarms({ alarms }, 'NOSPACE').map(({ memberId }) => memberId);
    const learner = permit.cluster.members.find((member) => member.learner && full.includes(member.id));
    if (isWritable && learner === undefined) return;
    const advice =
      learner === undefined
        ? `${adviseOnSpace(permit.cluster, config, guarantee)}${adviseOnQuotas(listMembersWithAssumedQuota(permit.cluster, config))}`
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
  if (left.some((alarm) => alarm.type === 'NOSPACE' && alarm.memberId === memberId)) throw error;
}
