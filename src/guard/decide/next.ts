import { EXIT } from '../../errors.ts';
import { allowsShortening } from '../../run/plan/compact.ts';
import { MINUTE_MS } from '../../util/async.ts';
import type { Observed, ProbeFacts } from './action.ts';
import { fillsBefore, measurePace, type Sizes, USUAL_BACKUP_SPEED } from './pace.ts';
import { type GuardPolicy, hasPassedDefragUsage, toLevel, URGENT_USAGE } from './rescue.ts';
import { type GuardState, HANDOVER_MS, hasBackup, hasRoom } from './state.ts';

// What the guard's state says about time: whether an assessment or a rescue is due, and when the next probe or check is.

export type Situation = { state: GuardState; seen: Observed; policy: GuardPolicy };

/** How often in GUARD_MIN_PAUSE a loop opens the store while a database is above GUARD_QUOTA_USAGE and no run starts. */
const ASSESSMENTS_PER_PAUSE = 6;
/** The default of GUARD_MIN_PAUSE. A longer backoff delays only runs below `URGENT_USAGE`. */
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
export function isAssessmentDue(situation: Situation): boolean {
  const { assessment, mode } = situation.state;
  if (assessment === undefined || isNewDanger(situation)) return true;
  const { usage = 0 } = situation.seen.facts;
  const { at, lowestUsage = usage, reassessUsage } = assessment;
  if ((reassessUsage && usage >= reassessUsage) || toLevel(usage) > toLevel(lowestUsage)) return true;
  // The next Job assesses again, so a check that stays does that only if half of the room is gone.
  if (mode === 'stay') return usage >= Math.max((lowestUsage + 1) / 2, addGrowth(lowestUsage));
  const pauseMs = Math.min(situation.policy.guard.minPauseMs, DEFAULT_PAUSE_MS) / ASSESSMENTS_PER_PAUSE;
  return at === 'outdated' || situation.seen.now - at >= pauseMs;
}

/** Whether the file has passed a limit since the last assessment, or the size in use has. No backoff delays the next one then. */
export function isNewDanger({ state, seen: { facts }, policy }: Situation): boolean {
  const { usage = 0 } = facts;
  const { lowestUsage = usage, refill } = state.assessment ?? {};
  const isWatched = refill === 'awaited' || (refill === 'possible' && followsLoop(state, facts));
  return (
    (isWatched && !hasRoom(facts, policy.guard)) ||
    (usage >= URGENT_USAGE && lowestUsage < URGENT_USAGE) ||
    hasPassedDefragUsage(policy, lowestUsage, usage)
  );
}

const followsLoop = ({ loopSeenAt }: GuardState, { at }: Sizes): boolean =>
  loopSeenAt !== undefined && at - loopSeenAt < DEFAULT_PAUSE_MS;

export const isBackingOff = ({ backoff, run }: GuardState, now: number, isUrgent: boolean): boolean =>
  !!backoff && !!run && now < backoff.until && (!isUrgent || now - run.at < DEFAULT_PAUSE_MS);

/** At NOSPACE, or just before it. Only a run without a backup delays the next one there. */
export const mayRunUrgently = (state: GuardState, now: number): boolean =>
  state.backoff?.hadBackup === true || !isBackingOff(state, now, true);

/** How long before the quota a check stops a write loop: two probes, and twice the time of a backup. */
export function computeLead(state: GuardState, { quotaBytes }: ProbeFacts, everyMs: number): number {
  const { backupSpeed = USUAL_BACKUP_SPEED } = state;
  const probeMs = Math.max(MIN_PACE_MS, Math.min(everyMs, STAY_EVERY_MS));
  // The confirmation and the run's other steps take a probe's time, however quick the backup is.
  return Math.min(MAX_LEAD_MS, 2 * probeMs + Math.max(probeMs, (2 * quotaBytes) / backupSpeed));
}

/**
 * Whether this probe is so close to the quota that a write loop has to be stopped now. Ordinary bursts fit into the free pages
 * that earlier ones have left, so the file has to grow, unless a loop has left those pages.
 */
export function isAboutToFill({ state, seen: { facts: probe, everyMs } }: Situation): boolean {
  const pace = measurePace(state.probe, probe);
  return (
    pace.kind === 'filling' &&
    (pace.isFileGrowing || followsLoop(state, probe)) &&
    pace.fullAt <= probe.at + computeLead(state, probe, everyMs) &&
    mayRunUrgently(state, probe.at)
  );
}

