// Formats numbers, names and tables for people. Programs read the raw values.

export const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
const MIB = 2 ** 20;

/** Formats bytes in the largest unit that fits: `512 B`, `1.5 GiB`. */
export function formatBytes(bytes: number): string {
  if (bytes < 1024) return `${bytes} B`;
  const power = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(bytes) / 10));
  return `${(bytes / 1024 ** power).toFixed(1)} ${BYTE_UNITS[power]}`;
}

/** Formats bytes always in MiB, to compare sizes with each other: `0.5 MiB`, `1536.0 MiB`. */
export const formatMebibytes = (bytes: number): string => `${(bytes / MIB).toFixed(1)} MiB`;

/** Formats a speed: `1.5 GiB/s`. */
export const formatByteRate = (bytesPerSecond: number): string => `${formatBytes(bytesPerSecond)}/s`;

/** Formats 0.4499 as `44.9 %`: rounded down, so that a value just below a threshold does not seem to reach it. */
export const formatPercent = (ratio: number): string => `${Math.floor(ratio * 1000) / 10} %`;

/** Formats 0.4499 as `45.0 %`: rounded to the nearest, always with a decimal. */
export const formatRoundedPercent = (ratio: number): string => `${(ratio * 100).toFixed(1)} %`;

const MINUTE = 60;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** Formats seconds: `130.0 s`. */
export const formatSeconds = (seconds: number): string => `${seconds.toFixed(1)} s`;

/** Formats seconds as `9.3 s`, `2.5 min` or `3.0 h`. A unit is used up to two of the next one. */
export function formatDuration(seconds: number): string {
  if (seconds < 2 * MINUTE) return formatSeconds(seconds);
  return seconds < 2 * HOUR ? `${(seconds / MINUTE).toFixed(1)} min` : `${(seconds / HOUR).toFixed(1)} h`;
}

/** Formats seconds as an age like kubectl, to keep tables narrow: `90s`, `3h`, `12d`; `in 3h` if it is negative. */
export function formatAge(seconds: number): string {
  if (seconds < 0) return `in ${formatAge(-seconds)}`;
  if (seconds < 2 * MINUTE) return `${Math.floor(seconds)}s`;
  if (seconds < 2 * HOUR) return `${Math.floor(seconds / MINUTE)}m`;
  if (seconds < 2 * DAY) return `${Math.floor(seconds / HOUR)}h`;
  return `${Math.floor(seconds / DAY)}d`;
}

/** Formats a time in UTC: `2026-11-22 02:17:00`. */
export const formatTime = (at: Date): string => at.toISOString().slice(0, 19).replace('T', ' ');

/** Formats an RFC 3339 time with its age: `2026-11-22 02:17:00 UTC, 3h ago`. */
export function formatWhen(time: string, now = new Date()): string {
  const seconds = (now.getTime() - Date.parse(time)) / 1000;
  return `${formatTime(new Date(time))} UTC, ${formatAge(seconds)}${seconds < 0 ? '' : ' ago'}`;
}

/** Formats a time in UTC without its seconds: `2026-11-22 02:17`. */
export const formatMinute = (at: Date): string => formatTime(at).slice(0, 16);

/** Formats a count: `12,300`. A shared Intl.NumberFormat would load the locale at every start. */
export const formatCount = (count: number): string => count.toLocaleString('en-GB');

/** Formats a number of things: `1 backup`, `30 backups`. */
export const pluralize = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

/** Returns millions of bytes per second, with one decimal; 0 if no time has passed. */
export const toMegabytesPerSecond = (bytes: number, ms: number): number =>
  ms > 0 ? Math.round(bytes / 100 / ms) / 10 : 0;

/**
 * Characters that a terminal interprets or does not show: control characters, format characters (direction, zero width),
 * line separators and lone surrogates. A member's name, a manifest or a server's message may contain them.
 */
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Cs}]/gu;

const formatCodePoint = (character: string): string =>
  `<U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}>`;

/** Shows control characters as `<U+001B>`, line breaks included: a name cannot begin a second row. */
export const escapeControls = (text: string): string => text.replaceAll(UNPRINTABLE, formatCodePoint);

/** Shows control characters as `<U+001B>`, except line breaks. */
export const escapeControlsKeepLines = (text: string): string =>
  text.replaceAll(UNPRINTABLE, (character) => (character === '\n' ? character : formatCodePoint(character)));

/**
 * Cuts a text after a sentence, or else after a word, and marks the cut. At least half of `maxLength` remains. The cut is outside
 * of parentheses if possible. Otherwise it closes them.
 */
