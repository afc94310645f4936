import { isComplete, readCatalog } from '../../backup/catalog.ts';
import type { Manifest } from '../../backup/manifest.ts';
import { validateInOrder } from '../../backup/validate.ts';
import type { Config } from '../../config/config.ts';
import { formatError, isBug } from '../../errors.ts';
import type { ClusterClient } from '../../etcd/cluster/discover.ts';
import { isBackupOnly, LockHeldError, type LockHolder, markBackupOnly } from '../../etcd/lock/holder.ts';
import { Lock, takeLock } from '../../etcd/lock/lock.ts';
import { openStore } from '../../storage/open.ts';
import type { RunContext } from '../context.ts';
import { getLockWait, type RunConfig, skip } from '../plan/decision.ts';
import type { StepResult } from '../plan/steps.ts';

/** The lock is missing if the command `backup` has nothing left to do. */
type LockResult = StepResult & { lock?: Lock; hasWaited?: boolean };

/** How long `backup` waits for another run if LOCK_WAIT is 0. */
const BACKUP_WAIT_MS = 60_000;
/** How much longer than its timeouts `backup` can hold the lock, for its statistics. */
const BACKUP_OVERRUN_MS = 120_000;

/**
 * Keeps other runs out of the cluster. If the lock cannot be created, the run continues without it and tries again before
 * each change.
 *
 * Both commands wait for a `backup` whatever LOCK_WAIT is. A run then goes first, so that frequent backups cannot starve the
 * maintenance. A `backup` stops waiting as soon as a run that it has waited for has stored a backup.
 * @throws Failure `locked`, `configuration`
 */
export async function lockCluster(
  client: ClusterClient,
  config: RunConfig,
  context: RunContext,
): Promise<LockResult> {
  const { log, recorder, roleLock, signal } = context;
  const holder = config.isBackupOnly ? markBackupOnly(context.holder) : context.holder;
  const options = { ...config.lock, holder, log, signal };
  if (client.unsupported !== undefined) {
    const reason = `nothing is written to this cluster: ${client.unsupported}`;
    return { ...skip('etcd-version-unsafe', reason), lock: new Lock(client, options, roleLock) };
  }
  const began = performance.now();
  const holders = new Set<string>();
  let runSeenAt: number | undefined;
  for (let hasWaited = false; ; hasWaited = true) {
    const attemptedAt = performance.now();
    try {
      // Without a wait of its own, an attempt lasts until the other run renews its lock.
      const turn = config.isBackupOnly
        ? ({ waitMs: 0, yields: hasWaited ? 'always' : 'after-wait' } as const)
        : { waitMs: hasWaited ? 0 : getLockWait(config) };
      const lock = await takeLock(client, { ...options, ...turn }, roleLock);
      return { ...describeLock(lock, context), lock, hasWaited: hasWaited || lock.hasWaited };
    } catch (error) {
      if (!(error instanceof LockHeldError)) throw error;
      holders.add(error.holder.id);
      // Another run's backup would not be held.
      const maySkip = config.isBackupOnly && config.backup.hold === undefined;
      const stored = maySkip && (await findBackupOfHolders(holders, client, config, context));
      if (stored) {
        recorder.record({ backupOfOtherRun: { name: stored.name, finishedAt: stored.finishedAt } });
        return skip('lock-held', `another run is in progress, and has stored ${stored.name}`);
      }
      // The wait for a slow backup does not use up the wait for the run that follows it.
      const since = isBackupOnly(error.holder) ? began : (runSeenAt ??= attemptedAt);
      if (performance.now() - since >= getMaxWaitMs(config, error.holder)) throw error;
    }
  }
}

function getMaxWaitMs(config: RunConfig, other: LockHolder): number {
  const { isBackupOnly: isOwnBackupOnly, lock, backup } = config;
  // The comparison and the backup each get BACKUP_TIMEOUT.
  if (isBackupOnly(other)) return Math.max(getLockWait(config), 2 * backup.timeoutMs + BACKUP_OVERRUN_MS);
  return isOwnBackupOnly ? lock.waitMs || BACKUP_WAIT_MS : 0;
}

function describeLock(lock: Lock, { recorder }: RunContext): StepResult {
  if (lock.unavailableReason === undefined) return { status: 'done', reason: 'no other run on this cluster' };
  const what = lock.takesNoWrites ? 'the cluster refuses writes' : 'the lock could not be taken';
  const reason = `${what}, so the run continues without a lock: ${lock.unavailableReason}`;
  recorder.warn('lock-unavailable', reason);
  return skip('lock-unavailable', reason);
}

const STORE_TIMEOUT_MS = 30_000;
/** The holder's backup is the newest one, unless a clock was wrong. */
const MAX_MANIFESTS = 8;

/** Finds a backup that one of the lock's holders has stored in this run's store. */
async function findBackupOfHolders(
  holders: ReadonlySet<string>,
  client: ClusterClient,
  config: Config,
  { log, signal }: RunContext,
): Promise<Manifest | undefined> {
  const cluster = config.clusterName ?? client.id;
  const limited = AbortSignal.any([signal, AbortSignal.timeout(STORE_TIMEOUT_MS)]);
  try {
    const store = await openStore(config.backup.store, cluster, limited);
    const newest = (await readCatalog(store)).filter(isComplete).slice(0, MAX_MANIFESTS);
    for await (const backup of validateInOrder({ store, cluster, clusterId: client.id }, newest))
      if (backup.ok && holders.has(backup.manifest.lock?.id ?? '')) return backup.manifest;
  } catch (error) {
    signal.throwIfAborted();
    if (isBug(error)) throw error;
    log.warn({ reason: formatError(error) }, 'earlier backups not read');
  }
  return undefined;
}
