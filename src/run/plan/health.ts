import { type Diagnostic, withCode } from '../../errors.ts';
import { listFullMembers } from '../../etcd/alarms.ts';
import { type Alarm, type ClusterStatus, formatMember, getVoters, type Member } from '../../etcd/types.ts';

/** What is wrong with the cluster. With any problem, a run makes a backup and changes nothing in the cluster. */
export function findProblems(cluster: ClusterStatus): Diagnostic[] {
  return [
    ...(cluster.leaderId === undefined ? [withCode('cluster-no-leader', 'the cluster has no leader')] : []),
    ...findDataProblems(cluster),
    ...getVoters(cluster).flatMap((member) => describeMemberProblem(member) ?? []),
  ];
}

/** The problems of a member's data. They do not end by themselves. */
export function findDataProblems(cluster: ClusterStatus): Diagnostic[] {
  return [
    ...Object.entries(cluster.damaged ?? {}).map(([id, damage]) =>
      withCode(
        'database-damaged',
        `the database of ${formatMemberById(cluster, id)} is damaged (${damage}). Do not restart it`,
      ),
    ),
    ...listCorruptAlarms(cluster).map((alarm) =>
      withCode('members-differ', describeCorruptAlarm(cluster, alarm)),
    ),
    ...(cluster.hashes.kind === 'mismatch' ? [withCode('members-differ', cluster.hashes.message)] : []),
  ];
}

/** What an operator should know about the cluster's health, although it stops no step. */
export function listHealthWarnings(cluster: ClusterStatus): Diagnostic[] {
  const full = listFullMembers(cluster).map((id) => formatMemberById(cluster, id));
  const { hashes } = cluster;
  return [
    ...(hashes.kind === 'not-comparable' ? [withCode('members-not-compared', hashes.message)] : []),
    ...(full.length > 0
      ? [
          withCode(
            'etcd-nospace',
            `NOSPACE alarm on ${full.join(', ')}: the cluster refuses all writes except deletions`,
          ),
        ]
      : []),
    ...cluster.members.flatMap((member) => (member.learner ? (describeMemberProblem(member) ?? []) : [])),
  ];
}

/** Why this run's backup may be bad. Then an older one may be the only good one. */
export function listBackupDoubts(cluster: ClusterStatus): string[] {
  return [
    ...(cluster.leaderId === undefined ? ['the cluster has no leader'] : []),
    ...(listCorruptAlarms(cluster).length > 0 ? ['there is a CORRUPT alarm'] : []),
    ...(cluster.hashes.kind === 'mismatch' ? ["the members' data differs"] : []),
    ...(cluster.damaged ? ["a member's database is damaged"] : []),
  ];
}

function describeMemberProblem(member: Member): Diagnostic | undefined {
  const why =
    member.problem ?? (member.status ? undefined : withCode('member-unreachable', 'it did not respond'));
  if (why === undefined) return undefined;
  const message = `${member.learner ? 'learner' : 'member'} ${formatMember(member)}: ${why.message}`;
  return { code: why.code, message, subject: member.id };
}

/** What a CORRUPT alarm names if etcd does not know which member is wrong: always in 3.5, later without a majority. */
const NO_MEMBER = '0';

function describeCorruptAlarm(cluster: ClusterStatus, { memberId }: Alarm): string {
  if (memberId !== NO_MEMBER) return `CORRUPT alarm on ${formatMemberById(cluster, memberId)}`;
  return 'CORRUPT alarm: the members do not have the same data, and etcd does not report which one is wrong';
}

export const listCorruptAlarms = ({ alarms }: Pick<ClusterStatus, 'alarms'>): Alarm[] =>
  alarms.filter(({ type }) => type === 'CORRUPT');

export function formatMemberById(cluster: Pick<ClusterStatus, 'members'>, memberId: string): string {
  const member = cluster.members.find(({ id }) => id === memberId);
  return member ? formatMember(member) : `${memberId} (not in the member list)`;
}

/** How the members' data was compared, and up to which revision. Undefined if it was not. */
export function summarizeComparison({ hashes }: Pick<ClusterStatus, 'hashes'>) {
  if (hashes.method === 'none') return undefined;
  const all: { revision: number }[] = Object.values(hashes.byMember);
  return {
    method: hashes.method,
    revision: all[0] && Math.min(...all.map(({ revision }) => revision)),
    members: all.length,
  };
}

const METHODS = {
  revisions: 'their revisions',
  hashkv: 'HashKV',
  snapshots: 'their snapshots',
  compaction: 'the hashes of an earlier compaction',
};

export function describeComparison({ hashes }: Pick<ClusterStatus, 'hashes'>): string {
  if (hashes.method === 'none')
    return `data not compared${hashes.kind === 'not-checked' ? `: ${hashes.message}` : ''}`;
  const revision = summarizeComparison({ hashes })?.revision;
  return `compared up to revision ${revision} by ${METHODS[hashes.method]}${hashes.kind === 'mismatch' ? ', and the members differ' : ''}`;
}
