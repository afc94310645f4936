import { OWN_VARIABLES } from '../../config/variables.ts';
import { type Diagnostic, withCode } from '../../errors.ts';
import { isAtNoSpace, listFullMembers } from '../../etcd/alarms.ts';
import { type ClusterStatus, getVoters } from '../../etcd/types.ts';
import { formatAge, formatPercent, pluralize } from '../../util/format.ts';
import { findFullestMember, getQuota, reachesUsage, TARGET_USAGE } from './quota.ts';
import { type Decision, proceed, type Policy, refuse, refuseUnhealthy, skip } from './decision.ts';
import {
  computeDueAt,
  explainNothingExpired,
  findExpiredMark,
  formatRetention,
  getKeptSeconds,
  listTimelineWarnings,
} from './time-window.ts';

/** How much history a compaction keeps. */
export interface Window {
  /** The number of revisions to keep. */
  window: number;
  /** What decided the window: a variable, kube-apiserver, the alarm, or the guard's expectation of it. */
  windowFrom: 'COMPACTION_RETENTION' | 'kube-apiserver' | 'DEFRAG_QUOTA_USAGE' | FullCause;
}

type FullCause = 'NOSPACE' | 'write-loop';

const getFullCause = (cluster: ClusterStatus): FullCause => (isAtNoSpace(cluster) ? 'NOSPACE' : 'write-loop');

/** The window in the report. It has times if COMPACTION_RETENTION is a duration. */
export interface ReportedWindow extends Window {
  /** The history that stays reaches at least this far back. */
  keptSeconds?: number;
  /** The time from which a run compacts more, in RFC 3339. */
  nextAt?: string | undefined;
}

export function decideCompaction(
  cluster: ClusterStatus,
  policy: Policy,
  problems: readonly Diagnostic[],
): Decision {
  if (!policy.compaction.enabled) return skip('step-disabled', 'COMPACTION_ENABLED is false');
  if (problems.length > 0) return refuseUnhealthy(problems);
  const { compactRevKey: key } = cluster;
  const window = computeWindow(cluster, policy);
  // At NOSPACE the window does not depend on kube-apiserver.
  if (key.kind === 'unknown' && getFullness(cluster, policy) !== 'full')
    return refuse('compact-key-unreadable', explainUnknownKey(key.message));
  const target = computeTarget(cluster.revision, window);
  if (target === undefined) return skip('step-not-needed', explainNothingToCompact(cluster, policy, window));
  return proceed(`keeps ${describeKept(cluster, window, target)} (${window.windowFrom})`);
}

/** Returns the revision to compact to; undefined if the window covers the whole history. */
export const computeTarget = (newestRevision: number, { window }: Window): number | undefined =>
  newestRevision > window ? newestRevision - window : undefined;

export function explainNothingToCompact(
  { revision, timeline }: Pick<ClusterStatus, 'revision' | 'timeline'>,
  { compaction: { retention } }: Policy,
  { window, windowFrom }: Window,
): string {
  return typeof retention !== 'number' && windowFrom === 'COMPACTION_RETENTION'
    ? explainNothingExpired(timeline, retention.ms)
    : `nothing to do: revision ${revision} is within the ${pluralize(window, 'revision')} to keep (${windowFrom})`;
}

/** Describes a history that starts at `start`: its revisions, and its time if that is known. */
export function describeKept({ timeline }: ClusterStatus, { window }: Window, start: number): string {
  const seconds = getKeptSeconds(timeline, start);
  return `${pluralize(window, 'revision')}${seconds > 0 ? ` of the last ${formatAge(seconds)}` : ''}`;
}

/**
 * Describes the window for the report.
 * @param start the revision at which the history starts after the compaction
 */
export function toReportedWindow(
  { revision, timeline }: ClusterStatus,
  { compaction: { enabled, retention } }: Policy,
  { window, windowFrom }: Window,
  start = 0,
): ReportedWindow {
  if (typeof retention === 'number') return { window, windowFrom };
  // A duration that keeps everything keeps only the revisions that exist.
  const kept = { window: Math.max(0, Math.min(window, revision - start)), windowFrom };
  if (!enabled || timeline === undefined) return kept;
  const nextAt =
    timeline.problem === undefined ? computeDueAt(timeline, retention.ms).toISOString() : undefined;
  return { ...kept, keptSeconds: getKeptSeconds(timeline, start), nextAt };
}

/**
 * The decision after the backup. Even if all of the history was within the window, the step checks again: the database may
 * have filled up meanwhile, and if etcd refuses writes, Kubernetes cannot start another run.
 */
export const decideCompactionNow = (
  planned: Decision,
  { compaction }: Pick<Policy, 'compaction'>,
): Decision =>
  !planned.do && planned.status === 'skipped' && compaction.enabled ? proceed(planned.reason) : planned;

export const KEEPS_HISTORY =
  'data loss is suspected, and the history may still have the deleted keys. A later run compacts';

