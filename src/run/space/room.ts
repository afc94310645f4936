import type { CatalogEntry } from '../../backup/catalog.ts';
import { isIntact } from '../../backup/intact.ts';
import type { LossDecision } from '../../backup/loss/decide.ts';
import { findOutdated, removeBackups } from '../../backup/prune.ts';
import { keepsAll } from '../../backup/retention.ts';
import type { KeepPolicy } from '../../config/config.ts';
import { FREE_UP_SPACE } from '../../storage/store.ts';
import { DAY_MS } from '../../util/async.ts';
import { type Run, toRepository } from '../context.ts';
import { decidePrune } from '../plan/backup.ts';
import { predictBackup, previewLosses, previewRetention } from '../preview.ts';
import type { Room } from '../state.ts';
import { measureIfTight, type Space, sumSizes, type Target } from './measure.ts';

// Makes room for a backup in the first store. Any store is pruned in advance if its rules were lowered, or rescues have filled it.
// On a disk that etcd or kubelet shares, the new backup also replaces the oldest ones.

/** The backup that retention treats as the run's own while old ones are deleted. Undefined if none may be deleted. */
export function findNewestTrusted({ config, cluster }: Target, { backups: [newest] }: Space) {
  // Whatever the rules are now: the advice can be to change them.
  const backup = { ...config.backup, keep: { ...config.backup.keep, last: 1 } };
  const isTrusted = newest?.problems.length === 0 && !newest.uncompared;
  return isTrusted && decidePrune(cluster, { ...config, backup }).do ? newest : undefined;
}

/**
 * What the previous run would have deleted with today's rules, and if necessary the rescue backups that have expired since.
 * Those would otherwise wait for a backup that they leave no room for. Empty unless that makes enough room.
 */
async function selectSurplus(target: Target, space: Space, own: string): Promise<CatalogEntry[]> {
  const { config, losses } = target;
  // A new backup matters more than one whose hold has ended.
  const kept = losses && { ...losses.first, expiring: [] };
  const retention = { keep: config.backup.keep, now: new Date(), own, losses: kept };
  const { remove } = await findOutdated(toRepository(target), retention);
  const older = new Set(space.backups.slice(1).map(({ name }) => name));
  // The new backup has yet to be compared with the baseline.
  const surplus = remove.filter(({ name }) => older.has(name) && name !== losses?.baseline);
  const missing = space.hard.bytes + space.nextAtMost - space.free - sumSizes(surplus);
  if (missing <= 0) return surplus;
  const replaceable = await listReplaceable(target, space, [own, space.entries[0]?.name]);
  const rescues = replaceable.filter(({ name }) => !older.has(name));
  return sumSizes(rescues) >= missing ? [...surplus, ...takeFirst(rescues, missing)] : [];
}

type Replaceable = CatalogEntry & { isKeptByRules: boolean };

const ONLY_NEWEST: KeepPolicy = { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };

/**
 * Lists the backups that a new one may replace, in that order: the rescue backups that expire with it, the others that the
 * rules delete after it, and then the oldest.
 * @param spared the names of the newest backups
 */
async function listReplaceable(
  { store, config, cluster, losses }: Target,
  { entries, backups }: Space,
  spared: readonly (string | undefined)[],
): Promise<Replaceable[]> {
  if (keepsAll(config.backup)) return [];
  const preview = async (keep: KeepPolicy): Promise<Set<string>> => {
    const { remove } = await previewRetention(store, {
      config,
      cluster,
      keep,
      lost: Promise.resolve(losses),
    });
    return new Set(remove.map(({ name }) => name));
  };
  const [outdated, unprotected] = [await preview(config.backup.keep), await preview(ONLY_NEWEST)];
  const scheduled = new Set(backups.map(({ name }) => name));
  const rank = ({ name, isKeptByRules }: Replaceable): number =>
    Number(scheduled.has(name)) + Number(isKeptByRules);
  return entries
    .filter(({ name }) => outdated.has(name) || (unprotected.has(name) && scheduled.has(name)))
    .filter(({ name }) => !spared.includes(name) && name !== losses?.baseline)
    .map((entry) => ({ ...entry, isKeptByRules: !outdated.has(entry.name) }))
    .toReversed()
    .toSorted((a, b) => rank(a) - rank(b));
}

/** Takes the first backups until they free that much. @param share how much of a backup must be needed to take it */
function takeFirst(backups: readonly Replaceable[], bytes: number, share = 0): Replaceable[] {
  let missing = bytes;
  const end = backups.findIndex(({ storedSize = 0 }) => {
    const isEnough = missing <= share * storedSize;
    missing -= storedSize;
    return isEnough;
  });
  return backups.slice(0, end < 0 ? undefined : end);
}

