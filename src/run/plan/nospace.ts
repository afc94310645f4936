import type { Diagnostic } from '../../errors.ts';
import { type ClusterStatus, formatMember, getVoters } from '../../etcd/types.ts';
import { type Decision, type Policy, proceed, refuse, refuseUnhealthy, skip } from './decision.ts';
import { filterAlarms, formatMemberById } from './health.ts';
import {
  adviseOnLearner,
  findFullLearners,
  formatQuotaUsage,
  getQuota,
  isTooFullToDisarm,
  listMembersWithAssumedQuota,
} from './quota.ts';

/** Decides whether to disarm NOSPACE. A run decides again right before the step: the database may have filled up meanwhile. */
export function decideDisarm(
  cluster: ClusterStatus,
  policy: Pick<Policy, 'alarmDisarm' | 'backup' | 'quotaBytes'>,
  problems: readonly Diagnostic[],
): Decision {
  const full = filterAlarms(cluster, 'NOSPACE').map(({ memberId }) => formatMemberById(cluster, memberId));
  if (full.length === 0) return skip('step-not-needed', 'no NOSPACE alarm');
  if (!policy.alarmDisarm) {
    return skip(
      'step-disabled',
      'ALARM_DISARM is false: the cluster refuses writes until you run etcdctl alarm disarm',
    );
  }
  if (!policy.backup.enabled && !policy.backup.skipConfirmed)
    return skip(
      'step-disabled',
      'BACKUP_ENABLED is false, so NOSPACE stays and the cluster refuses writes. To disarm it without a backup, set BACKUP_SKIP_CONFIRMED=true',
    );
  if (problems.length > 0) return refuseUnhealthy(problems);
  // The learner would raise the alarm again with the next write, and no run can shrink its file.
  const [learner] = findFullLearners(cluster, policy, 1);
  if (learner !== undefined)
    return refuse(
      'learner-full',
      `the cluster refuses writes, because learner ${formatQuotaUsage(learner)}. ${adviseOnLearner(learner.member)}`,
    );
  const assumed = listMembersWithAssumedQuota(cluster, policy).map(formatMember);
  const except = assumed.length === 0 ? '' : ` (unknown for ${assumed.join(', ')}: set QUOTA_BYTES)`;
  return proceed(
    `NOSPACE on ${full.join(', ')}, when every voting member is below 90 % of its quota${except}`,
  );
}

/** The part of the quota that is left in use when objects are deleted: below that of `isTooFullToDisarm`. */
const USAGE_AFTER_DELETING = 0.85;

/**
 * How many bytes in use are too many for NOSPACE to be disarmed; 0 if it is not on, or if the data fits.
 * @param usage the part of the quota that may stay in use
 */
export function computeExcessBytes(
  cluster: ClusterStatus,
  policy: Pick<Policy, 'quotaBytes'>,
  usage = USAGE_AFTER_DELETING,
): number {
  if (filterAlarms(cluster, 'NOSPACE').length === 0) return 0;
  const excesses = getVoters(cluster).map((member) => {
    const quota = getQuota(member, cluster, policy);
    const { dbSizeInUse = 0 } = member.status ?? {};
    // A defragmentation makes the file as small as what is in use.
    return isTooFullToDisarm(dbSizeInUse, quota) && quota.kind === 'known'
      ? dbSizeInUse - usage * quota.bytes
      : 0;
  });
  return Math.max(0, ...excesses);
}
