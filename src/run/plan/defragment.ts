import { type Diagnostic, withCode } from '../../errors.ts';
import { isAtNoSpace } from '../../etcd/alarms.ts';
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
import { HEADROOM } from '../../util/fs.ts';
import { computeGain, computeWorstSize, describeGrowth, reachesQuota } from './expected-size.ts';
import { findExpectedExcess, ignoresMaxPause } from './pause.ts';
import { getQuota, isTooFullToDisarm, NEARLY_FULL_USAGE, reachesUsage, TARGET_USAGE } from './quota.ts';
import {
  type Decision,
  type Declined,
  isRefused,
  proceed,
  type Policy,
  refuse,
  refuseUnhealthy,
  skip,
} from './decision.ts';

/** Whether members are defragmented at all. `decideMember` decides which ones. */
export function decideDefragmentation(
  cluster: ClusterStatus,
  { defrag, orders }: Policy,
  problems: readonly Diagnostic[],
): Decision {
  if (!defrag.enabled) return skip('step-disabled', 'DEFRAG_ENABLED is false');
  if (problems.length > 0) return refuseUnhealthy(problems);
  const alone = getVoters(cluster).length === 1;
  if (alone && !defrag.singleMember) {
    return skip('step-disabled', 'DEFRAG_SINGLE_MEMBER is false, and there is only one voting member');
  }
  const bad = listKnownBadVersions(cluster);
  if (bad.length > 0 && !defrag.allowKnownBadVersions) {
    return refuse(
      'etcd-version-unsafe',
      `${bad.join('; ')}. Upgrade etcd, or accept the risk with DEFRAG_ALLOW_KNOWN_BAD_VERSIONS=true. ` +
        'To only back up and compact, set DEFRAG_ENABLED=false: the database file then never shrinks',
    );
  }
  if (orders?.noDefrag && !isAtNoSpace(cluster)) return skip('step-not-needed', orders.noDefrag);
  const outage = alone ? '. The only voting member is unavailable during defragmentation' : '';
  return proceed(`members that reach a threshold after the compaction, one at a time${outage}`);
}

/**
 * Why an upgrade or a downgrade is, or may be, in progress. A defragmentation could then coincide with another member's restart.
 * It is no risk to the data: etcd 3.5 to 3.7 copy one member's buckets as they are, without Raft or the cluster's version
 * (`defragdb` in backend.go). So it is allowed at NOSPACE, where the upgrade could not continue without it.
 */
