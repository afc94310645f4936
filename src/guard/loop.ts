import { type Configuration, readConfiguration } from '../config/config.ts';
import { type Diagnostic, EXIT, formatError, isBug, toExitCode } from '../errors.ts';
import { type Logger, logWarning } from '../log.ts';
import { collectGarbage } from '../util/node-workarounds/garbage.ts';
import { HOUR_MS, pause } from '../util/async.ts';
import { type CommandContext, createEnvironmentRedactor } from '../cli/output.ts';
import { type LogFinding, checkAndAct, type CheckResult } from './check.ts';
import { reportCheck } from './metrics.ts';
import { type Notice, toErrorNotice } from './notices.ts';
import { GuardNotifier } from './notifier.ts';

/** How often the log says the same again, which shows that the process is still checking. */
const REPEAT_LOG_MS = HOUR_MS;
/** How often the metrics of a check are sent if they have not changed. */
const REPEAT_METRICS_MS = 5 * 60_000;
/** How often in GUARD_MIN_PAUSE to open the store while a database is above GUARD_QUOTA_USAGE and no run starts. */
const ASSESSMENTS_PER_PAUSE = 6;
/** The pause after a run that did not help. After each further one it is twice as long, up to GUARD_MIN_PAUSE. */
const FIRST_PAUSE_MS = 60_000;

/**
 * Repeats the check until a signal ends the process. Each time it reads the variables and their files again: kubeadm
 * renews certificates.
 * @returns the exit code of the signal
 */
export async function runCheckLoop(everyMs: number, context: CommandContext, log: Logger): Promise<number> {
  const { signal } = context;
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
  let assessedAt = Number.NEGATIVE_INFINITY;
  let clusterId: string | undefined;
  // Keys that were renewed are secrets, too.
  const renewContext = (): CommandContext => ({
    ...context,
    redactor: createEnvironmentRedactor(context.env),
  });
  const notifier = new GuardNotifier(log, { isLoop: true });
  const send = (notice: Notice, configuration: Configuration): Promise<void> =>
    notifier.send(notice, configuration, clusterId, renewContext());
  log.info({ everyMs }, 'looking until a signal comes');

  /** @returns whether the check could work */
  async function checkOnce(configuration: Configuration): Promise<boolean> {
    if (!configuration.ok) throw configuration.error;
    const { minPauseMs } = configuration.config.guard;
    const outcome = await checkAndAct(configuration, {
      context: renewContext(),
      log,
      logFinding,
      logWarning: logNewWarning,
      mayAssess: !backoff.isActive && performance.now() - assessedAt >= minPauseMs / ASSESSMENTS_PER_PAUSE,
      mayRunAtNoSpace: !backoff.blocksNoSpace,
    });
    clusterId = outcome.clusterId;
    if (outcome.kind === 'assessed') assessedAt = performance.now();
    if (isRun(outcome)) isNewFinding = detectChanges(REPEAT_LOG_MS); // log the first finding after a run, even if it is a repeat
    backoff.record(outcome, minPauseMs);
    if (outcome.notice !== undefined) await send(outcome.notice, configuration);
    return outcome.kind !== 'unknown-quota';
  }

  while (!signal.aborted) {
    const configuration = readConfiguration(context.env);
    const isOk = await checkOnce(configuration).catch(async (error: unknown) => {
      if (isBug(error)) throw error;
      // etcd restarts, and certificates are being renewed: the next check may work.
      if (signal.aborted) return false;
      logFinding('warn', 'could not look at the cluster', formatError(error));
      await send(toErrorNotice(error), configuration);
      return false;
    });
    if (isNewResult(String(isOk)))
      for (const warning of await reportCheck(configuration, { isOk, clusterId }, signal))
        logWarning(log, warning);
    // By itself V8 waits until there are hundreds of MiB, which is too much for a small process that runs for months.
    collectGarbage();
    await pause(everyMs, signal).catch(() => undefined); // only the signal ends it
  }
  return toExitCode(signal.reason);
}

const isRun = ({ kind }: CheckResult): boolean => kind === 'run' || kind === 'run-at-nospace';

/**
 * Delays the next run after one that failed or had to be repeated at once. Checks continue meanwhile. At NOSPACE it applies only
 * after a run without a backup: etcd has the record of all others.
 */
class Backoff {
  private uselessRuns = 0;
  private until = 0;
  private hasJustRun = false;
  private hadBackup = true;

  get isActive(): boolean {
    return performance.now() < this.until;
  }

  get blocksNoSpace(): boolean {
    return this.isActive && !this.hadBackup;
  }

  record(outcome: CheckResult, maxPauseMs: number): void {
    if (this.isActive && !isRun(outcome)) return;
    const isUseless = isRun(outcome) && (outcome.exitCode !== EXIT.ok || this.hasJustRun);
    this.uselessRuns = isUseless ? this.uselessRuns + 1 : 0;
    this.hasJustRun = isRun(outcome);
    this.hadBackup = outcome.exitCode === EXIT.ok || outcome.exitCode === EXIT.partial;
    const pauseMs = isUseless ? Math.min(maxPauseMs, FIRST_PAUSE_MS * 2 ** (this.uselessRuns - 1)) : 0;
    this.until = performance.now() + pauseMs;
  }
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
