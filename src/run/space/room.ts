import type { CatalogEntry } from '../../backup/catalog.ts';
import { isIntact } from '../../backup/intact.ts';
import { findOutdated, removeBackups } from '../../backup/prune.ts';
import { FREE_UP_SPACE } from '../../storage/store.ts';
import { type Run, toRepository } from '../context.ts';
import { decidePrune } from '../plan/backup.ts';
import { predictBackup, previewLosses, previewRetention } from '../preview.ts';
import { measureIfTight, type Space, sumSizes, type Target } from './measure.ts';

// Prunes the first store before a backup that may not fit, if its rules were lowered, or rescues have filled it.
// The size of that backup is an estimate, and it can still fail. So nothing that the rules keep is deleted here.

/** The backup that retention treats as the run's own while old ones are deleted. Undefined if none may be deleted. */
export function findNewestTrusted({ config, cluster }: Target, { backups: [newest] }: Space) {
  // Whatever the rules are now: the advice can be to change them.
  const backup = { ...config.backup, keep: { ...config.backup.keep, last: 1 } };
  const isTrusted = newest?.problems.length === 0 && !newest.uncompared;
  return isTrusted && decidePrune(cluster, { ...config, backup }).do ? newest : undefined;
}

/**
 * Selects what the previous run would have deleted with today's rules, and if necessary the rescue backups that have expired since.
 * Those would otherwise wait for a backup that they leave no room for. Empty unless that makes enough room.
 */
export async function selectForRoom(target: Target, space: Space): Promise<CatalogEntry[]> {
  const { store, config, cluster, losses } = target;
  const { keep } = config.backup;
  const own = findNewestTrusted(target, space)?.name;
  if (own === undefined) return [];
  // The new backup has yet to be compared with the baseline.
  const isSpared = ({ name }: CatalogEntry): boolean => name === own || name === losses?.baseline;
  const scheduled = new Set(space.backups.map(({ name }) => name));

  // A new backup matters more than one whose hold has ended.
  const retention = { keep, now: new Date(), own, losses: losses && { ...losses.first, expiring: [] } };
  const { remove } = await findOutdated(toRepository(target), retention);
  const selected = remove.filter((entry) => scheduled.has(entry.name) && !isSpared(entry));
  const isEnough = (): boolean => space.free + sumSizes(selected) >= space.hard.bytes + space.nextAtMost;
  if (isEnough()) return selected;

  const next = await previewRetention(store, { config, cluster, keep, lost: Promise.resolve(losses) });
  const expiring = new Set(next.remove.map(({ name }) => name));
  for (const entry of space.entries.slice(1).toReversed()) {
    if (expiring.has(entry.name) && !scheduled.has(entry.name) && !isSpared(entry)) selected.push(entry);
    if (isEnough()) return selected;
  }
  return [];
}

/**
 * Deletes outdated backups before the backup if that may reach the hard reserve. The newest one always stays, and is read first.
 * @returns what the store had before, and the reason if it cannot make room; undefined if it has enough
 */
export async function makeRoom(run: Run): Promise<{ space: Space; obstacle?: string } | undefined> {
  const { store, config } = run;
  // A guard can have other rules than the schedule.
  const space = run.isRescue ? undefined : await measureIfTight(run, 1);
  const newest = space?.backups[0];
  if (space === undefined || newest === undefined || space.free >= space.hard.bytes + space.dbSize)
    return undefined;

  const losses = await previewLosses(config, run, await predictBackup(config, run, run));
  const selected = losses === undefined ? [] : await selectForRoom({ ...run, losses }, space);
  const isBlocked = selected.length > 0 && !(await isIntact(store, newest));
  const { removed, failures } = await removeOld(run, isBlocked ? [] : selected);
  const hasScheduled = space.backups.some(({ name }) => removed.includes(name));
  run.recorder.record({ deletedFirst: { count: removed.length, hasScheduled } });
  if (failures[0]) return { space, obstacle: `${store.location} is full: ${failures[0].error.message}` };
  if (!isBlocked) return { space };
  const obstacle =
    `${store.location} is full, and no backup is deleted because the newest one, ${newest.name}, is damaged. ` +
    `Find the good ones with etcd-upkeep verify all. ${FREE_UP_SPACE}`;
  return { space, obstacle };
}

export async function removeOld({ store, config, log }: Run, backups: readonly CatalogEntry[]) {
  const result = await removeBackups(store, backups, { keepReleases: config.backup.copy !== undefined });
  for (const name of result.removed) log.info({ backupName: name }, 'old backup deleted');
  return result;
}
