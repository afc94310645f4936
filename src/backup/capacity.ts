import type { KeepPolicy } from '../config/config.ts';

// Compares the size of a store with the retention rules. Nothing here reads the store.

/**
 * Estimates how many backups the rules keep in the end. It assumes a backup a day, or one an hour if there is an hourly rule.
 * @param gapDays the time between two backups, if that is longer
 */
export function estimateKept({ last, hourly, daily, weekly, monthly }: KeepPolicy, gapDays = 0): number {
  const rules = [
    { count: last, hours: hourly > 0 ? 1 : 24 },
    { count: hourly, hours: 1 },
    { count: daily, hours: 24 },
    { count: weekly, hours: 7 * 24 },
    { count: monthly, hours: 30 * 24 },
  ].map(({ count, hours }) => ({ count, hours: Math.max(hours, 24 * gapDays) }));

  let kept = 0;
  let coveredHours = 0;
  for (const { count, hours } of rules) {
    // The finer rules already keep a backup for the periods that they cover.
    kept += Math.max(0, count - Math.ceil(coveredHours / hours));
    coveredHours = Math.max(coveredHours, count * hours);
  }
  return kept;
}

/** For a backup's manifest, and for the rest of its last block. */
const OVERHEAD_BYTES = 2 ** 15;

/**
 * Counts how many backups the rules can keep, so that there is still room to take another one.
 * @param spareBytes the free space minus what taking a backup needs. It can be negative
 * @param sizes of the backups that the rules apply to, newest first
 * @param nextBytes the size of future backups
 */
export function countFitting(spareBytes: number, sizes: readonly number[], nextBytes: number): number {
  const budget = sizes.reduce((sum, size) => sum + size, spareBytes);
  const future = Math.max(0, Math.floor(budget / (nextBytes + OVERHEAD_BYTES)));

  // Until they are replaced, the existing backups have to fit, too.
  let used = 0;
  for (const [count, size] of sizes.slice(0, future).entries()) {
    used += size;
    if (used > budget) return count;
  }
  return future;
}
