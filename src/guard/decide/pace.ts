/** What the fullest file and its size in use take of the quota, at a time of `performance.now()`. */
export interface Sizes {
  at: number;
  /** 0 without a quota, and undefined if that is unknown. */
  usage: number | undefined;
  inUse: number;
}

/** How the size in use has changed between two probes. */
export type Pace =
  | { kind: 'unknown' } // Only another probe can show it.
  | { kind: 'level' }
  /** `earliestFullAt` applies if the writes cannot use the free pages. */
  | { kind: 'filling'; fullAt: number; earliestFullAt: number; isFileGrowing: boolean };

/** A compaction or a defragmentation lowers the size in use by more than this part of the quota. */
const NOISE = 0.001;

/** Even a file that grows has about this much in free pages. Counting on them would stop a write loop later each time. */
const UNUSABLE = 0.02;

export function measurePace(before: Sizes | undefined, { at, usage = 0, inUse }: Sizes): Pace {
  if (before === undefined || inUse - before.inUse < -NOISE) return { kind: 'unknown' };
  const growth = inUse - before.inUse;
  // If a file beyond the quota accepts writes, the quota has been raised, and the real one is unknown.
  if (growth <= 0 || (before.usage ?? 0) > 1) return { kind: 'level' };
  const isFileGrowing = usage > (before.usage ?? 0);
  const findFullAt = (size: number): number => at + ((1 - size) / growth) * (at - before.at);
  // Writes use free pages first. If the file grows all the same, they are too scattered.
  const fullAt = findFullAt(isFileGrowing ? usage : Math.min(usage, inUse + UNUSABLE));
  return { kind: 'filling', fullAt, earliestFullAt: findFullAt(usage), isFileGrowing };
}

export const fillsBefore = (pace: Pace, time: number): boolean =>
  pace.kind === 'filling' && pace.fullAt < time;

/** In bytes per millisecond, if no backup shows the speed: 100 MiB a second. */
export const USUAL_BACKUP_SPEED = 104_858;
