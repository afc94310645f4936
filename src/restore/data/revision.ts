/** More than an API server writes between the plan and its stop, and less than three hours of the clock. */
const MARGIN = 10_000_000;
/** The margin that etcd's manual recommends. */
const LARGE_MARGIN = 1_000_000_000;

/**
 * Chooses the first revision of a restored cluster. It must be above every revision that a client remembers, also if
 * the old data is gone. So it follows the clock: 1000 for each second since 1970, which is more than a cluster writes.
 * @param known The highest revision in the snapshot and in the old data.
 */
export function chooseRevision(known: number, now: Date): number {
  const clock = now.getTime();
  return Math.max(clock, known + (known > clock + LARGE_MARGIN ? LARGE_MARGIN : MARGIN));
}