export function explainUpgrade({ members = [], downgrade }: Partial<ClusterStatus>): string | undefined {
  const byMinor = Map.groupBy(
    members.filter((member) => member.status !== undefined),
    (member) => getMinorVersion(getVersion(member)),
  );
  const minors = [...byMinor].map(([minor, some]) => `${minor} at ${some.map(formatMember).join(', ')}`);
  if (minors.length > 1)
    return `the members run different minor versions (${minors.join('; ')}): finish the upgrade`;
  const end = 'finish it, or cancel it with etcdctl downgrade cancel';
  const downgrading = members.find((member) => member.status?.downgradeTo !== undefined);
  if (downgrading?.status)
    return `a downgrade to ${downgrading.status.downgradeTo} is enabled at ${formatMember(downgrading)}: ${end}`;
  if (downgrade?.kind === 'enabled') return `a downgrade is enabled: ${end}`;
  if (downgrade?.kind === 'unknown') return `the downgrade status could not be read (${downgrade.message})`;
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
type Sizing = Pick<ClusterStatus, 'alarms' | 'quotas' | 'disk' | 'isDiskUnknown'> &
  Partial<Pick<ClusterStatus, 'members' | 'downgrade'>>;

/**
 * Whether a member is worth defragmenting at its current sizes. Decided for the plan, and again after the compaction.
 * @param expected the measured or predicted size after a defragmentation, if there is one
 */
export function decideMember(
  member: Member,
  cluster: Sizing,
  policy: Pick<Policy, 'defrag' | 'orders' | 'quotaBytes'>,
  expected?: number,
): Decision {
  if (member.learner) return skip('step-disabled', 'it is a learner: etcd refuses to defragment it');
  if (member.status === undefined)
    return refuse(
      member.problem?.code ?? 'member-unreachable',
      member.problem?.message ?? 'it did not respond',
    );
  const { status } = member;
  const quota = getQuota(member, cluster, policy);
  const isFull = isAtNoSpace(cluster);
  // At NOSPACE, a member without room has nothing to lose. Any other must not risk its room.
  const isLastChance = isFull && mayLackRoom(status, quota);
  const trustedSize = isLastChance ? undefined : expected;
  // Without a size, a member that has room at NOSPACE assumes the worst.
  const cautiousSize = isFull && !isLastChance ? (trustedSize ?? computeWorstSize([member])) : trustedSize;
  const gain = computeGain(status, cautiousSize);
  const rules = [
    applyFragmentationRule(status.dbSize, computeGain(status), policy.defrag),
    applyQuotaRule(status.dbSize, gain, quota, policy),
    ...(isFull ? applyNoSpaceRule(status, gain, quota) : []),
  ];
  const reached = rules.find((rule) => rule.reached);
  if (cautiousSize !== undefined && isVetoedByGrowth(status, quota, cautiousSize, reached, policy.defrag))
    return skip(
      reachesUsage(status.dbSize, quota, NEARLY_FULL_USAGE) ? 'quota-nearly-full' : 'step-not-needed',
      `a defragmentation ${trustedSize === undefined ? 'could' : 'would'} ${describeGrowth(status, quota, cautiousSize)}`,
    );
  if (!reached) {
    const result =
      trustedSize === undefined
        ? []
        : [`the file would have about ${formatMebibytes(trustedSize)} afterwards`];
    return skip(
      'step-not-needed',
      `not needed: ${[...rules.flatMap(({ text }) => text ?? []), ...result].join('; ')}`,
    );
  }
  const upgrade = isFull ? undefined : explainUpgrade(cluster);
  if (upgrade !== undefined) return refuse('etcd-upgrade-unfinished', upgrade);
  const full = findDiskProblem(member, cluster, policy, trustedSize);
  if (full !== undefined) return refuse(cluster.isDiskUnknown ? 'etcd-disk-unknown' : 'etcd-disk-full', full);
  return proceed(`${reached.text}, ${formatMebibytes(computeGain(status, trustedSize))} can be reclaimed`);
}

const mayLackRoom = ({ dbSize }: MemberStatus, quota: Quota): boolean =>
  quota.kind === 'assumed' || isTooFullToDisarm(dbSize, quota);

/** No rule may grow a file to its quota. If no rule is reached, a noticeable growth is still the reason to name. */
function isVetoedByGrowth(
  status: MemberStatus,
  quota: Quota,
  expected: number,
  reached: Rule | undefined,
  { minReclaimBytes }: DefragPolicy,
): boolean {
  if (reached) return reachesQuota(status, quota, expected);
  // For a file that was just defragmented, the result is a few pages too large or too small.
  return expected > status.dbSize && expected - status.dbSizeInUse >= minReclaimBytes;
}

/** The members whose decision depends on the size after a defragmentation. A run measures that size only for them. */
export function listUndecided(cluster: ClusterStatus, policy: Policy): Member[] {
  if (!policy.backup.checkStructure) return [];
  const [best, worst] = [0, computeWorstSize(getVoters(cluster))].map((size) =>
    decideMembers(cluster, policy, size).map(({ decision }) => (decision.do ? 'done' : decision.status)),
  );
  return cluster.members.filter((_, index) => best?.[index] !== worst?.[index]);
}

/** Decides for all members. If one of those that are worth it would exceed DEFRAG_MAX_PAUSE, the others wait too. */
export function decideMembers(
  cluster: ClusterStatus,
  policy: Policy,
  expected?: number,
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

/** Combines the refusals for members into that of the step, with each reason once. */
export function joinRefusals(
  decided: readonly { member: Member; decision: Decision }[],
): Declined | undefined {
  const refused = decided.flatMap(({ member, decision }) =>
    isRefused(decision) ? { member, ...decision } : [],
  );
  const reasons = [...Map.groupBy(refused, ({ reason }) => reason)].map(
    ([reason, some]) => `${some.map(({ member }) => formatMember(member)).join(', ')}: ${reason}`,
  );
  return refused[0] && refuse(refused[0].code, reasons.join('; '));
}

/** Whether a rule asks for a defragmentation, and by which figure. */
interface Rule {
  reached: boolean;
  /** The reason; missing if the rule does not apply. */
  text?: string;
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
  dbSize: number,
  gain: number,
  quota: Quota,
  { defrag, orders }: Pick<Policy, 'defrag' | 'orders'>,
): Rule {
  const minUsage = orders?.defragUsage ?? defrag.quotaUsage;
  // A warning of the plan names the members whose quota is unknown.
  if (quota.kind !== 'known' || dbSize / quota.bytes < minUsage) return { reached: false };
  if (gain < defrag.minReclaimBytes) {
    const threshold = `threshold ${formatMebibytes(defrag.minReclaimBytes)}, DEFRAG_MIN_RECLAIM`;
    return { reached: false, text: `only ${formatMebibytes(gain)} can be reclaimed (${threshold})` };
  }
  const variable = orders?.defragUsage === undefined ? 'DEFRAG_QUOTA_USAGE' : 'GUARD_QUOTA_USAGE';
  const threshold = `threshold ${formatPercent(minUsage)}, ${variable}`;
  return { reached: true, text: `${formatPercent(dbSize / quota.bytes)} of the quota used (${threshold})` };
}

/** At NOSPACE, these reasons count whatever the thresholds are. */
function applyNoSpaceRule(status: MemberStatus, gain: number, quota: Quota): Rule[] {
  if (quota.kind === 'none') return [];
  if (quota.kind === 'assumed') return [{ reached: true, text: 'NOSPACE is active' }];
  const usage = status.dbSize / quota.bytes;
  const reachesTarget = usage >= TARGET_USAGE && !reachesUsage(status.dbSize - gain, quota, TARGET_USAGE);
  // A large write can raise NOSPACE well below the quota, and would do so again.
  const freesMuch = Math.max(gain, computeGain(status)) >= quota.bytes / 4;
  if (!mayLackRoom(status, quota) && !reachesTarget && !freesMuch) return [];
  return [{ reached: true, text: `NOSPACE is active, ${formatPercent(usage)} of the quota used` }];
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

/**
 * How much of a member's disk has to be free for its defragmentation, which writes the live data a second time. If the disk
 * is full, etcd stops.
 */
export const computeDiskReserve = ({ status }: Member, expected = 0): number =>
  Math.ceil(Math.max(status?.dbSizeInUse ?? 0, expected) * (1 + HEADROOM));

/**
 * Why the member's disk may be too full for a defragmentation; undefined if it is not, or if no disk is known. Nodes are usually
 * built alike, so the disk of this node counts for every member. At NOSPACE, the others are worth a try, unless this node's file
 * keeps the alarm on anyway.
 */
export function findDiskProblem(
  member: Member,
  cluster: Sizing,
  policy: Pick<Policy, 'quotaBytes'>,
  expected?: number,
): string | undefined {
  const { disk, isDiskUnknown, members = [] } = cluster;
  if (isDiskUnknown)
    return "the free space of ETCD_DATA_DIR could not be checked: set it to etcd's data directory on this node, or unset it";
  if (disk === undefined) return undefined;
  const isOwn = (disk.memberId ?? member.id) === member.id;
  const owner = isOwn ? member : (members.find(({ id }) => id === disk.memberId) ?? member);
  const quota = getQuota(owner, cluster, policy);
  const staysFull = quota.kind === 'known' && isTooFullToDisarm(owner.status?.dbSize ?? 0, quota);
  if (!isOwn && isAtNoSpace(cluster) && !staysFull) return undefined;
  const reserve = computeDiskReserve(owner, expected);
  if (disk.free >= reserve) return undefined;
  const shortage =
    `has ${formatMebibytes(disk.free)} free, and a defragmentation needs ${formatMebibytes(reserve)} for a second ` +
    'copy of the live data';
  if (!isOwn)
    return `its disk may be as full as that of ${formatMember(owner)}, which ${shortage}: free space on each member's disk`;
  const which = disk.memberId === undefined ? 'the disk of ETCD_DATA_DIR, which may be its own,' : 'its disk';
  return `${which} ${shortage}: free space on the disk of etcd's data directory`;
}
