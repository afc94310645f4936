import { type Diagnostic, withCode } from '../../errors.ts';
import {
  type ClusterStatus,
  formatMember,
  type Member,
  type MemberStatus,
  type Quota,
  getVoters,
} from '../../etcd/types.ts';
import { getMinorVersion, explainDefragRefusal, explainDefragRisk } from '../../etcd/versions.ts';
import { formatMebibytes, formatPercent } from '../../util/format.ts';
import {
  computeGain,
  describeGrowth,
  type ExpectedSize,
  MAX_GROWTH,
  mayReachQuota,
} from './expected-size.ts';
import { findExpectedExcess, ignoresMaxPause } from './pause.ts';
import { isTooFullToDisarm, getQuota } from './quota.ts';
import { type Decision, proceed, type Policy, refuse, refuseUnhealthy, skip } from './decision.ts';

/** Whether members are defragmented at all. `decideMember` decides which ones. */
export function decideDefragmentation(
  cluster: ClusterStatus,
  { defrag }: Policy,
  problems: readonly Diagnostic[],
): Decision {
  if (!defrag.enabled) return skip('step-disabled', 'DEFRAG_ENABLED is false');
  if (problems.length > 0) return refuseUnhealthy(problems);
  const alone = getVoters(cluster).length === 1;
  if (alone && !defrag.singleMember) {
    return skip('step-disabled', 'DEFRAG_SINGLE_MEMBER is false, and there is only one voting member');
  }
  const byMinor = Map.groupBy(
    cluster.members.filter((member) => member.status !== undefined),
    (member) => getMinorVersion(getVersion(member)),
  );
  if (byMinor.size > 1) {
    const minors = [...byMinor].map(
      ([minor, members]) => `${minor} at ${members.map(formatMember).join(', ')}`,
    );
    return refuse(
      'etcd-upgrade-unfinished',
      `the members run different minor versions (${minors.join('; ')}): finish the upgrade first`,
    );
  }
  const downgrade = explainDowngrade(cluster);
  if (downgrade !== undefined) return refuse('etcd-upgrade-unfinished', downgrade);
  const bad = listKnownBadVersions(cluster);
  if (bad.length > 0 && !defrag.allowKnownBadVersions) {
    return refuse(
      'etcd-version-unsafe',
      `${bad.join('; ')}. Upgrade etcd, or accept the risk with DEFRAG_ALLOW_KNOWN_BAD_VERSIONS=true. ` +
        'To only back up and compact, set DEFRAG_ENABLED=false: the database file then never shrinks',
    );
  }
  const outage = alone ? '. The only voting member is unavailable during defragmentation' : '';
  return proceed(`members that reach a threshold after the compaction, one at a time${outage}`);
}

/** Why a downgrade is, or may be, in progress. */
function explainDowngrade({ members, downgrade }: ClusterStatus): string | undefined {
  const end = 'finish it, or cancel it with etcdctl downgrade cancel';
  const downgrading = members.find((member) => member.status?.downgradeTo !== undefined);
  if (downgrading?.status)
    return `a downgrade to ${downgrading.status.downgradeTo} is enabled at ${formatMember(downgrading)}: ${end}`;
  if (downgrade.kind === 'enabled') return `a downgrade is enabled: ${end}`;
  if (downgrade.kind === 'unknown') return `the downgrade status could not be read (${downgrade.message})`;
  return undefined;
}

/** Warnings for a run that defragments members. */
export function listDefragmentationWarnings(cluster: ClusterStatus): Diagnostic[] {
  const voters = getVoters(cluster);
  // A single voting member always leads, so it receives no snapshot.
  const versions = new Set(voters.length > 1 ? voters.map(getVersion) : []);
  return [
    ...listKnownBadVersions(cluster).map((why) => `${why}; DEFRAG_ALLOW_KNOWN_BAD_VERSIONS accepts the risk`),
    ...[...versions].flatMap((version) => explainDefragRisk(version) ?? []),
  ].map((risk) => withCode('etcd-version-unsafe', risk));
}

function listKnownBadVersions(cluster: ClusterStatus): string[] {
  return getVoters(cluster).flatMap((member) => {
    const why = explainDefragRefusal(getVersion(member));
    return why === undefined ? [] : [`${formatMember(member)}: ${why}`];
  });
}

const getVersion = ({ status }: Member): string => status?.version ?? '';

export const NO_THRESHOLD = 'no member reaches a threshold';

/** The part of the cluster's status that decides with a member's sizes. */
type Sizing = Pick<ClusterStatus, 'quotas' | 'disk' | 'isDiskUnknown'> & { alarms?: ClusterStatus['alarms'] };

