import { areRelated, describeLoss, isSuccessorOf } from '../../backup/loss/compare.ts';
import type { BackupFacts, Loss } from '../../backup/loss/formats.ts';
import { describeMissingKeys } from '../../backup/loss/measure.ts';

/** A held backup is proposed if the newest one still has less than half of its keys, whatever threshold the run had. */
export const LOST_FRACTION = 0.5;

/**
 * Chooses the default of a restore: the last backup before a loss from which the cluster has not recovered, or else the newest.
 * @param backups newest first
 * @param losses the most recent first
 * @returns a name, which is not among `backups` if that backup is on another node
 */
export function proposeBackup(backups: readonly BackupFacts[], losses: readonly Loss[]): string | undefined {
  return losses.find((loss) => isUnrecovered(loss, backups))?.backup ?? backups[0]?.name;
}

/**
 * Lists the backups of other clusters with the same name: those whose ID has backups both before and after one of this cluster.
 * Any other ID may be this cluster's from a restore by hand.
 * @param backups newest first
 * @param clusterId of this node's data. If it is unknown, or has no backup, the cluster is that of the newest backup
 */
export function selectOtherClusters(
  backups: readonly BackupFacts[],
  clusterId: string | undefined,
): BackupFacts[] {
  const [reference = backups[0]] = backups.filter(
    (one) => one.cluster.id === clusterId || isSuccessorOf(one, clusterId ?? ''),
  );
  const isOwn = (one: BackupFacts): boolean => reference !== undefined && areRelated(one, reference);
  const ids = backups.map(({ cluster }) => cluster.id);
  const others = [...new Set(ids)].filter((id) =>
    backups.slice(ids.indexOf(id), ids.lastIndexOf(id)).some(isOwn),
  );
  return backups.filter((one) => others.includes(one.cluster.id) && !isOwn(one));
}

function isUnrecovered({ backup, noticedAt }: Loss, backups: readonly BackupFacts[]): boolean {
  const held = backups.find(({ name }) => name === backup);
  // A clone with the same name says nothing about this cluster.
  const newest =
    backups.find((one) => held && one.startedAt > held.startedAt && areRelated(one, held)) ?? backups[0];
  if (newest === undefined || Date.parse(newest.lineage?.restoredAt ?? '') > Date.parse(noticedAt))
    return false;
  if (held === undefined || held === newest || Date.parse(newest.startedAt) < Date.parse(noticedAt))
    return true;

  const describe = newest.lineage?.backup === backup ? describeMissingKeys : describeLoss;
  return describe(held, newest, LOST_FRACTION) !== undefined;
}
