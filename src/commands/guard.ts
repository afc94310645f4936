import { defineCommand } from '../cli/command.ts';
import { RUN_EXIT_CODES } from '../cli/help.ts';
import type { CommandContext } from '../cli/output.ts';
import { readConfiguration } from '../config/config.ts';
import { type Diagnostic, EXIT } from '../errors.ts';
import { checkAndAct } from '../guard/check.ts';
import { reportCheck } from '../guard/metrics.ts';
import { type Notice, toErrorNotice } from '../guard/notices.ts';
import { createLog, logWarning } from '../log.ts';

export const command = defineCommand({
  summary: 'start a run only if a database is nearly full',
  synopsis: '[--every TIME]',
  help: `Reads the same variables as a run.
- Below GUARD_QUOTA_USAGE (default: DEFRAG_QUOTA_USAGE) it writes one log line.
- Above it, a run starts if it can free space. That is estimated from the number
  of objects and their mean size in the last backup. Without these, it starts.
- At NOSPACE a run starts, and keeps as little history as possible.
- If that run cannot help, checks exit with 5 until the data has changed.`,
  options: {
    every: { type: 'string', value: 'TIME', help: 'keep checking, and wait TIME between checks' },
  },
  exitCodes: { [EXIT.ok]: 'no run was needed, or another run is in progress', ...RUN_EXIT_CODES },
  parse: ({ readDuration }) => ({ everyMs: readDuration('every') }),
  run: runGuard,
});

/** Checks how full the databases are, and starts a run only if one is needed. */
async function runGuard(
  { everyMs }: { everyMs: number | undefined },
  given: CommandContext,
): Promise<number> {
  // A rescue copies nothing, so a mistake in the settings of the second store must not prevent it.
  const env = Object.entries(given.env).filter(([name]) => !name.startsWith('BACKUP_COPY_'));
  const context = { ...given, env: Object.fromEntries(env) };
  const configuration = readConfiguration(context.env);
  const log = createLog(configuration.reporting, context);
  if (everyMs !== undefined && configuration.ok) {
    const { runCheckLoop } = await import('../guard/loop.ts');
    return runCheckLoop(everyMs, context, log);
  }
  const warn = (warning: Diagnostic): void => logWarning(log, warning);
  let check: Parameters<typeof reportCheck>[1] = { isOk: false, clusterId: undefined };
  let notice: Notice | undefined;
  try {
    if (!configuration.ok) throw configuration.error;
    const result = await checkAndAct(configuration, {
      context,
      log,
      logFinding: (level, found, reason) => log[level]({ reason }, found),
      logWarning: warn,
      mayAssess: true,
      mayRunAtNoSpace: true,
    });
    check = { isOk: result.kind !== 'unknown-quota', clusterId: result.clusterId };
    notice = result.notice;
    return result.exitCode;
  } catch (error) {
    if (!context.signal.aborted) notice = toErrorNotice(error);
    throw error;
  } finally {
    for (const failure of await reportCheck(configuration, check, context.signal)) warn(failure);
    if (notice !== undefined && configuration.reporting.sinks.webhook !== undefined) {
      const { GuardNotifier } = await import('../guard/notifier.ts');
      await new GuardNotifier(log, { isLoop: false }).send(notice, configuration, check.clusterId, context);
    }
  }
}
