import type { CommandContext } from '../cli/output.ts';
import { ConfigurationError, createEnvironmentReader, type Environment } from '../config/environment.ts';
import { readSinks, type SinksConfig } from '../config/sinks.ts';
import { type Diagnostic, EXIT } from '../errors.ts';
import { sendHeartbeat, SINK_TIMEOUT_MS, trySink } from '../sinks/send.ts';
import { notify } from '../sinks/notify.ts';
import type { FleetReport } from './report.ts';

/** Reads the sinks. The valid ones can report that another one is wrong, so the error is returned instead of thrown. */
export function loadSinks(environment: Environment) {
  const env = createEnvironmentReader(environment);
  const given = readSinks(env);
  const sinks: SinksConfig = env.read('DRY_RUN') ? {} : given;
  const error = env.problems.length > 0 ? new ConfigurationError(env.problems) : undefined;
  return { sinks, error, warnings: env.warnings };
}

/** Sends the metrics, the heartbeat and the notification. @returns a warning for each sink that failed */
export async function sendFleetReport(
  unredacted: FleetReport,
  sinks: SinksConfig,
  context: Pick<CommandContext, 'redactor' | 'signal'>,
): Promise<Diagnostic[]> {
  const report = context.redactor.data(unredacted);
  const { summary, nextStep, exitCode, errorCode } = report;
  const hasLosses = report.clusters.some(({ suspectedLosses }) => suspectedLosses);
  const { pushgatewayUrl, textfile, heartbeatUrl, proxies } = sinks;
  const metrics = (pushgatewayUrl ?? textfile) === undefined ? undefined : await import('./metrics.ts');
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
