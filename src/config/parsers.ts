import { isAbsolute, normalize } from 'node:path';
import envVar from 'env-var';
import { DAY_MS } from '../util/async.ts';
import { escapeControls } from '../util/format.ts';

// A parser reads the value of one variable. It throws an Error whose message follows the word "it": `should be true or false`.
// It accepts other spellings that can mean only one thing. The documents show one of them.

/** Returns the name under which the user sets a variable: `BACKUP_COPY_AWS_REGION` for `AWS_REGION`, for example. */
export type NameFormatter = (variable: string) => string;

export const keepName: NameFormatter = (variable) => variable;

const { asBoolStrict, asEnum, asIntPositive } = envVar.accessors;

/** Uses a parser, such as an accessor of env-var, with another message for invalid input. */
function parseWith<T>(accessor: (input: string) => T, input: string, message: string): T {
  try {
    return accessor(input);
  } catch (error) {
    throw new Error(message, { cause: error });
  }
}

export const parseString = (input: string): string => input;

/**
 * Whitespace separates items only before an endpoint or a public key of age. Otherwise the second half of a secret key
 * would be an item of its own, which an error shows.
 */
const SEPARATOR = /\s*[,;]\s*|\s+(?=age1|[^\s,;]*[.:])/;

/** Parses items with commas, semicolons or whitespace between them. One comma may follow the last item. */
export function parseList(input: string): string[] {
  const items = input.trim().split(SEPARATOR);
  return items.length > 1 && items.at(-1) === '' ? items.slice(0, -1) : items;
}

export const MAX_PATHS = 100;

/** Parses absolute paths with commas between them. Returns them normalized, each once. */
export function parseAbsolutePaths(input: string): string[] {
  const paths = input
    .replace(/,$/, '')
    .split(',')
    .map((path) => normalize(path.trim()).replace(/\/$/, ''));
  if (paths.length > MAX_PATHS || paths.some((path) => !path.startsWith('/') || path.length > 1024))
    throw new Error(`should be at most ${MAX_PATHS} absolute paths other than /, separated by commas`);
  return [...new Set(paths)];
}

/** Parses names of resources as reports show them, such as `events` or `policyreports.wgpolicyk8s.io`. */
export function parseResourceNames(input: string): string[] {
  const names = parseList(input);
  if (names.some((name) => !/^[a-z][a-z0-9]*(\.[a-z0-9][a-z0-9-]*)*$/.test(name)))
    throw new Error('should be resource names, such as events or policyreports.wgpolicyk8s.io');
  return [...new Set(names)];
}

export const parseBoolean = (input: string): boolean =>
  parseWith(asBoolStrict, input, 'should be true or false');

export const parseBooleanOrAuto = (input: string): boolean | 'auto' =>
  /^auto$/i.test(input) ? 'auto' : parseWith(asBoolStrict, input, 'should be true, false or auto');

/** Finds a value in a list, in upper or lower case. */
export const findIgnoringCase = <T extends string>(allowed: readonly T[], input: string): T | undefined =>
  allowed.find((value) => value.toLowerCase() === input.toLowerCase());

export const createEnumParser =
  <const T extends string>(allowed: readonly T[]) =>
  (input: string): T => {
    // Other programs call the log level `warn` "warning".
    const found = findIgnoringCase(allowed, /^warning$/i.test(input) ? 'warn' : input);
    return asEnum(found ?? input, allowed);
  };

export function parseNaturalNumber(input: string): number {
  const message = 'should be an integer, 0 or more, in plain digits';
  // Despite its name, asIntPositive accepts 0.
  const number = parseWith(asIntPositive, input, message);
  if (!Number.isSafeInteger(number)) throw new Error(message);
  return number;
}

export function parseRatio(input: string): number {
  const [, percent] = /^(\d+(?:\.\d+)?)\s*%$/.exec(input) ?? [];
  // Below 1 %, somebody probably added the sign to a ratio: 0.45% for 0.45.
  if (percent !== undefined && (Number(percent) === 0 || Number(percent) >= 1)) {
    return parseRatio((Number(percent) / 100).toString());
  }
  const number = Number(input);
  if (!/^(\d+(\.\d+)?|\.\d+)$/.test(input) || number > 1) {
    throw new Error('should be a number from 0 to 1 such as 0.45');
  }
  return number;
}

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

/** Parses the ID of a cluster in hex, and writes it as etcd does. */
export function parseClusterId(input: string): string {
  const [, digits] = /^(?:0x)?([0-9a-f]{1,16})$/i.exec(input) ?? [];
  if (digits === undefined) throw new Error('should be an ID of at most 16 hex digits, as list shows it');
  // etcd's tools write no leading zeros, others may.
  return BigInt(`0x${digits}`).toString(16);
}

/** Parses the name of a cluster, which is also the name of its directory in the store. */
export function parseClusterName(input: string): string {
  if (!/^[a-z0-9][a-z0-9._-]{0,62}$/i.test(input)) {
    throw new Error('should be 1 to 63 letters, digits, ".", "_" and "-", starting with a letter or a digit');
  }
  return input;
}

/** Longer reasons would make the table of `list` unreadable. */
const MAX_HOLD_REASON_LENGTH = 200;

/** Parses why a backup is held. A value such as `false` is refused: it would be a reason, and hold the backup. */
export function parseHoldReason(input: string): string {
  const isSwitch = /^(true|false|yes|no|on|off|[01])$/i.test(input);
  if (
    input.trim() === '' ||
    input.length > MAX_HOLD_REASON_LENGTH ||
    escapeControls(input) !== input ||
    isSwitch
  ) {
    throw new Error(
      `should be a reason such as "before 1.37", in one line of at most ${MAX_HOLD_REASON_LENGTH} characters. Without one the backup is ` +
        'not held',
    );
  }
  return input;
}

