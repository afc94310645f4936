import { countFitting, estimateKept } from '../backup/capacity.ts';
import { type CatalogEntry, isComplete, readCatalog } from '../backup/catalog.ts';
import { isIntact } from '../backup/intact.ts';
import type { LossDecision } from '../backup/loss/decide.ts';
import type { Manifest } from '../backup/manifest.ts';
import { findOutdated, removeBackups } from '../backup/prune.ts';
import { adviseOnInheritance } from '../backup/retention.ts';
import { getHoldReason, isAhead, type OwnRepository, validateInOrder } from '../backup/validate.ts';
import { type Diagnostic, ignoreStoreFailure, withCode } from '../errors.ts';
import { FREE_UP_SPACE } from '../storage/store.ts';
import { formatBytes, pluralize } from '../util/format.ts';
import { type Run, toRepository } from './context.ts';
import { decidePrune, rankBackupSources } from './plan/backup.ts';
import { predictBackup, previewLosses, withStoreLimit } from './preview.ts';
import { describeReserve, findReserve, type Reserve } from './steps/backup/reserve.ts';

// A first store that is too small for its retention rules: the warning before it is full, and the way out afterwards.

interface Target extends Pick<Run, 'store' | 'config' | 'cluster'> {
  /** A prediction can do without it, but a deletion cannot. */
  losses?: LossDecision | undefined;
  isRescue?: boolean | undefined;
}

interface Space {
  free: number;
  /** What the next backup is expected to need, with the reserve. */
  needed: number;
  /** The same, if the backup does not compress. */
  neededAtMost: number;
  reserve: Reserve;
  /** The backups that the rules apply to, newest first. */
  backups: Pick<Manifest, 'name' | 'raw' | 'stored' | 'problems' | 'uncompared'>[];
  /** How many of them the store has room for. Infinite while their size is unknown. */
  fitting: number;
}

/** If the rules keep everything, the warning comes this many backups before the store is full. */
const NOTICE_BACKUPS = 7;

/** How many backups of any compression a store must have room for, to be of no concern. */
const countAmple = ({ config }: Target): number => (estimateKept(config.backup.keep) || NOTICE_BACKUPS) + 1;

/** Undefined if the store has no limit, or has room for `more` backups of any compression. */
async function findTightSpace(target: Target, more: number) {
  const { store, config, cluster } = target;
  const dbSize = rankBackupSources(cluster)[0]?.member.status?.dbSize;
  const free = await store.readFreeBytes();
  if (dbSize === undefined || free === undefined) return undefined;
  const reserve = await findReserve(target, config.backup.store, dbSize);
  return free >= reserve.bytes + more * dbSize ? undefined : { dbSize, free, reserve };
}

/** Whether the store can run out of space before its rules delete backups. */
export const isStoreTight = async (target: Target): Promise<boolean> =>
  (await findTightSpace(target, countAmple(target))) !== undefined;

/** Like `findTightSpace`, which avoids reading the manifests of a large store. */
async function measureIfTight(target: Target, more: number): Promise<Space | undefined> {
  const tight = await findTightSpace(target, more);
  if (tight === undefined) return undefined;
  const { dbSize, free, reserve } = tight;

  const backups = await listCounted(toRepository(target));
  const sizes = backups.map(({ stored }) => stored.size);
  const next = target.config.backup.compression === 'none' ? dbSize : estimateCompressed(dbSize, backups[0]);
  const needed = reserve.bytes + (next ?? dbSize);
  const fitting = next === undefined ? Infinity : countFitting(free - needed, sizes, next);
  return { free, needed, neededAtMost: reserve.bytes + dbSize, reserve, backups, fitting };
}

/** Without a margin, a little growth would defeat the advised rules, and a run would delete backups in vain. */
const GROWTH_MARGIN = 1.15;

const estimateCompressed = (
  dbSize: number,
  newest: Space['backups'][number] | undefined,
): number | undefined =>
  newest && Math.ceil(dbSize * Math.min(1, (GROWTH_MARGIN * newest.stored.size) / newest.raw.size));

async function listCounted(repository: OwnRepository): Promise<Space['backups']> {
  const now = new Date().getTime();
  const entries = (await readCatalog(repository.store)).filter(
    (one) => isComplete(one) && !isAhead(one, now),
  );
  const counted: Space['backups'] = [];
  for await (const one of validateInOrder(repository, entries)) {
    if (!one.ok || one.manifest.rescue || getHoldReason(one.manifest, one.entry) !== undefined) continue;
    const { name, raw, stored, problems, uncompared } = one.manifest;
    counted.push({ name, raw, stored, problems, ...(uncompared && { uncompared }) });
  }
  return counted;
}

/** The backup that retention treats as the run's own while old ones are deleted. Undefined if none may be deleted. */
function findNewestTrusted({ config, cluster }: Target, { backups: [newest] }: Space) {
  // Whatever the rules are now: the advice can be to change them.
  const backup = { ...config.backup, keep: { ...config.backup.keep, last: 1 } };
  const isTrusted = newest?.problems.length === 0 && !newest.uncompared;
  return isTrusted && decidePrune(cluster, { ...config, backup }).do ? newest : undefined;
}

/** What the previous run would have deleted with today's rules. Empty unless that makes enough room. */
async function findSurplus(target: Target, space: Space): Promise<CatalogEntry[]> {
  const own = findNewestTrusted(target, space)?.name;
  if (own === undefined) return [];

  const { config, losses } = target;
  // A new backup matters more than one whose hold has ended.
  const kept = losses && { ...losses.first, expiring: [] };
  const retention = { keep: config.backup.keep, now: new Date(), own, losses: kept };
  const { remove } = await findOutdated(toRepository(target), retention);
  const older = new Set(space.backups.slice(1).map(({ name }) => name));
  // The new backup has yet to be compared with the baseline.
  const surplus = remove.filter(({ name }) => older.has(name) && name !== losses?.baseline);
  const free = surplus.reduce((sum, { storedSize = 0 }) => sum + storedSize, space.free);
  return free >= space.needed ? surplus : [];
}

