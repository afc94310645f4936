import type { SinksConfig } from '../../config/sinks.ts';
import type { Diagnostic } from '../../errors.ts';
import { sendMetrics, USAGE_METRICS } from '../../sinks/metrics.ts';
import type { Metric } from '../../sinks/prometheus.ts';
import type { TopResource } from '../estimate/top-resource.ts';

/** What `guard` found in a nearly full database for which it started no run. */
export interface WarningFigures extends Partial<TopResource> {
  readonly member: string;
  /** The member's quota usage, from 0 to 1. */
  readonly usage: number;
}

export interface CheckFigures {
  isOk: boolean;
  /** Undefined if it is unknown, or if a run has reported a newer one. */
  usage?: number | undefined;
  warning?: WarningFigures | undefined;
}

const WARNING_METRICS: readonly Metric<WarningFigures>[] = [
  {
    name: 'guard_warning_timestamp_seconds',
    help: 'When the guard last warned of a nearly full database instead of starting a run.',
    values: (_, now) => [[now]],
  },
  {
    name: 'guard_quota_usage_ratio',
    help: 'Fraction of its quota that the fullest member used at that time.',
    values: ({ usage, member }) => [[usage, { member }]],
  },
  {
    name: 'guard_filling_objects',
    help: 'Object count of the largest resource, labeled with the namespace that has the most.',
    values: ({ count, ...figures }) => [[count, toLabels(figures)]],
  },
  {
    name: 'guard_filling_objects_growth',
    help: 'Increase in that object count since the last backup that the check can see.',
    values: ({ growth, ...figures }) => [[growth, toLabels(figures)]],
  },
  {
    name: 'guard_quota_exhaustion_seconds',
    help: 'Time until the quota is reached at the current pace; +Inf without growth, absent if unknown.',
    values: ({ secondsUntilQuota, growthBytes = NaN }) => [
      [secondsUntilQuota ?? (growthBytes <= 0 ? Infinity : undefined)],
    ],
  },
];

const toLabels = ({ resource = '', namespace = '' }: Partial<WarningFigures>) => ({ resource, namespace });

const METRICS: readonly Metric<CheckFigures>[] = [
  {
    name: 'guard_check_ok',
    help: "1 if the guard's last check succeeded; 0 if etcd was unreachable or the quota is unknown.",
    values: ({ isOk }) => [[Number(isOk)]],
  },
  {
    name: 'guard_last_check_timestamp_seconds',
    help: 'When the guard last reported a check.',
    values: (_, now) => [[now]],
  },
  ...USAGE_METRICS.map(
    (metric): Metric<CheckFigures> => ({ ...metric, values: ({ usage }, now) => metric.values(usage, now) }),
  ),
  ...WARNING_METRICS.map(
    (metric): Metric<CheckFigures> => ({
      ...metric,
      values: ({ warning }, now) => (warning ? metric.values(warning, now) : []),
    }),
  ),
];

const BATCH = { job: 'etcd-upkeep-guard', action: 'send the metrics', isClusterOptional: true };

/** Sends the metrics of a check. A warning replaces all figures of the previous one. @returns a warning for each sink that failed */
export const sendCheck = (
  subject: CheckFigures,
  cluster: string | undefined,
  sinks: SinksConfig,
  signal: AbortSignal,
): Promise<Diagnostic[]> =>
  sendMetrics(
    { ...BATCH, metrics: METRICS, subject, cluster, isComplete: subject.warning !== undefined },
    sinks,
    signal,
  );
