import { PLAIN_NAME } from '../../config/settings.ts';
import { DAY_MS } from '../../util/async.ts';
import { areRelated, describeLoss, describeMissingHistory, isRestored, isSuccessorOf } from './compare.ts';
import type { BackupFacts, Loss } from './formats.ts';
import {
  getNameTime,
  getStartTime,
  hasBackup,
  isOlder,
  type Knowledge,
  listKnownBackups,
} from './knowledge.ts';
import { describeMissingKeys, measureFall } from './measure.ts';

// Finds the losses that no run has recorded yet. There are two comparisons: the cluster with its baseline, and the last
// backup of each store with the one that followed it.

export interface LossFinding {
  loss: Loss;
  /** What suggests the loss; undefined if it is only possible. */
  reason?: string | undefined;
}

/** @param known newest first */
export const findNewestWithSameId = (
  known: readonly BackupFacts[],
  current: BackupFacts,
): BackupFacts | undefined => known.find(({ cluster }) => cluster.id === current.cluster.id);

/** Compares the cluster with the last backup whose data it should still have: the baseline. */
export function compareWithBaseline(
  knowledge: Knowledge,
  current: BackupFacts,
): { baseline?: BackupFacts; finding?: LossFinding } {
  const { isOtherHistory, node, records = [] } = knowledge;
  const known = listKnownBackups(knowledge);

  const restored = findRestoredBackup(knowledge, known, current);
  const baseline = restored ?? choosePrevious(known, current, isOtherHistory);
  if (baseline === undefined) return {};

  const reason = restored
    ? describeMissingKeys(restored, current, knowledge)
    : describeLoss(baseline, current, knowledge, isOtherHistory);
  if (reason === undefined) return { baseline };

  // Only etcd knows the newest backup of all nodes, and it may have lost that record with its data.
  const isReported = restored !== undefined || records.some(({ newest }) => newest.name === baseline.name);
  const loss = createLoss(knowledge, baseline, current, node !== undefined && !isReported);
  return { baseline, finding: { loss, reason } };
}

/** After this time, an empty store is more likely new than unused since the restore. */
const RECENT_RESTORE_MS = 7 * DAY_MS;

/** Finds the backup that the cluster was restored from, unless the cluster has been backed up since. */
function findRestoredBackup(
  { first, copy, node }: Knowledge,
  known: readonly BackupFacts[],
  current: BackupFacts,
): BackupFacts | undefined {
  const { restoredAt = '', backup: name, source } = current.lineage ?? {};
  if (name === undefined || known.some(({ lineage }) => lineage?.restoredAt === restoredAt)) return undefined;
  if (hasBackup(first, name) || hasBackup(copy, name)) return known.find((backup) => backup.name === name);

  // The backup is on another node or in another directory, so only the record of the restore describes it.
  const isRecent = getStartTime(current) - Date.parse(restoredAt) < RECENT_RESTORE_MS;
  const isFirstSinceRestore = isRecent || node !== undefined || known.length > 0;
  if (source === undefined || getNameTime(name) === 0 || !isFirstSinceRestore) return undefined;
  return {
    name,
    cluster: { ...current.cluster, name: source.cluster },
    ...(source.node !== undefined && { node: source.node }),
    startedAt: new Date(getNameTime(name)).toISOString(),
    revision: 0,
    raftAppliedIndex: 0,
    keys: source.keys,
    keysWithoutLease: source.keys,
    ...(source.resources && { resources: source.resources }),
  };
}

/**
 * Chooses the newest backup with the cluster's ID, if the cluster continues its history: newer ones are then of an undone restore,
 * or of another cluster. An etcd that starts empty gets its first ID again, so otherwise it is the newest of any ID that the
 * cluster has had.
 */
function choosePrevious(
  known: readonly BackupFacts[],
  current: BackupFacts,
  isOtherHistory = false,
): BackupFacts | undefined {
  const own = findNewestWithSameId(known, current);
  if (own !== undefined && own.revision <= current.revision && !isOtherHistory) return own;

  return selectOwn(known, current)[0];
}

/** Selects the backups of a cluster. If there are none and it was not restored, it may have been recreated with a new ID. */
function selectOwn(backups: readonly BackupFacts[], reference: BackupFacts): BackupFacts[] {
  const related = backups.filter((backup) => areRelated(backup, reference));
  if (related.length > 0 || reference.lineage) return related;
  return backups.filter(({ cluster }) => cluster.name === reference.cluster.name);
}

