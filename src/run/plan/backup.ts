import { formatRules, keepsAll } from '../../backup/retention.ts';
import {
  type ClusterStatus,
  formatMember,
  getVoters,
  isOutvoted,
  lacksMajority,
  type Member,
} from '../../etcd/types.ts';
import { type Decision, type Policy, proceed, refuse, skip } from './decision.ts';
import { listBackupDoubts, listCorruptAlarms } from './health.ts';

export function decideBackup(cluster: ClusterStatus, { backup }: Pick<Policy, 'backup'>): Decision {
  if (!backup.enabled) return skip('step-disabled', 'BACKUP_ENABLED is false');
  const [source] = rankBackupSources(cluster);
  if (source === undefined) {
    const silent = getVoters(cluster).map(
      (member) => `${formatMember(member)}: ${member.problem?.message ?? 'it did not respond'}`,
    );
    return refuse('etcd-unreachable', `no voting member can serve a snapshot (${silent.join('; ')})`);
  }
  const { member, doubts } = source;
  const role = member.id === cluster.leaderId ? 'the leader' : 'a follower';
  return proceed(
    [`from ${formatMember(member)}, ${role}, at revision ${member.status?.revision}`, ...doubts].join('; '),
  );
}

/** A member that can serve the snapshot. */
export interface BackupSource {
  member: Member;
  /** Why this backup may be bad, although no member is better. */
  doubts: readonly string[];
}

/**
 * The members that can serve the snapshot, the best first; none if no voting member responds. A member with doubtful data
 * is only in the list if there is no other, and then alone: it must not replace a better one that fails.
 */
export function rankBackupSources(cluster: ClusterStatus): BackupSource[] {
  const members = rankMembers(cluster);
  const trusted = members.filter(
    (member) =>
      !isDamaged(member, cluster) &&
      !hasCorruptAlarm(member, cluster) &&
      !isOutvoted(cluster.hashes, member.id),
  );
  const candidates = trusted.length > 0 ? trusted : members.slice(0, 1);
  return candidates.map((member) => ({ member, doubts: listSourceDoubts(member, cluster) }));
}

/**
 * The voting members that respond, the best first: a healthy follower, the leader, then the one with the newest data. A
 * member that is damaged, that a CORRUPT alarm names, or whose data differs from the majority's, comes last. Without a majority,
 * the one whose last backup is the oldest comes first.
 */
function rankMembers(cluster: ClusterStatus): Member[] {
  const { hashes, lastSources = [] } = cluster;
  const rank = (member: Member): number[] => {
    const unhealthy = member.problem !== undefined;
    const leads = member.id === cluster.leaderId;
    return [
      Number(isDamaged(member, cluster)),
      Number(hasCorruptAlarm(member, cluster)),
      Number(isOutvoted(hashes, member.id)),
      Number(unhealthy),
      lastSources.includes(member.id) ? lastSources.length - lastSources.indexOf(member.id) : 0,
      Number(hashes.method === 'revisions' && !hashes.candidates.includes(member.id)),
      // Without a comparison, a follower that is behind may have lost writes.
      Number(leads && !unhealthy && hashes.kind !== 'not-comparable'),
      -(member.status?.revision ?? 0),
      -(member.status?.raftAppliedIndex ?? 0),
      Number(leads),
    ];
  };
  return getVoters(cluster)
    .filter((member) => member.status !== undefined)
    .toSorted((a, b) => compareRanks(rank(a), rank(b)));
}

function compareRanks(a: readonly number[], b: readonly number[]): number {
  const at = a.findIndex((value, index) => value !== b[index]);
  return at < 0 ? 0 : (a[at] ?? 0) - (b[at] ?? 0);
}

const hasCorruptAlarm = ({ id }: Member, cluster: ClusterStatus): boolean =>
  listCorruptAlarms(cluster).some(({ memberId }) => memberId === id);

const isDamaged = ({ id }: Member, { damaged }: ClusterStatus): boolean => damaged?.[id] !== undefined;

function listSourceDoubts(member: Member, cluster: ClusterStatus): string[] {
  const { hashes } = cluster;
  return [
    ...(hasCorruptAlarm(member, cluster)
      ? ['it has a CORRUPT alarm, and no other voting member responds']
      : []),
    ...(isOutvoted(hashes, member.id)
      ? ['the majority has different data, but none of its members is usable']
      : []),
    ...(lacksMajority(hashes) ? ['no majority has the same data, so this copy may be the wrong one'] : []),
    ...(member.problem === undefined ? [] : [`it is unhealthy: ${member.problem.message}`]),
  ];
}

/** Whether old backups may be deleted once this run's own is verified. */
export function decidePrune(cluster: ClusterStatus, { backup }: Policy): Decision {
  if (!backup.enabled) return skip('step-disabled', 'BACKUP_ENABLED is false');
  if (keepsAll(backup)) return skip('step-disabled', 'every BACKUP_KEEP_* is 0: all backups are kept');
  // One unhealthy member is no reason to keep them: the disk would fill.
  const doubts = listBackupDoubts(cluster);
  if (doubts.length > 0) {
    return refuse(
      'cluster-unhealthy',
      `no backup is deleted, because ${doubts.join(' and ')}: an older one may be the only good one`,
    );
  }
  return proceed(`keeps ${formatRules(backup.keep)}`);
}