/** Selects what a run deletes before its backup. Empty if the backup fits, or would not fit afterwards either. */
export async function selectForRoom(
  target: Target,
  space: Space,
): Promise<(CatalogEntry & Partial<Replaceable>)[]> {
  const { free, hard, soft, nextAtMost, next = nextAtMost, entries } = space;
  const newest = findNewestTrusted(target, space)?.name;
  if (newest === undefined) return [];
  if (soft === undefined || free < hard.bytes) return selectSurplus(target, space, newest);

  const replaceable = await listReplaceable(target, space, [newest, entries[0]?.name]);
  // Only a reserve that is still free counts here. So no more is missing than the backup's size, whatever else fills the disk.
  for (const { bytes } of free < soft.bytes ? [hard] : [soft, hard]) {
    if (free - nextAtMost >= bytes) return [];
    const missing = bytes + next - free;
    const selected = takeFirst(replaceable, Math.max(1, missing));
    if (sumSizes(selected) >= missing) return selected;
  }
  return [];
}

/**
 * Deletes old backups before the backup if that may not fit otherwise. The newest one always stays, and is read first.
 * @returns what the store had before, and the reason if it cannot make room; undefined if it has enough
 */
export async function makeRoom(run: Run): Promise<{ space: Space; obstacle?: string } | undefined> {
  const { store, config } = run;
  // A guard can have other rules than the schedule.
  const space = run.isRescue ? undefined : await measureIfTight(run, 1);
  const newest = space?.backups[0];
  if (space === undefined || newest === undefined) return undefined;

  const losses = await previewLosses(config, run, await predictBackup(config, run, run));
  const selected = losses === undefined ? [] : await selectForRoom({ ...run, losses }, space);
  const isBlocked = selected.length > 0 && !(await isIntact(store, newest));
  const { removed, failures } = await removeOld(run, isBlocked ? [] : selected);
  run.recorder.record({
    room: describeRoom(
      space,
      selected.filter(({ name }) => removed.includes(name)),
    ),
  });
  if (failures[0]) return { space, obstacle: `${store.location} is full: ${failures[0].error.message}` };
  if (!isBlocked) return { space };
  const obstacle =
    `${store.location} is full, and no backup is deleted because the newest one, ${newest.name}, is damaged. ` +
    `Find the good ones with etcd-upkeep verify all. ${FREE_UP_SPACE}`;
  return { space, obstacle };
}

const toWeek = (time: number): number => Math.floor(time / (7 * DAY_MS));

function describeRoom(
  { free, soft, next = 0, entries, backups: [newest] }: Space,
  removed: readonly (CatalogEntry & Partial<Replaceable>)[],
): Room {
  const replaced = removed.filter(({ isKeptByRules }) => isKeptByRules).length;
  if (soft === undefined) return { deleted: removed.length, replaced };
  const wasReported =
    newest?.isStoreShort && toWeek(Date.parse(newest.startedAt)) === toWeek(new Date().getTime());
  return {
    deleted: removed.length,
    replaced,
    shared: {
      maxBytes: sumSizes(entries) + Math.max(0, free - soft.bytes),
      wasAbove: free >= soft.bytes,
      isShort: replaced > 0 || free + sumSizes(removed) - next < soft.bytes,
      isNew: !wasReported,
    },
  };
}

/**
 * Deletes the oldest backups if the run's verified one has used the soft reserve.
 * @returns how many it has deleted
 */
export async function returnReserve(
  run: Run,
  own: string,
  losses: LossDecision | undefined,
): Promise<number> {
  const { room } = run.recorder.state;
  const space = room?.shared && losses && (await measureIfTight(run, 0));
  if (!room?.shared || !space) return 0;
  const spared = [own, space.backups.find(({ name }) => name !== own)?.name];
  const replaceable = await listReplaceable({ ...run, losses }, space, spared);
  // If others have used the reserve, deleting one more does not restore it. Each run would, until one backup is left.
  const share = room.shared.wasAbove ? 0 : 0.5;
  const excess = sumSizes(space.entries) - room.shared.maxBytes;
  const { removed } = await removeOld(run, takeFirst(replaceable, excess, share));
  run.recorder.record({ room: { ...room, replaced: room.replaced + removed.length } });
  return removed.length;
}

async function removeOld({ store, config, log }: Run, backups: readonly CatalogEntry[]) {
  const result = await removeBackups(store, backups, { keepReleases: config.backup.copy !== undefined });
  for (const name of result.removed) log.info({ backupName: name }, 'old backup deleted');
  return result;
}
