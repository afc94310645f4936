import { type CommandContext, createEnvironmentRedactor } from '../cli/output.ts';
import { type Configuration, readConfiguration } from '../config/config.ts';
import { isBug, toExitCode } from '../errors.ts';
import { createLog } from '../log.ts';
import { pause } from '../util/async.ts';
import { collectGarbage } from '../util/node-workarounds/garbage.ts';
import { checkAndAct } from './check.ts';
import { computeTimeLeft, findProbeDeadline, getExitCode, mustStay, STAY_EVERY_MS } from './decide/next.ts';
import { createState, recordCheck, recordError } from './decide/state.ts';
import { createReporter } from './notify/reporter.ts';

interface GuardArguments {
  everyMs: number | undefined;
  stayMs: number | undefined;
  /** `NAMESPACE/NAME` of the Kubernetes Job that has started this process. */
  job: string | undefined;
}

/**
 * Checks once; with `stayMs`, for as long as `mustStay` says; or with only `everyMs`, until a signal ends the process.
 * @returns the exit code of the only check, of the stay, or of the signal
 */
export async function runGuard(args: GuardArguments, given: CommandContext): Promise<number> {
  const { stayMs, job } = args;
  const everyMs = Math.min(args.everyMs ?? STAY_EVERY_MS, ...(stayMs === undefined ? [] : [stayMs]));
  const { signal } = given;
  // A rescue copies nothing, so a mistake in the settings of the second store must not prevent it.
  const env = Object.fromEntries(
    Object.entries(given.env).filter(([name]) => !name.startsWith('BACKUP_COPY_')),
  );
  let context = { ...given, env };
  let configuration = readConfiguration(env);
  const log = createLog(configuration.reporting, given);
  const mode = chooseMode(args, configuration);
  const reporter = createReporter(log, { isLoop: mode === 'loop' });
  const leftMs = computeTimeLeft(stayMs ?? 0, job, new Date());
  const stay = { dueAt: performance.now() + leftMs, periodMs: stayMs ?? 0 };
  let state = createState(mode, mode === 'stay' ? stay : undefined);
  if (mode === 'loop') log.info({ everyMs }, 'looking until a signal comes');

  while (!signal.aborted) {
    const { isWatching: wasWatching } = state;
    const startedAt = performance.now();
    try {
      if (!configuration.ok) throw configuration.error;
      const result = await checkAndAct(configuration, { ...reporter, context, log, job, state, everyMs });
      state = recordCheck(state, result, configuration.config.guard, performance.now());
      await reporter.reportCheck(result, configuration, context);
    } catch (error) {
      const hasBegun = mode === 'stay' && state.probe !== undefined;
      // etcd restarts, and certificates are being renewed: the next probe may work.
      const isFatal = !(mode === 'loop' || hasBegun) || isBug(error);
      // If the error lasts, the next Job reports it.
      const isPosted = !hasBegun || state.probe?.blocksJobs === true;
      await reporter.reportError(error, { isFatal, isPosted }, configuration, context);
      if (isFatal) throw error;
      state = recordError(state);
    }
    const now = performance.now();
    if (!mustStay(state, now)) return getExitCode(state);
    if (mode === 'stay' && state.isWatching && !wasWatching)
      log.info({ everyMs }, 'watching until the next check is due');
    const usual = everyMs + (mode === 'loop' ? now : Math.max(startedAt, state.probe?.at ?? 0));
    const pauseMs = Math.max(0, Math.ceil(Math.min(usual, findProbeDeadline(state, everyMs) ?? usual) - now));
    const isLasting = mode === 'loop' || state.isWatching; // the second probe of a quiet etcd stays cheap
    // By itself V8 waits until there are hundreds of MiB, which is too much for a small process that runs for months.
    if (isLasting) collectGarbage();
    await pause(pauseMs, signal).catch(() => undefined); // only the signal ends it
    if (!isLasting) continue;
    // kubeadm renews certificates, and the new keys are secrets too.
    configuration = readConfiguration(env);
    context = { ...context, redactor: createEnvironmentRedactor(env) };
  }
  return toExitCode(signal.reason);
}

function chooseMode({ everyMs, stayMs }: GuardArguments, configuration: Configuration) {
  if (!configuration.ok) return 'once';
  // A dry run frees nothing, however long it watches.
  if (stayMs !== undefined) return configuration.config.dryRun ? 'once' : 'stay';
  return everyMs === undefined ? 'once' : 'loop';
}
