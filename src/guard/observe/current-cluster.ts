import { type Diagnostic, Failure, isFailure } from '../../errors.ts';
import type { EtcdSettings } from '../../etcd/client/connection.ts';
import { type ClusterProbe, probeCluster } from './probe.ts';

/**
 * Probes the cluster that a run would work on. During a restore, the first endpoint can belong to the replaced cluster. If that
 * has no quorum, its probe fails.
 * @throws Failure, like `probeCluster`
 */
export async function probeCurrentCluster(
  settings: EtcdSettings,
  quotaBytes: number | undefined,
  signal: AbortSignal,
): Promise<ClusterProbe> {
  const first = await probeCluster(settings, quotaBytes, signal).catch((error: unknown) => {
    if (!isFailure(error, 'unreachable')) throw error;
    return error;
  });
  if (!(first instanceof Failure) && !first.sawOtherCluster) return first;

  const restored = await findRestoredCluster(settings, signal);
  if (restored === undefined) {
    if (first instanceof Failure) throw first;
    return first;
  }
  const probe = await probeCluster({ ...settings, endpoints: restored.endpoints }, quotaBytes, signal);
  return { ...probe, warnings: [...probe.warnings, ...restored.unjoined] };
}

/** Finds the members of a restored cluster that a node has not joined yet, or the other members if this node's is down. */
async function findRestoredCluster(
  settings: EtcdSettings,
  signal: AbortSignal,
): Promise<{ endpoints: string[]; unjoined: Diagnostic[] } | undefined> {
  const { discover } = await import('../../etcd/cluster/discover.ts');
  try {
    using client = await discover(settings, signal);
    const unjoined = client.warnings.filter(({ code }) => code === 'restore-not-joined');
    const endpoints = [...client.connections.values()].map(({ endpoint }) => endpoint);
    return unjoined.length > 0 || client.isIndirect ? { endpoints, unjoined } : undefined;
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    return undefined;
  }
}