/** Parses the beginning of keys, and ends it with a slash, which kube-apiserver's --etcd-prefix may omit. */
export function parseKeyPrefix(input: string): string {
  if (!/^[\x21-\x7e]{1,201}$/.test(input)) {
    throw new Error('should be a key prefix in printable ASCII, such as /registry/ or by-dev/meta/');
  }
  return input.replace(/\/*$/, '/');
}

export function parseHttpUrl(input: string): URL {
  const url = URL.parse(input);
  // URL itself takes http:host and http:///host for http://host.
  if (url === null || !/^https?:\/\/[^/]/i.test(input)) {
    throw new Error('should be a URL that begins with http:// or https://');
  }
  if (url.hash !== '') throw new Error('should have no fragment (write # as %23)');
  return url;
}

/** Parses the path of a file for node_exporter's textfile collector. */
export function parseTextfilePath(input: string): string {
  if (!isAbsolute(input)) throw new Error('should be an absolute path');
  if (!input.endsWith('.prom')) throw new Error('should end in .prom, or node_exporter does not read it');
  // The error of the file system would not name the variable.
  if (input.includes('\0')) throw new Error('should have no NUL byte');
  return input;
}

/** Parses the name of an AWS region. */
export function parseAwsRegion(input: string): string {
  if (/^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/i.test(input)) return input;
  throw new Error('should be the name of a region, like eu-central-1; most other servers accept us-east-1');
}

/** Parses the ARN of an AWS role. */
export function parseAwsRoleArn(input: string): string {
  // Servers other than AWS omit the account, and have partitions of their own.
  if (/^arn:[\w-]+:[\w-]*:[\w-]*:\d*:\S+$/.test(input)) return input;
  throw new Error('should be like arn:aws:iam::123456789012:role/NAME');
}

/** Parses when the AWS SDK uses checksums. */
export function parseAwsChecksumMode(input: string): string {
  if (/^WHEN_(SUPPORTED|REQUIRED)$/i.test(input)) return input;
  throw new Error('should be WHEN_SUPPORTED or WHEN_REQUIRED');
}

/** Parses the address of an emulator as Google's tools do: `localhost:4443` or a URL. */
export function parseEmulatorAddress(input: string): string {
  const url = URL.parse(/^https?:\/\//i.test(input) ? input : `http://${input}`);
  if (url !== null && url.pathname === '/' && url.search === '' && url.username === '' && url.password === '')
    return url.origin;
  throw new Error('should be the address of an emulator, like http://localhost:4443');
}

/** Parses the address of a metadata server: `host` or `host:port`. */
export function parseHostAndPort(input: string): string {
  if (/^(?:[a-z0-9.-]+|\[[0-9a-f:]+\])(?::\d{1,5})?$/i.test(input)) return input;
  throw new Error('should be a host, or host:port');
}

/** Decodes a part of a URL. Undefined if a % begins no escape. */
export function tryDecodeUri(input: string): string | undefined {
  try {
    return decodeURIComponent(input);
  } catch {
    return undefined;
  }
}

/** A bucket or a part of one. Azure calls a bucket a container. */
export interface BucketConfig {
  readonly bucket: string;
  /** Without a slash at either end. Empty for the bucket's root. */
  readonly prefix: string;
}

/** What the URLs of a kind of store look like. */
interface UrlKind {
  readonly scheme: string;
  /** The beginning of each error: `should be gs://bucket/prefix`. */
  readonly allowed: string;
  /** The variables where credentials belong. */
  readonly credentials: string;
}

/** Reads `scheme://bucket/prefix`. The caller checks the bucket's name. No error repeats a value that may be a secret. */
export function parseBucketUrl(text: string, { scheme, allowed, credentials }: UrlKind): BucketConfig {
  const [, bucket = '', rest = ''] = /^[a-z0-9]+:\/\/([^/?#]*)[^?#]*(.*)$/is.exec(text) ?? [];
  if (!text.toLowerCase().startsWith(`${scheme}://`) || bucket === '') throw new Error(allowed);
  if (bucket.includes('@')) throw new Error(`${allowed}, without credentials: they belong in ${credentials}`);
  if (rest !== '') throw new Error(`${allowed}, with no query and no fragment (write ? as %3F, # as %23)`);
  return { bucket, prefix: parseBucketPrefix(text, allowed) };
}

/** Parses the path of a bucket's URL. @param allowed the beginning of each error */
export function parseBucketPrefix(url: string, allowed: string): string {
  // Not with `URL`, which resolves ".." in a path.
  const path = /^[a-z0-9]+:\/\/[^/?#]*([^?#]*)/i.exec(url)?.[1] ?? '';
  const decoded = tryDecodeUri(path);
  if (decoded === undefined)
    throw new Error(`${allowed}, with % only in percent-encoding (write % itself as %25)`);
  const prefix = decoded.replace(/^\/|\/$/g, '');
  const parts = prefix === '' ? [] : prefix.split('/');
  // Some servers keep objects as files, where such parts lead to other directories.
  if (parts.some((part) => part === '' || part === '.' || part === '..') || /\p{Cc}/u.test(prefix)) {
    throw new Error(
      `${allowed}, with a prefix that has no empty segments, no "." and "..", and no control characters`,
    );
  }
  return prefix;
}
