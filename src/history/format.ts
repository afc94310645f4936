import { isMostlyLeases } from '../bolt/usage/usage.ts';
import { formatAge, formatBytes, formatCount, formatRoundedPercent, pluralize } from '../util/format.ts';
import { findLargestResource, type History, type HistoryRun } from './runs.ts';

// Formats the values and sentences that both the table and the HTML page show.

/** Formats the share of the quota that the database file takes; undefined if the quota is not known. */
export const formatQuotaShare = ({ rawBytes, quotaBytes }: HistoryRun): string | undefined =>
  quotaBytes === undefined || quotaBytes <= 0 ? undefined : formatRoundedPercent(rawBytes / quotaBytes);

/** Like `formatOrDash`, but undefined if the value is not known. */
export const formatKnown = (
  value: number | undefined,
  format: (value: number) => string,
): string | undefined => (value === undefined ? undefined : format(value));

/** Formats a count as `1 backup` or `30 backups`. */
const formatBackups = (count: number): string =>
  `${formatCount(count)} ${count === 1 ? 'backup' : 'backups'}`;

/** Formats how many backups a history shows, for example `the newest 30 of 100 backups`. */
export const formatShown = ({ runs, backups }: Pick<History, 'runs' | 'backups'>): string =>
  `${runs.length < backups ? `the newest ${formatCount(runs.length)} of ` : ''}${formatBackups(backups)}`;

/** Describes the largest resource and the forecast, each as a sentence without its full stop. */
export const summarizeHistory = (history: History): string[] => [
  ...formatLargest(history.runs),
  ...formatLeases(history.runs),
  formatForecast(history),
];

function formatLargest(runs: readonly HistoryRun[]): string[] {
  const largest = findLargestResource(runs);
  if (largest === undefined) return [];
  const { resource, isPrefix, bytes, historyBytes, growth } = largest;
  const text = `largest ${isPrefix ? 'prefix' : 'resource'}: ${resource}, ${formatBytes(bytes)}, of which ${formatBytes(historyBytes)} history`;
  if (growth === undefined) return [text];
  if ('runs' in growth) return [`${text} (${formatChange(growth.bytes)} in ${formatBackups(growth.runs)})`];
  return [`${text} (live values ${formatChange(growth.liveBytes)} in ${formatAge(growth.seconds)})`];
}

const formatChange = (bytes: number): string => `${bytes < 0 ? '-' : '+'}${formatBytes(Math.abs(bytes))}`;

function formatLeases(runs: readonly HistoryRun[]): string[] {
  const usage = runs.findLast(({ future }) => !future)?.usage;
  if (usage?.leases === undefined || !isMostlyLeases(usage)) return [];
  return [
    `${formatCount(usage.leases.count)} leases take ${formatBytes(usage.leases.bytes)}, more than all values`,
  ];
}

function formatForecast({ forecast, quotaBytes }: History): string {
  if (quotaBytes === undefined) return 'no forecast: the quota is unknown';
  const basis = `based on ${formatBackups(forecast.runs)}`;
  const quota = `the quota of ${formatBytes(quotaBytes)}`;
  switch (forecast.kind) {
    case 'unknown':
      return `no forecast: ${forecast.why}`;
    case 'not-rising':
      return `the data will not reach ${quota} within a year (${basis})`;
    case 'days':
      return `the data will reach ${quota} in ${pluralize(forecast.days, 'day')}, at ${formatBytes(forecast.bytesPerDay)} a day (${basis})`;
    default:
      return forecast satisfies never;
  }
}
