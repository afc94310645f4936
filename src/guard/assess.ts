import type { Config } from '../config/config.ts';
import { Failure, formatError } from '../errors.ts';
import { discover } from '../etcd/cluster/discover.ts';
import { inspect } from '../etcd/cluster/inspect.ts';
import { formatMember } from '../etcd/types.ts';
import { type Log, logWarning } from '../log.ts';
import { computeWindow } from '../run/plan/compact.ts';
import { addTimeline } from '../run/timeline.ts';
import { countAllKeys } from './count.ts';
import { estimateFreed, decideRescue, type RescueDecision } from './decide.ts';
import { type FullestMember, findFullestMember, formatQuotaUsage } from '../run/plan/quota.ts';
import { findProblems } from '../run/plan/health.ts';
import { sendWarning } from './metrics.ts';
import { findTopResource, describeTopResource } from './top-resource.ts';
import { type LastRescue, readLastRescue } from './last-rescue.ts';

/** The timeout for the store: a run that follows reports what is wrong with it. */
const STORE_TIMEOUT_MS = 30_000;

/**
 * Assesses a cluster that is above GUARD_QUOTA_USAGE: whether a run would free space, and otherwise what fills it.
 * Changes nothing.
 * @throws Failure `unreachable`, `configuration`; EtcdError
 */
export async function assessRescue(
  config: Config,
  seen: FullestMember,
  log: Log,
  signal: AbortSignal,
): Promise<RescueDecision> {
  using client = await discover(config.etcd, signal);
  const cluster = await inspect(client, {
    consistencyCheck: false,
    hashSingleMember: false,
    dataDir: undefined,
  });
  const fullest = findFullestMember(cluster, config) ?? seen;
  const now = new Date();
  const { newest, lastRescue } = await tryReadLastRescue(config, client.id, now, log, signal);
  const connection = client.connections.get(fullest.member.id);
  if (connection === undefined)
    throw new Failure(
      'unreachable',
      'member-unreachable',
      `${formatMember(fullest.member)} no longer responds`,
    );
  const { objectPrefix } = config;
  const counts = await countAllKeys(connection, objectPrefix, newest);
  const { window } = computeWindow(await addTimeline(cluster, client, config, signal), config);
  const estimate = estimateFreed(fullest, counts.byGroup, newest, {
    window,
    compacts: config.compaction.enabled && config.backup.enabled,
    keepsAll: cluster.revision - window <= (cluster.compactRevision ?? 0),
  });
  const decision = decideRescue(cluster, config, findProblems(cluster), {
    fullest,
    estimate,
    sinceRescueMs: lastRescue && now.getTime() - lastRescue.getTime(),
    // The release of that run's lock is one revision.
    isUnchanged: cluster.revision - 1 === newest?.rescueRevision,
  });
  if (decision.kind !== 'warn') return decision;
  const filling = await findTopResource({ connection, objectPrefix, counts }, fullest, newest, now);
  const reason = `${formatQuotaUsage(fullest)}; ${decision.reason}`;
  log.warn(
    { reason, ...filling, filledBy: filling && describeTopResource(filling) },
    'a database is nearly full, and a run would not help',
  );
  const figures = { member: fullest.member.name || fullest.member.id, usage: fullest.usage, ...filling };
  for (const warning of await sendWarning(figures, config.clusterName ?? client.id, config.sinks, signal))
    logWarning(log, warning);
  return decision;
}

/** A store that does not respond is no reason to leave a full cluster alone. */
async function tryReadLastRescue(
  config: Config,
  clusterId: string,
  now: Date,
  log: Log,
  signal: AbortSignal,
): Promise<LastRescue> {
  const limited = AbortSignal.any([signal, AbortSignal.timeout(STORE_TIMEOUT_MS)]);
  try {
    return await readLastRescue(
      config,
      clusterId,
      new Date(now.getTime() - config.guard.minPauseMs),
      limited,
    );
  } catch (error) {
    signal.throwIfAborted();
    log.warn({ reason: formatError(error) }, 'earlier backups not read');
    return { newest: undefined, lastRescue: undefined };
  }
}
