import { defineCommand, OUTPUT, STORE } from '../cli/command.ts';
import { type CommandContext, formatWithCode } from '../cli/output.ts';
import { loadStoreSettings } from '../config/settings.ts';
import { formatLocation, type StoreConfig } from '../config/stores/store.ts';
import { type Diagnostic, EXIT, Failure, formatDiagnostic, toDiagnostic, toExitCode } from '../errors.ts';
import { readExpectedNames, scanStore, splitNames } from '../fleet/scan.ts';
import { buildFleetReport, type FleetReport, formatFleetTable } from '../fleet/report.ts';
import { requireCopyStore } from '../repository/open.ts';
import { requireMountedStore } from '../repository/unmounted.ts';
import { openStoreRoot } from '../storage/open.ts';
import { ConfigurationError, createEnvironmentReader, type Environment } from '../config/environment.ts';
import { readSinks, type SinksConfig } from '../config/sinks.ts';
import { sendHeartbeat } from '../sinks/heartbeat.ts';
import { SINK_TIMEOUT_MS, trySink } from '../sinks/send.ts';
import { notify } from '../sinks/notify.ts';

/** An option that may be repeated. Otherwise the last `--expect` would silently replace the others. */
const REPEATABLE = { type: 'string', multiple: true } as const;
const listValues = (given: string | readonly string[] = []): string[] => [given].flat();

export const command = defineCommand({
  summary: 'check the backups of all clusters in a store',
  synopsis: '[--max-age TIME] [--expect A,B] [--ignore C,D] [-o json]',
  help: `Shows one row for each cluster in BACKUP_STORE, worst first. It needs only read
access to the store, and ignores CLUSTER_NAME. A backup is not fresh if it is
overdue or dated in the future, or if its manifest does not match the listing.
Only verify reads a snapshot. QUOTA and FULL IN are from the newest backup.
The result goes to METRICS_PUSHGATEWAY_URL, METRICS_TEXTFILE and HEARTBEAT_URL,
if they are set. By default, NOTIFY_WEBHOOK_URL receives only problems. These
four are never taken from the settings of a service or a Helm release.

Example: etcd-upkeep fleet --expect prod,staging`,
  options: {
    'max-age': { type: 'string', value: 'TIME', help: "the age limit, instead of each cluster's own" },
    expect: { ...REPEATABLE, value: 'A,B', help: 'fail if one of these clusters has no backup' },
    'expect-file': { ...REPEATABLE, value: 'FILE', help: 'like --expect, with one name per line' },
    ignore: { ...REPEATABLE, value: 'C,D', help: 'skip these clusters, such as retired ones' },
    output: OUTPUT,
    store: STORE,
  },
  flags: ['store'],
  exitCodes: {
    [EXIT.ok]: 'every cluster has a fresh backup',
    [EXIT.backupFailed]: 'cannot read the store, or (without --max-age) a cluster',
    [EXIT.partial]: 'a cluster has no fresh backup, or the store has no cluster',
  },
  parse: ({ values, readDuration, json }) => ({
    maxAgeMs: readDuration('max-age'),
    expectLists: listValues(values.expect),
    expectFiles: listValues(values['expect-file']),
    ignored: new Set(listValues(values.ignore).flatMap(splitNames)),
    json,
  }),
  run: runFleet,
});

interface FleetArguments {
  maxAgeMs: number | undefined;
  expectLists: readonly string[];
  expectFiles: readonly string[];
  ignored: ReadonlySet<string>;
  json: boolean;
}

