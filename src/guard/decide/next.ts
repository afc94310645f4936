import type { Config } from '../../config/config.ts';
import { MINUTE_MS } from '../../util/async.ts';
import { hasPassedDefragUsage, toLevel, URGENT_USAGE } from './rescue.ts';
import { type GuardState, HANDOVER_MS, hasBackup } from './state.ts';
import { addGrowth } from './steady.ts';

// Decides from the guard's state whether it assesses, runs, waits or leaves.

/** How often in GUARD_MIN_PAUSE a loop opens the store while a database is above GUARD_QUOTA_USAGE and no run starts. */
const ASSESSMENTS_PER_PAUSE = 6;
/** The default of GUARD_MIN_PAUSE. A longer pause delays only runs below `URGENT_USAGE`. */
const DEFAULT_PAUSE_MS = 30 * MINUTE_MS;
/** The longest pause before a probe that has to show the pace. */
const PACE_MS = 10_000;
/** NOSPACE crashes Kubernetes' controllers, and kubelet delays their restart by up to five minutes. */
const RESTART_MS = 7 * MINUTE_MS;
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

/** Only a run without a backup delays the next one here: etcd has the record of all others. */
export const mayRunAtNoSpace = ({ backoff }: GuardState, now: number): boolean =>
  now >= backoff.until || backoff.hadBackup;

/** The usage from which the file has grown since the last run; undefined if this process cannot see growth. */
export const findGrownUsage = ({ seesGrowth, run }: GuardState, usage: number): number | undefined =>
  seesGrowth ? addGrowth(Math.min(usage, run.lowestUsage)) : undefined;

/** The revision of a NOSPACE from which the controllers may not have recovered yet. */
export const findRecentOutage = ({ outage }: GuardState, now: number): number | undefined =>
  outage && now - outage.at < RESTART_MS ? outage.revision : undefined;

/** Whether a check that may stay probes again. */
export function mustStay({ probe, fullAt, exitCode, dueAt, isWatching }: GuardState, now: number): boolean {
  // Also if it is due: its successor might not start in time.
  if (probe?.blocksJobs || fullAt === undefined || fullAt < now + HANDOVER_MS) return true;
  // After most failures the Job starts a new pod, perhaps on a node whose store works.
  if (now >= dueAt || !hasBackup(exitCode)) return false;
  // Another run can pause the writes, which hides their pace.
  return isWatching || probe?.isBusy === true;
}

/** The pause counts from the probe, because an examination must not delay the one that shows a burst's growth. */
export const computePause = ({ fullAt }: GuardState, everyMs: number, sinceProbeMs: number): number =>
  Math.max(0, Math.ceil(Math.min(everyMs, fullAt === undefined ? PACE_MS : Infinity) - sinceProbeMs));
