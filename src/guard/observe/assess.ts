import { isComplete, readCatalog } from '../../backup/catalog.ts';
import { findLastRescue } from '../../backup/last-rescue.ts';
import type { NodeRecord } from '../../backup/loss/formats.ts';
import type { Manifest } from '../../backup/manifest.ts';
import { validateNewestFirst } from '../../backup/validate.ts';
import type { Config } from '../../config/config.ts';
import { Failure, formatError } from '../../errors.ts';
import { discover } from '../../etcd/cluster/discover.ts';
import { inspect } from '../../etcd/cluster/inspect.ts';
import { ignoreEtcdError } from '../../etcd/errors.ts';
import { formatMember } from '../../etcd/types.ts';
import type { Log } from '../../log.ts';
import { readOwnRecords } from '../../run/knowledge.ts';
import { findFullestMember, formatQuotaUsage, type FullestMember } from '../../run/plan/quota.ts';
import { addTimeline } from '../../run/timeline.ts';
import { openStore } from '../../storage/open.ts';
import { measurePace, type Sizes, USUAL_BACKUP_SPEED } from '../decide/pace.ts';
import { explainBelowThreshold, hasPassedDefragUsage, type RescueDecision } from '../decide/rescue.ts';
import type { PastBackup } from '../estimate/space.ts';
import { examineMember } from './examine.ts';
import { fillsSoon, readSizes, watchForLoop } from './write-loop.ts';
import type { WarningFigures } from '../notify/metrics.ts';
import type { SteadyFacts } from '../decide/steady.ts';

/** The timeout for the store: a run that follows reports what is wrong with it. */
const STORE_TIMEOUT_MS = 30_000;

/** The decision, with a reason that has the current usage. `quiet`: the usage has fallen since the probe. */
export interface RescueAssessment
  extends Pick<RescueDecision, 'lacksGain' | 'reassessUsage' | 'withheldFor' | 'isAfterLoop'> {
  kind: RescueDecision['kind'] | 'quiet';
  reason: string;
  /** What fills the database, if that is known. */
  filledBy?: string | undefined;
  /** The remedy, if it is not to delete objects. */
  nextStep?: string | undefined;
  isWriteLoop?: boolean | undefined;
  warning?: WarningFigures;
  /** Bytes per millisecond. */
  backupSpeed?: number | undefined;
}

/**
 * Assesses a cluster that is above GUARD_QUOTA_USAGE: whether a run would free space, and otherwise what fills it.
 * Changes nothing.
 * @throws Failure `unreachable`, `configuration`; EtcdError
 */
export async function assessRescue(
  config: Config,
  seen: Pick<SteadyFacts, 'fullest' | 'grownUsage'> & { probes: Sizes[]; canStopLoop: boolean },
  log: Log,
  signal: AbortSignal,
): Promise<RescueAssessment> {
  using client = await discover(config.etcd, signal);
  const cluster = await inspect(client, {
    consistencyCheck: false,
    dataDir: undefined,
  });
  const fullest = findFullestMember(cluster, config) ?? seen.fullest;
  if (fullest.usage < config.guard.quotaUsage)
    return { kind: 'quiet', reason: explainBelowThreshold(fullest, config.guard.quotaUsage) };
  const now = new Date();
  const since = new Date(now.getTime() - config.guard.minPauseMs);
  const limited = AbortSignal.any([signal, AbortSignal.timeout(STORE_TIMEOUT_MS)]);
  const records = await readOwnRecords({ client, cluster, config, signal }).catch(ignoreEtcdError);
  const { newest, lastRescue, lastLoop, backupSpeed } = await readLastRescue(
    config,
    client.id,
    since,
    fullest,
    limited,
    records,
  ).catch((error: unknown): LastRescue => {
    signal.throwIfAborted();
    // A store that does not respond is no reason to leave a full cluster alone.
    log.warn({ reason: formatError(error) }, 'earlier backups not read');
    return { newest: undefined, lastRescue: undefined };
  });
  const connection = client.connections.get(fullest.member.id);
  if (connection === undefined)
    throw new Failure(
      'unreachable',
      'member-unreachable',
      `${formatMember(fullest.member)} no longer responds`,
    );
  const { cause, ...decision } = await examineMember({
    connection,
    cluster: await addTimeline(cluster, client, config, signal),
    fullest,
    grownUsage: seen.grownUsage,
    config,
    past: newest,
    sinceRescueMs: lastRescue && now.getTime() - lastRescue.getTime(),
    sinceLoopMs: lastLoop && now.getTime() - lastLoop.getTime(),
    inUse: seen.probes.at(-1)?.inUse,
    now,
    isLooping: seen.canStopLoop ? () => watchForLoop(client, cluster, config, fillsSoon) : undefined,
    async readPaces() {
      const sizes = await readSizes(client, cluster, config);
      return seen.probes.map((probe) => measurePace(probe, sizes));
    },
    onError(error, leftOut) {
      signal.throwIfAborted();
      log.warn({ reason: formatError(error), leftOut }, 'keys not examined');
    },
  });
  if (decision.kind === 'run' || decision.kind === 'compact') return { ...decision, backupSpeed };
  const reason = `${formatQuotaUsage(fullest)}; ${decision.reason}`;
  if (decision.kind === 'pause') return { ...decision, reason, backupSpeed };

  const { isWriteLoop, ...fields } = cause ?? {};
  log.warn(
    { reason, ...fields },
    decision.lacksGain
      ? 'a database is nearly full, and a run would not help'
      : 'a database is nearly full, and the guard starts no run',
  );
  const warning = { member: fullest.member.name || fullest.member.id, usage: fullest.usage, ...cause };
  return {
    ...decision,
    reason,
    warning,
    filledBy: cause?.filledBy,
    nextStep: cause?.nextStep,
    isWriteLoop,
    backupSpeed,
  };
}

