import { type Diagnostic, withCode } from '../../errors.ts';
import type { ClockOffset, RevisionMark, Timeline } from '../../etcd/types.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../util/async.ts';
import { formatMinute } from '../../util/format.ts';

// Translates a COMPACTION_RETENTION that is a duration into a revision. Only marks count: nothing is interpolated.

/** Clocks that differ by less agree: a member reports full seconds, and its response takes time. */
const CLOCK_TOLERANCE_MS = 2_000;

/**
 * Computes how long ago a mark was written, by the clock that measures the least time. A clock that has jumped forward then cannot
 * make it look older. A jump is missed only if the mark is of another boot, and the members' clocks have jumped too or are hidden
 * by --listen-client-http-urls.
 */
export function computeAgeMs(
  { at, clocks }: { at: string; clocks: readonly ClockOffset[] },
  now: Pick<Timeline, 'at' | 'clocks'>,
): number {
  const drifts = now.clocks.flatMap(({ kind, id, offsetMs }) => {
    const earlier = clocks.find((clock) => clock.kind === kind && clock.id === id)?.offsetMs;
    // Two wall clocks should agree, but the uptime of another boot means nothing.
    return earlier === undefined && kind === 'boot' ? [] : offsetMs - (earlier ?? 0);
  });
  return now.at - Date.parse(at) + Math.min(0, ...drifts.filter((ms) => ms < -CLOCK_TOLERANCE_MS));
}

/** The search reads this many marks across the history, and this many in a row below its result. */
const SAMPLES = 50;

/**
 * Reads the marks around the first one that is younger than the retention, with at most 2 * SAMPLES + log2(revisions) reads.
 * A binary search alone would trust a mark whose clock was behind, without seeing the younger ones before it.
 * @param read returns the newest mark at or below a revision
 */
export async function searchMarks(
  { from, to }: { from: number; to: number },
  retentionMs: number,
  read: (revision: number) => Promise<RevisionMark | undefined>,
): Promise<RevisionMark[]> {
  const marks: (RevisionMark | undefined)[] = [];
  const maxStep = Math.ceil((to - from) / SAMPLES);
  let [low, high] = [from, to];
  while (low < high) {
    const revision = low + Math.min(maxStep, Math.ceil((high - low) / 2));
    const mark = await read(revision);
    marks.push(mark);
    if (mark && mark.revision >= from && mark.ageMs >= 0 && mark.ageMs < retentionMs)
      high = mark.revision - 1;
    else low = revision;
  }
  for (let count = 0; count < SAMPLES && high >= Math.max(1, from); count += 1) {
    const mark = await read(high);
    marks.push(mark);
    high = (mark?.revision ?? 0) - 1;
  }
  return marks.flatMap((mark) => (mark && mark.revision >= from ? mark : []));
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

/** Computes when the next mark expires. Without a mark, that is the one of this run. */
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
    ? ", unless kube-apiserver or etcd's auto-compaction does so first: the history starts after the last run"
    : '';
  return `nothing to do: no revision is known to be older than ${retention} yet. The first run after ${dueAt} UTC compacts${unless}`;
}

export function listTimelineWarnings(timeline: Timeline | undefined): Diagnostic[] {
  if (timeline?.problem === undefined) return [];
  const message = `the age of revisions is unknown, so COMPACTION_RETENTION keeps them all: ${timeline.problem}`;
  return [withCode('retention-adjusted', message)];
}
