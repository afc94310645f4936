import { mayHaveDiffered } from '../../backup/loss/compare.ts';
import { formatWhen } from '../../util/format.ts';
import type { ListedBackup, RestorableBackup } from '../backups.ts';
import type { OwnData, RecoverableData } from '../data/member-data.ts';
import {
  countPendingEntries,
  describeLosses,
  type Diagnosis,
  estimateRevision,
  type PeerRevision,
} from './diagnosis.ts';
import { formatMembers, isSameMember } from './members.ts';

// Chooses where the data comes from if there is no healthy cluster to join.

/** `member` is this member's database with its WAL, and `database` is that file alone. */
type Source = 'peer' | 'member' | 'database' | 'backup';

export interface Sources {
  own: OwnData;
  /** The most up-to-date running peer. */
  best: PeerRevision | undefined;
  /** Newest first. */
  backups: readonly RestorableBackup[];
}

/**
 * Chooses the source that loses the least data. A database alone is the least verified one, so it loses every tie.
 * @param isStalled whether the running peers have only their databases too
 */
export function chooseSource({ own, best, backups }: Sources, isStalled = false): Source {
  const data = typeof own === 'string' || (!own.wal && isOutranked(own, backups)) ? undefined : own;
  const [ownRevision, peerRevision] = [data ? estimateRevision(data) : 0, best?.revision ?? 0];
  const revision = Math.max(ownRevision, peerRevision);
  const [newest] = backups;
  // After an undone restore, the newest backup can have a higher revision, and still be older than the member's data.
  const ownNewest = backups.find(({ clusterId }) => clusterId === data?.clusterId);
  const isNewer =
    newest && ownNewest && ownNewest !== newest && data?.modifiedAt
      ? revision > ownNewest.revision && data.modifiedAt > new Date(newest.takenAt)
      : revision > (newest?.revision ?? 1);
  if (!isNewer) return 'backup';
  if (data?.wal) return ownRevision >= peerRevision ? 'member' : 'peer';
  return ownRevision > peerRevision || (isStalled && ownRevision === peerRevision) ? 'database' : 'peer';
}

/**
 * Says why a database is damaged if it has applied more entries than its cluster's newest backup, and has a lower revision.
 * Older backups do not count: a cluster that was created again can have the same ID, and its indexes start again.
 * @param backups newest first
 */
export function findLostWrites(own: RecoverableData, backups: readonly ListedBackup[]): string | undefined {
  const newest = backups.find(({ clusterId, facts }) =>
    own.clusterId ? clusterId === own.clusterId : own.members.some(({ id }) => id === facts.memberId),
  )?.facts;
  if (newest === undefined || own.appliedIndex <= newest.raftAppliedIndex || own.revision >= newest.revision)
    return undefined;
  // If the members differed, the backup's revision says nothing about one that was not in its majority.
  if (mayHaveDiffered(newest, own.memberId) && newest.memberId !== own.memberId) return undefined;
  return `its database is damaged (it is newer than the backup ${newest.name}, but has revision ${own.revision} instead of at least ${newest.revision})`;
}

const isCorrupt = ({ alarms, memberId }: RecoverableData): boolean =>
  alarms.some((alarm) => alarm.type === 'CORRUPT' && alarm.memberId === memberId);

/** After etcd has started empty, the last good backup has a higher revision than the newest one. */
const isOutranked = (database: RecoverableData, backups: Sources['backups']): boolean =>
  backups.some(
    ({ isProposed, isBeforeLoss, revision }) =>
      isCorrupt(database) || (isProposed && isBeforeLoss && revision >= database.revision),
  );

const COMPARE_ADVICE =
  'A stopped member may have newer data. To compare, first run etcd-upkeep restore on its node, and answer no.';

/** For the first node's question. The data of a stopped peer cannot be seen from here. */
export function adviseToCompare({ isHealthy, healthyCluster, peers, clusters }: Diagnosis): string {
  const running = clusters.flatMap((cluster) => cluster.running);
  const isAnyStopped = peers.some((peer) => !running.some((one) => isSameMember(one, peer)));
  // A peer that is healthy alone may have started empty.
  const hasQuorum = isHealthy || (healthyCluster?.members.length ?? 0) > 1;
  return isAnyStopped && !hasQuorum ? `${COMPARE_ADVICE}\n\n` : '';
}

/** A member can have a low revision and still the most writes, because each WAL entry can be one. */
export function formatRevision(data: RecoverableData): string {
  const pending = countPendingEntries(data);
  return `revision ${data.revision}${pending ? `, and WAL entries: ${pending}` : ''}`;
}

/** Completes a sentence whose subject is the data. */
export const describeDataState = (own: OwnData): string =>
  typeof own === 'string'
    ? `cannot be used: ${own}`
    : `has ${formatRevision(own)}${own.damage ? `, but ${own.damage}` : ''}`;

export function describeOwnData({ peers }: Diagnosis, own: OwnData): string {
  const alarm = typeof own !== 'string' && isCorrupt(own) ? ' It has a CORRUPT alarm.' : '';
  const advice = peers.length > 0 && typeof own === 'string' ? `${COMPARE_ADVICE}\n` : '';
  return `${peers.length > 0 ? 'This member has no healthy quorum' : 'etcd is not healthy'}. The data of this member ${describeDataState(own)}.${alarm}\n${advice}`;
}

export function describeProposal(
  source: Exclude<Source, 'backup'>,
  { best, backups }: Sources,
  now: Date,
  replacesHealthy = false,
): string {
  const [newest] = backups;
  const comparison =
    newest === undefined ? 'no backup was found' : `the newest backup has revision ${newest.revision}`;
  const flag = replacesHealthy ? ' --replace-healthy' : '';
  const proposal =
    source === 'peer' && best
      ? `The most up-to-date member that responds is ${formatMembers([best.peer])}, with revision ${best.revision}; ${comparison}.\n` +
        `Proposed: run etcd-upkeep restore --from-member${flag} there, and --join here.`
      : `Proposed: ${source === 'member' ? '--from-member' : "this member's database alone"}, because no member that responds has newer data, and ${comparison}.`;
  const instead = newest
    ? `To restore a backup instead, answer no, and run etcd-upkeep restore NAME${flag}.\n`
    : '';
  return `${proposal}\n${describeLosses(backups, now)}${instead}\n`;
}

/** For the plan of a database alone. */
export const describeAlternative = (backups: Sources['backups'], now: Date): string =>
  backups[0]
    ? `The alternative is the newest backup: ${backups[0].name}, taken ${formatWhen(backups[0].takenAt, now)}.\n${describeLosses(backups, now)}\n`
    : 'No backup was found here. If another node or store has one with a higher revision, restore that backup instead.\n\n';
