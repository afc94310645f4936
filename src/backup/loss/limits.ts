import { listLossHolds } from '../catalog.ts';
import { isApplicationsOnly, type Loss, MAX_LOSSES } from './formats.ts';
import { EMPTY_STORE, hasBackup, type Knowledge } from './knowledge.ts';
import { countLastingKeys } from './measure.ts';

// Bounds the holds and the recorded losses, so that a cluster that shrinks regularly does not fill the stores. Ordinary cleanups
// trigger the rule for applications, so its alarms have their own limit, and never displace the others.
// With node disks, each node has its own limit. Of more than eight alarms, some may appear only on their own node.
// A backup whose hold ends stays for a grace period. A full store, or eight more ended holds, can shorten that period. If the
// newest manifests do not list the alarm, the backup can be deleted at once.
// Each function takes the most recent loss first.

const splitByRule = (losses: readonly Loss[]): Loss[][] => [
  losses.filter((loss) => !isApplicationsOnly(loss)),
  losses.filter(isApplicationsOnly),
];

/** How many of the most recent loss holds are kept. */
const NEWEST_HOLDS = 2;

/**
 * Selects the most recent losses, the oldest, the largest fall and the largest backup. An etcd that keeps starting empty must
 * not displace those.
 * @param sizes the lasting keys by backup. Without a recorded fall, all of them count as lost
 */
function selectStaying(losses: readonly Loss[], sizes?: ReadonlyMap<string, number>): Loss[] {
  const falls = losses.map(({ backup, fall }) => fall?.keys ?? sizes?.get(backup) ?? 0);
  const keys = losses.map(({ backup }) => sizes?.get(backup) ?? 0);
  const largest = [falls, keys].map((counts) => counts.lastIndexOf(Math.max(...counts)));
  return losses.filter(
    (_, index) => index < NEWEST_HOLDS || index === losses.length - 1 || largest.includes(index),
  );
}

/** Finds the backups whose holds end. */
export function findSurplus({ first, copy = EMPTY_STORE }: Knowledge, losses: readonly Loss[]): string[] {
  const heldCopies = listLossHolds(copy.listing).map(({ name }) => name);
  const holds = losses
    .filter(({ state, backup }) => state === 'open' || heldCopies.includes(backup))
    .filter(({ backup }) => hasBackup(first, backup) || hasBackup(copy, backup));
  const sizes = new Map([...copy.backups, ...first.backups].map((one) => [one.name, countLastingKeys(one)]));

  return splitByRule(holds).flatMap((group) => {
    const open = group.filter(({ state }) => state === 'open');
    const staying = selectStaying(open, sizes);
    // A backup whose manifest could not be read may be the largest one.
    return group
      .slice(NEWEST_HOLDS, -1)
      .filter((loss) => sizes.has(loss.backup) && !staying.includes(loss))
      .map(({ backup }) => backup);
  });
}

/** How many possible and how many ended losses are passed on. The ended ones keep a stale node from raising an alarm again. */
const MAX_CLOSED = MAX_LOSSES / 3;

export const getEndTime = ({ keptUntil, noticedAt }: Loss): number => Date.parse(keptUntil ?? noticedAt);

/** Bounds the list. Of too many open losses it prefers those that a store keeps. */
export function limitLosses(losses: readonly Loss[]): Loss[] {
  const { open = [], possible = [], ended = [] } = Object.groupBy(losses, ({ state }) => state);
  const hints = splitByRule(possible).flat().slice(0, MAX_CLOSED);
  // The ended ones also get the free places, because an operator may release many alarms at once.
  const maxEnded = Math.max(MAX_CLOSED, MAX_LOSSES - open.length - hints.length);
  const closed = [...hints, ...ended.toSorted((a, b) => getEndTime(b) - getEndTime(a)).slice(0, maxEnded)];
  const preferred = splitByRule(open).flatMap((group) => selectStaying(group));
  const kept = [...new Set([...preferred, ...open])].slice(0, MAX_LOSSES - closed.length);
  return [...open.filter((loss) => kept.includes(loss)), ...closed];
}
