import type { Config } from '../../config/config.ts';
import { compareWithoutLock } from '../../etcd/cluster/consistency.ts';
import type { ClusterClient } from '../../etcd/cluster/discover.ts';
import { inspect } from '../../etcd/cluster/inspect.ts';
import { readMembers } from '../../etcd/cluster/members.ts';
import { type ClusterStatus, isDeferred } from '../../etcd/types.ts';
import { awaitVoters } from '../absent-voters.ts';
import { describeComparison } from '../plan/health.ts';
import type { StepResult } from '../plan/steps.ts';
import type { RunContext } from '../context.ts';
import { addTimeline } from '../timeline.ts';

/**
 * Finds the members and reads what the plan needs, without writing anything.
 * @throws Failure `unreachable`, `configuration`
 */
export async function inspectCluster(
  config: Config,
  context: RunContext,
): Promise<StepResult & { client: ClusterClient; cluster: ClusterStatus }> {
  const { recorder, signal } = context;
  const client = await awaitVoters(config, context);
  try {
    recorder.record({ cluster: { name: config.clusterName ?? client.id, id: client.id } });
    const cluster = await readCluster(config, client, signal, { isReadOnly: config.dryRun });
    const count = cluster.members.length;
    const compared = count === 1 || isDeferred(cluster.hashes) ? '' : `; ${describeComparison(cluster)}`;
    const reason = `${count === 1 ? 'one member' : `${count} members`}, revision ${cluster.revision}${compared}`;
    return { status: 'done', reason, client, cluster };
  } catch (error) {
    client.close();
    throw error;
  }
}

/** Reads what the plan needs. Unless the caller only reads, it has to finish the comparison of a large database. */
export async function readCluster(
  config: Config,
  client: ClusterClient,
  signal: AbortSignal,
  { isReadOnly = false } = {},
): Promise<ClusterStatus> {
  const { consistencyCheck, etcd } = config;
  const cluster = await inspect(client, { consistencyCheck, dataDir: etcd.dataDir });
  return addTimeline(
    isReadOnly ? await compareWithoutLock(client, cluster) : cluster,
    client,
    config,
    signal,
  );
}

/** Reads the members' sizes at the end of the run. If that fails, the report lacks them. */
export async function recordFinalSizes(
  client: ClusterClient,
  { log, recorder, signal }: RunContext,
): Promise<void> {
  if (signal.aborted) return;
  try {
    recorder.record({ membersAfter: await readMembers(client, signal) });
  } catch (error) {
    log.warn({ err: error }, 'members not read again');
  }
}
