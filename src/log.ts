import { type Logger as PinoLogger, pino, stdSerializers, stdTimeFunctions } from 'pino';
import type { Diagnostic } from './errors.ts';
import type { Redactor } from './util/redact.ts';
import { stringifyJson } from './util/format.ts';
import { formatLogLine, Screen } from './util/screen.ts';

/** The log. It has a `screen` if its format is `text`. */
export type Logger = PinoLogger & { readonly screen?: Screen };
export type Log = Pick<Logger, 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal'>;

interface LogSettings {
  logLevel: string;
  /** Undefined: `text` in a terminal, otherwise `json`. */
  logFormat: string | undefined;
}

interface LogContext {
  env: Readonly<Record<string, string | undefined>>;
  stdoutIsTTY: boolean;
  columns?: number | undefined;
  /** Removes secrets from every line. */
  redactor: Redactor;
}

/** Logs to standard output. Each line is written at once, so that none is lost when the process exits. */
export function createLog(
  { logLevel, logFormat }: LogSettings,
  { env, stdoutIsTTY, columns, redactor }: LogContext,
): Logger {
  const options = {
    level: logLevel,
    base: {},
    timestamp: stdTimeFunctions.isoTime,
    formatters: { level: (label: string) => ({ level: label }) },
    serializers: { err: serializeError },
  };
  const stdout = pino.destination({ dest: 1, sync: true });
  const redact = (line: string): Fields => withOneTypeEach(redactor.data<Fields>(JSON.parse(line)));
  if ((logFormat ?? (stdoutIsTTY ? 'text' : 'json')) === 'json')
    return pino(options, {
      write: (line) => stdout.write(`${stringifyJson(truncateFields(redact(line)))}\n`),
    });
  const screen = new Screen((text) => stdout.write(text), stdoutIsTTY && env.TERM !== 'dumb', columns);
  const log = pino(options, { write: (line) => screen.print(formatLogLine(redact(line), columns)) });
  return Object.assign(log, { screen });
}

/** Leaves out other fields of an error: Node's error for an invalid URL has that URL, with its password. */
function serializeError(error: Error): object {
  const { type, message, stack } = stdSerializers.err(error);
  return { type, message, stack };
}

// OpenSearch and Elasticsearch refuse a line in which a field has another type than in earlier lines. containerd cuts a line
// into chunks of 16 KiB, which are not valid JSON.

type Fields = Record<string, unknown>;

/** Gives each field one type in all lines, also those whose names are data. */
export const withOneTypeEach = (line: Fields): Fields =>
  Object.fromEntries(Object.entries(line).map(([name, value]) => [name, renameCollisions(value)]));

/**
 * In a log store a dot in a name opens an object, so `nodes.longhorn.io` collides with the number `nodes`. Such a name gets
 * underscores instead of its dots, which no name of a resource has.
 */
function renameCollisions(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(renameCollisions);
  if (!isObject(value)) return value;
  const fields = new Map<string, unknown>();
  for (const [name, one] of Object.entries(value)) {
    const key = name.includes('.') && hasCollision(name, value) ? name.replaceAll('.', '_') : name;
    const same = fields.get(key);
    fields.set(key, typeof same === 'number' && typeof one === 'number' ? same + one : renameCollisions(one));
  }
  return Object.fromEntries(fields);
}

function hasCollision(name: string, names: Fields): boolean {
  const parts = name.split('.');
  const beginnings = parts.slice(0, -1).map((_, index) => parts.slice(0, index + 1).join('.'));
  // The stores refuse empty names, too.
  return (
    parts.includes('') || beginnings.some((one) => Object.hasOwn(names, one) || BUILT_IN_RESOURCES.has(one))
  );
}

/** Kubernetes' own resources. One that this line does not name may be in the next one. */
const BUILT_IN_RESOURCES: ReadonlySet<string> = new Set(
  `certificatesigningrequests clusterrolebindings clusterroles configmaps controllerrevisions cronjobs csidrivers csinodes
  csistoragecapacities daemonsets deployments deviceclasses endpoints endpointslices events flowschemas
  horizontalpodautoscalers ingressclasses ingresses ipaddresses jobs leases limitranges masterleases
  mutatingwebhookconfigurations namespaces networkpolicies nodes persistentvolumeclaims persistentvolumes
  poddisruptionbudgets pods podtemplates priorityclasses prioritylevelconfigurations ranges replicasets
  replicationcontrollers resourceclaims resourceclaimtemplates resourcequotas resourceslices rolebindings roles
  runtimeclasses secrets serviceaccounts servicecidrs services statefulsets storageclasses validatingadmissionpolicies
  validatingadmissionpolicybindings validatingwebhookconfigurations volumeattachments volumeattributesclasses`.split(
    /\s+/,
  ),
);

const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

/** Less than 16 KiB, because the runtime counts the line break, too. */
const MAX_BYTES = 16_000;

interface Limits {
  /** The maximum number of items in a list, or in an object of numbers. */
  readonly items: number;
  readonly characters: number;
}

/**
 * Shortens a line that is too long, and names in `shortened` which fields. The lists of `usage` come first, because the
 * manifest has all of them. Each list begins with what matters most.
 */
export function truncateFields(line: Fields): Fields {
  const { usage, ...rest } = line;
  const attempts: (() => Fields)[] = [
    () => ({ ...rest, ...shorten({ usage }, { items: 20, characters: 500 }) }),
    () => shorten(line, { items: 20, characters: 2_000 }),
    () => shorten(line, { items: 5, characters: 300 }),
    () => shorten(rest, { items: 5, characters: 100 }, ['usage']),
  ];
  let left = line;
  for (const attempt of attempts) {
    if (Buffer.byteLength(stringifyJson(left)) <= MAX_BYTES) return left;
    left = attempt();
  }
  return left;
}

/** @param dropped the names of fields that the caller has removed */
function shorten(line: Fields, { items, characters }: Limits, dropped: string[] = []): Fields {
  const names = new Set<string>();
  const short = (value: unknown, path: string): unknown => {
    if (typeof value === 'string') {
      if (value.length <= characters) return value;
      names.add(path);
      return `${value.slice(0, characters).toWellFormed()}...`;
    }
    if (!isObject(value)) return value;
    const all = Object.entries(value);
    const isList = Array.isArray(value);
    const isTable = isList || all.every(([, one]) => typeof one === 'number');
    const kept = isTable ? all.slice(0, items) : all;
    if (kept.length < all.length) names.add(path);
    const inner = kept.map(([name, one]) => [name, short(one, isList ? path : `${path}.${name}`)] as const);
    return isList ? inner.map(([, one]) => one) : Object.fromEntries(inner);
  };
  const fields = Object.fromEntries(Object.entries(line).map(([name, value]) => [name, short(value, name)]));
  return { ...fields, shortened: [...names, ...dropped] };
}

export const logWarning = (log: Log, { code, message }: Diagnostic): void =>
  log.warn({ code, warning: message }, 'warning');
