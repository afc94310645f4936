import { type Diagnostic, withCode } from '../../errors.ts';
import { isAtNoSpace } from '../../etcd/alarms.ts';
import {
  type ClusterStatus,
  formatMember,
  getVoters,
  type Member,
  SMALL_DATABASE_BYTES,
} from '../../etcd/types.ts';
import { formatMebibytes, formatSeconds } from '../../util/format.ts';
import type { Policy } from './decision.ts';
import { getQuota } from './quota.ts';

// A member does not respond while it is defragmented. This file predicts that pause, and applies DEFRAG_MAX_PAUSE.

/** The speed of a first defragmentation. docs/benchmarks.md has the measurements. */
const ASSUMED_BYTES_PER_MS = (100 * 2 ** 20) / 1000;
/** How many earlier pauses count. Their median ignores one outlier. */
const SAMPLES = 3;

/** Scales the member's earlier pauses, or else those of the other members, to its data in use. */
function estimatePauseMs({ id, status }: Member, { pauses = [] }: Pick<ClusterStatus, 'pauses'>): number {
  const inUse = status?.dbSizeInUse ?? 0;
  const own = pauses.filter(({ memberId }) => memberId === id);
  // The pause of a small database hardly depends on its size.
  const scaled = (own.length > 0 ? own : pauses)
    .slice(0, SAMPLES)
    .map(
      ({ ms, bytes }) => (ms * Math.max(inUse, SMALL_DATABASE_BYTES)) / Math.max(bytes, SMALL_DATABASE_BYTES),
    )
    .toSorted((a, b) => a - b);
  return scaled[Math.floor(scaled.length / 2)] ?? inUse / ASSUMED_BYTES_PER_MS;
}

/** Undefined for a member that cannot be defragmented. */
export const estimatePauseSeconds = (
  member: Member,
  cluster: Pick<ClusterStatus, 'pauses'>,
): number | undefined =>
  member.status && !member.learner ? Math.ceil(estimatePauseMs(member, cluster) / 100) / 10 : undefined;

function findSlowest(cluster: ClusterStatus, members: readonly Member[]) {
  const all = members
    .filter(({ status }) => status)
    .map((member) => ({ member, ms: estimatePauseMs(member, cluster) }));
  return all.toSorted((a, b) => b.ms - a.ms)[0];
}

/** etcd's request timeout with the default election timeout: 5 s, plus twice 1 s. */
const REQUEST_TIMEOUT_MS = 7_000;
/** The default renew deadline of Kubernetes' leader election. */
const RENEW_DEADLINE_MS = 10_000;

/** Describes the longest expected pause, and what fails during it. */
export function describePause(
  cluster: ClusterStatus,
  members: readonly Member[] = getVoters(cluster),
): string | undefined {
  const slowest = findSlowest(cluster, members);
  if (slowest === undefined) return undefined;
  const { member, ms } = slowest;
  // A compaction can free most of what is in use now. The last pause shows what usually remains.
  const [last] = cluster.pauses ?? [];
  const basis = last
    ? `the last one took ${formatSeconds(last.ms / 1000)} with ${formatMebibytes(last.bytes)}`
    : 'not measured yet';
  const failures = [
    ...(ms > REQUEST_TIMEOUT_MS ? ['requests through that member will time out'] : []),
    ...(ms > RENEW_DEADLINE_MS ? ['controllers that use it can lose their leader election and restart'] : []),
  ];
  return (
    `a defragmentation pauses a member for ${ms < 1000 ? 'less than 1 s' : `about ${formatSeconds(ms / 1000)}`} ` +
    `(${formatMebibytes(member.status?.dbSizeInUse ?? 0)} in use; ${basis})${failures.length > 0 ? `: ${failures.join(', and ')}` : ''}`
  );
}

/** Explains why these members wait: one of them would pause for too long. Undefined if none would. */
export function findExpectedExcess(
  cluster: ClusterStatus,
  members: readonly Member[],
  policy: Policy,
): Diagnostic | undefined {
  const slowest = findSlowest(cluster, members);
  return slowest && findExcess(`${formatMember(slowest.member)} would pause for about`, slowest.ms, policy);
}

/** @param what the beginning of the message */
export function findExcess(
  what: string,
  ms: number,
  { defrag: { maxPauseMs } }: Policy,
): Diagnostic | undefined {
  if (!maxPauseMs || ms <= maxPauseMs) return undefined;
  return withCode(
    'defrag-pause-too-long',
    `${what} ${formatSeconds(ms / 1000)}, which is longer than DEFRAG_MAX_PAUSE (${maxPauseMs / 1000} s), so members are ` +
      'defragmented only near their quota. Raise DEFRAG_MAX_PAUSE for a run at a quiet time',
  );
}

/** A full etcd is worse than any pause. An unknown quota counts as etcd's default. */
export function ignoresMaxPause(member: Member, cluster: ClusterStatus, policy: Policy): boolean {
  const quota = getQuota(member, cluster, policy);
  const isNearQuota =
    quota.kind !== 'none' && (member.status?.dbSize ?? 0) >= policy.defrag.quotaUsage * quota.bytes;
  return isNearQuota || isAtNoSpace(cluster);
}
