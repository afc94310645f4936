import type { ClusterOptions } from './cluster-layout.ts';
import { fillUntilFull } from './fill.ts';
import { type ProxiedCluster, startProxiedCluster } from '../proxies/proxied-cluster.ts';
import { MIB } from '../util/units.ts';

/** The quota of a full cluster, in bytes. */
export const QUOTA = 16 * MIB;
/** Thresholds for so small a database, set so that only the quota rule selects a member. */
export const QUOTA_RULE_ONLY = { DEFRAG_MIN_FRAGMENTATION: '1', DEFRAG_MIN_RECLAIM: '1Mi' };

/** Starts a cluster and writes history to it until it refuses writes. */
export async function startFullCluster(options: ClusterOptions = {}): Promise<ProxiedCluster> {
  const proxied = await startProxiedCluster({ quotaBytes: QUOTA, ...options });
  await fillToQuota(proxied);
  return proxied;
}

/** Overwrites a few keys until the cluster refuses writes because its quota is reached. */
export async function fillToQuota({ cluster }: ProxiedCluster): Promise<void> {
  await fillUntilFull(cluster, { keys: 4, overwrites: 200, valueBytes: 65_536 });
}
