import type { Config } from '../../config/config.ts';
import { MINUTE_MS } from '../../util/async.ts';
import { hasPassedDefragUsage, URGENT_USAGE } from './rescue.ts';
import { type GuardState, isDue } from './state.ts';
import { addGrowth } from './steady.ts';

// Decides from the guard's state whether it assesses, runs, waits or leaves.

/** How often in GUARD_MIN_PAUSE a loop opens the store while a database is above GUARD_QUOTA_USAGE and no run starts. */
const ASSESSMENTS_PER_PAUSE = 6;
/** The default of GUARD_MIN_PAUSE. A longer pause delays only runs below `URGENT_USAGE`. */
const DEFAULT_PAUSE_MS = 30 * MINUTE_MS;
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
  if (usage >= reassessUsage) return true;
  // The next Job assesses again, so a check that stays does that only if half of the room is gone.
  if (state.mode === 'stay') return usage >= Math.max((lowestUsage + 1) / 2, addGrowth(lowestUsage));
  return now - at >= Math.min(config.guard.minPauseMs, DEFAULT_PAUSE_MS) / ASSESSMENTS_PER_PAUSE;
}

/** Only a run without a backup delays the next one here: etcd has the record of all others. */
export const mayRunAtNoSpace = ({ backoff }: GuardState, now: number): boolean =>
  now >= backoff.until || backoff.hadBackup;

/** The usage from which the file has grown since the last run; undefined if this process cannot see growth. */
export const findGrownUsage = ({ mode, run }: GuardState, usage: number): number | undefined =>
  mode === 'once' ? undefined : addGrowth(Math.min(usage, run.lowestUsage));

/** The pause until `probeAt`, or until the next check is due if that is sooner; undefined if the check leaves. */
export function decidePause(state: GuardState, probeAt: number, now: number): number | undefined {
  const { probe, isAboutToFill, extraProbe, dueAt } = state;
  const isNeeded = probe?.blocksJobs || isAboutToFill || extraProbe === 'next';
  if (!probe?.isNearlyFull || (isDue(state, now) && !isNeeded)) return undefined;
  return Math.max(0, Math.ceil((isDue(state, now) ? probeAt : Math.min(probeAt, dueAt)) - now));
}
