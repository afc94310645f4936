import type { Config, KeepPolicy } from '../config/config.ts';
import { DAY_MS, HOUR_MS } from '../util/async.ts';
import { type CatalogEntry, compareNewestFirst } from './catalog.ts';
import type { StoreDecision } from './loss/decide.ts';

// The retention rules. `decideRetention` combines them with holds, losses and restores.

/** The rules, and the run that applies them. */
export interface Retention {
  /** How many backups each rule keeps. If all are 0, everything is kept. */
  keep: KeepPolicy;
  /** The current time by this run's clock. */
  now: Date;
  /** The name of the backup that this run created. */
  own: string;
  /** The reason for which this run's backup is held, if it is. */
  hold?: string | undefined;
  /** Whether `guard` started this run. Its backup is a rescue backup, and it deletes only rescue backups. */
  isRescue?: boolean;
  /** Whether the cluster was at NOSPACE when this run began. Then no rescue backup expires. */
  isFull?: boolean;
  /** What suspected losses keep in this store. */
  losses?: StoreDecision | undefined;
}

interface Selection {
  /** The backups to remove, oldest first. */
  remove: CatalogEntry[];
  /** The backups that a rule keeps. */
  counted: ReadonlySet<CatalogEntry>;
  /** The backups dated after this run's clock, newest first. They are kept, and no rule counts them. */
  future: CatalogEntry[];
}

interface Rule {
  name: keyof KeepPolicy;
  /**
   * Returns the same number for backups of the same hour, day, week or month; NaN, which equals nothing, if each one
   * counts.
   */
  period(at: Date): number;
}

const toDayNumber = (at: Date): number => Math.floor(at.getTime() / DAY_MS);

const RULES: Rule[] = [
  { name: 'last', period: () => Number.NaN },
  { name: 'hourly', period: (at) => Math.floor(at.getTime() / HOUR_MS) },
  { name: 'daily', period: toDayNumber },
  // Weeks run from Monday to Sunday, also over New Year, as ISO weeks do. Day 0 (1 January 1970) was a Thursday.
  { name: 'weekly', period: (at) => Math.floor((toDayNumber(at) + 3) / 7) },
  { name: 'monthly', period: (at) => at.getUTCFullYear() * 12 + at.getUTCMonth() },
];

/**
 * Selects the backups that no rule keeps. The rules mean what they mean in restic: `daily: 7` keeps the newest backup of each
 * of the last seven days that have one, and the same for weeks and months. A rule that has not found enough keeps the oldest
 * backup too. Days begin at midnight UTC.
 *
 * A backup's time is the one in its name, which a changed manifest cannot move. What is dated after `now` stays and does not
 * count, so that a clock which was once ahead does not push out backups of real days. Rules count backups, not the time since
 * then: so a wrong clock never makes a run remove all at once. `own` always stays.
 */
export function selectForRemoval(backups: readonly CatalogEntry[], retention: Retention): Selection {
  const sorted = backups.toSorted(compareNewestFirst);
  const counted = selectKept(sorted, retention);
  const isRemovable = (backup: CatalogEntry): boolean =>
    !counted.has(backup) && backup.name !== retention.own && !isFuture(backup, retention);
  return {
    remove: keepsAll(retention) ? [] : sorted.filter(isRemovable).toReversed(),
    counted,
    future: sorted.filter((backup) => isFuture(backup, retention)),
  };
}

/** How many of the newest rescue backups are kept, in addition to the oldest one. */
const NEWEST_RESCUES = 2;

/**
 * Selects the rescue backups to remove. They count in no rule, because a burst of them would replace every backup from before
 * the incident. The newest ones are kept, and the oldest: it has the history and the objects that the first rescue removed.
 *
 * Once the cluster accepts writes, a rescue backup expires if a scheduled backup is a day newer, or if the rules have begun to
 * remove scheduled backups and keep only newer ones.
 * @param scheduled the backups that the rules apply to
 */
export function selectRescues(
  rescues: readonly CatalogEntry[],
  scheduled: readonly CatalogEntry[],
  retention: Retention,
): CatalogEntry[] {
  if (keepsAll(retention)) return [];
  const { counted, remove } = selectForRemoval(scheduled, retention);
  const kept = [...counted].toSorted(compareNewestFirst);
  const [newest, oldest] = [kept[0], kept.at(-1)];
  const hasExpired = (rescue: CatalogEntry): boolean => {
    if (retention.isRescue || retention.isFull || newest === undefined || oldest === undefined) return false;
    if (newest.at.getTime() - rescue.at.getTime() >= DAY_MS) return true;
    return remove.length > 0 && compareNewestFirst(oldest, rescue) < 0;
  };
  const dated = rescues.filter((rescue) => !isFuture(rescue, retention)).toSorted(compareNewestFirst);
  const surplus = dated.filter((rescue) => !hasExpired(rescue)).slice(NEWEST_RESCUES, -1);
  return [...surplus, ...dated.filter(hasExpired)].filter(({ name }) => name !== retention.own);
}

/**
 * Selects the backups that a rule keeps, among those that are not left out. `sorted` is newest first, and is not copied:
 * there can be tens of thousands, and `findCountable` may call this a thousand times.
 */
export function selectKept(
  sorted: readonly CatalogEntry[],
  retention: Retention,
  isLeftOut: (backup: CatalogEntry) => boolean = () => false,
): ReadonlySet<CatalogEntry> {
  const counts = (backup: CatalogEntry): boolean => !isFuture(backup, retention) && !isLeftOut(backup);
  return new Set(RULES.flatMap((rule) => selectByRule(rule, retention.keep[rule.name], sorted, counts)));
}

