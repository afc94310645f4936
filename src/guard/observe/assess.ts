import { isComplete, readCatalog } from '../../backup/catalog.ts';
import { selectLastRescue, toRescue } from '../../backup/last-rescue.ts';
import type { NodeRecord, Rescue } from '../../backup/loss/formats.ts';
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
import { findFullestMember, type FullestMember } from '../../run/plan/quota.ts';
import { addTimeline } from '../../run/timeline.ts';
import { openStore } from '../../storage/open.ts';
import type { Assessment } from '../decide/action.ts';
import type { Situation } from '../decide/next.ts';
import { measurePace, USUAL_BACKUP_SPEED } from '../decide/pace.ts';
import { hasPassedDefragUsage } from '../decide/rescue.ts';
import type { PastBackup } from '../estimate/space.ts';
import { examineMember } from './examine.ts';
import { fillsSoon, readSizes, watchForLoop } from './write-loop.ts';

/** The timeout for the store: a run that follows reports what is wrong with it. */
const STORE_TIMEOUT_MS = 30_000;

/**
 * Connects to a cluster that is above GUARD_QUOTA_USAGE, and reads the store. Changes nothing.
 * @param stack closes the connections, which the further observations use
 * @throws Failure `unreachable`, `configuration`; EtcdError. So do those observations
 */
export async function assess(
  { state, seen, policy: config }: Situation,
  { log, signal, stack }: { log: Log; signal: AbortSignal; stack: DisposableStack },
) {
  const client = stack.use(await discover(config.etcd, signal));
  const cluster = await inspect(client, { consistencyCheck: false, dataDir: undefined });
  const fullest = findFullestMember(cluster, config) ?? seen.fullest;
  if (fullest === undefined || fullest.usage < config.guard.quotaUsage) return { fullest };
  const now = new Date();
  const since = new Date(now.getTime() - config.guard.minPauseMs);
  const limited = AbortSignal.any([signal, AbortSignal.timeout(STORE_TIMEOUT_MS)]);
  const records = await readOwnRecords({ client, cluster, config, signal }).catch(ignoreEtcdError);
  const reading = readLastRescue(config, client.id, since, fullest, limited, records);
  const { newest, ...rescues } = await reading.catch((error: unknown): LastRescue => {
    signal.throwIfAborted();
    // A store that does not respond is no reason to leave a full cluster alone.
    log.warn({ reason: formatError(error) }, 'earlier backups not read');
    return {};
  });
  const connection = client.connections.get(fullest.member.id);
  const lost = `${formatMember(fullest.member)} no longer responds`;
  if (connection === undefined) throw new Failure('unreachable', 'member-unreachable', lost);
  const { assessment, sample } = await examineMember({
    connection,
    cluster: await addTimeline(cluster, client, config, signal),
    fullest,
    config,
    past: newest,
    now,
    async readPaces() {
      const sizes = await readSizes(client, cluster, config);
      return [state.probe ?? seen.facts, seen.facts].map((probe) => measurePace(probe, sizes));
    },
    onError(error, leftOut) {
      signal.throwIfAborted();
      log.warn({ reason: formatError(error), leftOut }, 'keys not examined');
    },
  });
  const isLooping = async () => ({ isLooping: await watchForLoop(client, cluster, config, fillsSoon) });
  return { fullest, date: now, assessment: { ...assessment, ...rescues }, next: { isLooping, sample } };
}

type LastRescue = Pick<Assessment, 'lastRescue' | 'lastLoop' | 'backupSpeed'> & { newest?: PastBackup };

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
  const past: LastRescue = {};
  if (!backup.enabled) return past;
  const cluster = clusterName ?? clusterId;
  const store = await openStore(backup.store, cluster, signal);
  const now = new Date().getTime();
  const entries = (await readCatalog(store)).filter(isComplete);
  const repository = { store, cluster, clusterId };
  let own: Rescue | undefined;
  let read = 0;
  for await (const validated of validateNewestFirst(repository, entries, now)) {
    if (validated.ok || validated.fault !== 'ahead') read += 1;
    const isOld = validated.entry.at < since;
    if (validated.ok) {
      past.newest ??= toPastBackup(validated.manifest);
      past.backupSpeed ??= computeSpeed(validated.manifest);
      const { rescue, raw, finishedAt } = validated.manifest;
      // A rescue from below DEFRAG_QUOTA_USAGE does not count for GUARD_MIN_PAUSE. Only the newest rescue gets this exception,
      // because any rescue can seem that low if its backup is from a member with a smaller file.
      const isEarly = own === undefined && hasPassedDefragUsage(config, raw.size / quotaBytes, usage);
      own ??= toRescue(validated.manifest);
      if (rescue && !isEarly) past.lastRescue ??= new Date(finishedAt);
    }
    if (read === MAX_READ || (past.newest !== undefined && (isOld || past.lastRescue !== undefined))) break;
  }
  const latest = selectLastRescue(own, records, { since: since.getTime(), now });
  return latest?.cause === 'write-loop' ? { ...past, lastLoop: new Date(latest.startedAt) } : past;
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
