import type { Config } from '../../config/config.ts';
import { type Diagnostic, withCode } from '../../errors.ts';
import { isAtNoSpace, listFullMembers } from '../../etcd/alarms.ts';
import {
  type ClusterStatus,
  DEFAULT_QUOTA_BYTES,
  formatMember,
  getVoters,
  type Member,
  type MemberStatus,
  type Quota,
  RAISE_QUOTA,
} from '../../etcd/types.ts';
import { formatMebibytes, formatPercent } from '../../util/format.ts';
import { type Decision, type Policy, proceed, refuse, refuseUnhealthy, skip } from './decision.ts';
import { formatMemberById } from './health.ts';

type Quotas = Pick<ClusterStatus, 'quotas'>;
type QuotaSetting = Pick<Config, 'quotaBytes'>;

/** The quota of a member: `QUOTA_BYTES` if it is set, otherwise what the member reports. */
export function getQuota(member: Member, cluster: Quotas, { quotaBytes }: QuotaSetting): Quota {
  if (quotaBytes !== undefined) return { kind: 'known', bytes: quotaBytes };
  return cluster.quotas[member.id] ?? { kind: 'assumed', bytes: DEFAULT_QUOTA_BYTES };
}

/** By default, a file is nearly full from this part of its quota. */
export const NEARLY_FULL_USAGE = 0.8;
/** At NOSPACE, a run tries to get every file below this part of its quota. */
export const TARGET_USAGE = 0.9;
/** From this part of a quota, the next few writes raise NOSPACE. So it is not disarmed, and no defragmentation may grow a file that far. */
export const MAX_USAGE = 0.98;

/** From this usage a run, `status` and `check` warn, like the guard. Its threshold 0 means any size, which is no reason to warn. */
export const getWarningUsage = ({ guard }: Pick<Config, 'guard'>): number =>
  Math.min(guard.quotaUsage || NEARLY_FULL_USAGE, TARGET_USAGE);

/** Whether a size is known to be at least this part of the quota. */
export const reachesUsage = (bytes: number, quota: Quota, usage: number): boolean =>
  quota.kind === 'known' && bytes >= usage * quota.bytes;

/** Whether a database is known to leave too little room to disarm NOSPACE. */
export const isTooFullToDisarm = (dbSize: number, quota: Quota): boolean =>
  reachesUsage(dbSize, quota, MAX_USAGE);

/** Bytes by the member's ID, for the members whose quota is known. */
export function listKnownQuotas(cluster: ClusterStatus, setting: QuotaSetting): ReadonlyMap<string, number> {
  return new Map(
    cluster.members.flatMap((member) => {
      const quota = getQuota(member, cluster, setting);
      return quota.kind === 'known' ? [[member.id, quota.bytes] as const] : [];
    }),
  );
}

/** The voting members that respond without reporting their quota. */
export function listMembersWithAssumedQuota(cluster: ClusterStatus, setting: QuotaSetting): Member[] {
  return getVoters(cluster).filter(
    (member) => member.status !== undefined && getQuota(member, cluster, setting).kind === 'assumed',
  );
}

export function listQuotaWarnings(cluster: ClusterStatus, setting: QuotaSetting): Diagnostic[] {
  const assumed = listMembersWithAssumedQuota(cluster, setting);
  const learners = findFullLearners(cluster, setting, TARGET_USAGE).map((full) =>
    withCode(
      'learner-full',
      `learner ${formatQuotaUsage(full)}, and at 100 % its NOSPACE alarm blocks all writes. ${adviseOnLearner(full.member)}`,
    ),
  );
  const conflict = describeQuotaConflict(cluster.members, cluster, setting);
  if (conflict !== undefined) return [...learners, withCode('config-suspicious', conflict)];
  if (assumed.length === 0) return learners;
  return [
    ...learners,
    withCode(
      'quota-unknown',
      `the quota of ${assumed.map(formatMember).join(', ')} could not be read, so a run cannot tell how full etcd is. ` +
        'DEFRAG_MAX_PAUSE and the compaction after a suspected loss assume a quota of 2 GiB. ' +
        'Set QUOTA_BYTES to the value of --quota-backend-bytes',
    ),
  ];
}

const QUOTA_SETTING = 'QUOTA_BYTES (etcd.quotaBytes in the chart)';

