import { Gauge, Registry } from 'prom-client';
import { getErrorCode } from '../errors.ts';
import { withAbort } from '../util/async.ts';
import { readRegular, TooManyBytes } from '../util/bounded.ts';
import { escapeControls } from '../util/format.ts';
import { replaceFile } from '../util/fs.ts';
import { post, type PostOptions } from './send.ts';

/** One series of a metric. If its value is undefined, it is left out. */
export type Value = readonly [value: number | undefined, labels?: Readonly<Record<string, string>>];

/** A metric of a subject, for example of a run. By Prometheus' conventions its value is in base units. */
export interface Metric<Subject> {
  /** The name without the prefix `etcd_upkeep_`. */
  readonly name: string;
  readonly help: string;
  /** Returns the series. `now` is a Unix timestamp in seconds. */
  readonly values: (subject: Subject, now: number) => readonly Value[];
}

export const PREFIX = 'etcd_upkeep_';

/** Creates gauges from a subject's metrics, all with the label `cluster`. Metrics without a value are left out. */
export function buildGauges<Subject>(
  metrics: readonly Metric<Subject>[],
  subject: Subject,
  cluster: string,
  now: Date,
): Registry {
  const registry = new Registry();
  registry.setDefaultLabels({ cluster });
  for (const { name, help, values } of metrics) {
    const known = values(subject, now.getTime() / 1000).filter(([value]) => value !== undefined);
    if (known.length === 0) continue;
    const labelNames = Object.keys(known[0]?.[1] ?? {});
    const gauge = new Gauge({ name: `${PREFIX}${name}`, help, labelNames, registers: [registry] });
    for (const [value = 0, labels = {}] of known) gauge.set(escapeLabels(labels), value);
  }
  return registry;
}

/** Shows control characters, for which this format has no escapes: a member's name or a key may contain them. */
const escapeLabels = (labels: Readonly<Record<string, string>>): Record<string, string> =>
  Object.fromEntries(Object.entries(labels).map(([label, text]) => [label, escapeControls(text)]));

/**
 * Pushes metrics into a group of the Pushgateway. POST keeps the metrics that are not pushed: a failed run must not erase the
 * last success. PUT replaces the group (prometheus/pushgateway, README, "API").
 */
export async function pushMetrics(
  gateway: URL,
  registry: Registry,
  { job, cluster, isComplete }: { job: string; cluster: string; isComplete?: boolean },
  options: PostOptions,
): Promise<void> {
  const url = new URL(gateway);
  url.pathname = `${gateway.pathname.replace(/\/+$/, '')}/metrics/job/${job}/cluster/${encodeURIComponent(cluster)}`;
  const message = { url, body: await registry.metrics(), contentType: registry.contentType };
  await post({ ...message, ...(isComplete && { method: 'PUT' }) }, options);
}

/** Readable by all, because node_exporter runs as another user. */
const MODE = 0o644;

/** Hundreds of times the size that a run writes. */
const MAX_OLD_BYTES = 8 * 2 ** 20;

/**
 * Writes the metrics for node_exporter's textfile collector, atomically. Metrics that this run does not have keep
 * their values from the run before.
 * @param isObsolete selects the old metrics that are dropped instead, by name
 * @throws Error if the old file was not written by a run: a pipe, a device or a huge file. It is not replaced
 */
export async function writeTextfile(
  path: string,
  registry: Registry,
  signal: AbortSignal,
  isObsolete: (name: string) => boolean = () => false,
): Promise<void> {
  const fresh = await registry.metrics();
  const names = new Set((await registry.getMetricsAsJSON()).map(({ name }) => name));
  const old = parseFamilies(await readOld(path, signal));
  const kept = old.filter(([name]) => !names.has(name) && !isObsolete(name));
  // node_exporter ignores the temporary file, whose name does not end in .prom.
  const content = [...kept.map(([, text]) => text), fresh.trim(), ''].join('\n');
  await withAbort(replaceFile(path, content, MODE), signal);
}

async function readOld(path: string, signal: AbortSignal): Promise<string> {
  try {
    return (await readRegular(path, MAX_OLD_BYTES, signal)).toString('utf8');
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT') return '';
    if (!(error instanceof TooManyBytes)) throw error;
    const message = `${path} has more than ${MAX_OLD_BYTES} bytes, so no run wrote it. Move it away, or choose another file`;
    throw new Error(message, { cause: error });
  }
}

/** Returns the metrics of this program in a file, each with its lines. */
function parseFamilies(text: string): [name: string, lines: string][] {
  const families = new Map<string, string[]>();
  for (const line of text.split('\n')) {
    const name = /^(?:# (?:HELP|TYPE) )?(etcd_upkeep_\w+)[ {]/.exec(line)?.[1];
    if (name !== undefined) families.getOrInsert(name, []).push(line);
  }
  return [...families].map(([name, lines]) => [name, lines.join('\n')]);
}