/**
 * Compares the last backup of each store with the next backup of the cluster, which another store or node has. Once a store gets
 * a newer backup, nothing looks at this one again.
 * @param recorded the losses that are known already
 */
export function checkLastBackups(knowledge: Knowledge, recorded: readonly Loss[]): LossFinding[] {
  const { current, first, copy, neighbors = [] } = knowledge;
  const known = [...(current ? [current] : []), ...listKnownBackups(knowledge)];
  const [reference = known[0]] = current ? [current] : first.backups;
  if (reference === undefined) return [];
  const names = new Set(known.map(({ name }) => name));
  const stores = [first.backups, copy?.backups ?? [], neighbors];
  const lastBackups = stores.flatMap((backups) =>
    selectLast(
      backups.filter(({ name }) => names.has(name)),
      reference,
    ),
  );

  const findings: LossFinding[] = [];
  for (const last of lastBackups.toSorted((a, b) => getStartTime(b) - getStartTime(a))) {
    const next = known.findLast(
      (one) => getStartTime(one) > getStartTime(last) && areRelated(one, reference),
    );
    const finding =
      next && checkGap(knowledge, last, next, [...recorded, ...findings.map(({ loss }) => loss)]);
    if (finding) findings.push(finding);
  }
  return findings;
}

/** Selects a store's newest backup of the cluster, and its older ones as far as the comparison with them has failed. */
function selectLast(backups: readonly BackupFacts[], reference: BackupFacts): BackupFacts[] {
  const candidates = selectOwn(backups, reference);
  const end = candidates.findIndex(({ uncompared }) => !uncompared);
  return end < 0 ? candidates : candidates.slice(0, end + 1);
}

/**
 * Decides whether data was lost between a store's last backup and the next one that is known. For example, with node disks:
 * - Monday: cp-1 takes backup A.
 * - Tuesday: cp-2 takes B (`last`). Then etcd starts empty, and loses the nodes' records.
 * - Wednesday: cp-1 takes C (`next`). It cannot see B, so its alarm names A.
 * - Thursday: cp-2 runs. B is newer than A and also precedes that loss, so this function returns a loss for B.
 */
function checkGap(
  knowledge: Knowledge,
  last: BackupFacts,
  next: BackupFacts,
  recorded: readonly Loss[],
): LossFinding | undefined {
  const { node } = knowledge;
  const losses = recorded.filter(
    ({ state, noticedAt }) => state !== 'possible' && Date.parse(noticedAt) > getStartTime(last),
  );
  if (losses.some(({ backup }) => backup === last.name)) return undefined;

  // Another node may have found the same loss, and has then postponed its compaction.
  const waited = losses.some(({ hasWaited }) => hasWaited) && ({ hasWaited: true } as const);

  // A run that could not see this backup has named an older one.
  const showsLoss = describeLoss(last, next, knowledge) !== undefined;
  const around = losses.find(
    (loss) =>
      isBetterFor(last, loss, losses) &&
      !wasRestoredBefore(knowledge, last, loss) &&
      (showsLoss || !wasKnownTo(knowledge, last, loss)),
  );
  if (around && areRelated(last, next) && !isRestored(last, next)) {
    const loss = {
      ...createLoss(knowledge, last, next, around.isUncertain),
      ...waited,
      noticedAt: around.noticedAt,
      fall: around.fall,
    };
    return { loss, reason: `the loss that was first reported for ${around.backup} happened` };
  }

  // Keys can disappear gradually, but a revision never falls.
  const reason = describeGap(knowledge, last, next);
  const isUnreportedWipe =
    last.cluster.id === next.cluster.id && next.revision < last.revision && losses.length === 0;
  if (reason !== undefined && (isUnreportedWipe || isNextInLine(knowledge, last, next)))
    return { loss: { ...createLoss(knowledge, last, next, node !== undefined), ...waited }, reason };

  if (!isLossPossible(knowledge, last, next)) return undefined;
  return {
    loss: { ...createLoss(knowledge, last, next), noticedAt: knowledge.now.toISOString(), state: 'possible' },
  };
}

