import type { Config } from '../../config/config.ts';
import { isAtNoSpace } from '../../etcd/alarms.ts';
import { type ClusterClient, discover } from '../../etcd/cluster/discover.ts';
import { inspect } from '../../etcd/cluster/inspect.ts';
import { readMembersOnce } from '../../etcd/cluster/members.ts';
import { measureWrites } from '../../etcd/recent-writes.ts';
import type { ClusterStatus } from '../../etcd/types.ts';
import { createPlan } from '../../run/plan/plan.ts';
import { findFullestMember } from '../../run/plan/quota.ts';
import { MINUTE_MS } from '../../util/async.ts';
import { computeLead, type Situation } from '../decide/next.ts';
import { fillsBefore, measurePace, type Pace, type Sizes } from '../decide/pace.ts';
import { toSizes } from '../decide/rescue.ts';

/** A new object is often updated once, so half of a flood of live data can be history too. */
const MIN_HISTORY_SHARE = 2 / 3;

/** kube-apiserver's compaction comes within this time, and a defragmentation of all members usually ends. */
const SOON_MS = 5 * MINUTE_MS;

export const fillsSoon = (pace: Pace, now: number): boolean => fillsBefore(pace, now + SOON_MS);

/** A client can pause between its writes. Four watches fit into the two probes that a check has to spare. */
const MAX_WATCHES = 4;

/**
 * Watches the writes for three seconds, and again until their pace passes `isFast`.
 * @returns whether it does, and they leave mostly history
 */
export async function watchForLoop(
  client: ClusterClient,
  cluster: ClusterStatus,
  config: Config,
  isFast: (pace: Pace, now: number) => boolean,
  watches = 1,
): Promise<boolean> {
  const connection = client.connections.get(findFullestMember(cluster, config)?.member.id ?? '');
  if (connection === undefined) return false;
  const before = await readSizes(client, cluster, config);
  const total = { written: 0, replaced: 0 };
  for (let count = 0; count < watches; count += 1) {
    const { written, replaced } = await measureWrites(connection);
    total.written += written;
    total.replaced += replaced;
    const after = await readSizes(client, cluster, config);
    if (total.written > 0 && isFast(measurePace(before, after), after.at))
      return total.replaced >= MIN_HISTORY_SHARE * total.written;
  }
  return false;
}

/**
 * Whether the writes that the probes have shown go on, and are history that a run would remove.
 * @throws Failure `unreachable`, `configuration`; EtcdError
 */
export async function confirmWriteLoop({ state, seen, policy }: Situation, signal: AbortSignal) {
  const leadMs = computeLead(state, seen.facts, seen.everyMs);
  const config = { ...policy, orders: { ...policy.orders, stopsLoop: true } };
  using client = await discover(config.etcd, signal);
  const cluster = await inspect(client, { consistencyCheck: false, dataDir: undefined });
  if (isAtNoSpace(cluster) || !createPlan(cluster, config).steps.compact.do) return false;
  // So few seconds show the pace only roughly, and need not show that the file grows.
  const isFast = (pace: Pace, now: number): boolean =>
    pace.kind === 'filling' && pace.earliestFullAt < now + 2 * leadMs;
  return await watchForLoop(client, cluster, config, isFast, MAX_WATCHES);
}

export const readSizes = async (
  client: ClusterClient,
  cluster: ClusterStatus,
  config: Config,
): Promise<Sizes> =>
  toSizes({ ...cluster, members: await readMembersOnce(client, cluster.members) }, config, performance.now());
