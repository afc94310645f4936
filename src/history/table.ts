import { type Columns, formatOrDash, formatParagraph, formatRows, formatTable } from '../cli/output.ts';
import {
  formatAge,
  formatBytes,
  formatCount,
  formatDuration,
  formatMinute,
  formatRoundedPercent,
  pluralize,
} from '../util/format.ts';
import { isMostlyLeases } from '../bolt/usage/usage.ts';
import { findLargestResource, type History, type HistoryRun, listNotes } from './runs.ts';

/** Formats the history for a terminal. The newest run comes last, next to the prompt. */
export function formatHistoryTable(history: History, now: Date, width?: number): string {
  const { runs } = history;
  const noted = runs.filter((run) => listNotes(run).length > 0);
  return [
    formatTable(createRunColumns(now), runs, width),
    ...(noted.length > 0 ? [formatTable(NOTE_COLUMNS, noted, width)] : []),
    formatRows(
      [
        ['SIZE', ...formatSparklineWithLegend(runs, ({ rawBytes }) => rawBytes, width)],
        ['IN USE', ...formatSparklineWithLegend(runs, ({ inUseBytes }) => inUseBytes, width)],
      ],
      width,
    ),
    summarizeHistory(history)
      .map((text) => formatParagraph(text, width))
      .join(''),
  ].join('\n');
}

/** Creates the columns of the table of runs, narrow enough for a terminal of 80 columns. */
const createRunColumns = (now: Date): Columns<HistoryRun> => ({
  'TIME (UTC)': ({ time }) => formatMinute(new Date(time)),
  AGE: ({ time }) => formatAge((now.getTime() - Date.parse(time)) / 1000),
  SIZE: ({ rawBytes }) => formatBytes(rawBytes),
  'IN USE': ({ inUseBytes }) => formatOrDash(inUseBytes, formatBytes),
  'OF QUOTA': (run) => formatQuotaShare(run) ?? '-',
  'REVISIONS/DAY': ({ revisionsPerDay }) => formatOrDash(revisionsPerDay, formatCount),
  DURATION: ({ seconds }) => formatOrDash(seconds, formatDuration),
});

/** The notes have a table of their own, because they are long. */
const NOTE_COLUMNS: Columns<HistoryRun> = {
  'TIME (UTC)': ({ time }) => formatMinute(new Date(time)),
  NOTE: (run) => listNotes(run).join('; '),
};

const MAX_SPARKS = 100;
const MIN_SPARKS = 10;
/** The columns that label, legend and a few gaps take beside a sparkline. */
const BESIDE_SPARKS = 44;

function formatSparklineWithLegend(
  runs: readonly HistoryRun[],
  getValue: (run: HistoryRun) => number | undefined,
  width = Infinity,
): string[] {
  const fitting = Math.min(MAX_SPARKS, Math.max(MIN_SPARKS, width - BESIDE_SPARKS));
  const dated = runs.filter(({ future }) => !future);
  const shown = dated.slice(-fitting).map((run) => ({ ...run, value: getValue(run) }));
  const known = shown.flatMap(({ value }) => value ?? []);
  if (known.length === 0) return ['', 'unknown'];
  const [min, max] = [Math.min(...known), Math.max(...known)];
  const count = shown.length < dated.length ? ` (the newest ${shown.length})` : '';
  const legend = `min ${formatBytes(min)}, max ${formatBytes(max)}${count}`;
  return [formatSparkline(shown), legend];
}

const BLOCKS = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const GAP = ' ';
const RESTART = '|';
const UNKNOWN = '·';

interface Spark {
  value: number | undefined;
  gapDays?: number;
  restart?: string;
}

/** Draws one block for each value, scaled from the least to the greatest. */
export function formatSparkline(sparks: readonly Spark[]): string {
  const known = sparks.flatMap(({ value }) => value ?? []);
  const min = Math.min(...known);
  const span = Math.max(...known) - min;
  return sparks
    .map(({ value, gapDays, restart }, index) => {
      const separator = restart !== undefined ? RESTART : gapDays !== undefined ? GAP : '';
      return (index === 0 ? '' : separator) + selectBlock(value, min, span);
    })
    .join('');
}

function selectBlock(value: number | undefined, min: number, span: number): string {
  if (value === undefined) return UNKNOWN;
  const step = span === 0 ? 0 : Math.round(((value - min) / span) * (BLOCKS.length - 1));
  return BLOCKS[step] ?? UNKNOWN;
}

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

function formatForecast({ forecast, quotaBytes, node }: History): string {
  if (quotaBytes === undefined) return 'no forecast: the quota is unknown';
  const scope = node === undefined ? '' : `; only the disk of the node ${node} was read`;
  const basis = `based on ${formatBackups(forecast.runs)}${scope}`;
  const quota = `the quota of ${formatBytes(quotaBytes)}`;
  switch (forecast.kind) {
    case 'unknown':
      return `no forecast: ${forecast.why}${scope}`;
    case 'not-rising':
      return `the data will not reach ${quota} within a year (${basis})`;
    case 'days':
      return `the data will reach ${quota} in ${pluralize(forecast.days, 'day')}, at ${formatBytes(forecast.bytesPerDay)} a day (${basis})`;
  }
}
