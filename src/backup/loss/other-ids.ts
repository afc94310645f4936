import { areRelated, describeMissingHistory, isRestored, isSuccessorOf } from './compare.ts';
import { createLoss, type LossFinding } from './detect.ts';
import type { BackupFacts, Loss } from './formats.ts';
import { getStartTime, isOlder, type Knowledge, listKnownBackups } from './knowledge.ts';
import { describeFallOfTotal, describeMissingKeys } from './measure.ts';

// A restore by hand changes the cluster ID, and records no lineage. So a backup with another ID may be this cluster's, or a
// clone's. If etcd starts empty, it gets its first ID again, and such a backup may be its last good one.

/**
 * Compares the cluster with the backups that other IDs have taken in each store since its own, and names the newest that shows a loss.
 * @param recorded the losses that are known already
 */
export function checkOtherIds(knowledge: Knowledge, recorded: readonly Loss[]): LossFinding[] {
  const { current, first, copy, neighbors = [], node, records = [] } = knowledge;
  // Only the running cluster's records are known.
  const reference = current ?? records[0]?.newest ?? first.backups[0];
  if (reference === undefined) return [];
  const known = [...(current ? [current] : []), ...listKnownBackups(knowledge)];
  const own = known.filter((backup) => areRelated(backup, reference));

  const check = (last: BackupFacts): LossFinding[] => {
    const next = own.findLast((one) => getStartTime(one) > getStartTime(last));
    if (next === undefined) return [];
    if (isRestored(last, next)) return keepIfForgotten(knowledge, last, next);
    const losses = recorded.filter(
      ({ state, noticedAt }) => state !== 'possible' && Date.parse(noticedAt) > getStartTime(last),
    );
    if (losses.some(({ backup }) => !isOlder(backup, last.name) && isOlder(backup, next.name))) return [];

    const previous = own.find((one) => getStartTime(one) < getStartTime(last));
    const reason = describeLack(knowledge, { previous, last, next }, known);
    if (reason === undefined) return [];
    const waited = losses.some(({ hasWaited }) => hasWaited) && ({ hasWaited: true } as const);
    return [{ loss: { ...createLoss(knowledge, last, next, node !== undefined), ...waited }, reason }];
  };
  return [first.backups, copy?.backups ?? [], neighbors.slice(0, 1)].flatMap((backups) => {
    const end = backups.findIndex((one) => areRelated(one, reference));
    const byId = Map.groupBy(end < 0 ? backups : backups.slice(0, end), ({ cluster }) => cluster.id);
    const findings = [...byId.values()].flatMap(([last]) => (last ? check(last) : []));
    const newest = findings.find(({ reason }) => reason !== undefined);
    return findings.filter((one) => one === newest || one.reason === undefined);
  });
}

/**
 * A wipe erases the ID of a restored cluster, so the next restore cannot record that it replaces it. A later restore can inherit
 * that ID from a backup, and retention would then delete the last backup from before the wipe.
 */
function keepIfForgotten(knowledge: Knowledge, last: BackupFacts, next: BackupFacts): LossFinding[] {
  if (!last.lineage?.predecessors.some((id) => isSuccessorOf(next, id))) return [];
  return [{ loss: { ...createLoss(knowledge, last, next), state: 'possible' } }];
}

/** `previous` and `next` are the cluster's backups around `last`. */
function describeLack(
  knowledge: Knowledge,
  { previous, last, next }: { previous: BackupFacts | undefined; last: BackupFacts; next: BackupFacts },
  known: readonly BackupFacts[],
): string | undefined {
  const { current, isOtherHistory, threshold } = knowledge;
  // Only the total counts, because a clone often has other applications.
  const missingKeys = describeFallOfTotal(last, next, threshold);
  const wipe =
    previous &&
    !isRestored(previous, next) &&
    describeMissingHistory(previous, next, next === current && isOtherHistory);
  if (wipe) return missingKeys ?? wipe;
  // After further backups, fewer keys can be a gradual decline.
  if (last.cluster.name !== next.cluster.name || isOlder(last.name, next.baseline ?? last.name))
    return undefined;

  // An etcd that starts empty can pass the revision of `previous`. But a cluster that is merely smaller than another lacks keys too.
  const mayBeWiped =
    next.revision < last.revision ||
    (previous && previous.name === next.baseline && describeMissingKeys(previous, next, knowledge));
  const existedBefore = known.some(
    ({ cluster, baseline, lineage }) =>
      cluster.id === last.cluster.id &&
      baseline !== undefined &&
      baseline !== lineage?.backup &&
      isOlder(baseline, previous?.name ?? baseline),
  );
  return mayBeWiped && !existedBefore ? missingKeys : undefined;
}
