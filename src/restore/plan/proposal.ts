import { areRelated, describeLoss, isSuccessorOf } from '../../backup/loss/compare.ts';
import { type BackupFacts, isApplicationsOnly, type Loss } from '../../backup/loss/formats.ts';
import { getNameTime } from '../../backup/loss/knowledge.ts';
import { describeMissingKeys, type LossRules } from '../../backup/loss/measure.ts';

/** A held backup is proposed if the newest one still has less than half of its keys, whatever threshold the run had. */
export const LOST_FRACTION = 0.5;

/** A cluster that has run for longer without some applications has probably removed them on purpose. */
const MAX_AGE_MS = 7 * 24 * 3_600_000;

interface Proposal {
  /** The default. It is not among the listed backups if it is on another node. */
  proposed?: string | undefined;
  /** If there is no default, the held backup that may be a better choice than the newest one. */
  outdated?: string;
  /** The last backup before a large loss that a later deletion of applications would hide. */
  earlier?: string | undefined;
}

/**
 * Chooses the default of a restore: the last backup before a loss from which the cluster has not recovered, or else the newest.
 * Missing applications alone may be a cleanup. So they never make an old backup the default.
 * @param backups newest first
 * @param losses the most recent first
 */
export function proposeBackup(backups: readonly BackupFacts[], losses: readonly Loss[]): Proposal {
  const newest = backups[0]?.name;
  const recent = losses.find((loss) => isUnrecovered(loss, backups, { threshold: LOST_FRACTION }));
  if (recent === undefined || newest === undefined) return { proposed: newest };

  const withoutApplications = { threshold: LOST_FRACTION, ignoresApplications: true };
  const large = losses.find(
    (loss) => !isApplicationsOnly(loss) && isUnrecovered(loss, backups, withoutApplications),
  );
  if (recent === large) return { proposed: recent.backup };
  const isOld = getNameTime(newest) - getNameTime(recent.backup) > MAX_AGE_MS;
  return { ...(isOld ? { outdated: recent.backup } : { proposed: recent.backup }), earlier: large?.backup };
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

function isUnrecovered(
  { backup, noticedAt }: Loss,
  backups: readonly BackupFacts[],
  rules: LossRules,
): boolean {
  const held = backups.find(({ name }) => name === backup);
  // A clone with the same name says nothing about this cluster.
  const newest =
    backups.find((one) => held && one.startedAt > held.startedAt && areRelated(one, held)) ?? backups[0];
  if (newest === undefined || Date.parse(newest.lineage?.restoredAt ?? '') > Date.parse(noticedAt))
    return false;
  if (held === undefined || held === newest || Date.parse(newest.startedAt) < Date.parse(noticedAt))
    return true;

  const describe = newest.lineage?.backup === backup ? describeMissingKeys : describeLoss;
  return describe(held, newest, rules) !== undefined;
}
