import type { SinksConfig } from '../config/sinks.ts';
import type { Diagnostic } from '../errors.ts';
import type { Metric } from './prometheus.ts';
import { SINK_TIMEOUT_MS, trySink } from './send.ts';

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
}

/**
 * Sends metrics to the Pushgateway and the textfile, if they are configured. Loads prom-client only then.
 * @returns a warning for each sink that failed
 */
export async function sendMetrics<Subject>(
  { job, action, metrics, subject, cluster, isClusterOptional }: Batch<Subject>,
  { pushgatewayUrl, textfile, proxies }: SinksConfig,
  shutdown: AbortSignal,
): Promise<Diagnostic[]> {
  if (pushgatewayUrl === undefined && textfile === undefined) return [];
  const signal = AbortSignal.any([AbortSignal.timeout(SINK_TIMEOUT_MS), shutdown]);
  const { buildGauges, pushMetrics, writeTextfile } = await import('./prometheus.ts');
  const build = (name: string) => buildGauges(metrics, subject, name, new Date());
  const failures = await Promise.all([
    trySink(action, 'METRICS_PUSHGATEWAY_URL', pushgatewayUrl, (url) => {
      const name = requireName(cluster);
      return pushMetrics(url, build(name), { job, cluster: name }, { signal, proxies });
    }),
    trySink(action, 'METRICS_TEXTFILE', textfile, (path) =>
      writeTextfile(path, build(isClusterOptional ? (cluster ?? '') : requireName(cluster)), signal),
    ),
  ]);
  return failures.flat();
}

function requireName(cluster: string | undefined): string {
  if (cluster !== undefined) return cluster;
  throw new Error('the name of the cluster is unknown. Set CLUSTER_NAME');
}
