import type { SinksConfig } from '../config/sinks.ts';
import type { Diagnostic } from '../errors.ts';
import { sendMetrics } from '../sinks/metrics.ts';
import type { Metric } from '../sinks/prometheus.ts';
import type { TopResource } from './top-resource.ts';

/** What `guard` found in a database that is nearly full and that a run cannot make smaller. */
interface GuardFigures extends Partial<TopResource> {
  readonly member: string;
  /** The member's quota usage, from 0 to 1. */
  readonly usage: number;
}

const BATCH = { job: 'etcd-upkeep-guard', action: 'send the metrics', isClusterOptional: true };

const METRICS: readonly Metric<GuardFigures>[] = [
  {
    name: 'guard_warning_timestamp_seconds',
    help: 'When the guard last found a nearly full database that a run cannot shrink.',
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
    help: 'Increase in that object count since the last backup.',
    values: ({ growth, ...figures }) => [[growth, toLabels(figures)]],
  },
  {
    name: 'guard_quota_exhaustion_seconds',
    help: 'Time until the quota is reached at the growth rate since the last backup; +Inf if there is no growth.',
    values: ({ secondsUntilQuota = Number.POSITIVE_INFINITY }) => [[secondsUntilQuota]],
  },
];

const toLabels = ({ resource = '', namespace = '' }: Partial<GuardFigures>) => ({ resource, namespace });

const CHECK_METRICS: readonly Metric<boolean>[] = [
  {
    name: 'guard_check_ok',
    help: "1 if the guard's last check succeeded; 0 if etcd was unreachable or the quota is unknown.",
    values: (isOk) => [[Number(isOk)]],
  },
  {
    name: 'guard_last_check_timestamp_seconds',
    help: 'When the guard last reported a check.',
    values: (_, now) => [[now]],
  },
];

/** Sends the metrics of a warning. @returns a warning for each sink that failed */
export const sendWarning = (
  figures: GuardFigures,
  cluster: string,
  sinks: SinksConfig,
  signal: AbortSignal,
): Promise<Diagnostic[]> =>
  sendMetrics({ ...BATCH, metrics: METRICS, subject: figures, cluster }, sinks, signal);

/** Sends the metrics that show whether a check could work. @returns a warning for each sink that failed */
export const sendCheck = (
  isOk: boolean,
  cluster: string | undefined,
  sinks: SinksConfig,
  signal: AbortSignal,
): Promise<Diagnostic[]> =>
  sendMetrics({ ...BATCH, metrics: CHECK_METRICS, subject: isOk, cluster }, sinks, signal);
