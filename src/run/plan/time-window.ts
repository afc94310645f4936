import { formatAllRules } from '../../backup/retention.ts';
import type { KeepPolicy } from '../../config/config.ts';
import { type Diagnostic, withCode } from '../../errors.ts';
import type { ClockOffset, RevisionMark, Timeline } from '../../etcd/types.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../util/async.ts';
import { formatAge, formatMinute } from '../../util/format.ts';

// Translates a COMPACTION_RETENTION that is a duration into a revision. Only marks count: nothing is interpolated.

/** Clocks that differ by less agree: a member reports full seconds, and its response takes time. */
const CLOCK_TOLERANCE_MS = 2_000;

/**
 * Computes how long ago a backup ended, by the clock that measures the least time. A clock that has jumped forward then cannot
 * make it look older.
 */
export function computeAgeMs(
  { finishedAt, clocks = [] }: { finishedAt: string; clocks?: readonly ClockOffset[] },
  now: Pick<Timeline, 'at' | 'clocks'>,
): number {
  const drifts = now.clocks.flatMap(({ kind, id, offsetMs }) => {
    const earlier = clocks.find((clock) => clock.kind === kind && clock.id === id)?.offsetMs;
    // Two wall clocks should agree, but the uptime of another boot means nothing.
    return earlier === undefined && kind === 'boot' ? [] : offsetMs - (earlier ?? 0);
  });
  return now.at - Date.parse(finishedAt) + Math.min(0, ...drifts.filter((ms) => ms < -CLOCK_TOLERANCE_MS));
}

/** Sorts marks by revision. A revision cannot be older than a lower one, whatever a clock said. */
export function orderMarks(marks: readonly RevisionMark[]): RevisionMark[] {
  let limit = Infinity;
  return marks
    .filter(({ ageMs }) => ageMs >= 0)
    .toSorted((a, b) => a.revision - b.revision || b.ageMs - a.ageMs)
    .map(({ revision, ageMs }) => {
      limit = Math.min(limit, ageMs);
      return { revision, ageMs: limit };
    });
}

/** Finds the newest revision that is known to be older than the retention. */
export const findExpiredMark = (
  timeline: Timeline | undefined,
  retentionMs: number,
): RevisionMark | undefined => timeline?.marks.findLast(({ ageMs }) => ageMs >= retentionMs);

/** Returns how far back a history that starts at this revision is known to reach; 0 if no mark shows it. */
export const getKeptSeconds = (timeline: Timeline | undefined, start: number): number =>
  Math.floor((timeline?.marks.find(({ revision }) => revision >= start)?.ageMs ?? 0) / 1000);

/** Computes when the next mark expires. Without a mark, that is the backup of this run. */
export function computeDueAt({ at, marks }: Timeline, retentionMs: number): Date {
  const ageMs = marks.find((mark) => mark.ageMs < retentionMs)?.ageMs ?? 0;
  return new Date(Math.ceil((at + retentionMs - ageMs) / MINUTE_MS) * MINUTE_MS);
}

/** Formats a retention without rounding: `90m`, `1h`, `24h`, `7d`. */
export function formatRetention(ms: number): string {
  if (ms > DAY_MS && ms % DAY_MS === 0) return `${ms / DAY_MS}d`;
  if (ms % HOUR_MS === 0) return `${ms / HOUR_MS}h`;
  return ms % MINUTE_MS === 0 ? `${ms / MINUTE_MS}m` : `${ms / 1000}s`;
}

export function explainNothingExpired(timeline: Timeline | undefined, retentionMs: number): string {
  const retention = `COMPACTION_RETENTION (${formatRetention(retentionMs)})`;
  if (timeline === undefined || timeline.problem !== undefined)
    return `nothing to do: no revision is known to be older than ${retention}`;
  const dueAt = formatMinute(computeDueAt(timeline, retentionMs));
  const unless = timeline.isOvertaken
    ? ", unless kube-apiserver or etcd's auto-compaction does so first: the history starts after the last backup"
    : '';
  return `nothing to do: no backup shows a revision that is older than ${retention} yet. The first run after ${dueAt} UTC compacts${unless}`;
}

export function listTimelineWarnings(
  timeline: Timeline | undefined,
  retentionMs: number,
  keep: KeepPolicy,
): Diagnostic[] {
  if (timeline === undefined || findExpiredMark(timeline, retentionMs) !== undefined) return [];
  if (timeline.problem !== undefined)
    return [
      withCode(
        'retention-adjusted',
        `the age of revisions is unknown, so COMPACTION_RETENTION keeps them all: ${timeline.problem}`,
      ),
    ];
  const reachMs = estimateReachMs(timeline.marks, keep);
  if (reachMs >= retentionMs) return [];
  return [
    withCode(
      'config-suspicious',
      `at this rate backups are deleted after about ${formatAge(reachMs / 1000)}, but COMPACTION_RETENTION needs one that is ` +
        `${formatRetention(retentionMs)} old. Nothing is compacted until the database is nearly full. Set all five rules, with a ` +
        `higher BACKUP_KEEP_DAILY or BACKUP_KEEP_WEEKLY than now: ${formatAllRules(keep)}`,
    ),
  ];
}

/** Estimates the age at which the rules delete the oldest backup, from the longest interval between backups. */
function estimateReachMs(marks: readonly RevisionMark[], keep: KeepPolicy): number {
  if (marks.length === 0) return Infinity;
  const intervalMs = Math.max(...marks.map(({ ageMs }, index) => ageMs - (marks[index + 1]?.ageMs ?? 0)));
  const rules = [
    [keep.last, 0],
    [keep.hourly, HOUR_MS],
    [keep.daily, DAY_MS],
    [keep.weekly, 7 * DAY_MS],
    [keep.monthly, 30 * DAY_MS],
  ] as const;
  // If all rules are 0, every backup is kept.
  return Math.max(...rules.map(([count, periodMs]) => count * Math.max(periodMs, intervalMs))) || Infinity;
}
