import { type CommandContext, createEnvironmentRedactor } from '../cli/output.ts';
import { type Configuration, readConfiguration } from '../config/config.ts';
import { type Diagnostic, formatError, isBug, toExitCode } from '../errors.ts';
import { createLog, type Logger, logWarning } from '../log.ts';
import { HOUR_MS, pause } from '../util/async.ts';
import { collectGarbage } from '../util/node-workarounds/garbage.ts';
import { Backoff, isRun } from './backoff.ts';
import { checkAndAct, type LogFinding } from './check.ts';
import { type CheckFigures, sendCheck } from './metrics.ts';
import { type Notice, toErrorNotice } from './notices.ts';
import type { GuardNotifier } from './notifier.ts';

/** How often the log says the same again, which shows that the process is still checking. */
const REPEAT_LOG_MS = HOUR_MS;
/** How often the metrics of a check are sent if they have not changed. */
const REPEAT_METRICS_MS = 5 * 60_000;

/**
 * Checks once or, with `everyMs`, until a signal ends the process. Each check reads the variables and their files again:
 * kubeadm renews certificates.
 * @returns the exit code of the only check, or of the signal
 */
export async function runGuard(everyMs: number | undefined, given: CommandContext): Promise<number> {
  const { signal } = given;
  // A rescue copies nothing, so a mistake in the settings of the second store must not prevent it.
  const env = Object.fromEntries(
    Object.entries(given.env).filter(([name]) => !name.startsWith('BACKUP_COPY_')),
  );
  const first = readConfiguration(env);
  const log = createLog(first.reporting, given);
  const isLoop = everyMs !== undefined && first.ok;
  const check = createCheck(log, isLoop);
  if (!isLoop) return check(first, { ...given, env });
  log.info({ everyMs }, 'looking until a signal comes');
  while (!signal.aborted) {
    // Keys that were renewed are secrets, too.
    await check(readConfiguration(env), { ...given, env, redactor: createEnvironmentRedactor(env) });
    // By itself V8 waits until there are hundreds of MiB, which is too much for a small process that runs for months.
    collectGarbage();
    await pause(everyMs, signal).catch(() => undefined); // only the signal ends it
  }
  return toExitCode(signal.reason);
}

/** Returns a function that checks the cluster, and reports to the log and the sinks what is new since its earlier calls. */
function createCheck(log: Logger, isLoop: boolean) {
  let isNewFinding = detectChanges(REPEAT_LOG_MS);
  const warningDetectors = new Map<string, (warning: string) => boolean>();
  const isNewResult = detectChanges(REPEAT_METRICS_MS);
  const logFinding: LogFinding = (level, found, reason) => {
    if (isNewFinding(found)) log[level]({ reason }, found);
  };
  const logNewWarning = (warning: Diagnostic): void => {
    const isNew = warningDetectors.get(warning.message) ?? detectChanges(REPEAT_LOG_MS);
    warningDetectors.set(warning.message, isNew);
    if (isNew(warning.message)) logWarning(log, warning);
  };
  const backoff = new Backoff();
  let clusterId: string | undefined;
  let notifier: GuardNotifier | undefined;

  return async (configuration: Configuration, context: CommandContext): Promise<number> => {
    const { signal } = context;
    const { clusterName, sinks } = configuration.reporting;
    let figures: CheckFigures = { isOk: false };
    let notice: Notice | undefined;
    try {
      if (!configuration.ok) throw configuration.error;
      const { minPauseMs } = configuration.config.guard;
      const result = await checkAndAct(configuration, {
        context,
        log,
        isLoop,
        logFinding,
        logWarning: logNewWarning,
        mayAssess: (usage) => backoff.mayAssess(usage, configuration.config),
        mayRunAtNoSpace: !backoff.blocksNoSpace,
      });
      ({ clusterId, notice } = result);
      const { kind, usage, warning } = result;
      figures = { isOk: kind !== 'unknown-quota', usage: isRun(result) ? undefined : usage, warning };
      if (isRun(result)) isNewFinding = detectChanges(REPEAT_LOG_MS); // log the first finding after a run, even if it is a repeat
      backoff.record(result, minPauseMs);
      return result.exitCode;
    } catch (error) {
      if (!signal.aborted) notice = toErrorNotice(error);
      if (!isLoop || isBug(error)) throw error;
      // etcd restarts, and certificates are being renewed: the next check may work.
      if (!signal.aborted) logFinding('warn', 'could not look at the cluster', formatError(error));
      return toExitCode(error);
    } finally {
      const cluster = clusterName ?? clusterId;
      const isNew = isNewResult(`${figures.isOk} ${Math.floor(100 * (figures.usage ?? NaN))} %`);
      if ((isNew || figures.warning) && !signal.aborted)
        for (const warning of await sendCheck(figures, cluster, sinks, signal)) logWarning(log, warning);
      if (notice !== undefined && sinks.webhook !== undefined) {
        notifier ??= new (await import('./notifier.ts')).GuardNotifier(log, { isLoop });
        await notifier.send(notice, configuration, cluster, context);
      }
    }
  };
}

/** Returns a function that says whether a value differs from the last one, or was last reported `repeatMs` ago. */
function detectChanges(repeatMs: number): (value: string) => boolean {
  let last = { value: '', at: 0 };
  return (value) => {
    const at = performance.now();
    if (value === last.value && at - last.at < repeatMs) return false;
    last = { value, at };
    return true;
  };
}
