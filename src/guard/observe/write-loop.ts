import type { Config } from '../../config/config.ts';
import { isAtNoSpace } from '../../etcd/alarms.ts';
import { type ClusterClient, discover } from '../../etcd/cluster/discover.ts';
import { inspect } from '../../etcd/cluster/inspect.ts';
import { readMembersOnce } from '../../etcd/cluster/members.ts';
import { measureReplacedShare } from '../../etcd/recent-writes.ts';
import type { ClusterStatus } from '../../etcd/types.ts';
import { createPlan } from '../../run/plan/plan.ts';
import { findFullestMember } from '../../run/plan/quota.ts';
import { MINUTE_MS } from '../../util/async.ts';
import { getFullAt, measurePace, type Sizes } from '../decide/pace.ts';
import { toSizes } from '../decide/rescue.ts';

/** A new object is often updated once, so half of a flood of live data can be history too. */
const MIN_HISTORY_SHARE = 2 / 3;

/** kube-apiserver's compaction comes within this time, and a defragmentation of all members usually ends. */
export const SOON_MS = 5 * MINUTE_MS;

/** Watches the writes for three seconds, to see whether their history fills etcd within `withinMs`. */
export async function watchForLoop(
  client: ClusterClient,
  cluster: ClusterStatus,
  config: Config,
  withinMs: number,
): Promise<boolean> {
  const connection = client.connections.get(findFullestMember(cluster, config)?.member.id ?? '');
  if (connection === undefined) return false;
  const before = await readSizes(client, cluster, config);
  const share = await measureReplacedShare(connection);
  const after = await readSizes(client, cluster, config);
  return share >= MIN_HISTORY_SHARE && getFullAt(measurePace(before, after)) < after.at + withinMs;
}

/**
 * Whether the writes that the probes have shown go on, and are history that a run would remove.
 * @param leadMs the time until the quota from which a check acts
 * @throws Failure `unreachable`, `configuration`; EtcdError
 */
export async function confirmWriteLoop(
  config: Config,
  leadMs: number,
  signal: AbortSignal,
): Promise<boolean> {
  using client = await discover(config.etcd, signal);
  const cluster = await inspect(client, { consistencyCheck: false, dataDir: undefined });
  if (isAtNoSpace(cluster) || !createPlan(cluster, config).steps.compact.do) return false;
  // So few seconds show the pace only roughly.
  return await watchForLoop(client, cluster, config, 2 * leadMs);
}

export const readSizes = async (
  client: ClusterClient,
  cluster: ClusterStatus,
  config: Config,
): Promise<Sizes> =>
  toSizes({ ...cluster, members: await readMembersOnce(client, cluster.members) }, config, performance.now());
