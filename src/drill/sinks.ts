import type { CommandContext } from '../cli/output.ts';
import { readNotifySettings, type SinksConfig } from '../config/sinks.ts';
import { EXIT, formatDiagnostic, formatError, toDiagnostic, toExitCode } from '../errors.ts';
import { notify } from '../sinks/notify.ts';
import { sendMetrics } from '../sinks/metrics.ts';
import type { Metric, Value } from '../sinks/prometheus.ts';
import type { ResourceCheck } from './objects.ts';

interface DrillResult {
  /** Undefined until the manifest was read. */
  cluster?: string;
  backup?: string;
  /** Undefined if the drill passed. */
  failure?: unknown;
}

/** Sends the result of a drill, or the failure of its download, to NOTIFY_WEBHOOK_URL. */
export async function notifyOfDrill(result: DrillResult, context: CommandContext): Promise<void> {
  const { clusterName, sinks } = readNotifySettings(context.env);
  const { cluster = clusterName, backup, failure } = result;
  const isProblem = failure !== undefined;
  const summary = isProblem
    ? `The restore drill failed: ${formatError(failure).replaceAll('\n', ' ')}`
    : 'The restore drill passed: the restored etcd matches the backup.';
  const nextStep = isProblem
    ? 'The backup may not be restorable. Read the log of the drill, fix the cause, and repeat the drill.'
    : undefined;
  const codes = isProblem ? [toDiagnostic(failure).code] : [];
  const report = {
    summary,
    exitCode: isProblem ? toExitCode(failure) : EXIT.ok,
    errorCode: codes[0],
    cluster,
    backup,
  };
  const notification = { command: 'drill', cluster, summary, nextStep, codes, isProblem, report };
  for (const warning of await notify(notification, sinks, context)) context.note(formatDiagnostic(warning));
}

export interface DrillFigures {
  readonly exitCode: number;
  /** The time from the start of the fetch to the first response of the restored member. */
  readonly wayBackSeconds?: number | undefined;
  /** The resources, with what the drill's API server read of them. Empty without an API server. */
  readonly resources: readonly DrilledResource[];
}

interface DrilledResource extends Pick<ResourceCheck, 'resource' | 'stored' | 'served'> {
  unreadable?: { count: number };
}

/** How many resources get a series of their own. */
const MAX_RESOURCES = 50;
const JOB = 'etcd-upkeep-drill';

const METRICS: readonly Metric<DrillFigures>[] = [
  {
    name: 'drill_last_run_timestamp_seconds',
    help: 'When the last drill ended, successful or not.',
    values: (_, now) => [[now]],
  },
  {
    name: 'drill_last_success_timestamp_seconds',
    help: 'When the last successful drill ended.',
    values: ({ exitCode }, now) => [[exitCode === EXIT.ok ? now : undefined]],
  },
  {
    name: 'drill_last_exit_code',
    help: 'Exit code of the last drill.',
    values: ({ exitCode }) => [[exitCode]],
  },
  {
    name: 'drill_way_back_seconds',
    help: 'From the start of the download to the first response of the restored member.',
    values: ({ wayBackSeconds }) => [[wayBackSeconds]],
  },
  {
    name: 'drill_stored_objects',
    help: 'Objects in the restored etcd by resource, only the most frequent ones.',
    values: mapResources(({ stored }) => stored),
  },
  {
    name: 'drill_served_objects',
    help: 'Objects that the API server of the drill served, by resource.',
    values: mapResources(({ served }) => served),
  },
  {
    name: 'drill_unreadable_objects',
    help: 'Objects that the API server of the drill could not read, by resource.',
    values: mapResources(({ unreadable }) => unreadable?.count ?? 0),
  },
];

function mapResources(
  getValue: (one: DrilledResource) => number | undefined,
): Metric<DrillFigures>['values'] {
  return ({ resources }) =>
    resources
      .toSorted((a, b) => (b.unreadable?.count ?? 0) - (a.unreadable?.count ?? 0) || b.stored - a.stored)
      .slice(0, MAX_RESOURCES)
      .map((one): Value => [getValue(one), { resource: one.resource }]);
}

/** Pushes the metrics of a drill, if a Pushgateway is configured. @returns why that failed; undefined if it did not */
export async function pushDrill(
  figures: DrillFigures,
  cluster: string,
  sinks: SinksConfig,
  signal: AbortSignal,
): Promise<string | undefined> {
  const batch = { job: JOB, action: 'report this drill', metrics: METRICS, subject: figures, cluster };
  const [failure] = await sendMetrics(batch, { ...sinks, textfile: undefined }, signal);
  return failure && formatDiagnostic(failure);
}