const isAtNoSpace = ({ alarms = [] }: Sizing): boolean => alarms.some(({ type }) => type === 'NOSPACE');

/**
 * Whether a member is worth defragmenting at its current sizes. Decided for the plan, and again after the compaction.
 * @param predicted known only after a backup. It is ignored at NOSPACE, where a defragmentation is the only chance
 */
export function decideMember(
  member: Member,
  cluster: Sizing,
  policy: Pick<Policy, 'defrag' | 'quotaBytes'>,
  predicted?: ExpectedSize,
): Decision {
  if (member.learner) return skip('step-disabled', 'it is a learner: etcd refuses to defragment it');
  if (member.status === undefined)
    return refuse(
      member.problem?.code ?? 'member-unreachable',
      member.problem?.message ?? 'it did not respond',
    );
  const { status } = member;
  const expected = isAtNoSpace(cluster) ? undefined : predicted;
  const free = computeGain(status);
  const quota = getQuota(member, cluster, policy);
  const rules = [
    applyFragmentationRule(status.dbSize, free, policy.defrag),
    applyQuotaRule(status, quota, policy.defrag, expected),
    ...applyNoSpaceRule(status.dbSize, free, quota, cluster),
  ];
  const reached = rules.find((rule) => rule.reached);
  if (expected && (reached ? mayReachQuota(status, quota, expected) : rules.some((rule) => rule.grows))) {
    const isNearlyFull = quota.kind === 'known' && status.dbSize > NEARLY_FULL_USAGE * quota.bytes;
    return skip(
      isNearlyFull ? 'quota-nearly-full' : 'step-not-needed',
      describeGrowth(status, quota, expected),
    );
  }
  const full = findDiskProblem(member, cluster, expected);
  if (reached && full !== undefined)
    return refuse(cluster.isDiskUnknown ? 'etcd-disk-unknown' : 'etcd-disk-full', full);
  if (reached)
    return proceed(`${reached.text}, ${formatMebibytes(computeGain(status, expected))} can be reclaimed`);
  return skip('step-not-needed', `not needed: ${rules.flatMap(({ text }) => text ?? []).join('; ')}`);
}

/** A low DEFRAG_QUOTA_USAGE does not make a file below this part of its quota nearly full. */
const NEARLY_FULL_USAGE = 0.5;

/** Whether the size that the run's backup will predict can change the decision for a member. */
export function dependsOnBackup(member: Member, cluster: Sizing, policy: Policy): boolean {
  if (!policy.backup.enabled || !policy.backup.checkStructure) return false;
  const decide = (bytes: number): boolean =>
    decideMember(member, cluster, policy, { bytes, atMost: bytes }).do;
  return decide(0) !== decide(MAX_GROWTH * (member.status?.dbSizeInUse ?? 0));
}

/** Decides for all members. If one of those that are worth it would exceed DEFRAG_MAX_PAUSE, the others wait too. */
export function decideMembers(
  cluster: ClusterStatus,
  policy: Policy,
  expected?: ExpectedSize,
): { member: Member; decision: Decision }[] {
  const decided = cluster.members.map((member) => ({
    member,
    decision: decideMember(member, cluster, policy, expected),
  }));
  const wanted = decided.filter(({ decision }) => decision.do).map(({ member }) => member);
  const excess = findExpectedExcess(cluster, wanted, policy);
  return decided.map(({ member, decision }) => {
    const waits = excess !== undefined && decision.do && !ignoresMaxPause(member, cluster, policy);
    return { member, decision: waits ? skip(excess.code, excess.message) : decision };
  });
}

/** Whether a rule asks for a defragmentation, and by which figure. */
interface Rule {
  reached: boolean;
  /** The reason; missing if the rule does not apply. */
  text?: string;
  /** Whether the rule is not reached because the file would grow. */
  grows?: boolean;
}

type DefragPolicy = Policy['defrag'];

function applyFragmentationRule(dbSize: number, reclaimable: number, defrag: DefragPolicy): Rule {
  const ratio = dbSize === 0 ? 0 : reclaimable / dbSize;
  const fragmented = `${formatPercent(ratio)} fragmented (threshold ${formatPercent(defrag.minFragmentation)}, DEFRAG_MIN_FRAGMENTATION)`;
  if (ratio < defrag.minFragmentation) return { reached: false, text: fragmented };
  if (dbSize >= defrag.minDbSizeBytes) return { reached: true, text: fragmented };
  const threshold = `threshold ${formatMebibytes(defrag.minDbSizeBytes)}, DEFRAG_MIN_DB_SIZE`;
  return { reached: false, text: `the file has only ${formatMebibytes(dbSize)} (${threshold})` };
}

