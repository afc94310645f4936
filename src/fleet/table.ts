import { type Columns, formatOrDash, formatTable } from '../cli/output.ts';
import { formatAge, formatBytes, formatRoundedPercent } from '../util/format.ts';
import type { FleetCluster } from './report.ts';

const COLUMNS: Columns<FleetCluster> = {
  CLUSTER: ({ cluster }) => cluster,
  STATUS: ({ status, suspectedLosses }) => (suspectedLosses && status === 'ok' ? 'data loss?' : status),
  AGE: ({ ageSeconds }) => formatOrDash(ageSeconds, formatAge),
  BACKUPS: ({ backups }) => formatOrDash(backups, String),
  STORED: ({ storedBytes }) => formatOrDash(storedBytes, formatBytes),
  // A manifest allows 1,024 characters, which would widen every row.
  ETCD: ({ etcdVersion }) => etcdVersion?.slice(0, 20) ?? '-',
  QUOTA: ({ quotaUsage }) => formatOrDash(quotaUsage, formatRoundedPercent),
  'FULL IN': ({ forecast, daysUntilFull, estimated }) => {
    const mark = estimated ? '~' : '';
    if (daysUntilFull !== undefined) return `${mark}${Math.floor(daysUntilFull)}d`;
    return forecast === 'not-rising' ? `${mark}>1y` : '-';
  },
};

const WARNING_COLUMNS: Columns<{ cluster: string; warning: string }> = {
  CLUSTER: ({ cluster }) => cluster,
  WARNING: ({ warning }) => warning,
};

/** Formats a row for each cluster, and below them a table of the warnings. */
export function formatFleetTable(clusters: readonly FleetCluster[], width: number | undefined): string {
  const rows = clusters.flatMap(({ cluster, warnings, warningCodes }) =>
    warnings.map((warning, index) => ({ cluster, warning: `${warning} [${warningCodes[index]}]` })),
  );
  const table = formatTable(COLUMNS, clusters, width);
  return rows.length === 0 ? table : `${table}\n${formatTable(WARNING_COLUMNS, rows, width)}`;
}