/** Whether a compaction can wait for a later run after a suspected loss. */
export const canCompactionWait = (cluster: ClusterStatus, policy: Policy, isRescue: boolean): boolean =>
  !isQuotaAtRisk(cluster, policy) && !(isRescue && isNearlyFull(cluster, policy));

/** Whether NOSPACE is active or near, or the bytes in use have reached DEFRAG_QUOTA_USAGE. */
const isQuotaAtRisk = (cluster: ClusterStatus, policy: Policy): boolean =>
  isAtNoSpace(cluster) ||
  policy.orders?.stopsLoop === true ||
  getVoters(cluster).some((member) => {
    const quota = getQuota(member, cluster, policy);
    return (
      quota.kind !== 'none' && (member.status?.dbSizeInUse ?? 0) >= policy.defrag.quotaUsage * quota.bytes
    );
  });

const explainUnknownKey = (why: string): string =>
  `kube-apiserver's compact_rev_key could not be read (${why}), so it is unknown how much history its clients need. ` +
  'Check the key: etcdctl get compact_rev_key';

/** The most revisions that are kept if a database has reached DEFRAG_QUOTA_USAGE. */
const NEARLY_FULL_WINDOW = 1_000;
/** The most revisions that are kept if etcd refuses writes, which is worse than clients that list everything again. */
const FULL_WINDOW = 100;

/**
 * `COMPACTION_RETENTION`, or less if a database is full or nearly full; but at least what kube-apiserver keeps (one of its
 * compaction intervals), unless etcd refuses writes, or is about to.
 */
export function computeWindow(cluster: ClusterStatus, policy: Policy): Window {
  const fullness = getFullness(cluster, policy);
  const own = computeOwnWindow(cluster, fullness, countRetainedRevisions(cluster, policy));
  const kept = getKubeApiserverWindow(cluster);
  return fullness !== 'full' && kept > own.window ? { window: kept, windowFrom: 'kube-apiserver' } : own;
}

/** Converts COMPACTION_RETENTION to revisions. A duration keeps all that are not known to be older. */
function countRetainedRevisions(
  { revision, timeline }: ClusterStatus,
  { compaction: { retention } }: Policy,
): number {
  if (typeof retention === 'number') return retention;
  return revision - (findExpiredMark(timeline, retention.ms)?.revision ?? 0);
}

function computeOwnWindow(cluster: ClusterStatus, fullness: Fullness, retention: number): Window {
  if (fullness === 'full' && retention > FULL_WINDOW)
    return { window: FULL_WINDOW, windowFrom: getFullCause(cluster) };
  if (fullness === 'nearly-full' && retention > NEARLY_FULL_WINDOW)
    return { window: NEARLY_FULL_WINDOW, windowFrom: 'DEFRAG_QUOTA_USAGE' };
  return { window: retention, windowFrom: 'COMPACTION_RETENTION' };
}

/** There is room if at most this part of the quota is in use. */
const ROOMY_USAGE = 0.5;

/** The windows that are tried in turn while a full etcd has no room: a few revisions of a large value can fill a quota. */
export function listShorterWindows(cluster: ClusterStatus, policy: Policy): Window[] {
  const fullness = getFullness(cluster, policy);
  // A large write can raise NOSPACE well below the quota.
  const isFull = fullness === 'full' || (fullness === 'nearly-full' && isAtNoSpace(cluster));
  return isFull ? [10, 0].map((window) => ({ window, windowFrom: getFullCause(cluster) })) : [];
}

/** Whether a defragmentation would leave room on every voting member. At NOSPACE a file is about as large as its quota. */
export const hasRoom = (cluster: ClusterStatus, policy: Policy): boolean =>
  getVoters(cluster).every((member) => {
    const quota = getQuota(member, cluster, policy);
    const { dbSize = 0, dbSizeInUse = 0 } = member.status ?? {};
    return (
      quota.kind === 'none' || dbSizeInUse <= ROOMY_USAGE * (quota.kind === 'known' ? quota.bytes : dbSize)
    );
  });

export const explainShrunkWindow = (planned: number, { window, windowFrom }: Window): string =>
  `with ${pluralize(planned, 'revision')}, more than half of the quota remained in use (${windowFrom}), so the compaction keeps ${window}. ` +
  'The backup contains the history';

/** How full the fullest voting member is, as far as that shortens the window. */
type Fullness = 'full' | 'nearly-full' | 'has-room';

/** Without a backup, the history would be lost. */
export const allowsShortening = ({ backup, compaction }: Policy): boolean =>
  compaction.shortenWhenFull && backup.enabled;

