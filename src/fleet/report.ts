import { explainLoss } from '../backup/loss/advice.ts';
import { isOverdue } from '../backup/freshness.ts';
import type { Code } from '../codes.ts';
import { EXIT, Failure, toDiagnostic, toWarningFields, withCode } from '../errors.ts';
import { formatAge, formatBytes, formatRoundedPercent, pluralize } from '../util/format.ts';
import { type Columns, formatOrDash, formatTable } from '../cli/output.ts';
import type { ClusterFigures } from './cluster.ts';
import type { ScanResult } from './scan.ts';

/** From worst to best. `missing`: there is no complete backup. `stale`: the newest one is overdue. */
const STATUSES = ['unreadable', 'missing', 'stale', 'ok'] as const;

/** A row of the table, as `-o json` prints it. */
export interface FleetCluster extends Partial<Omit<ClusterFigures, 'warnings'>> {
  cluster: string;
  status: (typeof STATUSES)[number];
  ageSeconds?: number;
  warnings: string[];
  warningCodes: Code[];
}

export interface FleetReport {
  summary: string;
  /** What to do about an exit code other than 0, or about a suspected loss. */
  nextStep?: string;
  exitCode: number;
  /** Why the exit code is not 0. */
  errorCode?: Code | undefined;
  /** The location of the store. */
  store: string;
  maxAgeSeconds?: number;
  /** Worst first. */
  clusters: FleetCluster[];
}

interface Criteria {
  store: string;
  isCopy?: boolean;
  maxAgeMs: number | undefined;
  expected: ReadonlySet<string>;
  /** Milliseconds since 1970. */
  now: number;
}

export function buildFleetReport(results: ReadonlyMap<string, ScanResult>, criteria: Criteria): FleetReport {
  const { store, maxAgeMs } = criteria;
  const clusters = [...results]
    .map(([name, result]) => describeCluster(name, result, criteria))
    .toSorted(compareWorstFirst);
  return {
    ...withLosses(judgeFleet(clusters, criteria), clusters),
    store,
    ...(maxAgeMs !== undefined && { maxAgeSeconds: maxAgeMs / 1000 }),
    clusters,
  };
}

function describeCluster(
  cluster: string,
  result: ScanResult,
  { isCopy, maxAgeMs, now }: Criteria,
): FleetCluster {
  if (result instanceof Failure)
    return { cluster, status: 'unreadable', ...toWarningFields([toDiagnostic(result)]) };
  const figures: ClusterFigures = result ?? { backups: 0, storedBytes: 0, warnings: [] };
  const { newest, maxAgeSeconds = 0, suspectedLosses = [], warnings } = figures;
  if (newest === undefined) return { cluster, status: 'missing', ...figures, ...toWarningFields(warnings) };
  // Only the manifests say whose alarm it is, and `latest` is ambiguous.
  const explain = (backup: string): string =>
    warnings.some(({ code }) => code === 'cluster-ambiguous')
      ? `data loss is suspected after ${backup}. For the next steps, run: CLUSTER_NAME=${cluster} etcd-upkeep list${isCopy ? ' --store copy' : ''}`
      : explainLoss({ backup, isCopy });
  const limitMs = maxAgeMs ?? maxAgeSeconds * 1000;
  // The clock of the cluster may be a little ahead.
  const ageMs = Math.max(0, now - Date.parse(newest.time));
  return {
    cluster,
    status: isOverdue(newest.time, limitMs, now) ? 'stale' : 'ok',
    ageSeconds: Math.floor(ageMs / 1000),
    ...figures,
    maxAgeSeconds: limitMs / 1000,
    ...toWarningFields([
      ...suspectedLosses.map((loss) => withCode('data-loss-suspected', explain(loss.backup))),
      ...warnings,
    ]),
  };
}

const NEARLY_FULL = { days: 14, quotaUsage: 0.8 };

/** Sorts by status, then puts suspected losses first, then the nearly full clusters, and then the oldest backups. */
function compareWorstFirst(a: FleetCluster, b: FleetCluster): number {
  const toRanks = ({
    status,
    suspectedLosses,
    ageSeconds = 0,
    daysUntilFull = Infinity,
    quotaUsage = 0,
  }: FleetCluster) => [
    STATUSES.indexOf(status),
    suspectedLosses ? 0 : 1,
    status === 'stale' ? -ageSeconds : 0,
    Math.min(daysUntilFull, NEARLY_FULL.days),
    -Math.max(quotaUsage, NEARLY_FULL.quotaUsage),
    -ageSeconds,
  ];
  const other = toRanks(b);
  const difference = toRanks(a)
    .map((rank, index) => rank - (other[index] ?? 0))
    .find((one) => one !== 0);
  return difference ?? (a.cluster < b.cluster ? -1 : 1);
}

type Verdict = Pick<FleetReport, 'summary' | 'nextStep' | 'exitCode' | 'errorCode'>;

