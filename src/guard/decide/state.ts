import { EXIT } from '../../errors.ts';
import { MINUTE_MS } from '../../util/async.ts';
import type { CheckResult, ProbedResult, ProbeFacts } from '../result.ts';

/** All that a guard's process remembers. Times are those of `performance.now()`, and usages are parts of the quota. */
export type GuardState = Readonly<{
  /** `loop` is `--every` without `--stay`. */
  mode: 'once' | 'loop' | 'stay';
  /** When a check that stays hands over to the next one. */
  dueAt: number;
  /** That of the last run, or of NOSPACE that no run can end. */
  exitCode: number;
  /** Whether the process has the time to see the file grow. */
  seesGrowth: boolean;
  /** The last probe that succeeded. */
  probe?: ProbeFacts;
  /** When the quota is reached at the pace of the last two probes; undefined if only another probe can show that. */
  fullAt: number | undefined;
  /** Whether the check has had a reason to stay until it is due. No rescue takes that back, because a flood goes on. */
  isWatching: boolean;
  /** The last probe at which NOSPACE kept Kubernetes from starting Jobs. */
  outage?: ProbeFacts | undefined;
  /** The last assessment, which a run includes. `lowestUsage` is the lowest since then. */
  assessment: { at: number; lowestUsage: number; reassessUsage: number };
  /** The last run. `lowestUsage` is the lowest since then, or since the first probe. */
  run: { at: number; lowestUsage: number };
  /** The pause after runs that failed, or had to be repeated at once. */
  backoff: { until: number; uselessRuns: number; hasJustRun: boolean; hadBackup: boolean };
}>;

/** About how long a successor can need to start. */
export const HANDOVER_MS = MINUTE_MS;
/** The pause after a run that did not help. After each further one it is twice as long, up to GUARD_MIN_PAUSE. */
const FIRST_PAUSE_MS = MINUTE_MS;

/** A compaction or a defragmentation lowers the size in use by more than this part of the quota. */
const NOISE = 0.001;

export const createState = (
  mode: GuardState['mode'],
  stayMs = Infinity,
  leftMs = stayMs,
  now = 0,
): GuardState => ({
  mode,
  dueAt: now + leftMs,
  exitCode: EXIT.ok,
  // A burst that uses up the room within one stay needs a quarter of that time for the growth of `addGrowth`.
  seesGrowth: mode !== 'once' && leftMs >= stayMs / 4,
  fullAt: undefined,
  isWatching: false,
  assessment: { at: -Infinity, lowestUsage: 0, reassessUsage: 0 },
  run: { at: -Infinity, lowestUsage: Infinity },
  backoff: { until: 0, uselessRuns: 0, hasJustRun: false, hadBackup: true },
});

export const isRun = ({ kind }: CheckResult): boolean => kind === 'run' || kind === 'run-at-nospace';

export const hasBackup = (exitCode: number): boolean => exitCode === EXIT.ok || exitCode === EXIT.partial;

/** A run that only compacts leaves the file as large as it was. As after a warning, only growth makes the next assessment urgent. */
const keepsSize = ({ kind, exitCode, reassessUsage = Infinity }: CheckResult): boolean =>
  kind === 'assessed' || (reassessUsage < Infinity && exitCode === EXIT.ok);

export function recordCheck(
  state: GuardState,
  result: ProbedResult,
  minPauseMs: number,
  now: number,
): GuardState {
  const { assessment, run } = state;
  const { kind, probe, reassessUsage = Infinity } = result;
  const { usage = Infinity } = probe;
  const fullAt = state.probe && predictFullAt(state.probe, probe);
  const isAssessed = kind === 'assessed' || isRun(result);
  const assessedAt = keepsSize(result) ? now : kind === 'run' ? -Infinity : assessment.at;
  return {
    ...state,
    exitCode: isRun(result) || kind === 'still-full' ? result.exitCode : state.exitCode,
    probe,
    // NOSPACE may have begun during a run or an assessment.
    fullAt: kind === 'assessed' || kind === 'run' ? undefined : fullAt,
    isWatching: state.isWatching || probe.isNearlyFull || (fullAt ?? Infinity) < state.dueAt + HANDOVER_MS,
    outage: probe.isAtNoSpace && probe.blocksJobs ? probe : state.outage,
    assessment: isAssessed
      ? { at: assessedAt, lowestUsage: usage, reassessUsage }
      : { ...assessment, lowestUsage: Math.min(usage, assessment.lowestUsage) },
    run: isRun(result)
      ? { at: now, lowestUsage: usage }
      : { ...run, lowestUsage: Math.min(usage, run.lowestUsage) },
    backoff: updateBackoff(state, result, minPauseMs, now),
  };
}

/** A probe that fails may hide a flood, so the check stays until it is due. */
export const recordError = (state: GuardState): GuardState => ({
  ...state,
  fullAt: Infinity,
  isWatching: true,
});

function predictFullAt(before: ProbeFacts, { at, usage = 0, inUse }: ProbeFacts): number | undefined {
  const growth = inUse - before.inUse;
  if (growth < -NOISE) return undefined;
  // Writes use free pages first. If the file grows all the same, they are too scattered.
  const room = 1 - (usage > (before.usage ?? 0) ? usage : inUse);
  return growth > 0 ? at + (room / growth) * (at - before.at) : Infinity;
}

function updateBackoff({ backoff }: GuardState, result: CheckResult, maxPauseMs: number, now: number) {
  const { kind, exitCode } = result;
  if (now < backoff.until && !isRun(result)) return backoff;
  // The member has exited since the probe, as a full k3s does twice a minute. The run has cost nothing.
  if (kind === 'run-at-nospace' && exitCode === EXIT.unreachable) return backoff;
  const isUseless = isRun(result) && (exitCode !== EXIT.ok || backoff.hasJustRun);
  return {
    until: now + (isUseless ? Math.min(maxPauseMs, FIRST_PAUSE_MS * 2 ** backoff.uselessRuns) : 0),
    uselessRuns: isUseless ? backoff.uselessRuns + 1 : 0,
    hasJustRun: isRun(result) && !keepsSize(result),
    hadBackup: hasBackup(exitCode),
  };
}
