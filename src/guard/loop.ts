import { type CommandContext, createEnvironmentRedactor } from '../cli/output.ts';
import { type Configuration, readConfiguration } from '../config/config.ts';
import { type Diagnostic, formatError, isBug, toExitCode } from '../errors.ts';
import { createLog, type Logger, logWarning } from '../log.ts';
import { HOUR_MS, pause } from '../util/async.ts';
import { collectGarbage } from '../util/node-workarounds/garbage.ts';
import { Backoff, isRun } from './decide/backoff.ts';
import { checkAndAct, type LogFinding } from './check.ts';
import { type CheckFigures, sendCheck } from './notify/metrics.ts';
import { type Notice, toErrorNotice } from './notify/notices.ts';
import type { GuardNotifier } from './notify/notifier.ts';
import { computeTimeLeft, Stay } from './decide/stay.ts';

/** How often the log says the same again, which shows that the process is still checking. */
const REPEAT_LOG_MS = HOUR_MS;
/** How often the metrics of a check are sent if they have not changed. */
const REPEAT_METRICS_MS = 5 * 60_000;
/** The pause of `--stay` without `--every`. */
const STAY_EVERY_MS = 15_000;

interface GuardArguments {
  everyMs: number | undefined;
  stayMs: number | undefined;
  /** `NAMESPACE/NAME` of the Kubernetes Job that has started this process. */
  job: string | undefined;
}

/**
 * Checks once; with `stayMs`, while etcd is nearly full; or with only `everyMs`, until a signal ends the process. Each check reads
 * the variables and their files again: kubeadm renews certificates.
 * @returns the exit code of the only check, of the stay, or of the signal
 */
export async function runGuard(
  { everyMs, stayMs, job }: GuardArguments,
  given: CommandContext,
): Promise<number> {
  const { signal } = given;
  // A rescue copies nothing, so a mistake in the settings of the second store must not prevent it.
  const env = Object.fromEntries(
    Object.entries(given.env).filter(([name]) => !name.startsWith('BACKUP_COPY_')),
  );
  const first = readConfiguration(env);
  const log = createLog(first.reporting, given);
  const isLoop = everyMs !== undefined && stayMs === undefined && first.ok;
  // A dry run frees nothing, however long it watches.
  const mayStay = stayMs !== undefined && first.ok && !first.config.dryRun;
  const stay = mayStay ? new Stay(computeTimeLeft(stayMs, job, new Date())) : undefined;
  const check = createCheck(log, { isLoop, stay, job });
  if (!isLoop && !stay) return check(first, { ...given, env });
  if (isLoop) log.info({ everyMs }, 'looking until a signal comes');
  const pauseMs = everyMs ?? STAY_EVERY_MS;
  for (let count = 0; !signal.aborted; count += 1) {
    // In a burst, an examination must not delay the probe that shows the growth.
    const probeAt = performance.now() + pauseMs;
    // Keys that were renewed are secrets, too.
    await check(readConfiguration(env), { ...given, env, redactor: createEnvironmentRedactor(env) });
    if (stay?.isOver) return stay.exitCode;
    if (stay && count === 0) log.info({ everyMs: pauseMs }, 'watching until the next check is due');
    // By itself V8 waits until there are hundreds of MiB, which is too much for a small process that runs for months.
    collectGarbage();
    await pause(stay?.computePause(probeAt) ?? pauseMs, signal).catch(() => undefined); // only the signal ends it
  }
  return toExitCode(signal.reason);
}

interface Mode extends Pick<GuardArguments, 'job'> {
  /** Whether only a signal ends the process. */
  isLoop: boolean;
  stay: Stay | undefined;
}

/** Returns a function that checks the cluster, and reports to the log and the sinks what is new since its earlier calls. */
function createCheck(log: Logger, { isLoop, stay, job }: Mode) {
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
  const backoff = new Backoff({ hasTimer: stay === undefined });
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
        job,
        checksExpendable: !stay?.hasBegun,
        logFinding,
        logWarning: logNewWarning,
        mayAssess: (usage) => backoff.mayAssess(usage, configuration.config),
        findGrownUsage: (usage) => (isLoop || stay ? backoff.findGrownUsage(usage) : undefined),
        mayRunAtNoSpace: !backoff.blocksNoSpace,
      });
      ({ clusterId, notice } = result);
      const { kind, usage, warning } = result;
      figures = { isOk: kind !== 'unknown-quota', usage: isRun(result) ? undefined : usage, warning };
      if (isRun(result)) isNewFinding = detectChanges(REPEAT_LOG_MS); // log the first finding after a run, even if it is a repeat
      backoff.record(result, minPauseMs);
      stay?.record(result);
      return result.exitCode;
    } catch (error) {
      // If the error lasts, the next Job reports it.
      const isLeftToNextJob = stay?.hasBegun && !stay.isLastPod;
      if (!signal.aborted && !isLeftToNextJob) notice = toErrorNotice(error);
      if (!(isLoop || stay?.hasBegun) || isBug(error)) throw error;
      stay?.recordError();
      // etcd restarts, and certificates are being renewed: the next check may work.
      if (!signal.aborted) logFinding('warn', 'could not look at the cluster', formatError(error));
      return toExitCode(error);
    } finally {
      const cluster = clusterName ?? clusterId;
      const isNew = isNewResult(`${figures.isOk} ${Math.floor(100 * (figures.usage ?? NaN))} %`);
      if ((isNew || figures.warning) && !signal.aborted)
        for (const warning of await sendCheck(figures, cluster, sinks, signal)) logWarning(log, warning);
      if (notice !== undefined && sinks.webhook !== undefined) {
        notifier ??= new (await import('./notify/notifier.ts')).GuardNotifier(log, { isLoop });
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
