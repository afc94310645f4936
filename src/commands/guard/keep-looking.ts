import { readConfiguration } from '../../config/config.ts';
import { exitCodeOf, isBug, messageOf } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { collectGarbage } from '../../util/garbage.ts';
import { HOUR_MS, pause } from '../../util/waiting.ts';
import { type CommandContext, hidingFor } from '../output.ts';
import { lookAndAct, type Outcome } from './act.ts';

/** How often the log says the same again, which shows that the process still looks. */
const REPEAT_MS = HOUR_MS;
/** How often in GUARD_MIN_PAUSE to open the store while a database is above GUARD_QUOTA_USAGE and no run starts. */
const CLOSER_LOOKS = 6;
/** The pause after a run that did not help. After each further one it is twice as long, up to GUARD_MIN_PAUSE. */
const FIRST_PAUSE_MS = 60_000;

/**
 * Looks again and again until a signal ends the process. Each time it reads the variables and their files again: kubeadm
 * renews certificates.
 * @returns the exit code of the signal
 */
export async function keepLooking(everyMs: number, context: CommandContext, log: Logger): Promise<number> {
  const { signal } = context;
  let logFinding = logOnce(log);
  let lookedCloserAt = Number.NEGATIVE_INFINITY;
  let uselessRuns = 0;
  let hasJustRun = false;
  log.info({ everyMs }, 'looking until a signal comes');

  async function lookOnce(): Promise<number> {
    const configuration = readConfiguration(context.env);
    if (!configuration.ok) throw configuration.error;
    const { guard } = configuration.config;
    const mayLookCloser = performance.now() - lookedCloserAt >= guard.minPauseMs / CLOSER_LOOKS;
    // Keys that were renewed are secrets, too.
    const renewed = { ...context, hiding: hidingFor(context.env) };
    const outcome = await lookAndAct(configuration, { context: renewed, log, logFinding, mayLookCloser });
    if (outcome.kind === 'looked-closer') lookedCloserAt = performance.now();
    if (outcome.kind === 'run') logFinding = logOnce(log); // what is found after a run is news
    // A run that the next look has to repeat did not help either, for example with ALARM_DISARM=false.
    const isUseless = hasFailed(outcome) || (hasJustRun && outcome.kind === 'run');
    uselessRuns = isUseless ? uselessRuns + 1 : 0;
    hasJustRun = outcome.kind === 'run';
    return uselessRuns === 0 ? everyMs : Math.max(everyMs, pauseAfter(uselessRuns, guard));
  }

  while (!signal.aborted) {
    let pauseMs = everyMs;
    try {
      pauseMs = await lookOnce();
    } catch (error) {
      if (signal.aborted) break;
      if (isBug(error)) throw error;
      // etcd restarts, and certificates are being renewed: the next look may work.
      logFinding('could not look at the cluster', messageOf(error));
    }
    // By itself V8 waits until there are hundreds of MiB, which is too much for a small process that runs for months.
    collectGarbage();
    await pause(pauseMs, signal).catch(() => undefined); // only the signal ends it
  }
  return exitCodeOf(signal.reason);
}

const hasFailed = ({ kind, exitCode }: Outcome): boolean => kind === 'outrun' || exitCode !== 0;

/** Without it, runs that do not help would fill the store with their backups. */
const pauseAfter = (uselessRuns: number, { minPauseMs }: { minPauseMs: number }): number =>
  Math.min(minPauseMs, FIRST_PAUSE_MS * 2 ** (uselessRuns - 1));

/** Logs what was found if it is new, and otherwise once an hour. */
function logOnce(log: Logger): (found: string, reason: string) => void {
  let last = { found: '', at: 0 };
  return (found, reason) => {
    const at = performance.now();
    if (found === last.found && at - last.at < REPEAT_MS) return;
    last = { found, at };
    log.info({ reason }, found);
  };
}
