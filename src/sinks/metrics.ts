import type { SinksConfig } from '../config/sinks.ts';
import type { Diagnostic } from '../errors.ts';
import type { Metric } from './prometheus.ts';
import { SINK_TIMEOUT_MS, trySink } from './send.ts';

/**
 * Runs and the guard's checks both send these for a quota usage, so that an alert can follow the newest. An unknown usage
 * changes neither.
 */
export const USAGE_METRICS: readonly Metric<number | undefined>[] = [
  {
    name: 'quota_usage_ratio',
    help: "Fraction of its quota that the fullest voting member's file uses; 0 without a quota.",
    values: (usage) => [[usage]],
  },
  {
    name: 'quota_usage_timestamp_seconds',
    help: 'When a run or a check of the guard reported that fraction.',
    values: (usage, now) => [[usage === undefined ? undefined : now]],
  },
];

/** The metrics of one run, check or drill. */
interface Batch<Subject> {
  /** The Pushgateway's `job` label. Each kind has its own, so that a push never replaces the metrics of another. */
  job: string;
  /** Completes the warning "could not ... to VARIABLE". */
  action: string;
  metrics: readonly Metric<Subject>[];
  subject: Subject;
  /** The cluster's name. Without it the metrics are not sent. */
  cluster: string | undefined;
  /** Writes the textfile with an empty `cluster` label if the name is unknown. */
  isClusterOptional?: boolean;
  /** Deletes the earlier values of the metrics that have none now. By default, they stay. */
  isComplete?: boolean;
}

/**
 * Sends metrics to the Pushgateway and the textfile, if they are configured. Loads prom-client only then.
 * @returns a warning for each sink that failed
 */
export async function sendMetrics<Subject>(
  { job, action, metrics, subject, cluster, isClusterOptional, isComplete = false }: Batch<Subject>,
  { pushgatewayUrl, textfile, proxies }: SinksConfig,
  shutdown: AbortSignal,
): Promise<Diagnostic[]> {
  if (pushgatewayUrl === undefined && textfile === undefined) return [];
  const signal = AbortSignal.any([AbortSignal.timeout(SINK_TIMEOUT_MS), shutdown]);
  const { buildGauges, PREFIX, pushMetrics, writeTextfile } = await import('./prometheus.ts');
  const build = (name: string) => buildGauges(metrics, subject, name, new Date());
  const isObsolete = (old: string): boolean =>
    isComplete && metrics.some(({ name }) => old === PREFIX + name);
  const failures = await Promise.all([
    trySink(action, 'METRICS_PUSHGATEWAY_URL', pushgatewayUrl, (url) => {
      const name = requireName(cluster);
      return pushMetrics(url, build(name), { job, cluster: name, isComplete }, { signal, proxies });
    }),
    trySink(action, 'METRICS_TEXTFILE', textfile, (path) =>
      writeTextfile(
        path,
        build(isClusterOptional ? (cluster ?? '') : requireName(cluster)),
        signal,
        isObsolete,
      ),
    ),
  ]);
  return failures.flat();
}

function requireName(cluster: string | undefined): string {
  if (cluster !== undefined) return cluster;
  throw new Error('the name of the cluster is unknown. Set CLUSTER_NAME');
}
