import { EXIT } from '../../errors.ts';
import { MINUTE_MS } from '../../util/async.ts';
import type { CheckResult, ProbeFacts } from '../result.ts';

/** All that a guard's process remembers. Times are those of `performance.now()`, and usages are parts of the quota. */
export type GuardState = Readonly<{
  /** `loop` is `--every` without `--stay`. */
  mode: 'once' | 'loop' | 'stay';
  /** When a check that stays hands over to the next one. */
  dueAt: number;
  /** That of the last run, or of NOSPACE that no run can end. */
  exitCode: number;
  /** The last probe that succeeded. */
  probe?: Pick<ProbeFacts, 'isNearlyFull' | 'blocksJobs'> & { at: number; usage: number };
  isAboutToFill: boolean;
  /** NOSPACE may begin during a run or an assessment, so a check that is due probes once more after one. */
  extraProbe: 'unused' | 'next' | 'used';
  /** The last assessment, which a run includes. `lowestUsage` is the lowest since then. */
  assessment: { at: number; lowestUsage: number; reassessUsage: number };
  /** The last run. `lowestUsage` is the lowest since then, or since the first probe. */
  run: { at: number; lowestUsage: number };
  /** The pause after runs that failed, or had to be repeated at once. */
  backoff: { until: number; uselessRuns: number; hasJustRun: boolean; hadBackup: boolean };
}>;

/** About how long a successor can need to start. */
const HANDOVER_MS = MINUTE_MS;
/** The pause after a run that did not help. After each further one it is twice as long, up to GUARD_MIN_PAUSE. */
const FIRST_PAUSE_MS = MINUTE_MS;

export const createState = (mode: GuardState['mode'], dueAt = Infinity): GuardState => ({
  mode,
  dueAt,
  exitCode: EXIT.ok,
  isAboutToFill: false,
  extraProbe: 'unused',
  assessment: { at: -Infinity, lowestUsage: 0, reassessUsage: 0 },
  run: { at: -Infinity, lowestUsage: Infinity },
  backoff: { until: 0, uselessRuns: 0, hasJustRun: false, hadBackup: true },
});

export const isRun = ({ kind }: CheckResult): boolean => kind === 'run' || kind === 'run-at-nospace';

/** After most failures the Job starts a new pod, perhaps on a node whose store works. */
export const isDue = ({ exitCode, dueAt }: Pick<GuardState, 'exitCode' | 'dueAt'>, now: number): boolean =>
  now >= dueAt || !hasBackup(exitCode);

const hasBackup = (exitCode: number): boolean => exitCode === EXIT.ok || exitCode === EXIT.partial;

/** A run that only compacts leaves the file as large as it was. As after a warning, only growth makes the next assessment urgent. */
const keepsSize = ({ kind, exitCode, reassessUsage = Infinity }: CheckResult): boolean =>
  kind === 'assessed' || (reassessUsage < Infinity && exitCode === EXIT.ok);

export function recordCheck(
  state: GuardState,
  result: CheckResult & ProbeFacts,
  minPauseMs: number,
  now: number,
): GuardState {
  const { probe, assessment, run } = state;
  const { kind, usage = Infinity, reassessUsage = Infinity, isNearlyFull, blocksJobs } = result;
  const seen = { at: now, usage: result.usage ?? 0, isNearlyFull, blocksJobs };
  const pace = probe ? (seen.usage - probe.usage) / (now - probe.at) : 0;
  const exitCode = isRun(result) || kind === 'still-full' ? result.exitCode : state.exitCode;
  const isAssessed = kind === 'assessed' || isRun(result);
  const needsProbe = isAssessed && state.extraProbe === 'unused' && isDue({ ...state, exitCode }, now);
  const assessedAt = keepsSize(result) ? now : kind === 'run' ? -Infinity : assessment.at;
  return {
    ...state,
    exitCode,
    probe: seen,
    isAboutToFill: seen.usage < 1 && seen.usage + pace * HANDOVER_MS >= 1,
    extraProbe: needsProbe ? 'next' : passExtraProbe(state),
    assessment: isAssessed
      ? { at: assessedAt, lowestUsage: usage, reassessUsage }
      : { ...assessment, lowestUsage: Math.min(usage, assessment.lowestUsage) },
    run: isRun(result)
      ? { at: now, lowestUsage: usage }
      : { ...run, lowestUsage: Math.min(usage, run.lowestUsage) },
    backoff: updateBackoff(state, result, minPauseMs, now),
  };
}

export const recordError = (state: GuardState): GuardState => ({
  ...state,
  isAboutToFill: false,
  extraProbe: passExtraProbe(state),
});

const passExtraProbe = ({ extraProbe }: GuardState) => (extraProbe === 'next' ? 'used' : extraProbe);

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
