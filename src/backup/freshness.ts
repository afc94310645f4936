import { DAY_MS, HOUR_MS } from '../util/async.ts';
import { type CatalogEntry, isComplete } from './catalog.ts';
import { type BadBackup, type Repository, validateNewestFirst } from './validate.ts';

// Decides whether a cluster's backups are current, for `status`, `check` and `fleet`.

/** A directory full of unusable manifests must not delay the result. */
const MAX_SKIPPED = 100;

/**
 * Finds the newest good backup. Unlike `findLatest`, it reads no further.
 * @param entries newest first
 * @returns in `skipped` the newer backups
 * @throws StoreError if the store does not deliver a manifest that may be that of the newest good backup
 */
export async function findNewestBackup(
  repository: Repository,
  entries: readonly CatalogEntry[],
  now: number,
) {
  const skipped: BadBackup[] = [];
  let read = 0;
  for await (const one of validateNewestFirst(repository, entries, now)) {
    if (one.ok) return { newest: one, skipped };
    if (one.storeError) throw one.storeError;
    skipped.push(one);
    if (one.fault !== 'ahead' && isComplete(one.entry)) read += 1;
    if (read === MAX_SKIPPED) break;
  }
  // An archived manifest may belong to a good backup, so the cluster is not known to have none.
  const archived = skipped.find((one) => one.archived)?.archived;
  if (archived !== undefined) throw archived;
  return { newest: undefined, skipped };
}

/** A day, and two hours for the run and for daylight saving time. */
const MIN_LIMIT_MS = 26 * HOUR_MS;
/** The random delay of the systemd timer. */
const MARGIN_MS = 4 * HOUR_MS;
/** A week shows a pause at the weekend. The default rules thin out older backups, so their gaps are not the schedule's. */
const RHYTHM_DAYS = 7;

/**
 * Finds the age at which a cluster's newest backup is overdue: the limit that the run has recorded, or else the longest pause
 * between the backups of the last seven days that have any.
 * @param entries the listing from the backup of `manifest` on, newest first
 */
export function findAgeLimitMs(
  manifest: { overdueAfterMs?: number | undefined } | undefined,
  entries: readonly CatalogEntry[],
): number {
  if (manifest?.overdueAfterMs !== undefined) return manifest.overdueAfterMs;
  const all = entries.filter(isComplete).map(({ at }) => at.getTime());
  const days = Map.groupBy(all, (time) => Math.floor(time / DAY_MS));
  const times = [...days.values()].slice(0, RHYTHM_DAYS).flat();
  const longest = times.reduce((gap, time, index) => Math.max(gap, (times[index - 1] ?? time) - time), 0);
  return Math.max(MIN_LIMIT_MS, Math.round(longest / HOUR_MS) * HOUR_MS + MARGIN_MS);
}

/** @param time when the newest backup started */
export const isOverdue = (time: string, limitMs: number, now: number): boolean =>
  now - Date.parse(time) > limitMs;
