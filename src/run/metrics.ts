import { OTHER, type Usage } from '../bolt/usage/usage.ts';
import type { Code } from '../codes.ts';
import { EXIT } from '../errors.ts';
import { USAGE_METRICS } from '../sinks/metrics.ts';
import type { Metric, Value } from '../sinks/prometheus.ts';
import { STEP_NAMES, STEP_STATUSES } from './plan/steps.ts';
import type { MemberReport, Sizes } from './facts.ts';
import type { Report } from './report.ts';

/** The metrics of a run. A value that the run could not find out is left out, so that the previous one stays. */
export const RUN_METRICS: readonly Metric<Report>[] = [
  {
    name: 'last_run_timestamp_seconds',
    help: 'When the last run ended, successful or not.',
    values: (_, now) => [[now]],
  },
  {
    name: 'last_success_timestamp_seconds',
    help: 'When the last successful run ended.',
    values: ({ exitCode }, now) => [[exitCode === EXIT.ok ? now : undefined]],
  },
  {
    name: 'last_run_exit_code',
    help: 'Exit code of the last run.',
    values: ({ exitCode }) => [[exitCode]],
  },
  {
    name: 'last_run_error',
    help: 'Why the last run did not succeed: 1 for its error code, or 0 for the code none.',
    values: ({ errorCode }) => countCodes(errorCode ? [errorCode] : []),
  },
  {
    name: 'last_run_warnings',
    help: 'Warnings of the last run by code, or 0 for the code none.',
    values: ({ warningCodes }) => countCodes(warningCodes),
  },
  {
    name: 'run_duration_seconds',
    help: 'How long the last run took.',
    values: ({ durationMs }) => [[durationMs / 1000]],
  },
  {
    name: 'step_duration_seconds',
    help: 'How long each step of the last run took.',
    values: ({ steps }) => STEP_NAMES.map((step) => [steps[step].durationMs / 1000, { step }]),
  },
  {
    name: 'step_status',
    help: 'Status of each step of the last run: 1 for its status, 0 for the others.',
    values: listStepStatuses,
  },
  {
    name: 'backup_raw_bytes',
    help: 'Size of the last backup before compression and encryption.',
    values: ({ backup }) => [[backup?.rawBytes]],
  },
  {
    name: 'backup_stored_bytes',
    help: 'Size of the last backup as it is stored.',
    values: ({ backup }) => [[backup?.storedBytes]],
  },
  {
    name: 'backup_revision',
    help: 'Revision of the last backup.',
    values: ({ backup }) => [[backup?.revision]],
  },
  {
    name: 'backups',
    help: 'Backups of this cluster in the store.',
    values: ({ backups }) => [[backups]],
  },
  {
    name: 'store_limited',
    help: 'Whether a shared disk has room for fewer backups than the rules keep: 1 or 0.',
    values: ({ backup, limitedBySpace }) => [[backup && (limitedBySpace ? 1 : 0)]],
  },
  {
    name: 'suspected_losses',
    help: 'Backups that are held because data may have been lost after them, as of the last run.',
    values: ({ suspectedLosses }) => [[suspectedLosses?.length]],
  },
  {
    name: 'copy_success',
    help: 'Whether the backup of the last run is in the second store, and was read back there: 1 or 0.',
    values: ({ copy }) => [[copy && (copy.status === 'done' ? 1 : 0)]],
  },
  {
    name: 'copy_last_success_timestamp_seconds',
    help: 'When a backup last arrived in the second store.',
    values: ({ copy }, now) => [[copy?.status === 'done' ? now : undefined]],
  },
  {
    name: 'copy_missing_backups',
    help: 'Backups that the second store should have and does not have yet.',
    values: ({ copy }) => [[copy?.missing]],
  },
  {
    name: 'copy_backups',
    help: 'Backups of this cluster in the second store.',
    values: ({ copy }) => [[copy?.backups]],
  },
  {
    name: 'compact_revision',
    help: 'Revision below which the history is compacted.',
    values: ({ compaction }) => [[compaction?.to ?? compaction?.from]],
  },
  {
    name: 'compaction_window_revisions',
    help: 'Revisions of history that a compaction keeps, and the source of that number.',
    values: ({ compaction }) => (compaction ? [[compaction.window, { from: compaction.windowFrom }]] : []),
  },
  {
    name: 'member_db_size_bytes',
    help: "Size of the member's database file.",
    values: mapMemberSizes('dbSize'),
  },
  {
    name: 'member_db_size_in_use_bytes',
    help: "Bytes in use in the member's database file.",
    values: mapMemberSizes('dbSizeInUse'),
  },
  {
    name: 'member_quota_bytes',
    help: 'Size at which the member raises NOSPACE.',
    values: mapMembers(({ quotaBytes }) => quotaBytes),
  },
  ...USAGE_METRICS.map(
    (metric): Metric<Report> => ({
      ...metric,
      values: (report, now) => metric.values(computeUsage(report), now),
    }),
  ),
  {
    name: 'member_unavailable_seconds',
    help: 'How long the member did not respond during its defragmentation.',
    values: mapMembers(({ unavailableSeconds = 0 }) => unavailableSeconds),
  },
  {
    name: 'reclaimed_bytes',
    help: 'Disk space that the last run freed.',
    values: ({ reclaimedBytes }) => [[reclaimedBytes]],
  },
  {
    name: 'objects',
    help: 'Objects by resource; the smallest are summed as other.',
    values: ({ objects }) => (objects ? listObjectCounts(objects) : []),
  },
  {
    name: 'usage_bytes',
    help: 'Bytes of the values in the last backup by resource, live and history; the smallest are summed as other.',
    values: ({ usage }) => (usage ? listUsageBytes(usage) : []),
  },
  {
    name: 'quota_exhaustion_days',
    help: 'Days until the quota is reached, estimated from the latest backups; NaN if unknown.',
    values: ({ forecast }) => [[forecast && toDays(forecast)]],
  },
  {
    name: 'client_certificate_expiry_timestamp_seconds',
    help: 'When the client certificate for etcd expires.',
    values: ({ clientCertificateExpiresAt: time }) => [
      [time === undefined ? undefined : Date.parse(time) / 1000],
    ],
  },
  {
    name: 'build_info',
    help: 'Version of etcd-upkeep that ran.',
    values: ({ version }) => [[1, { version }]],
  },
];

