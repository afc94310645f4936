import { formatProgram } from '../backup/loss/advice.ts';
import type { CommandContext } from '../cli/output.ts';
import type { Configuration } from '../config/config.ts';
import { isInKubernetes } from '../config/settings.ts';
import type { SinksConfig } from '../config/sinks.ts';
import { type Diagnostic, EXIT } from '../errors.ts';
import { createLog, type Logger, logWarning } from '../log.ts';
import { findStoreRisk } from '../repository/node-directory.ts';
import { findEarlierBackups } from '../repository/previous-store.ts';
import { sendHeartbeat } from '../sinks/heartbeat.ts';
import { sendMetrics } from '../sinks/metrics.ts';
import { notify } from '../sinks/notify.ts';
import { SINK_TIMEOUT_MS, trySink } from '../sinks/send.ts';
import { createMonotonicClock, withAbort } from '../util/async.ts';
import type { RunContext } from './context.ts';
import { BACKUP_METRICS, RUN_METRICS } from './metrics.ts';
import { toHeartbeat, toNotification, writeTerminationMessage } from './notification.ts';
import type { Orders } from './plan/decision.ts';
import { RunRecorder } from './recorder.ts';
import { buildReport, type Report } from './report.ts';
import { runJob } from './run.ts';
import { RunView } from './view.ts';

/** The names under which each command reports. */
const RUN_REPORTER = { command: 'run', job: 'etcd-upkeep', metrics: RUN_METRICS, heartbeat: 'HEARTBEAT_URL' };
/** A rescue never replaces a backup, so its 0 would end the alert of a disk that is still full. */
const RESCUE_REPORTER = {
  ...RUN_REPORTER,
  metrics: RUN_METRICS.filter(({ name }) => name !== 'store_limited'),
};
const BACKUP_REPORTER = {
  command: 'backup',
  job: 'etcd-upkeep-backup',
  metrics: BACKUP_METRICS,
  heartbeat: 'BACKUP_HEARTBEAT_URL',
};

/** Who started the run. */
type Origin = Pick<RunContext, 'isRescue' | 'isGuardLoop' | 'roleLock'>;

/** Runs once for a command, with a log of its own. @returns the exit code */
export async function runOnce(configuration: Configuration, context: CommandContext): Promise<number> {
  const log = createLog(configuration.reporting, context);
  context.onWarning((warning) => logWarning(log, warning));
  return (await runAndReport(configuration, context, log, { isRescue: false })).exitCode;
}

/** Runs the job, sends the report to the sinks, and logs it. The sinks also get the report of a wrong configuration. */
export async function runAndReport(
  configuration: Configuration,
  context: CommandContext,
  log: Logger,
  origin: Origin,
  orders?: Orders,
): Promise<Report> {
  const { version, holder, signal, redactor } = context;
  const { clusterName, isBackupOnly, logLevel, sinks, terminationLog } = configuration.reporting;
  const startedAt = new Date();
  const clock = createMonotonicClock(startedAt);
  const program = formatProgram({ isInKubernetes: isInKubernetes(context.env) });
  const view = log.screen && new RunView(log.screen, redactor.text, program);
  // As text, the view replaces the log, except for warnings that are not in the report.
  const isBrief = view !== undefined && !log.isLevelEnabled('debug');
  const recorder = new RunRecorder(version, startedAt, isBrief ? undefined : log, view);
  const onAbort = (): void => log.warn('ending the run');
  signal.addEventListener('abort', onAbort);
  if (clusterName !== undefined) recorder.record({ cluster: { name: clusterName } });
  const stepLog = isBrief ? view.wrapLog(log) : log;
  const runContext = { version, log: stepLog, recorder, signal, holder, redact: redactor.text, ...origin };
  await runConfigured(configuration, runContext, orders);

  const finishedAt = clock();
  const readReport = (): Report => buildReport(recorder.state, finishedAt, redactor.data);
  const sent = readReport();
  const reporter = isBackupOnly ? BACKUP_REPORTER : origin.isRescue ? RESCUE_REPORTER : RUN_REPORTER;
  const failures = await Promise.all([
    // If a rescue finds another run in progress, that run reports.
    origin.isRescue && sent.exitCode === EXIT.locked ? [] : notifySinks(sent, reporter, sinks, signal),
    // The guard sends the notification of a rescue, because it knows whether that is a repeat.
    origin.isRescue ? [] : notify(toNotification(sent, reporter.command), sinks, context),
  ]);
  for (const failure of failures.flat()) recorder.warnAndLog(failure.code, failure.message);
  signal.removeEventListener('abort', onAbort);

  const report = readReport();
  if (report.exitCode === EXIT.bug)
    log.fatal({ err: recorder.state.ended }, 'unexpected error, please report it');
  const level = chooseLevel(report);
  // The report is the one line that every level but silent shows.
  if (!isBrief) log[log.isLevelEnabled(level) ? level : logLevel](report, 'report');
  view?.showReport(report);
  const written = writeTerminationMessage(report, terminationLog);
  // The report's log line has all of it.
  await withAbort(written, AbortSignal.timeout(SINK_TIMEOUT_MS)).catch(() => undefined);
  return report;
}

async function runConfigured(
  configuration: Configuration,
  context: RunContext,
  orders?: Orders,
): Promise<void> {
  const { version, log, recorder, signal } = context;
  if (!configuration.ok) return recorder.recordConfigError(configuration.error);
  const { dryRun, backup, etcd } = configuration.config;
  const credentialsFrom =
    backup.enabled && backup.store.kind !== 'file' ? backup.store.access?.credentialsFrom : undefined;
  log.info({ version, dryRun, credentialsFrom }, 'run started');
  const [earlierBackups, risk] = await Promise.all([
    backup.enabled ? findEarlierBackups(backup.store, signal) : undefined,
    backup.enabled ? findStoreRisk(backup.store, backup.hostPath, etcd.tls?.cert) : undefined,
    runJob({ ...configuration.config, orders }, context),
  ]);
  for (const warning of [earlierBackups, risk])
    if (warning !== undefined) recorder.warn(warning.code, warning.message);
}

/**
 * Sends the report to all sinks at once. A sink that fails does not fail the run.
 * @param shutdown stops the requests. If it was aborted before, the report of the aborted run is still sent
 * @returns a warning for each sink that failed
 */
async function notifySinks(
  report: Report,
  { job, metrics, heartbeat }: typeof RUN_REPORTER,
  sinks: SinksConfig,
  shutdown: AbortSignal,
): Promise<Diagnostic[]> {
  const timeout = AbortSignal.timeout(SINK_TIMEOUT_MS);
  const signal = shutdown.aborted ? timeout : AbortSignal.any([timeout, shutdown]);
  const { heartbeatUrl, proxies } = sinks;
  const action = 'report this run';
  const failures = await Promise.all([
    trySink(action, heartbeat, heartbeatUrl, (url) =>
      sendHeartbeat(url, toHeartbeat(report), { signal, proxies }),
    ),
    sendMetrics({ job, action, metrics, subject: report, cluster: report.cluster }, sinks, signal),
  ]);
  return failures.flat();
}

/** A cluster that was only backed up, or is locked, is a warning. */
function chooseLevel({ exitCode }: Report): 'info' | 'warn' | 'error' {
  if (exitCode === EXIT.ok) return 'info';
  return exitCode === EXIT.partial || exitCode === EXIT.locked ? 'warn' : 'error';
}