/** Whether data may have been lost directly after `last`, although the backups that could show it are out of reach. */
function isLossPossible(knowledge: Knowledge, last: BackupFacts, next: BackupFacts): boolean {
  const lacksKeys = describeMissingKeys(last, next, knowledge) !== undefined;
  // A restore or a wipe erases what other nodes have found. And without its backup, a restore cannot be checked.
  if (isRestored(last, next))
    return knowledge.node !== undefined || (lacksKeys && next.lineage?.backup === undefined);

  // Other nodes may report a gradual decline or a later loss. A mere hint must not cost the only backup with these keys.
  return lacksKeys || describeMissingHistory(last, next) !== undefined;
}

/** Whether `last` is newer than every backup that was named for a loss. @param losses were noticed after `last` */
function isBetterFor(
  last: BackupFacts,
  { backup, state, isUncertain, noticedAt }: Loss,
  losses: readonly Loss[],
): boolean {
  if (last.uncompared || !isOlder(backup, last.name) || (state === 'ended' && !isUncertain)) return false;
  return !losses.some((other) => other.noticedAt === noticedAt && isOlder(last.name, other.backup));
}

/** Whether a restore had replaced the data of `last` before this loss. */
const wasRestoredBefore = (knowledge: Knowledge, last: BackupFacts, { noticedAt }: Loss): boolean =>
  [knowledge.current, ...listKnownBackups(knowledge)].some((one) => {
    const restoredAt = Date.parse(one?.lineage?.restoredAt ?? '');
    const isBetween = getStartTime(last) < restoredAt && restoredAt < Date.parse(noticedAt);
    return one !== undefined && isBetween && areRelated(last, one);
  });

/** Whether the run that took `last` knew of this loss. If that run was killed, another node finds the loss again, at a later time. */
const wasKnownTo = ({ first, copy }: Knowledge, last: BackupFacts, loss: Loss): boolean =>
  [...first.losses, ...(copy?.losses ?? [])].some(
    ({ state, noticedAt }) =>
      state !== 'possible' &&
      isAfterBackup(noticedAt, loss.backup) &&
      Date.parse(noticedAt) <= getStartTime(last),
  );

/** A backup's name has its time to the second. */
const isAfterBackup = (time: string, name: string): boolean => Date.parse(time) >= getNameTime(name) + 1000;

function describeGap(knowledge: Knowledge, last: BackupFacts, next: BackupFacts): string | undefined {
  if (isRestored(last, next))
    return next.lineage?.backup === last.name ? describeMissingKeys(last, next, knowledge) : undefined;
  // An undone restore also returns to an earlier ID and revision.
  const mayBeUndone = isSuccessorOf(last, next.cluster.id);
  return (
    (mayBeUndone ? undefined : describeMissingHistory(last, next)) ??
    describeMissingKeys(last, next, knowledge)
  );
}

/** Whether `next` directly followed `last`, but was not compared with it. */
function isNextInLine({ records = [], node }: Knowledge, last: BackupFacts, next: BackupFacts): boolean {
  if (next.uncompared) return records.every(({ newest }) => newest.node === node);
  if (next.baseline === undefined) return true;
  if (last.cluster.id === next.cluster.id) return isOlder(next.baseline, last.name);
  // If both IDs have taken backups since the restore, they are two clusters.
  return (
    isSuccessorOf(last, next.cluster.id) &&
    getNameTime(next.baseline) < Date.parse(last.lineage?.restoredAt ?? '')
  );
}

export function createLoss(
  knowledge: Knowledge,
  before: BackupFacts,
  after: BackupFacts,
  isUncertain = false,
): Loss {
  const { node, current, isOtherHistory } = knowledge;
  const lacksHistory = describeMissingHistory(before, after, isOtherHistory && after.name === current?.name);
  const fall = lacksHistory ? undefined : measureFall(before, after, knowledge);
  const { name: directory } = before.cluster;
  const isOwn = areRelated(before, after) || after.lineage?.backup === before.name;
  return {
    backup: before.name,
    ...(node !== undefined &&
      before.node !== undefined &&
      PLAIN_NAME.test(before.node) && { node: before.node }),
    ...(directory !== after.cluster.name && PLAIN_NAME.test(directory) && { directory }),
    ...(!isOwn && { otherId: before.cluster.id }),
    raisedBy: after.cluster.id,
    noticedAt: after.startedAt,
    state: 'open',
    ...(isUncertain && { isUncertain }),
    ...(fall && { fall }),
  };
}
