import type { SinksConfig } from '../config/sinks.ts';
import type { Diagnostic } from '../errors.ts';
import { buildGauges, type Metric, writeTextfile } from '../sinks/prometheus.ts';
import { post, trySink } from '../sinks/send.ts';
import type { FleetCluster, FleetReport } from './report.ts';

// Import this file lazily: it loads prom-client.

const JOB = 'etcd-upkeep-fleet';

const mapClusters =
  (getValue: (one: FleetCluster) => number | undefined): Metric<FleetReport>['values'] =>
  ({ clusters }) =>
    clusters.map((one) => [getValue(one), { cluster: one.cluster }]);

const METRICS: readonly Metric<FleetReport>[] = [
  {
    name: 'fleet_last_run_timestamp_seconds',
    help: 'When the last fleet check ended, successful or not.',
    values: (_, now) => [[now]],
  },
  {
    name: 'fleet_last_run_exit_code',
    help: 'Exit code of the last fleet check.',
    values: ({ exitCode }) => [[exitCode]],
  },
  {
    name: 'fleet_backup_fresh',
    help: '1 if the cluster has a complete backup that is not overdue, otherwise 0.',
    values: mapClusters(({ status }) => Number(status === 'ok')),
  },
  {
    name: 'fleet_backup_timestamp_seconds',
    help: 'When the newest complete backup of the cluster started.',
    values: mapClusters(({ newest }) => newest && Date.parse(newest.time) / 1000),
  },
  {
    name: 'fleet_backups',
    help: 'Complete backups of the cluster in the store.',
    values: mapClusters(({ backups }) => backups),
  },
  {
    name: 'fleet_suspected_losses',
    help: 'Backups of the cluster that are held because data may have been lost after them.',
    values: mapClusters(({ newest, suspectedLosses = [] }) => newest && suspectedLosses.length),
  },
  {
    name: 'fleet_stored_bytes',
    help: "Size of the cluster's snapshots in the store.",
    values: mapClusters(({ storedBytes }) => storedBytes),
  },
  {
    name: 'fleet_quota_usage_ratio',
    help: 'Size of the database file at the newest backup, divided by the quota.',
    values: mapClusters(({ quotaUsage }) => quotaUsage),
  },
  {
    name: 'fleet_quota_exhaustion_days',
    help: 'Days until the quota is reached; +Inf if not within a year.',
    values: mapClusters((one) => (one.forecast === 'not-rising' ? Infinity : one.daysUntilFull)),
  },
  {
    name: 'fleet_etcd_info',
    help: 'Always 1. The label contains the etcd version of the newest backup.',
    values: ({ clusters }) =>
      clusters.flatMap(({ cluster, etcdVersion: version }) =>
        version === undefined ? [] : [[1, { cluster, version }] as const],
      ),
  },
];

/**
 * Sends the metrics of a fleet check. Unlike those of a run, they replace all earlier ones, so that a cluster that is gone
 * leaves no series behind. Each store has its own group in the Pushgateway.
 * @returns a warning for each sink that failed
 */
export async function sendFleetMetrics(
  report: FleetReport,
  { pushgatewayUrl, textfile, proxies }: SinksConfig,
  signal: AbortSignal,
): Promise<Diagnostic[]> {
  const registry = buildGauges(METRICS, report, '', new Date());
  registry.setDefaultLabels({ store: report.store });
  const action = 'send the metrics';
  const failures = await Promise.all([
    trySink(action, 'METRICS_PUSHGATEWAY_URL', pushgatewayUrl, async (gateway) => {
      const url = new URL(gateway);
      // A label value with a slash must be in base64url (prometheus/pushgateway, README, "URL").
      const group = `job/${JOB}/store@base64/${Buffer.from(report.store).toString('base64url')}`;
      url.pathname = `${gateway.pathname.replace(/\/+$/, '')}/metrics/${group}`;
      const body = await registry.metrics();
      await post({ url, method: 'PUT', body, contentType: registry.contentType }, { signal, proxies });
    }),
    trySink(action, 'METRICS_TEXTFILE', textfile, (path) =>
      writeTextfile(path, registry, signal, (name) => name.startsWith('etcd_upkeep_fleet_')),
    ),
  ]);
  return failures.flat();
}