function applyQuotaRule(
  status: MemberStatus,
  quota: Quota,
  defrag: DefragPolicy,
  expected?: ExpectedSize,
): Rule {
  const { dbSize, dbSizeInUse } = status;
  // A warning of the plan names the members whose quota is unknown.
  if (quota.kind !== 'known') return { reached: false };
  const ratio = dbSize / quota.bytes;
  const minUsage = defrag.rescueUsage ?? defrag.quotaUsage;
  if (ratio < minUsage) return { reached: false };
  const variable = defrag.rescueUsage === undefined ? 'DEFRAG_QUOTA_USAGE' : 'GUARD_QUOTA_USAGE';
  const used = `${formatPercent(ratio)} of the quota used (threshold ${formatPercent(minUsage)}, ${variable})`;
  const gain = computeGain(status, expected);
  if (gain >= defrag.minReclaimBytes) return { reached: true, text: used };
  const threshold = `threshold ${formatMebibytes(defrag.minReclaimBytes)}, DEFRAG_MIN_RECLAIM`;
  const text = `only ${formatMebibytes(gain)} can be reclaimed (${threshold})`;
  if (expected === undefined) return { reached: false, text };
  if (dbSize - expected.bytes >= defrag.minReclaimBytes) {
    const more = formatMebibytes(dbSize - expected.bytes - gain);
    return { reached: false, text: `${text}, and a further gain of ${more} is less than 5 % of the file` };
  }
  if (expected.bytes <= dbSizeInUse) return { reached: false, text };
  return {
    reached: false,
    text: `${text}, because the file would have about ${formatMebibytes(expected.bytes)} afterwards`,
    // A file that was just defragmented is predicted a few pages too large or too small.
    grows: expected.bytes > dbSize && expected.bytes - dbSizeInUse >= defrag.minReclaimBytes,
  };
}

/**
 * Under NOSPACE a full member is defragmented whatever its sizes say. It counts what a compaction freed only with later
 * writes, and NOSPACE refuses those.
 */
function applyNoSpaceRule(dbSize: number, reclaimable: number, quota: Quota, cluster: Sizing): Rule[] {
  if (quota.kind === 'none' || !isAtNoSpace(cluster)) return [];
  if (quota.kind === 'assumed') return [{ reached: true, text: 'NOSPACE is active' }];
  // A large write can raise NOSPACE well below the quota, and would do so again.
  if (!isTooFullToDisarm(dbSize, quota) && reclaimable < quota.bytes / 4) return [];
  return [
    { reached: true, text: `NOSPACE is active, ${formatPercent(dbSize / quota.bytes)} of the quota used` },
  ];
}

const getUnusedBytes = ({ dbSize, dbSizeInUse }: MemberStatus): number => dbSize - dbSizeInUse;

/**
 * Whether a member was defragmented between two reads of its status. A smaller file alone does not show that: a member that is
 * killed loses the pages that it has not committed.
 */
export const isDefragmented = (before: MemberStatus, after: MemberStatus): boolean =>
  after.dbSize < before.dbSize &&
  // Under NOSPACE, `before` can count as used what a compaction has freed.
  (getUnusedBytes(after) <= getUnusedBytes(before) / 2 || after.dbSize < before.dbSizeInUse);

/** 15 % more than the new file: for the file system itself, and for what etcd writes meanwhile. */
const HEADROOM = 1.15;

/**
 * How much of a member's disk has to be free for its defragmentation, which writes the live data a second time. If the disk
 * is full, etcd stops.
 */
export const computeDiskReserve = ({ status }: Member, expected?: ExpectedSize): number =>
  Math.ceil(Math.max(status?.dbSizeInUse ?? 0, expected?.bytes ?? 0) * HEADROOM);

/** Why the member's disk may be too full for a defragmentation; undefined if it is not, or if no check was requested. */
export function findDiskProblem(
  member: Member,
  { disk, isDiskUnknown }: Sizing,
  expected?: ExpectedSize,
): string | undefined {
  if (isDiskUnknown)
    return "the free space of ETCD_DATA_DIR could not be checked: set it to etcd's data directory on this node, or unset it";
  const reserve = computeDiskReserve(member, expected);
  if (disk === undefined || (disk.memberId ?? member.id) !== member.id || disk.free >= reserve)
    return undefined;
  const which = disk.memberId === undefined ? 'the disk of ETCD_DATA_DIR, which may be its own,' : 'its disk';
  return (
    `${which} has ${formatMebibytes(disk.free)} free, and a defragmentation needs ${formatMebibytes(reserve)} for a second ` +
    'copy of the live data: free space on the disk of ETCD_DATA_DIR'
  );
}
