import { compare, median } from './pairs.ts';

/**
 * A table row: the label, the job's figure, the baseline's figure, the ratio with its interval, and both figures per GiB
 * of raw database.
 */
export type Row = [what: string, ours: string, theirs: string, ratio: string, perGib: string];

export const buildFigureRow = (what: string, ours: string): Row => [what, ours, '', '', ''];

/** A row with only the job's seconds. */
export function buildSecondsRow(what: string, seconds: readonly number[], bytes?: number): Row {
  const middle = median(seconds);
  const each = bytes === undefined ? '' : formatSeconds(perGib(middle, bytes));
  return [what, formatSeconds(middle), '', '', each];
}

/** The medians of seconds that were taken in pairs, and of their ratios. */
export function buildComparisonRow(
  what: string,
  ours: readonly number[],
  theirs: readonly number[],
  bytes?: number,
): Row {
  const found = compare(ours, theirs);
  const each =
    bytes === undefined
      ? ''
      : [found.ours, found.theirs].map((one) => formatSeconds(perGib(one, bytes))).join(' / ');
  return [what, formatSeconds(found.ours), formatSeconds(found.theirs), formatRatio(found), each];
}

export function formatRatio({ ratio, low, high }: ReturnType<typeof compare>): string {
  return `${ratio.toFixed(2)} (${Number.isNaN(low) ? 'too few pairs' : `${low.toFixed(2)} to ${high.toFixed(2)}`})`;
}

export const formatTable = (rows: readonly Row[]): string =>
  [
    '| what | etcd-upkeep | baseline | ratio (95 % interval) | per GiB |',
    '|---|---|---|---|---|',
    ...rows.map((row) => `| ${row.join(' | ')} |`),
  ].join('\n');

const perGib = (seconds: number, bytes: number): number => seconds / (bytes / 2 ** 30);

export const formatSeconds = (seconds: number): string =>
  seconds < 0.1 ? `${(seconds * 1000).toFixed(1)} ms` : `${seconds.toFixed(2)} s`;

export function formatMebibytes(bytes: number | undefined): string {
  return bytes === undefined ? 'not measured' : `${Math.round(bytes / 2 ** 20)} MiB`;
}
