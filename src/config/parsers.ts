import { isAbsolute, normalize } from 'node:path';
import envVar from 'env-var';
import { escapeControls } from '../util/format.ts';

// A parser reads the value of one variable. It throws an Error whose message follows the word "it": `should be true or false`.
// It accepts other spellings that can mean only one thing. The documents show one of them.

const { asBoolStrict, asEnum, asIntPositive } = envVar.accessors;

/** Uses a parser, such as an accessor of env-var, with another message for invalid input. */
export function parseWith<T>(accessor: (input: string) => T, input: string, message: string): T {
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
  // URL would escape or drop them, and so send the text after a missing quote to the server.
  if (/\s/.test(input)) throw new Error('should have no line break and no space (write a space as %20)');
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
