import { EXIT } from '../../errors.ts';
import { MINUTE_MS } from '../../util/async.ts';
import type { CheckResult, ProbedResult, ProbeFacts } from '../result.ts';
import { getFullAt, measurePace, type Pace } from './pace.ts';

/** All that a guard's process remembers. Times are those of `performance.now()`, and usages are parts of the quota. */
export type GuardState = Readonly<{
  /** `loop` is `--every` without `--stay`. */
  mode: 'once' | 'loop' | 'stay';
  /** When a check that stays hands over to the next one. */
  dueAt: number;
  /** The time between two checks that may stay. */
  stayMs: number;
  /** The last probe that succeeded. */
  probe?: ProbeFacts;
  /** That of the last two probes. */
  pace: Pace;
  /** Bytes per millisecond; undefined until an assessment has found a backup. */
  backupSpeed?: number | undefined;
  /** Whether NOSPACE has lasted since a check found that no run would end it. */
  isStillFull: boolean;
  /** Whether the check has had a reason to stay until it is due. No rescue takes that back, because a flood goes on. */
  isWatching: boolean;
  /** The last probe at which NOSPACE kept Kubernetes from starting Jobs. */
  outage?: ProbeFacts | undefined;
  /** The last assessment, which a run includes. `lowestUsage` is the lowest since then. */
  assessment: { at: number; lowestUsage: number; reassessUsage: number; isWaiting?: boolean | undefined };
  /** When a check has last stopped a write loop, or found that another one recently has. */
  loopSeenAt: number;
  /** The last run. `lowestUsage` is the lowest since then, or since the first probe. */
  run: { at: number; lowestUsage: number; exitCode: number };
  /** The pause after runs that failed, or had to be repeated at once. */
  backoff: { until: number; uselessRuns: number; hasJustRun: boolean; hadBackup: boolean };
}>;

/** About how long a successor can need to start. */
export const HANDOVER_MS = MINUTE_MS;
/** The pause after a run that did not help. After each further one it is twice as long, up to GUARD_MIN_PAUSE. */
const FIRST_PAUSE_MS = MINUTE_MS;

export const createState = (
  mode: GuardState['mode'],
  stayMs = Infinity,
  leftMs = stayMs,
  now = 0,
): GuardState => ({
  mode,
  dueAt: now + leftMs,
  stayMs,
  pace: { kind: 'unknown' },
  isStillFull: false,
  isWatching: false,
  assessment: { at: -Infinity, lowestUsage: 0, reassessUsage: 0 },
  loopSeenAt: -Infinity,
  run: { at: -Infinity, lowestUsage: Infinity, exitCode: EXIT.ok },
  backoff: { until: 0, uselessRuns: 0, hasJustRun: false, hadBackup: true },
});

export const isRun = ({ kind }: CheckResult): boolean =>
  kind === 'compaction' || kind === 'run' || kind === 'run-at-nospace';

export const hasBackup = (exitCode: number): boolean => exitCode === EXIT.ok || exitCode === EXIT.partial;

/** After a warning or a compaction, only growth makes the next assessment urgent. */
const keepsSize = ({ kind }: CheckResult): boolean => kind === 'assessed' || kind === 'compaction';

export function recordCheck(
  state: GuardState,
  result: ProbedResult,
  minPauseMs: number,
  now: number,
): GuardState {
  const { assessment, run } = state;
  const { kind, probe, reassessUsage = Infinity, backupSpeed = state.backupSpeed } = result;
  const { usage = Infinity } = probe;
  const pace = measurePace(state.probe, probe);
  // Another run may yet end the NOSPACE that ours has left.
  const hasLeftNoSpace = probe.isAtNoSpace && run.exitCode === EXIT.partial;
  const isAssessed = kind === 'assessed' || isRun(result);
  const assessedAt = keepsSize(result) ? now : kind === 'run' ? -Infinity : assessment.at;
  return {
    ...state,
    probe,
    // NOSPACE may have begun during a run or an assessment, so a check must not leave by this pace.
    pace: state.mode === 'stay' && isAssessed && !probe.isAtNoSpace ? { kind: 'unknown' } : pace,
    backupSpeed,
    isStillFull:
      !isRun(result) && probe.isAtNoSpace && (kind === 'still-full' || hasLeftNoSpace || state.isStillFull),
    isWatching: state.isWatching || probe.isNearlyFull || getFullAt(pace) < state.dueAt + HANDOVER_MS,
    outage: probe.isAtNoSpace && probe.blocksJobs ? probe : state.outage,
    assessment: isAssessed
      ? { at: assessedAt, lowestUsage: usage, reassessUsage, isWaiting: result.isWaiting }
      : { ...assessment, lowestUsage: Math.min(usage, assessment.lowestUsage) },
    loopSeenAt: result.isAfterLoop ? now : state.loopSeenAt,
    run: isRun(result)
      ? { at: now, lowestUsage: usage, exitCode: result.exitCode }
      : {
          at: run.at,
          lowestUsage: Math.min(usage, run.lowestUsage),
          exitCode: hasLeftNoSpace ? EXIT.ok : run.exitCode,
        },
    backoff: updateBackoff(state, result, minPauseMs, now),
  };
}

/** A probe that fails may hide a flood, so the check stays until it is due. */
export const recordError = (state: GuardState): GuardState => ({
  ...state,
  pace: { kind: 'level' },
  isWatching: true,
});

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
