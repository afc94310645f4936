import { listGroups, type UsageSummary } from '../../bolt/usage/usage.ts';
import type { ClusterStatus } from '../../etcd/types.ts';
import { isKubeApiserverCompacting } from '../../run/plan/compact.ts';
import type { FullestMember } from '../../run/plan/quota.ts';
import type { Census } from '../observe/census.ts';
import { getMeanBytes, type PastBackup, type Space } from './space.ts';

/** How a database has grown since the last backup. What is not known is left out. */
export interface Growth {
  /** The change of the bytes in use, without the history that kube-apiserver compacts. */
  growthBytes?: number | undefined;
  /** The time until the quota is reached at that rate. */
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

const estimateDeletedBytes = (usage: UsageSummary, { byGroup }: Census): number =>
  listGroups(usage)
    .map((group) => Math.max(0, group.keys - (byGroup.get(group.resource) ?? 0)) * getMeanBytes(group))
    .reduce((sum, bytes) => sum + bytes, 0);
