import type { Config } from '../../config/config.ts';
import { EXIT } from '../../errors.ts';
import { MINUTE_MS } from '../../util/async.ts';
import type { ProbeFacts } from '../result.ts';
import { getFullAt, growsFile, measurePace, type Sizes, USUAL_BACKUP_SPEED } from './pace.ts';
import { hasPassedDefragUsage, toLevel, URGENT_USAGE } from './rescue.ts';
import { type GuardState, HANDOVER_MS, hasBackup } from './state.ts';
import { addGrowth } from './steady.ts';

// Decides from the guard's state whether it assesses, runs, waits or leaves.

/** How often in GUARD_MIN_PAUSE a loop opens the store while a database is above GUARD_QUOTA_USAGE and no run starts. */
const ASSESSMENTS_PER_PAUSE = 6;
/** The default of GUARD_MIN_PAUSE. A longer pause delays only runs below `URGENT_USAGE`. */
const DEFAULT_PAUSE_MS = 30 * MINUTE_MS;
/** The pause of `--stay` without `--every`. */
export const STAY_EVERY_MS = 15_000;
/** The shortest pause that shows the pace, and the time that a check needs to confirm a write loop. */
const MIN_PACE_MS = 3000;
/** A longer lead would reach the history of a steady file, which kube-apiserver compacts every five minutes. */
const MAX_LEAD_MS = 3 * MINUTE_MS;
/** The longest pause before a probe that has to show the pace. */
const PACE_MS = 10_000;
/** NOSPACE crashes Kubernetes' controllers, and kubelet delays their restart by up to five minutes. */
const RESTART_MS = 7 * MINUTE_MS;
/** A Job creates the next pod ten seconds after a failure, and etcd has to accept that write. */
const RETRY_MS = 20_000;
/** A CronJob ends the name of a Job with its scheduled time, in minutes since 1970. */
const SCHEDULED_MINUTE = /-(\d{8})$/;

/**
 * How much of `stayMs` is left. It counts from the Job's scheduled time: otherwise a late check would delay the next one, and
 * checks that have waited for a node would never catch up.
 */
export function computeTimeLeft(stayMs: number, job: string | undefined, now: Date): number {
  const minute = SCHEDULED_MINUTE.exec(job ?? '')?.[1];
  return stayMs - (minute === undefined ? 0 : Math.max(0, now.getTime() - Number(minute) * MINUTE_MS));
}

/** Whether to open the store and read keys, if a database is above GUARD_QUOTA_USAGE. */
export function mayAssess(state: GuardState, usage: number, config: Config, now: number): boolean {
  const { at, lowestUsage, reassessUsage } = state.assessment;
  const isUrgent = usage >= URGENT_USAGE;
  if (isUrgent && lowestUsage < URGENT_USAGE) return true;
  if (hasPassedDefragUsage(config, lowestUsage, usage)) return true;
  if (now < state.backoff.until && (!isUrgent || now - state.run.at < DEFAULT_PAUSE_MS)) return false;
  if (usage >= reassessUsage || toLevel(usage) > toLevel(lowestUsage)) return true;
  // The next Job assesses again, so a check that stays does that only if half of the room is gone.
  if (state.mode === 'stay') return usage >= Math.max((lowestUsage + 1) / 2, addGrowth(lowestUsage));
  return now - at >= Math.min(config.guard.minPauseMs, DEFAULT_PAUSE_MS) / ASSESSMENTS_PER_PAUSE;
}

const followsLoop = ({ loopSeenAt }: GuardState, { at }: Sizes): boolean =>
  at - loopSeenAt < DEFAULT_PAUSE_MS;

/** After a write loop or a wait for one, the file keeps its size, so only the size in use shows that etcd is filling up again. */
export const hasRefilled = (state: GuardState, probe: Sizes, { guard }: Config): boolean =>
  (followsLoop(state, probe) || state.assessment.isWaiting === true) &&
  (state.probe?.inUse ?? 0) < guard.quotaUsage &&
  probe.inUse >= guard.quotaUsage;

/** At NOSPACE, or just before it. Only a run without a backup delays the next one there. */
export const mayRunUrgently = ({ backoff, run }: GuardState, now: number): boolean =>
  backoff.hadBackup || now >= Math.min(backoff.until, run.at + DEFAULT_PAUSE_MS);

