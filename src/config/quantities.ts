import { DAY_MS } from '../util/async.ts';
import { findIgnoringCase, parseNaturalNumber, parseWith } from './parsers.ts';

// The parsers of durations and sizes. parsers.ts describes their errors.

/** Parses a duration between two limits. They are written as durations, because the message quotes them. */
export const createDurationParser =
  (min: string, max: string, step = '1ms') =>
  (input: string): number => {
    const ms = parseDuration(input);
    if (ms < parseDuration(min) || ms > parseDuration(max))
      throw new Error(`should be from ${min} to ${max}`);
    if (ms % parseDuration(step) !== 0) throw new Error(`should be a multiple of ${step}`);
    return ms;
  };

/** Parses how much history a compaction keeps: a number of revisions, or a duration. */
export const parseHistoryRetention = (input: string): number | { readonly ms: number } =>
  parseWith(
    (text) =>
      /[a-z]\s*$/i.test(text) ? { ms: createDurationParser('1s', '3650d')(text) } : parseNaturalNumber(text),
    input,
    'should be a number of revisions in plain digits, or a duration from 1s to 3650d, such as 30m, 72h or 7d',
  );

const MS_PER_UNIT: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3, // U+00B5, the micro sign
  μs: 1e-3, // U+03BC, the Greek letter
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: DAY_MS,
  // These may end in an s.
  sec: 1000,
  second: 1000,
  min: 60_000,
  minute: 60_000,
  hour: 3_600_000,
  day: DAY_MS,
};

const DURATION_PART = /(\d+(?:\.\d*)?|\.\d+)\s*([a-zµμ]+)\s*/gi;

/** Parses a duration as Go's `time.ParseDuration` does, or with spaces and full words, in milliseconds, rounded up. */
export function parseDuration(input: string): number {
  const text = input.trim().replace(/^\+/, '');
  if (text === '0') return 0;
  if (text.startsWith('-')) throw new Error('should not be negative');
  const parts = [...text.matchAll(DURATION_PART)];
  const ms = parts.reduce((sum, [, number, unit = '']) => sum + Number(number) * getMsPerUnit(unit), 0);
  const isComplete = text !== '' && parts.map(([part]) => part).join('') === text;
  if (!isComplete || Number.isNaN(ms)) {
    throw new Error(
      'should be a duration such as 500ms, 90s, 10m or 1h30m: every number with its unit (ms, s, m, h)',
    );
  }
  // Rounding up keeps a positive duration positive. toFixed removes errors of floating point: 0.27m gives
  // 16200.000000000002 ms.
  return Math.ceil(Number(ms.toFixed(6)));
}

/** Returns NaN for an unknown unit. A capital M alone may mean a month or a million. */
function getMsPerUnit(unit: string): number {
  const name = unit.toLowerCase();
  return unit === 'M'
    ? Number.NaN
    : (MS_PER_UNIT[name.length > 2 ? name.replace(/s$/, '') : name] ?? Number.NaN);
}

const SIZE_FACTORS: Readonly<Record<string, bigint>> = {
  k: 1000n,
  M: 1000n ** 2n,
  G: 1000n ** 3n,
  T: 1000n ** 4n,
  P: 1000n ** 5n,
  E: 1000n ** 6n,
  Ki: 1024n,
  Mi: 1024n ** 2n,
  Gi: 1024n ** 3n,
  Ti: 1024n ** 4n,
  Pi: 1024n ** 5n,
  Ei: 1024n ** 6n,
};

const SIZE = /^\+?(?:(\d+)(?:\.(\d*))?|\.(\d+))\s*(?:([kMGTPE]|[KMGTPE]i)|[eE]([+-]?\d{1,2}))?$/;

/** A unit that can mean only one thing, in upper or lower case: `GiB`, `gi`, `GB`. Elsewhere `g` alone is 1024³ bytes. */
const OTHER_UNIT = /(?:([kmgtpe]i?)b|([kmgtpe]i)|b|bytes?)$/i;

/** Converts `8 GiB` to the spelling of Kubernetes: `8Gi`. */
const toKubernetesQuantity = (input: string): string =>
  input.replace(
    OTHER_UNIT,
    (_, before = '', alone = '') => findIgnoringCase(Object.keys(SIZE_FACTORS), before || alone) ?? '',
  );

/**
 * Parses a size as Kubernetes writes quantities, in bytes. It calculates with integers, because with floating point `1.1Gi`
 * would look like an integer number of bytes.
 */
export function parseSize(input: string): number {
  const match = SIZE.exec(toKubernetesQuantity(input));
  if (match === null) {
    throw new Error(
      'should be a size such as 100Mi, 2Gi, 500M or 2147483648: bytes, or a number with k, M, G, T, Ki, Mi, Gi or Ti',
    );
  }
  const [, integer = '', fractionAfter = '', fractionAlone = '', suffix = '', exponentDigits = '0'] = match;
  const fraction = fractionAfter + fractionAlone;
  const exponent = Number(exponentDigits) - fraction.length;
  const amount = BigInt(integer + fraction) * (SIZE_FACTORS[suffix] ?? 1n);
  const divisor = 10n ** BigInt(Math.max(0, -exponent));
  if (amount % divisor !== 0n) throw new Error('should be a whole number of bytes');
  const bytes = (amount / divisor) * 10n ** BigInt(Math.max(0, exponent));
  if (bytes > Number.MAX_SAFE_INTEGER) throw new Error('should be below 8Pi');
  return Number(bytes);
}

export function parsePositiveSize(input: string): number {
  const bytes = parseSize(input);
  if (bytes === 0) throw new Error('should be more than 0');
  return bytes;
}