interface LastRescue {
  newest: PastBackup | undefined;
  /** When the last rescue that counts for GUARD_MIN_PAUSE made its backup. */
  lastRescue: Date | undefined;
  /** When the last rescue of any node began, if it has stopped a write loop. */
  lastLoop?: Date;
  backupSpeed?: number;
}

/** The most manifests to read. Each costs a request. */
const MAX_READ = 24;

/**
 * Reads the newest backup of this cluster, and searches for a rescue backup among those after `since`.
 * @throws StoreError
 */
export async function readLastRescue(
  config: Config,
  clusterId: string,
  since: Date,
  { usage, quotaBytes }: FullestMember,
  signal: AbortSignal,
  records: readonly NodeRecord[] = [],
): Promise<LastRescue> {
  const { backup, clusterName } = config;
  const past: LastRescue = { newest: undefined, lastRescue: undefined };
  if (!backup.enabled) return past;
  const cluster = clusterName ?? clusterId;
  const store = await openStore(backup.store, cluster, signal);
  const now = new Date().getTime();
  const entries = (await readCatalog(store)).filter(isComplete);
  const repository = { store, cluster, clusterId };
  const latest = await findLastRescue(repository, entries.slice(0, MAX_READ), records, {
    since: since.getTime(),
    now,
  });
  if (latest?.cause === 'write-loop') past.lastLoop = new Date(latest.startedAt);
  let read = 0;
  let rescues = 0;
  for await (const validated of validateNewestFirst(repository, entries, now)) {
    if (validated.ok || validated.fault !== 'ahead') read += 1;
    const isOld = validated.entry.at < since;
    if (validated.ok) {
      past.newest ??= toPastBackup(validated.manifest);
      past.backupSpeed ??= computeSpeed(validated.manifest);
      const { rescue, raw, finishedAt } = validated.manifest;
      if (rescue) rescues += 1;
      // A rescue from below DEFRAG_QUOTA_USAGE does not count for GUARD_MIN_PAUSE. Only the newest rescue gets this exception,
      // because any rescue can seem that low if its backup is from a member with a smaller file.
      const isEarly = rescues === 1 && hasPassedDefragUsage(config, raw.size / quotaBytes, usage);
      if (rescue && !isEarly) past.lastRescue ??= new Date(finishedAt);
    }
    if (read === MAX_READ || (past.newest !== undefined && (isOld || past.lastRescue !== undefined))) break;
  }
  return past;
}

/** The time of a small backup is mostly overhead, so it counts as one that usually takes a second. */
const computeSpeed = ({ raw, startedAt, finishedAt }: Manifest): number =>
  Math.max(raw.size, 1000 * USUAL_BACKUP_SPEED) / Math.max(1, Date.parse(finishedAt) - Date.parse(startedAt));

const toPastBackup = ({
  name,
  startedAt,
  rescue,
  revision,
  member,
  database,
  usage,
}: Manifest): PastBackup => ({
  name,
  at: new Date(startedAt),
  revision,
  rescueRevision: rescue && revision,
  inUse: database?.inUse,
  sizes: { member, ...(database && { database }) },
  usage,
});