async function runFleet(args: FleetArguments, context: CommandContext): Promise<number> {
  const { env, print, note, signal, storeChoice } = context;
  const { sinks, error: sinksError, warnings } = loadSinks(env);
  for (const warning of warnings) context.warn(warning);
  const send = async (report: FleetReport): Promise<void> => {
    for (const warning of await sendFleetReport(report, sinks, context)) note(formatDiagnostic(warning));
  };
  let store = 'unknown';
  let report: FleetReport;
  try {
    // A pod or a shell may have the variables of one cluster.
    const settings = loadStoreSettings({ ...env, CLUSTER_NAME: undefined, CLUSTER_ID: undefined });
    const copy = storeChoice === 'copy' ? requireCopyStore(settings) : undefined;
    if (copy === undefined) requireMountedStore(env);
    const config = copy?.config ?? settings.store;
    store = formatLocation(config, '');
    if (sinksError !== undefined) throw sinksError;
    report = await checkFleet(config, copy?.withCopyNames ?? String, args, context);
  } catch (error) {
    signal.throwIfAborted();
    const { code: errorCode, message: summary } = toDiagnostic(error);
    await send({ summary, errorCode, exitCode: toExitCode(error), store, clusters: [] });
    throw error;
  }
  const { summary, nextStep, clusters, exitCode, errorCode: code } = report;
  if (args.json) print(report);
  else if (clusters.length > 0) print(formatFleetTable(clusters, context.columns));
  note(formatWithCode(nextStep === undefined ? summary : `${summary}. ${nextStep}`, code));
  await send(report);
  return exitCode;
}

/** @param renameVariables puts the names of the second store's variables into a message */
async function checkFleet(
  config: StoreConfig,
  renameVariables: (message: string) => string,
  { maxAgeMs, expectLists, expectFiles, ignored }: FleetArguments,
  { note, signal, stderrIsTTY, storeChoice }: CommandContext,
): Promise<FleetReport> {
  const rename = (error: unknown): unknown =>
    error instanceof Failure ? Object.assign(error, { message: renameVariables(error.message) }) : error;
  const expected = await readExpectedNames(expectLists, expectFiles, signal);
  const now = new Date().getTime();
  const onProgress = stderrIsTTY ? note : () => undefined;
  const root = await openStoreRoot(config);
  const results = await scanStore(root, { expected, ignored, now, signal, onProgress }).catch(
    (error: unknown) => {
      throw rename(error);
    },
  );
  for (const result of results.values()) rename(result);
  const report = buildFleetReport(results, {
    store: formatLocation(config, ''),
    isCopy: storeChoice === 'copy',
    maxAgeMs,
    expected,
    now,
  });
  return { ...report, ...(report.nextStep !== undefined && { nextStep: renameVariables(report.nextStep) }) };
}

/** Reads the sinks. The valid ones can report that another one is wrong, so the error is returned instead of thrown. */
function loadSinks(environment: Environment) {
  const env = createEnvironmentReader(environment);
  const given = readSinks(env);
  const sinks: SinksConfig = env.read('DRY_RUN') ? {} : given;
  const error = env.problems.length > 0 ? new ConfigurationError(env.problems) : undefined;
  return { sinks, error, warnings: env.warnings };
}

/** Sends the metrics, the heartbeat and the notification. @returns a warning for each sink that failed */
async function sendFleetReport(
  unredacted: FleetReport,
  sinks: SinksConfig,
  context: Pick<CommandContext, 'redactor' | 'signal'>,
): Promise<Diagnostic[]> {
  const report = context.redactor.data(unredacted);
  const { summary, nextStep, exitCode, errorCode } = report;
  const hasLosses = report.clusters.some(({ suspectedLosses }) => suspectedLosses);
  const { pushgatewayUrl, textfile, heartbeatUrl, proxies } = sinks;
  const metrics =
    (pushgatewayUrl ?? textfile) === undefined ? undefined : await import('../fleet/metrics.ts');
  const signal = AbortSignal.any([AbortSignal.timeout(SINK_TIMEOUT_MS), context.signal]);
  // The rows of a large fleet would exceed the size that a monitor accepts.
  const { clusters: _, ...short } = report;
  const failures = await Promise.all([
    metrics?.sendFleetMetrics(report, sinks, signal) ?? [],
    trySink('send the heartbeat', 'HEARTBEAT_URL', heartbeatUrl, (url) =>
      sendHeartbeat(url, short, { signal, proxies }),
    ),
    notify(
      {
        command: 'fleet',
        cluster: undefined,
        summary,
        nextStep,
        codes: [...(errorCode ? [errorCode] : []), ...(hasLosses ? ['data-loss-suspected' as const] : [])],
        isProblem: exitCode !== EXIT.ok || hasLosses,
        report: short,
      },
      sinks,
      context,
    ),
  ]);
  return failures.flat();
}