/** The metrics of the command `backup`. They share no name with those of a run, so that neither hides a failure of the other. */
export const BACKUP_METRICS: readonly Metric<Report>[] = [
  {
    name: 'backup_last_run_timestamp_seconds',
    help: 'When the backup command last ended, successful or not.',
    values: (_, now) => [[now]],
  },
  {
    name: 'backup_last_success_timestamp_seconds',
    help: 'When the last verified backup that the backup command took or found was stored.',
    values: ({ backup, backupOfOtherRun: other }, now) => [
      [other ? Date.parse(other.finishedAt) / 1000 : backup && now],
    ],
  },
  {
    name: 'backup_last_run_exit_code',
    help: 'Exit code of the last backup command.',
    values: ({ exitCode }) => [[exitCode]],
  },
  {
    name: 'backup_last_run_error',
    help: 'Why the last backup command did not succeed: 1 for its error code, or 0 for the code none.',
    values: ({ errorCode }) => countCodes(errorCode ? [errorCode] : []),
  },
  {
    name: 'backup_run_duration_seconds',
    help: 'How long the last backup command took.',
    values: ({ durationMs }) => [[durationMs / 1000]],
  },
  {
    name: 'backup_suspected_losses',
    help: 'Backups that are held because data may have been lost after them, as of the last backup command.',
    values: ({ suspectedLosses }) => [[suspectedLosses?.length]],
  },
  {
    name: 'backup_copy_success',
    help: 'Whether the backup of the last backup command is in the second store: 1 or 0.',
    values: ({ copy }) => [[copy && (copy.status === 'done' ? 1 : 0)]],
  },
];

/** Returns a value also without a code: that of an earlier run must not stay. */
function countCodes(codes: readonly Code[]): Value[] {
  if (codes.length === 0) return [[0, { code: 'none' }]];
  return [...Map.groupBy(codes, (code) => code)].map(([code, { length }]) => [length, { code }]);
}

function listStepStatuses({ steps }: Report): Value[] {
  return STEP_NAMES.flatMap((step) =>
    STEP_STATUSES.map((status): Value => [steps[step].status === status ? 1 : 0, { step, status }]),
  );
}

const toMemberLabel = ({ name, id }: MemberReport): string => name || id;

function mapMembers(getValue: (member: MemberReport) => number | undefined): Metric<Report>['values'] {
  return ({ members }) => members.map((member) => [getValue(member), { member: toMemberLabel(member) }]);
}

function mapMemberSizes(which: keyof Sizes): Metric<Report>['values'] {
  return ({ members }) =>
    members.flatMap((member): Value[] => [
      [member.before?.[which], { member: toMemberLabel(member), when: 'before' }],
      [member.after?.[which], { member: toMemberLabel(member), when: 'after' }],
    ]);
}

/** The quota usage at the end of the run; 0 without a quota. */
function computeUsage({ members, warningCodes }: Report): number | undefined {
  const usages = members.flatMap(({ role, after, quotaBytes = Infinity }) =>
    after && role !== 'learner' ? after.dbSize / quotaBytes : [],
  );
  if (usages.length === 0) return undefined;
  return Math.max(...usages) || (warningCodes.includes('quota-unknown') ? undefined : 0);
}

function listObjectCounts({ byResource, total }: NonNullable<Report['objects']>): Value[] {
  const largest = Object.entries(byResource); // 50 at most
  const other = total - largest.reduce((sum, [, count]) => sum + count, 0);
  return [
    ...largest.map(([resource, count]): Value => [count, { resource }]),
    // Also for an empty cluster: the value of an earlier run must not stay.
    ...(other > 0 || total === 0 ? [[other, { resource: OTHER }] satisfies Value] : []),
  ];
}

function listUsageBytes({ resources }: Usage): Value[] {
  const nothing = { resource: OTHER, liveBytes: 0, historyBytes: 0 };
  // As above, for an empty cluster.
  return (resources.length > 0 ? resources : [nothing]).flatMap(
    ({ resource, liveBytes, historyBytes }): Value[] => [
      [liveBytes, { resource, kind: 'live' }],
      [historyBytes, { resource, kind: 'history' }],
    ],
  );
}

/** Returns a value also without a forecast: that of an earlier run must not stay. */
function toDays(forecast: NonNullable<Report['forecast']>): number {
  if (forecast.kind === 'days') return forecast.days;
  return forecast.kind === 'not-rising' ? Number.POSITIVE_INFINITY : Number.NaN;
}