/** As in a run, a suspected loss does not change the exit code: the cluster may have shrunk on purpose. */
function withLosses(verdict: Verdict, clusters: readonly FleetCluster[]): Verdict {
  const lost = clusters.filter(({ suspectedLosses }) => suspectedLosses);
  if (lost.length === 0) return verdict;
  return {
    nextStep:
      'Run etcd-upkeep list with the CLUSTER_NAME of each, to see the held backup and how to find what is gone',
    ...verdict,
    summary: `${verdict.summary}; data loss is suspected in ${listClusters(lost, ({ cluster }) => cluster)}`,
  };
}

const CHECK_THE_STORE = "Check the store and the key's permissions";

function judgeFleet(clusters: readonly FleetCluster[], { store, maxAgeMs, expected }: Criteria): Verdict {
  if (clusters.length === 0)
    return {
      summary: `there is no backup of any cluster in ${store}`,
      nextStep: 'Check BACKUP_STORE: it should have a directory for each cluster',
      exitCode: EXIT.partial,
      errorCode: 'backup-not-found',
    };
  const all = `${pluralize(clusters.length, 'cluster')} in ${store}`;
  const failing = clusters.filter(({ cluster, status }) =>
    status === 'unreadable' ? maxAgeMs !== undefined || expected.has(cluster) : status !== 'ok',
  );
  if (failing.length > 0)
    return {
      summary: `no fresh backup for ${failing.length} of ${all}: ${listClusters(failing)}`,
      nextStep: failing.every(({ status }) => status === 'unreadable')
        ? CHECK_THE_STORE
        : 'Check the last backup job of each. If a cluster is retired, add it to --ignore',
      exitCode: EXIT.partial,
      errorCode: toErrorCode(failing[0]),
    };
  const unreadable = clusters.filter(({ status }) => status === 'unreadable');
  if (unreadable.length > 0)
    return {
      summary: `could not read ${unreadable.length} of ${all}: ${listClusters(unreadable)}`,
      nextStep: CHECK_THE_STORE,
      exitCode: EXIT.backupFailed,
      errorCode: toErrorCode(unreadable[0]),
    };
  return { summary: `${all}, each with a fresh backup`, exitCode: EXIT.ok };
}

function toErrorCode(worst: FleetCluster | undefined): Code | undefined {
  if (worst?.status === 'unreadable') return worst.warningCodes[0];
  return worst?.status === 'stale' ? 'backup-stale' : 'backup-not-found';
}

/** The table and the JSON document name all. */
const MAX_NAMED = 20;

const formatWithStatus = ({ cluster, status, ageSeconds }: FleetCluster): string =>
  `${cluster} (${ageSeconds === undefined ? status : `${formatAge(ageSeconds)} old`})`;

function listClusters(clusters: readonly FleetCluster[], format = formatWithStatus): string {
  const named = clusters.slice(0, MAX_NAMED).map((one) => format(one));
  const more = clusters.length - named.length;
  return `${named.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
}

const COLUMNS: Columns<FleetCluster> = {
  CLUSTER: ({ cluster }) => cluster,
  STATUS: ({ status, suspectedLosses }) => (suspectedLosses && status === 'ok' ? 'data loss?' : status),
  AGE: ({ ageSeconds }) => formatOrDash(ageSeconds, formatAge),
  BACKUPS: ({ backups }) => formatOrDash(backups, String),
  STORED: ({ storedBytes }) => formatOrDash(storedBytes, formatBytes),
  // A manifest allows 1,024 characters, which would widen every row.
  ETCD: ({ etcdVersion }) => etcdVersion?.slice(0, 20) ?? '-',
  QUOTA: ({ quotaUsage }) => formatOrDash(quotaUsage, formatRoundedPercent),
  'FULL IN': ({ forecast, daysUntilFull }) => {
    if (daysUntilFull !== undefined) return `${Math.floor(daysUntilFull)}d`;
    return forecast === 'not-rising' ? '>1y' : '-';
  },
};

const WARNING_COLUMNS: Columns<{ cluster: string; warning: string }> = {
  CLUSTER: ({ cluster }) => cluster,
  WARNING: ({ warning }) => warning,
};

/** Otherwise a cluster that a run has just repaired would seem to be still full. */
const QUOTA_NOTE = 'QUOTA is from the newest backup, before that run freed any space.\n';

/** Formats a row for each cluster, and below them a table of the warnings. */
export function formatFleetTable(clusters: readonly FleetCluster[], width: number | undefined): string {
  const rows = clusters.flatMap(({ cluster, warnings, warningCodes }) =>
    warnings.map((warning, index) => ({ cluster, warning: `${warning} [${warningCodes[index]}]` })),
  );
  const isNearlyFull = clusters.some(({ quotaUsage = 0 }) => quotaUsage >= NEARLY_FULL.quotaUsage);
  const table = formatTable(COLUMNS, clusters, width) + (isNearlyFull ? `\n${QUOTA_NOTE}` : '');
  return rows.length === 0 ? table : `${table}\n${formatTable(WARNING_COLUMNS, rows, width)}`;
}