function getFullness(cluster: ClusterStatus, policy: Policy): Fullness {
  if (!allowsShortening(policy)) return 'has-room';
  if (policy.orders?.stopsLoop) return 'full';
  const databases = getVoters(cluster).flatMap((member) =>
    member.status
      ? [{ id: member.id, dbSize: member.status.dbSize, quota: getQuota(member, cluster, policy) }]
      : [],
  );
  const alarmed = new Set(listFullMembers(cluster));
  // An alarm can remain after its cause is gone: after a defragmentation by hand it only has to be disarmed.
  const isFull = databases.some(({ id, dbSize, quota }) =>
    quota.kind === 'assumed' ? alarmed.has(id) : reachesUsage(dbSize, quota, TARGET_USAGE),
  );
  if (alarmed.size > 0 && isFull) return 'full';
  return isNearlyFull(cluster, policy) ? 'nearly-full' : 'has-room';
}

/** Free pages are no reason to remove history. The guard's lower threshold is one only while etcd refuses writes. */
function isNearlyFull(cluster: ClusterStatus, policy: Policy): boolean {
  const { quotaUsage } = policy.defrag;
  const minUsage = isAtNoSpace(cluster) ? (policy.orders?.defragUsage ?? quotaUsage) : quotaUsage;
  const fullest = findFullestMember(cluster, policy);
  if (fullest === undefined || fullest.usage < minUsage) return false;
  return isQuotaAtRisk(cluster, policy) || !hasRoom(cluster, policy);
}

/** Says at which usage a run will shorten the window; undefined if a file has reached that usage, or if no run would. */
export function explainLaterShortening(cluster: ClusterStatus, policy: Policy): string | undefined {
  const { enabled, retention } = policy.compaction;
  const { quotaUsage } = policy.defrag;
  const shortened = Math.max(NEARLY_FULL_WINDOW, getKubeApiserverWindow(cluster));
  const isLonger = typeof retention !== 'number' || retention > shortened;
  const { usage = Infinity } = findFullestMember(cluster, policy) ?? {};
  const isBelow = usage < quotaUsage && !isAtNoSpace(cluster);
  if (!enabled || !allowsShortening(policy) || !isLonger || !isBelow) return undefined;
  return (
    `A run keeps all of COMPACTION_RETENTION until a file reaches ${formatPercent(quotaUsage)} of the quota ` +
    `(DEFRAG_QUOTA_USAGE), and can then shorten the window to ${pluralize(shortened, 'revision')}. If you need that history, raise the quota`
  );
}

export const getKubeApiserverWindow = ({ compactRevKey: key }: ClusterStatus): number =>
  key.kind === 'known' ? key.modRevision - key.value : 0;

/** kube-apiserver writes its key even if its compactions fail, and the key stays if it stops compacting. */
export const isKubeApiserverCompacting = ({
  compactRevKey: key,
  compactRevision = -1,
}: ClusterStatus): boolean =>
  key.kind === 'known' && key.value <= compactRevision && compactRevision <= key.modRevision;

export function listCompactionWarnings(cluster: ClusterStatus, policy: Policy): Diagnostic[] {
  const { enabled, retention } = policy.compaction;
  if (!enabled) return [];
  const kept = getKubeApiserverWindow(cluster);
  const { window, windowFrom } = computeWindow(cluster, policy);
  if (getFullness(cluster, policy) === 'full') {
    const isShorter =
      windowFrom === getFullCause(cluster) || kept > window || cluster.compactRevKey.kind === 'unknown';
    return isShorter ? [withCode('retention-adjusted', explainRelist(cluster, window))] : [];
  }
  const isDuration = typeof retention !== 'number';
  const own = countRetainedRevisions(cluster, policy);
  if (isDuration && window < Math.min(own, cluster.revision - (cluster.compactRevision ?? 0)))
    return [withCode('retention-adjusted', explainShortenedDuration(window, retention.ms))];
  if (kept <= own) return listTimelineWarnings(cluster.timeline);
  // A busy cluster exceeds the default every night, and nobody has asked for less history.
  if (retention === Number(OWN_VARIABLES.COMPACTION_RETENTION.default)) return [];
  return [
    withCode(
      'retention-adjusted',
      `COMPACTION_RETENTION (${isDuration ? `${pluralize(own, 'revision')} now` : own}) is less than the ${pluralize(kept, 'revision')} that kube-apiserver keeps for its clients: ` +
        `the compaction keeps ${kept}`,
    ),
  ];
}

const explainShortenedDuration = (window: number, retentionMs: number): string =>
  `a database has reached DEFRAG_QUOTA_USAGE, so the compaction keeps ${pluralize(window, 'revision')}, which may be less than ` +
  `COMPACTION_RETENTION (${formatRetention(retentionMs)}). The backup contains the history`;

const explainRelist = (cluster: ClusterStatus, window: number): string =>
  `${isAtNoSpace(cluster) ? 'a database is full (NOSPACE)' : 'history is about to fill a database'}, so the compaction keeps at most ` +
  `${pluralize(window, 'revision')}. Clients that watch from an older revision must list everything again`;