export function shortenText(text: string, maxLength: number): string {
  if (text.length <= maxLength) return text;
  const head = text.slice(0, maxLength + 1);
  const outside = blankParentheses(`${head}${')'.repeat(MAX_CLOSED)}`).slice(0, head.length);
  const candidates = [outside, head].flatMap((one) => [one.lastIndexOf('. '), one.lastIndexOf(' ')]);
  const kept = head.slice(0, candidates.find((at) => at >= maxLength / 2) ?? maxLength).toWellFormed();
  const open = blankParentheses(kept).split('(').length - 1;
  return `${kept}...${')'.repeat(Math.min(open, MAX_CLOSED))}`;
}

/** Deeper than our messages nest. A server's text must not make the result much longer than its limit. */
const MAX_CLOSED = 3;

/** Removes all pairs of parentheses with their content, but keeps the positions of the other characters. */
export function blankParentheses(text: string): string {
  const characters = text.split('');
  const opened: number[] = [];
  for (const [at, character] of characters.entries()) {
    if (character === '(') opened.push(at);
    const start = character === ')' ? opened.pop() : undefined;
    if (start !== undefined) characters.fill('-', start, at + 1);
  }
  return characters.join('');
}

/** Puts a server's message into one short line that cannot end the parentheses around it. Redact it first. */
export function formatServerText(text: string, maxLength: number): string {
  const line = shortenText(text.replaceAll(/\s+/g, ' ').trim(), maxLength);
  return /[()]/.test(blankParentheses(line)) ? line.replaceAll('(', '[').replaceAll(')', ']') : line;
}

const MAX_QUOTED = 120;

/** Quotes a string for use in a sentence: on one line, and truncated if it is long. */
export const quote = (text: string): string =>
  JSON.stringify(text.length > MAX_QUOTED ? `${text.slice(0, MAX_QUOTED)}...` : text);

/** Writes JSON in which control characters are escaped, so that a terminal shows it unchanged. */
export const stringifyJson = (value: unknown, indent?: number): string =>
  JSON.stringify(value, undefined, indent).replaceAll(UNPRINTABLE, (character) =>
    character === '\n' ? character : toJsonEscape(character),
  );

/** Formats a character as a JSON escape. A character above U+FFFF needs two. */
const toJsonEscape = (character: string): string =>
  Array.from({ length: character.length }, (_, index) => character.charCodeAt(index))
    .map((code) => `\\u${code.toString(16).padStart(4, '0')}`)
    .join('');

/** A narrower last column is not wrapped: it would be hard to read. */
const MIN_WRAPPED_WIDTH = 24;

const GAP = '  ';

/**
 * Formats rows as the lines of a table with aligned columns. The first row is the header.
 * @param width the terminal's width. To fit, the last column is wrapped, and a long name in the first column gets its own
 *   line, as in `df`
 */
export function alignColumns(table: readonly (readonly string[])[], width = Infinity): string[] {
  const rows = table.map((row) => row.map(escapeControls));
  const widths = computeColumnWidths(rows, width);
  const indent = computeIndent(widths.slice(0, -1));
  const room = width - indent;
  return rows.flatMap((row) => {
    const [name = ''] = row;
    const isApart = name.length > (widths[0] ?? 0);
    const last = row.at(-1) ?? '';
    const [first = '', ...more] = room < MIN_WRAPPED_WIDTH ? [last] : wrapLines(last, room);
    const cells = row.with(0, isApart ? '' : name).slice(0, -1);
    return [
      ...(isApart ? [name] : []),
      [...cells.map((cell, column) => cell.padEnd(widths[column] ?? 0)), first].join(GAP).trimEnd(),
      ...more.map((text) => `${' '.repeat(indent)}${text}`),
    ];
  });
}

/** The width of each column. The first one leaves out names that would push the others out of the terminal. */
function computeColumnWidths(rows: readonly (readonly string[])[], width: number): number[] {
  const lengths = rows[0]?.map((_, column) => rows.map((row) => row[column]?.length ?? 0)) ?? [];
  const widths = lengths.map((column) => Math.max(...column));
  const [names = []] = lengths;
  const others = computeIndent(widths.slice(1, -1)) + Math.min(widths.at(-1) ?? 0, MIN_WRAPPED_WIDTH);
  const maxNameWidth = width - others - GAP.length;
  const [head = 0] = names;
  if (widths.length < 2 || head > maxNameWidth) return widths;
  return widths.with(0, Math.max(...names.filter((length) => length <= maxNameWidth)));
}

const computeIndent = (widths: readonly number[]): number =>
  widths.reduce((sum, each) => sum + each + GAP.length, 0);

/** Wraps a string at its spaces. A longer word is not broken, so that it can be copied. */
export function wrapLines(text: string, width: number): string[] {
  const lines: string[] = [];
  for (const word of text.split(' ')) {
    const longer = `${lines.at(-1)} ${word}`;
    if (lines.length > 0 && longer.length <= width) lines[lines.length - 1] = longer;
    else lines.push(word);
  }
  return lines;
}
