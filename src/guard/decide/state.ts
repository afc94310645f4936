import type { Config } from '../../config/config.ts';
import { EXIT } from '../../errors.ts';
import { MINUTE_MS } from '../../util/async.ts';
import type { CheckResult, ProbedResult } from '../result.ts';
import type { ProbeFacts } from './action.ts';
import { fillsBefore, measurePace, type Pace, type Sizes } from './pace.ts';

/** What the guard's decisions remember. Times are those of `performance.now()`, and usages are parts of the quota. */
export type GuardState = Readonly<{
  /** `loop` is `--every` without `--stay`. */
  mode: 'once' | 'loop' | 'stay';
  /** When a check that stays hands over to the next one, and the time between two such checks. */
  stay?: { dueAt: number; periodMs: number } | undefined;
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
  /** The last assessment, which a run includes. */
  assessment?: LastAssessment | undefined;
  /** When a check has last stopped a write loop, or found that another one recently has. */
  loopSeenAt?: number | undefined;
  run?: { at: number; exitCode: number } | undefined;
  /** The lowest known usage since that run, or since the first probe. */
  lowestUsage?: number | undefined;
  /** Whether the last check outside a backoff has started a run that may have shrunk the file. */
  hasJustRun: boolean;
  /** The pause after runs that failed, or had to be repeated at once. */
  backoff?: { until: number; uselessRuns: number; hadBackup: boolean } | undefined;
}>;

interface LastAssessment {
  at: number | 'outdated';
  /** The lowest known usage since then. */
  lowestUsage: number | undefined;
  reassessUsage: number | undefined;
  /**
   * During and after a write loop, the file keeps its size, so only the size in use shows that etcd is filling up again.
   * `possible`: it has been below GUARD_QUOTA_USAGE since the assessment. `awaited`: and a defragmentation waits for a loop.
   */
  refill: 'none' | 'possible' | 'awaited';
}

/** About how long a successor can need to start. */
export const HANDOVER_MS = MINUTE_MS;
/** The pause after a run that did not help. After each further one it is twice as long, up to GUARD_MIN_PAUSE. */
const FIRST_PAUSE_MS = MINUTE_MS;

export const createState = (mode: GuardState['mode'], stay?: GuardState['stay']): GuardState => ({
  mode,
  stay,
  pace: { kind: 'unknown' },
  isStillFull: false,
  isWatching: false,
  hasJustRun: false,
});

type Settings = Pick<Config['guard'], 'minPauseMs' | 'quotaUsage'>;

export const hasRoom = ({ inUse }: Sizes, { quotaUsage }: Settings): boolean => inUse < quotaUsage;

export const isRun = ({ kind }: CheckResult): boolean =>
  kind === 'compaction' || kind === 'run' || kind === 'run-at-nospace';

export const hasBackup = (exitCode: number): boolean => exitCode === EXIT.ok || exitCode === EXIT.partial;

/** After a warning or a compaction, only growth makes the next assessment urgent. */
const keepsSize = ({ kind }: CheckResult): boolean => kind === 'assessed' || kind === 'compaction';

const isAssessed = (result: CheckResult): boolean => result.kind === 'assessed' || isRun(result);

const findLower = (a: number | undefined, b: number | undefined): number | undefined =>
  a === undefined ? b : Math.min(a, b ?? a);

export function recordCheck(
  state: GuardState,
  result: ProbedResult,
  guard: Settings,
  now: number,
): GuardState {
  const { run, stay } = state;
  const { kind, probe, exitCode, backupSpeed = state.backupSpeed } = result;
  const pace = measurePace(state.probe, probe);
  // Another run may yet end the NOSPACE that ours has left.
  const hasLeftNoSpace = probe.isAtNoSpace && run?.exitCode === EXIT.partial;
  return {
    ...state,
    probe,
    // NOSPACE may have begun during a run or an assessment, so a check must not leave by this pace.
    pace: stay && isAssessed(result) && !probe.isAtNoSpace ? { kind: 'unknown' } : pace,
    backupSpeed,
    isStillFull:
      !isRun(result) && probe.isAtNoSpace && (kind === 'still-full' || hasLeftNoSpace || state.isStillFull),
    isWatching:
      state.isWatching || probe.isNearlyFull || (!!stay && fillsBefore(pace, stay.dueAt + HANDOVER_MS)),
    outage: probe.isAtNoSpace && probe.blocksJobs ? probe : state.outage,
    assessment: updateAssessment(state, result, guard, now),
    loopSeenAt: result.loop === 'recent' ? now : state.loopSeenAt,
    run: isRun(result) ? { at: now, exitCode } : hasLeftNoSpace ? { ...run, exitCode: EXIT.ok } : run,
    lowestUsage: isRun(result) ? probe.usage : findLower(probe.usage, state.lowestUsage),
    ...updateBackoff(state, result, guard, now),
  };
}

function updateAssessment(state: GuardState, result: ProbedResult, guard: Settings, now: number) {
  const last = state.assessment;
  const { kind, probe, reassessUsage, loop } = result;
  const refill: LastAssessment['refill'] = hasRoom(probe, guard) ? 'possible' : 'none';
  const lowestUsage = findLower(probe.usage, last?.lowestUsage);
  if (!isAssessed(result)) return last && { ...last, lowestUsage, ...(last.refill === 'none' && { refill }) };
  const at = keepsSize(result) ? now : kind === 'run' ? 'outdated' : (last?.at ?? 'outdated');
  return { at, lowestUsage: probe.usage, reassessUsage, refill: loop === 'awaited' ? loop : refill } as const;
}

/** A probe that fails may hide a flood, so the check stays until it is due. */
export const recordError = (state: GuardState): GuardState => ({
  ...state,
  pace: { kind: 'level' },
  isWatching: true,
});

function updateBackoff(state: GuardState, result: CheckResult, guard: Settings, now: number) {
  const { backoff, hasJustRun } = state;
  const { kind, exitCode } = result;
  if (backoff && now < backoff.until && !isRun(result)) return {};
  // The member has exited since the probe, as a full k3s does twice a minute. The run has cost nothing.
  if (kind === 'run-at-nospace' && exitCode === EXIT.unreachable) return {};
  const isUseless = isRun(result) && (exitCode !== EXIT.ok || hasJustRun);
  const { uselessRuns = 0 } = backoff ?? {};
  const until = now + Math.min(guard.minPauseMs, FIRST_PAUSE_MS * 2 ** uselessRuns);
  return {
    backoff: isUseless ? { until, uselessRuns: uselessRuns + 1, hadBackup: hasBackup(exitCode) } : undefined,
    hasJustRun: isRun(result) && !keepsSize(result),
  };
}