/** How long before the quota a check stops a write loop: two probes, and twice the time of a backup. */
export function computeLead(
  { backupSpeed = USUAL_BACKUP_SPEED }: GuardState,
  { quotaBytes }: ProbeFacts,
  everyMs: number,
): number {
  const probeMs = Math.max(MIN_PACE_MS, Math.min(everyMs, STAY_EVERY_MS));
  // The confirmation and the run's other steps take a probe's time, however quick the backup is.
  return Math.min(MAX_LEAD_MS, 2 * probeMs + Math.max(probeMs, (2 * quotaBytes) / backupSpeed));
}

/**
 * Whether this probe is so close to the quota that a write loop has to be stopped now. Ordinary bursts fit into the free pages
 * that earlier ones have left, so the file has to grow, unless a loop has left those pages.
 */
export function isAboutToFill(state: GuardState, probe: ProbeFacts, everyMs: number): boolean {
  const pace = measurePace(state.probe, probe);
  return (
    (growsFile(pace) || followsLoop(state, probe)) &&
    getFullAt(pace) <= probe.at + computeLead(state, probe, everyMs) &&
    mayRunUrgently(state, probe.at)
  );
}

/**
 * Whether a rescue can be left to a later probe that stops the write loop. Not after a failed backup, which delays that. Close to
 * the quota, this check has just found that the writes are no loop.
 */
export const canStopLoopLater = (state: GuardState, probe: ProbeFacts, everyMs: number): boolean =>
  state.mode !== 'once' && mayRunUrgently(state, probe.at) && !isAboutToFill(state, probe, everyMs);

/**
 * How long an assessment may take, because nothing probes meanwhile. It ends when a write loop would have to be stopped. Once
 * that time has passed, the writes are no loop, and the assessment has no limit.
 */
export function findAssessmentLimit(state: GuardState, probe: ProbeFacts, everyMs: number): number {
  const leftMs = getFullAt(measurePace(state.probe, probe)) - computeLead(state, probe, everyMs) - probe.at;
  return leftMs > 0 && leftMs < MAX_LEAD_MS ? Math.ceil(leftMs) : Infinity;
}

/** The usage from which the file has grown since the last run; undefined if this process cannot see growth. */
export const findGrownUsage = ({ mode, run }: GuardState, usage: number): number | undefined =>
  mode === 'once' ? undefined : addGrowth(Math.min(usage, run.lowestUsage));

/** The revision of a NOSPACE from which the controllers may not have recovered yet. */
export const findRecentOutage = ({ outage }: GuardState, now: number): number | undefined =>
  outage && now - outage.at < RESTART_MS ? outage.revision : undefined;

/** Whether a check that may stay probes again. */
export function mustStay({ probe, pace, run, dueAt, stayMs, isWatching }: GuardState, now: number): boolean {
  if (probe?.blocksJobs || pace.kind === 'unknown') return true;
  // After most failures the Job starts a new pod, perhaps on a node whose store works.
  if (!hasBackup(run.exitCode)) return getFullAt(pace) < now + RETRY_MS;
  // Also if it is due: its successor might not start in time.
  if (getFullAt(pace) < now + HANDOVER_MS) return true;
  // If the node's clock is ahead, a check is due at once, and the next one is far off.
  const isBurst = pace.kind === 'filling' && pace.isFileGrowing && pace.fullAt < now + stayMs;
  if (now >= dueAt) return isBurst && probe?.isNearlyFull === true;
  // Another run can pause the writes, which hides their pace.
  return isWatching || probe?.isBusy === true;
}

/** A failed backup comes first, because the Job then tries another node. */
export const getExitCode = ({ run, isStillFull }: GuardState): number =>
  isStillFull && hasBackup(run.exitCode) ? EXIT.partial : run.exitCode;

/** When the next probe has to come, whatever `everyMs` is. It counts from the last one, so that an examination does not delay it. */
export function findProbeDeadline(state: GuardState, everyMs: number): number {
  const { mode, probe, pace } = state;
  if (probe === undefined || (probe.isAtNoSpace && pace.kind !== 'unknown')) return Infinity;
  if (pace.kind === 'unknown') return mode === 'stay' || probe.isNearlyFull ? probe.at + PACE_MS : Infinity;
  if (pace.kind === 'level') return Infinity;
  // A probe at the start of the lead stops each write loop at the same size, so the file does not creep upward.
  const leadStart = pace.fullAt - computeLead(state, probe, everyMs);
  // Large values can run out of free pages at any time, and the file then has little room.
  const early = probe.at + (pace.earliestFullAt - probe.at) / 3;
  return Math.max(probe.at + MIN_PACE_MS, Math.min(leadStart, early));
}
