import type { CommandContext } from '../../cli/output.ts';
import type { Configuration } from '../../config/config.ts';
import { type Diagnostic, formatError } from '../../errors.ts';
import { type Logger, logWarning } from '../../log.ts';
import { HOUR_MS, MINUTE_MS } from '../../util/async.ts';
import type { LogFinding, ProbedResult } from '../result.ts';
import { isRun } from '../decide/state.ts';
import { type CheckFigures, sendCheck } from './metrics.ts';
import { type Notice, toErrorNotice } from './notices.ts';
import type { GuardNotifier } from './notifier.ts';

/** How often the log says the same again, which shows that the process is still checking. */
const REPEAT_LOG_MS = HOUR_MS;
/** How often the metrics of a check are sent if they have not changed. */
const REPEAT_METRICS_MS = 5 * MINUTE_MS;

type Target = [configuration: Configuration, context: CommandContext];

/** Reports to the log and the sinks what is new since the earlier checks of this process. */
export function createReporter(log: Logger, options: { isLoop: boolean }) {
  const reported = new Map<string, { value: string; at: number }>();
  let clusterId: string | undefined;
  let notifier: GuardNotifier | undefined;

  /** Whether a value differs from the last one of its topic, or was last reported `repeatMs` ago. */
  function isNew(topic: string, value: string, repeatMs = REPEAT_LOG_MS): boolean {
    const [last, at] = [reported.get(topic), performance.now()];
    if (last?.value === value && at - last.at < repeatMs) return false;
    reported.set(topic, { value, at });
    return true;
  }

  const logFinding: LogFinding = (level, found, reason) => {
    if (isNew('finding', found)) log[level]({ reason }, found);
  };

  async function send(
    figures: CheckFigures,
    notice: Notice | undefined,
    ...[configuration, context]: Target
  ) {
    const { clusterName: cluster = clusterId, sinks } = configuration.reporting;
    const value = `${figures.isOk} ${Math.floor(100 * (figures.usage ?? NaN))} %`;
    if ((isNew('metrics', value, REPEAT_METRICS_MS) || figures.warning) && !context.signal.aborted)
      for (const warning of await sendCheck(figures, cluster, sinks, context.signal))
        logWarning(log, warning);
    if (notice === undefined || sinks.webhook === undefined) return;
    notifier ??= new (await import('./notifier.ts')).GuardNotifier(log, options);
    await notifier.send(notice, configuration, cluster, context);
  }

  return {
    logFinding,
    logWarning(warning: Diagnostic): void {
      if (isNew(warning.message, '')) logWarning(log, warning);
    },
    reportCheck(result: ProbedResult, ...target: Target): Promise<void> {
      const { kind, probe, warning, notice } = result;
      clusterId = probe.clusterId;
      if (isRun(result)) reported.delete('finding'); // log the first finding after a run, even if it is a repeat
      const figures = {
        isOk: kind !== 'unknown-quota',
        usage: isRun(result) ? undefined : probe.usage,
        warning,
      };
      return send(figures, notice, ...target);
    },
    /** The command itself logs a fatal error. */
    reportError(error: unknown, how: { isFatal: boolean; isPosted: boolean }, ...target: Target) {
      const { aborted } = target[1].signal;
      if (!aborted && !how.isFatal) logFinding('warn', 'could not look at the cluster', formatError(error));
      return send({ isOk: false }, !aborted && how.isPosted ? toErrorNotice(error) : undefined, ...target);
    },
  };
}
