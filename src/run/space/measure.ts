import { countFitting, estimateKept } from '../../backup/capacity.ts';
import { type CatalogEntry, isComplete, readCatalog } from '../../backup/catalog.ts';
import type { LossDecision } from '../../backup/loss/decide.ts';
import type { Manifest } from '../../backup/manifest.ts';
import { getHoldReason, isAhead, type OwnRepository, validateInOrder } from '../../backup/validate.ts';
import { type Run, toRepository } from '../context.ts';
import { rankBackupSources } from '../plan/backup.ts';
import { findReserves, type Reserves } from './reserve.ts';

// Measures the first store, and predicts the next backup.

export interface Target extends Pick<Run, 'store' | 'config' | 'cluster'> {
  /** A prediction can do without it, but a deletion cannot. */
  losses?: LossDecision | undefined;
  isRescue?: boolean | undefined;
  /** The size of a backup that is written, but not listed yet. */
  pendingBytes?: number;
}

type Counted = Pick<
  Manifest,
  'name' | 'startedAt' | 'raw' | 'stored' | 'problems' | 'uncompared' | 'isStoreShort'
> & { entry: CatalogEntry };

export interface Space extends Reserves {
  free: number;
  /** The size of the next backup if it does not compress. */
  dbSize: number;
  /** The expected size of the next backup; undefined before the first compressed one. */
  next: number | undefined;
  /** The same with a margin, and `dbSize` if it is unknown. */
  nextAtMost: number;
  /** All complete backups, newest first. */
  entries: CatalogEntry[];
  /** The backups that the rules apply to, newest first. */
  backups: Counted[];
}

/** If the rules keep everything, the warning comes this many backups before the store is full. */
export const NOTICE_BACKUPS = 7;

/** How many backups of any compression a store must have room for, to be of no concern. */
export const countAmple = ({ config }: Target): number =>
  (estimateKept(config.backup.keep) || NOTICE_BACKUPS) + 1;

export const sumSizes = (entries: readonly CatalogEntry[]): number =>
  entries.reduce((sum, { storedSize = 0 }) => sum + storedSize, 0);

/** Undefined if the store has no limit, or has room for `more` backups of any compression. It reads no manifest. */
export async function findTightSpace(target: Target, more: number) {
  const { store, config, cluster } = target;
  const dbSize = rankBackupSources(cluster)[0]?.member.status?.dbSize;
  const free = await store.readFreeBytes();
  if (dbSize === undefined || free === undefined) return undefined;
  const read = (ownBytes: number): Promise<Reserves> =>
    findReserves(target, config.backup.store, { snapshotBytes: dbSize, ownBytes });
  const isAmple = ({ hard, soft = hard }: Reserves): boolean => free >= soft.bytes + more * dbSize;
  // No size of the backups makes the reserves larger than that, so a large store need not be listed.
  if (isAmple(await read(Infinity))) return undefined;
  const entries = (await readCatalog(store)).filter(isComplete);
  const reserves = await read(sumSizes(entries) + (target.pendingBytes ?? 0));
  return isAmple(reserves) ? undefined : { dbSize, free, entries, ...reserves };
}

/** Without a margin, a little growth would defeat the advised rules, and a run would delete backups in vain. */
const GROWTH_MARGIN = 1.15;

/** Like `findTightSpace`, with the backups. */
export async function measureIfTight(target: Target, more: number): Promise<Space | undefined> {
  const tight = await findTightSpace(target, more);
  if (tight === undefined) return undefined;
  const { dbSize, entries } = tight;
  const backups = await listCounted(toRepository(target), entries);
  const [newest] = backups;
  const ratio =
    target.config.backup.compression === 'none' ? 1 : newest && newest.stored.size / newest.raw.size;
  const next = ratio === undefined ? undefined : Math.ceil(dbSize * ratio);
  const nextAtMost = Math.min(dbSize, Math.ceil(GROWTH_MARGIN * (next ?? dbSize)));
  return { ...tight, next, nextAtMost, backups };
}

async function listCounted(repository: OwnRepository, entries: readonly CatalogEntry[]): Promise<Counted[]> {
  const now = new Date().getTime();
  const counted: Counted[] = [];
  for await (const one of validateInOrder(
    repository,
    entries.filter((entry) => !isAhead(entry, now)),
  )) {
    if (!one.ok || one.manifest.rescue || getHoldReason(one.manifest, one.entry) !== undefined) continue;
    const { name, startedAt, raw, stored, problems, uncompared, isStoreShort } = one.manifest;
    const flags = { ...(uncompared && { uncompared }), ...(isStoreShort && { isStoreShort }) };
    counted.push({ entry: one.entry, name, startedAt, raw, stored, problems, ...flags });
  }
  return counted;
}

/** How many backups the store has room for. Infinite while their size is unknown. */
export function countFittingBackups(
  space: Omit<Space, 'backups'> & { backups: readonly Pick<Manifest, 'stored'>[] },
): number {
  const { free, hard, soft, next, nextAtMost, backups } = space;
  if (next === undefined) return Infinity;
  const sizes = backups.map(({ stored }) => stored.size);
  // On a shared disk, a little growth fails no backup, so it needs no margin.
  const size = soft ? next : nextAtMost;
  return countFitting(free - (soft ?? hard).bytes - size, sizes, size);
}
