import { PLAIN_NAME } from '../../config/settings.ts';
import { DAY_MS } from '../../util/async.ts';
import type { Manifest } from '../manifest.ts';
import type { BackupFacts } from './formats.ts';
import { countKeys, describeMissingKeys, type LossRules, MIN_KEYS, selectResources } from './measure.ts';
import { listTenants } from './tenants.ts';

// Compares two backups.

/** Extracts what is compared. The rest of a manifest is too large to keep for many backups. */
export function toFacts(manifest: Manifest): BackupFacts {
  const { name, cluster, startedAt, revision, raftAppliedIndex, keys, member, oddMembers } = manifest;
  const { node, lineage, keysWithoutLease, usage, expendableKeys, lock, comparison, uncompared } = manifest;
  const tenants = usage && listTenants(usage);
  return {
    name,
    cluster,
    startedAt,
    revision,
    raftAppliedIndex,
    keys,
    memberId: member.id,
    ...(oddMembers && { oddMembers }),
    ...(node !== undefined && PLAIN_NAME.test(node) && { node }),
    ...(lineage && { lineage }),
    ...(keysWithoutLease !== undefined && { keysWithoutLease }),
    ...(usage && { events: usage.resources.find(({ resource }) => resource === 'events')?.keys ?? 0 }),
    ...(usage && { resources: selectResources(usage.resources, usage.applications) }),
    ...(tenants && { tenants }),
    ...(expendableKeys !== undefined && { expendableKeys }),
    ...(lock && { lock }),
    ...(comparison?.baseline !== undefined && { baseline: comparison.baseline }),
    ...(comparison?.isCompactionDue && { isCompactionDue: true }),
    ...(uncompared && { uncompared }),
  };
}

/** Names what a backup's `oddMembers` says of the members' data. `outvoted` are the members that it lists. */
export function getAgreement({ oddMembers }: Pick<BackupFacts, 'oddMembers'>) {
  if (oddMembers === undefined) return 'no-difference';
  return oddMembers.length === 0 ? 'no-majority' : 'outvoted';
}

/** Whether this member is not known to have had the backup's data, because the members differed. */
export const mayHaveDiffered = (backup: BackupFacts, memberId = ''): boolean =>
  getAgreement(backup) === 'no-majority' || (backup.oddMembers?.includes(memberId) ?? false);

/** Whether `backup` is of a cluster that replaced the one with this ID by a restore. */
export const isSuccessorOf = (backup: BackupFacts, id: string): boolean =>
  backup.lineage?.predecessors.includes(id) ?? false;

/** Whether two backups are of one cluster, which may have been restored in between. A clone is another cluster. */
export const areRelated = (a: BackupFacts, b: BackupFacts): boolean =>
  a.cluster.id === b.cluster.id || isSuccessorOf(a, b.cluster.id) || isSuccessorOf(b, a.cluster.id);

/**
 * Describes why `current` lacks the history of `previous`, as after a start with an empty data directory.
 * @param isOtherHistory whether etcd has shown that, although the revision has not fallen
 */
export function describeMissingHistory(
  previous: BackupFacts,
  current: BackupFacts,
  isOtherHistory = false,
): string | undefined {
  // Another ID can also be a cluster that shares the name, or a clone, whose revision a restore has raised.
  const isSameId = previous.cluster.id === current.cluster.id;
  const isSameCluster = areRelated(previous, current);
  // Without a majority, runs take turns among members whose revisions differ.
  // The turns end with a quorum that agrees, which the lock needs. A cluster that has started empty has applied fewer entries.
  const isTurn =
    getAgreement(current) === 'no-difference'
      ? getAgreement(previous) === 'no-majority' &&
        current.lock &&
        current.raftAppliedIndex > previous.raftAppliedIndex
      : mayHaveDiffered(previous, current.memberId);
  if (isSameId && isTurn && previous.memberId !== current.memberId) return undefined;
  if (countKeys(previous) < (isSameCluster ? 1 : MIN_KEYS) || (!isSameCluster && previous.lineage))
    return undefined;
  if (current.revision < previous.revision)
    return `the revision fell from ${previous.revision} to ${current.revision}`;
  return isSameId && isOtherHistory
    ? `the history up to revision ${previous.revision} was replaced`
    : undefined;
}

/** Describes what suggests a loss of data between two backups; undefined if nothing does, or if a restore explains it. */
export function describeLoss(
  previous: BackupFacts,
  current: BackupFacts,
  rules: LossRules,
  isOtherHistory = false,
): string | undefined {
  if (rules.threshold === 0 || isRestored(previous, current)) return undefined;
  return (
    describeMissingHistory(previous, current, isOtherHistory) ?? describeMissingKeys(previous, current, rules)
  );
}

type Position = Pick<BackupFacts, 'lineage' | 'startedAt' | 'revision' | 'raftAppliedIndex'>;

/** A backup reads the raft index a moment before the revision. */
const MAX_WRITES_BETWEEN_READS = 1000;

/**
 * Whether `restore` ran between two backups. If it could not record that, the revision shows it: a restore raises it to the
 * clock's milliseconds (see `chooseRevision`). Writes cannot imitate that, because each one also needs a raft entry.
 */
export function isRestored(previous: Position, current: Position): boolean {
  const { lineage } = current;
  // A backup that has the same record is from after the restore, whatever the clocks say.
  const isNewRecord = lineage !== undefined && lineage.restoredAt !== previous.lineage?.restoredAt;
  if (isNewRecord && Date.parse(lineage.restoredAt) > Date.parse(previous.startedAt)) return true;
  const rise = current.revision - previous.revision;
  const entries = Math.max(0, current.raftAppliedIndex - previous.raftAppliedIndex);
  return (
    current.revision > Date.parse(previous.startedAt) - DAY_MS && rise > entries + MAX_WRITES_BETWEEN_READS
  );
}