/** Says what to do if one of these members reports another quota than the setting, for example after the quota was raised. */
export function describeQuotaConflict(
  members: readonly Member[],
  { quotas }: Quotas,
  { quotaBytes }: QuotaSetting,
): string | undefined {
  if (quotaBytes === undefined) return undefined;
  const reports = members.flatMap((member) => {
    const quota = quotas[member.id];
    if (quota?.kind === 'none') return `${formatMember(member)} has no quota`;
    return quota?.kind === 'known' && quota.bytes !== quotaBytes
      ? `${formatMember(member)} reports ${formatMebibytes(quota.bytes)}`
      : [];
  });
  if (reports.length === 0) return undefined;
  return (
    `${QUOTA_SETTING} sets the quota to ${formatMebibytes(quotaBytes)}, but ${reports.join(', ')}. ` +
    'Set QUOTA_BYTES to an empty value, so that runs use the quota of each member'
  );
}

/** The advice to raise etcd's quota. Runs do not see the new one while a setting replaces it. */
export const adviseOnQuota = ({ quotaBytes, etcd }: Pick<Config, 'quotaBytes' | 'etcd'>): string =>
  (quotaBytes ?? etcd.quotaFallbackBytes) === undefined
    ? RAISE_QUOTA
    : `${RAISE_QUOTA} and ${QUOTA_SETTING} with it`;

/** Follows the advice to start a run with a variable, because `kubectl create job` takes none. */
export const IN_A_JOB = '(for a Job, use kubectl set env: see "Start a run" in the manual)';

/** NOSPACE survives a deletion and a new quota. */
export const THEN_DISARM = 'Then start a run, which disarms NOSPACE';

/** How to see what uses the space. `usage` reads a backup or a file. */
export const formatUsageCommand = ({ backup }: Pick<Policy, 'backup'>): string =>
  backup.enabled ? 'etcd-upkeep usage' : 'etcdctl snapshot save FILE and etcd-upkeep usage FILE';

/** The learners whose file takes at least this part of their quota. */
const findFullLearners = (cluster: ClusterStatus, setting: QuotaSetting, minUsage: number): FullestMember[] =>
  listUsages(
    cluster.members.filter(({ learner }) => learner),
    cluster,
    setting,
  ).filter(({ usage }) => usage >= minUsage);

export const adviseOnLearner = ({ id }: Member): string =>
  `etcd cannot defragment a learner: promote it (etcdctl member promote ${id}) or remove it (etcdctl member remove ${id}), ` +
  'and run again';

/** How much of its quota a member uses. */
export interface FullestMember {
  member: Member;
  status: MemberStatus;
  quotaBytes: number;
  /** The file size over the quota. NOSPACE depends on this ratio. */
  usage: number;
}

export const formatQuotaUsage = ({ member, usage, quotaBytes }: FullestMember): string =>
  `${formatMember(member)} uses ${formatPercent(usage)} of its quota of ${formatMebibytes(quotaBytes)}`;

/** The voting member that is nearest to its quota. */
export function findFullestMember(
  cluster: Pick<ClusterStatus, 'members' | 'quotas'>,
  policy: QuotaSetting,
): FullestMember | undefined {
  return listUsages(getVoters(cluster), cluster, policy).toSorted((a, b) => b.usage - a.usage)[0];
}

function listUsages(members: readonly Member[], cluster: Quotas, policy: QuotaSetting): FullestMember[] {
  return members.flatMap((member): FullestMember[] => {
    const { status } = member;
    const quota = getQuota(member, cluster, policy);
    if (status === undefined || quota.kind !== 'known') return [];
    return [{ member, status, quotaBytes: quota.bytes, usage: status.dbSize / quota.bytes }];
  });
}

/** Decides whether to disarm NOSPACE. A run decides again right before the step: the database may have filled up meanwhile. */
export function decideDisarm(
  cluster: ClusterStatus,
  policy: Pick<Policy, 'alarmDisarm' | 'backup' | 'quotaBytes'>,
  problems: readonly Diagnostic[],
): Decision {
  const full = listFullMembers(cluster).map((id) => formatMemberById(cluster, id));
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
    `NOSPACE on ${full.join(', ')}, when every voting member is below ${formatPercent(MAX_USAGE)} of its quota${except}`,
  );
}

/**
 * The most bytes of data that a voting member has to lose for its file to get below a part of its quota; 0 without NOSPACE.
 * @param expected the size after a defragmentation. By default, the size in use
 */
export function computeExcessBytes(
  cluster: ClusterStatus,
  policy: QuotaSetting,
  usage: number,
  expected: number | undefined,
): number {
  if (!isAtNoSpace(cluster)) return 0;
  const excesses = listUsages(getVoters(cluster), cluster, policy)
    // A smaller file needs no defragmentation, whatever its result would be.
    .filter((one) => one.usage >= usage)
    .map(({ status, quotaBytes }) => (expected ?? status.dbSizeInUse) - usage * quotaBytes);
  return Math.max(0, ...excesses);
}