/** Maps each backup that a rule keeps to the names of those rules. `sorted` is newest first, and has only backups that count. */
export function mapKeepingRules(
  sorted: readonly CatalogEntry[],
  keep: KeepPolicy,
): Map<CatalogEntry, Rule['name'][]> {
  const rules = new Map<CatalogEntry, Rule['name'][]>();
  for (const rule of RULES)
    for (const backup of selectByRule(rule, keep[rule.name], sorted, () => true))
      rules.getOrInsert(backup, []).push(rule.name);
  return rules;
}

/**
 * Sorts backups in the order in which they give way on a full disk: by the coarsest rule that keeps each, and then the oldest
 * first. `last` and `hourly` count as one rule. `sorted` is as for `mapKeepingRules`.
 */
export function sortByFinestRule(sorted: readonly CatalogEntry[], keep: KeepPolicy): CatalogEntry[] {
  const rules = mapKeepingRules(sorted, keep);
  const rank = (backup: CatalogEntry): number =>
    ['daily', 'weekly', 'monthly'].indexOf(rules.get(backup)?.at(-1) ?? '');
  return sorted.toReversed().toSorted((a, b) => rank(a) - rank(b));
}

/** Formats the rules that are on as their variables. Empty if all backups are kept. */
export const formatRules = (keep: KeepPolicy): string =>
  RULES.filter(({ name }) => keep[name] > 0)
    .map(({ name }) => `BACKUP_KEEP_${name.toUpperCase()}=${keep[name]}`)
    .join(', ');

/** Advice must name all five rules, because setting one changes the defaults of the others. */
const formatCopyRules = (keep: KeepPolicy): string =>
  RULES.map(({ name }) => `BACKUP_COPY_KEEP_${name.toUpperCase()}=${keep[name]}`).join(' ');

/** The step that must come before a change of BACKUP_KEEP_*, as the start of a clause. Empty if no second store inherits the change. */
export const adviseOnInheritance = ({ copy }: Config['backup']): string =>
  copy?.inheritsRules
    ? `first keep the second store's rules with ${formatCopyRules(copy.keep)} ` +
      '(in the chart: backup.copy.keepLast and so on), and then '
    : '';

export const keepsAll = ({ keep }: Pick<Retention, 'keep'>): boolean =>
  RULES.every(({ name }) => keep[name] === 0);

export const isFuture = ({ at, name }: CatalogEntry, { now, own }: Retention): boolean =>
  at.getTime() > now.getTime() && name !== own;

function selectByRule(
  rule: Rule,
  limit: number,
  sorted: readonly CatalogEntry[],
  counts: Counts,
): CatalogEntry[] {
  const kept = findNewestPerPeriod(rule, limit, sorted, counts);
  if (kept.length === limit) return kept;
  const oldest = sorted.findLast(counts);
  return oldest === undefined || kept.at(-1) === oldest ? kept : [...kept, oldest];
}

/** Whether a rule may count the backup. */
type Counts = (backup: CatalogEntry) => boolean;

/** Finds the newest backup of each of the last `limit` periods that have one. */
function findNewestPerPeriod(
  rule: Rule,
  limit: number,
  sorted: readonly CatalogEntry[],
  counts: Counts,
): CatalogEntry[] {
  const found: CatalogEntry[] = [];
  let last: number | undefined;
  for (const backup of sorted) {
    if (found.length === limit) break;
    if (!counts(backup)) continue;
    const period = rule.period(backup.at);
    if (period === last) continue;
    last = period;
    found.push(backup);
  }
  return found;
}

/**
 * Selects the remnants (manifests whose data file is gone) that no rule would keep if the backup were still there. Each is
 * decided alone, so that it takes no place from a backup that exists.
 */
export function selectRemnants(
  backups: readonly CatalogEntry[],
  remnants: readonly CatalogEntry[],
  retention: Retention,
): CatalogEntry[] {
  if (keepsAll(retention)) return [];
  const sorted = backups.toSorted(compareNewestFirst);
  const counts = (backup: CatalogEntry): boolean => !isFuture(backup, retention);
  // Computed once, because there can be as many remnants as backups.
  const rules = RULES.map((rule) => {
    const limit = retention.keep[rule.name];
    return { rule, limit, found: findNewestPerPeriod(rule, limit, sorted, counts) };
  });
  const oldest = sorted.findLast(counts);
  return remnants.filter((remnant) => {
    if (isFuture(remnant, retention) || remnant.name === retention.own) return false;
    const isOldest = oldest === undefined || compareNewestFirst(remnant, oldest) > 0;
    return !rules.some(({ rule, limit, found }) => {
      const newer = found.filter((backup) => compareNewestFirst(backup, remnant) < 0);
      if (newer.length === limit) return false;
      const before = newer.at(-1);
      return isOldest || before === undefined || rule.period(before.at) !== rule.period(remnant.at);
    });
  });
}

/** Finds the longest period in which this is the only backup. Undefined if there is another on the same day. */
export function findSolePeriod(
  backup: CatalogEntry,
  others: readonly CatalogEntry[],
): 'month' | 'week' | 'day' | undefined {
  const isAlone = (name: Rule['name']): boolean => {
    const rule = RULES.find((one) => one.name === name);
    return rule !== undefined && others.every(({ at }) => rule.period(at) !== rule.period(backup.at));
  };
  if (!isAlone('daily')) return undefined;
  if (!isAlone('weekly')) return 'day';
  return isAlone('monthly') ? 'month' : 'week';
}