function adviseOnRules({ config: { backup }, isRescue }: Target, { fitting }: Space): string {
  // The schedule can have a second store that inherits the rules, and that this run does not know.
  if (fitting === 0 || isRescue || backup.isCopyTurnedOff) return FREE_UP_SPACE;
  return (
    `Enlarge the volume, or ${adviseOnInheritance(backup)}set BACKUP_KEEP_LAST=${fitting} and the other BACKUP_KEEP_* to 0 ` +
    '(in the chart: backup.keepLast and so on)'
  );
}

/** Without an estimate, a compressed backup can fit into any space above the reserve. */
const isExpectedToFail = ({ free, needed, reserve, fitting }: Space): boolean =>
  free < (fitting === Infinity ? reserve.bytes : needed);

/** A pod's path does not exist on its node, and the next run can be on another one. */
export function describeStore({ store, config }: Pick<Target, 'store' | 'config'>): string {
  const { node, hostPath } = config.backup;
  return node && hostPath ? `${store.location} (in ${hostPath} on the node ${node})` : store.location;
}

function describeShortage(target: Target, space: Space, hasFailed = false): string {
  const { free, needed, neededAtMost, reserve, fitting } = space;
  const { last, ...others } = target.config.backup.keep;
  // Retention can keep more than its rules, for example after a restore.
  const isFollowed = last > 0 && last <= fitting && Object.values(others).every((count) => count === 0);
  const canKeepFewer = !isFollowed && findNewestTrusted(target, space) !== undefined;
  const isCertain = hasFailed || isExpectedToFail(space);
  const size =
    free < needed && needed < neededAtMost
      ? `about ${formatBytes(needed)}`
      : `up to ${formatBytes(neededAtMost)}`;
  // The error of a failed backup begins with the node.
  const where = hasFailed ? target.store.location : describeStore(target);
  return (
    `${isCertain ? 'not' : 'possibly not'} enough space in ${where} for the next backup: ${formatBytes(free)} free, ${size} needed (${describeReserve(reserve)}). ` +
    (canKeepFewer ? adviseOnRules(target, space) : FREE_UP_SPACE)
  );
}

/** Why a run's backup is expected to fail, even after that run has deleted old backups. */
export async function predictShortage(target: Target): Promise<string | undefined> {
  const space = await measureIfTight(target, 1);
  if (space === undefined || !isExpectedToFail(space)) return undefined;
  return (await findSurplus(target, space)).length === 0 ? describeShortage(target, space) : undefined;
}

/** Warns if the next backup does not fit, or if a later one will not because the rules keep too many. */
export async function findSpaceWarning(target: Target): Promise<Diagnostic | undefined> {
  const kept = estimateKept(target.config.backup.keep);
  const space = await measureIfTight(target, countAmple(target));
  if (space === undefined) return undefined;
  if (space.free < space.needed && (await findSurplus(target, space)).length === 0)
    return withCode('store-full', describeShortage(target, space));

  if (space.fitting >= (kept || space.backups.length + NOTICE_BACKUPS)) return undefined;
  return withCode(
    'store-full',
    `${describeStore(target)} will fill up, and runs will then fail: it can keep ${pluralize(space.fitting, 'backup')}, but the ` +
      `rules keep ${kept === 0 ? 'all' : `about ${kept}`} (${describeReserve(space.reserve)}). ${adviseOnRules(target, space)}`,
  );
}

/** Adds that warning to the report of a run or a dry run. */
export async function warnOfSmallStore(run: Target & Pick<Run, 'recorder'>): Promise<void> {
  const { enabled, timeoutMs } = run.config.backup;
  if (!enabled) return;
  const search = withStoreLimit(timeoutMs, run.store, (store) => findSpaceWarning({ ...run, store }));
  const warning = await search.catch(ignoreStoreFailure);
  if (warning !== undefined) run.recorder.warn(warning.code, warning.message);
}

/**
 * Applies the retention rules before the backup if that may not fit otherwise. Without this, lower rules could not help a full
 * store, because pruning follows a backup. The newest backup always stays, and is read first.
 * @returns why the store is too small and what to do, in case the backup does not fit
 */
export async function makeRoom(run: Run): Promise<string | undefined> {
  const { store, config, log } = run;
  // A guard can have other rules than the schedule.
  const space = run.isRescue ? undefined : await measureIfTight(run, 1);
  if (space === undefined) return undefined;

  const [newest] = space.backups;
  if (newest === undefined) return undefined;
  const losses = await previewLosses(config, run, await predictBackup(config, run, run));
  const surplus = losses === undefined ? [] : await findSurplus({ ...run, losses }, space);
  if (surplus.length === 0) return describeShortage(run, space, true);
  if (!(await isIntact(store, newest)))
    return (
      `${store.location} is full, and no backup is deleted because the newest one, ${newest.name}, is damaged. ` +
      `Find the good ones with etcd-upkeep verify all. ${FREE_UP_SPACE}`
    );

  const keepReleases = config.backup.copy !== undefined;
  const { removed, failures } = await removeBackups(store, surplus, { keepReleases });
  for (const name of removed) log.info({ backupName: name }, 'old backup deleted');
  run.recorder.record({ deletedForRoom: removed.length });
  return failures[0] && `${store.location} is full: ${failures[0].error.message}`;
}
