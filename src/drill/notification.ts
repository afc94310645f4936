import type { CommandContext } from '../cli/output.ts';
import { readNotifySettings } from '../config/sinks.ts';
import { EXIT, formatDiagnostic, formatError, toDiagnostic, toExitCode } from '../errors.ts';
import { notify } from '../sinks/notify.ts';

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