/**
 * Whether a rescue can be left to a later probe that stops the write loop. Not after a failed backup, which delays that. Close to
 * the quota, this check has just found that the writes are no loop.
 */
export function canStopLoopLater(situation: Situation): boolean {
  const { state, seen, policy } = situation;
  const mayStop = state.mode !== 'once' && policy.compaction.enabled && allowsShortening(policy);
  return mayStop && mayRunUrgently(state, seen.facts.at) && !isAboutToFill(situation);
}

/**
 * How long an assessment may take, because nothing probes meanwhile. It ends when a write loop would have to be stopped. Once
 * that time has passed, the writes are no loop, and the assessment has no limit.
 */
export function findAssessmentLimit(situation: Situation): number | undefined {
  const { state, seen } = situation;
  const pace = measurePace(state.probe, seen.facts);
  if (pace.kind !== 'filling' || !canStopLoopLater(situation)) return undefined;
  const leftMs = pace.fullAt - computeLead(state, seen.facts, seen.everyMs) - seen.facts.at;
  return leftMs > 0 && leftMs < MAX_LEAD_MS ? Math.ceil(leftMs) : undefined;
}

/** The usage at which a file has grown noticeably: by 1 % of its quota, or by a quarter of the room if that is less. */
export const addGrowth = (usage: number): number =>
  usage + (usage < 1 ? Math.min(0.01, (1 - usage) / 4) : 0.01);

/** The usage from which the file has grown since the last run. */
export const findGrownUsage = ({ lowestUsage }: GuardState, { usage = 0 }: Sizes): number =>
  addGrowth(Math.min(usage, lowestUsage ?? usage));

/** A process that probes only once cannot see growth, so it assumes it. */
export const hasGrown = (state: GuardState, probe: Sizes, usage = 0): boolean =>
  state.mode === 'once' || usage >= findGrownUsage(state, probe);

/** The revision of a NOSPACE from which the controllers may not have recovered yet. */
export const findRecentOutage = ({ outage }: GuardState, now: number): number | undefined =>
  outage && now - outage.at < RESTART_MS ? outage.revision : undefined;

/** Whether the process probes again. */
export function mustStay(state: GuardState, now: number): boolean {
  const { probe, pace, run, stay, isWatching } = state;
  if (stay === undefined) return state.mode === 'loop';
  if (probe?.blocksJobs || pace.kind === 'unknown') return true;
  // After most failures the Job starts a new pod, perhaps on a node whose store works.
  if (run && !hasBackup(run.exitCode)) return fillsBefore(pace, now + RETRY_MS);
  // Also if it is due: its successor might not start in time.
  if (fillsBefore(pace, now + HANDOVER_MS)) return true;
  // If the node's clock is ahead, a check is due at once, and the next one is far off.
  const isBurst = pace.kind === 'filling' && pace.isFileGrowing && pace.fullAt < now + stay.periodMs;
  if (now >= stay.dueAt) return isBurst && probe?.isNearlyFull === true;
  // Another run can pause the writes, which hides their pace.
  return isWatching || probe?.isBusy === true;
}

/** A failed backup comes first, because the Job then tries another node. */
export const getExitCode = ({ run, isStillFull }: GuardState): number =>
  isStillFull && (!run || hasBackup(run.exitCode)) ? EXIT.partial : (run?.exitCode ?? EXIT.ok);

/** When the next probe has to come, whatever `everyMs` is. It counts from the last one, so that an examination does not delay it. */
export function findProbeDeadline(state: GuardState, everyMs: number): number | undefined {
  const { mode, probe, pace } = state;
  if (probe === undefined || (probe.isAtNoSpace && pace.kind !== 'unknown')) return undefined;
  if (pace.kind === 'unknown') return mode === 'stay' || probe.isNearlyFull ? probe.at + PACE_MS : undefined;
  if (pace.kind === 'level') return undefined;
  // A probe at the start of the lead stops each write loop at the same size, so the file does not creep upward.
  const leadStart = pace.fullAt - computeLead(state, probe, everyMs);
  // Large values can run out of free pages at any time, and the file then has little room.
  const early = probe.at + (pace.earliestFullAt - probe.at) / 3;
  return Math.max(probe.at + MIN_PACE_MS, Math.min(leadStart, early));
}
