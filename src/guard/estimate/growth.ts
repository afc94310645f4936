import { listGroups, type UsageSummary } from '../../bolt/usage/usage.ts';
import type { ClusterStatus } from '../../etcd/types.ts';
import { isKubeApiserverCompacting } from '../../run/plan/compact.ts';
import type { FullestMember } from '../../run/plan/quota.ts';
import type { Pace } from '../decide/pace.ts';
import type { Census } from '../observe/census.ts';
import { getMeanBytes, type PastBackup, type Space } from './space.ts';

/** How a database has grown since the last backup. What is not known is left out. */
export interface Growth {
  /** The change of the bytes in use, without the history that kube-apiserver compacts. */
  growthBytes?: number | undefined;
  /** The time until the quota is reached at that rate, or at the probes' pace. */
  secondsUntilQuota?: number | undefined;
}

interface Measurement {
  cluster: ClusterStatus;
  fullest: FullestMember;
  census: Census;
  space: Space;
  past: PastBackup | undefined;
  now: Date;
}

export function measureGrowth({ cluster, fullest, census, space, past, now }: Measurement): Growth {
  if (past?.inUse === undefined) return {};
  const { status, quotaBytes } = fullest;
  const growthBytes = isKubeApiserverCompacting(cluster)
    ? past.usage && Math.round(space.grown - estimateDeletedBytes(past.usage, census))
    : status.dbSizeInUse - past.inUse;
  const pace = (growthBytes ?? 0) / ((now.getTime() - past.at.getTime()) / 1000);
  // Free pages are used before the file grows.
  const room = Math.max(0, quotaBytes - status.dbSizeInUse);
  return { growthBytes, secondsUntilQuota: pace > 0 ? Math.round(room / pace) : undefined };
}

/** A pace of some seconds says nothing about a longer time than this. */
const PACE_HOLDS_SECONDS = 3600;
/** The history of a steady file takes longer than this to reach the quota, and kube-apiserver compacts it before. */
const STEADY_SECONDS = 120;

/** Corrects the time until the quota: the average since the last backup hides a flood that has just begun. */
export function applyPaces(
  growth: Growth,
  paces: readonly Pace[],
  cluster: ClusterStatus,
  now: number,
): Growth {
  const { growthBytes = 0, secondsUntilQuota: average = Infinity } = growth;
  const filling = paces.filter((pace) => pace.kind === 'filling');
  const seconds = Math.round(Math.max(0, Math.min(...filling.map(({ fullAt }) => fullAt)) - now) / 1000);
  const isFileGrowing = filling.some((pace) => pace.isFileGrowing);
  const maySettle = isKubeApiserverCompacting(cluster) && !isFileGrowing;
  if (seconds < (maySettle ? STEADY_SECONDS : PACE_HOLDS_SECONDS))
    return { ...growth, secondsUntilQuota: seconds };
  const isInDoubt = average > 2 * seconds || paces.at(-1)?.kind === 'unknown';
  // The metric of a database that has not grown would say "never".
  return isInDoubt ? { ...(growthBytes > 0 && { growthBytes }) } : growth;
}

const estimateDeletedBytes = (usage: UsageSummary, { byGroup }: Census): number =>
  listGroups(usage)
    .map((group) => Math.max(0, group.keys - (byGroup.get(group.resource) ?? 0)) * getMeanBytes(group))
    .reduce((sum, bytes) => sum + bytes, 0);
