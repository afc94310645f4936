import type { Manifest } from '../../../backup/manifest.ts';
import { Failure, formatError, isFailure } from '../../../errors.ts';
import type { Connection } from '../../../etcd/client/connection.ts';
import { estimateKeysWithoutLease } from '../../../etcd/cluster/leases.ts';
import { toEtcdError } from '../../../etcd/errors.ts';
import { openStore } from '../../../storage/open.ts';
import { withAbort, withTimeout } from '../../../util/async.ts';
import type { Run } from '../../context.ts';
import { type Comparison, compareInFirstStore, compareInSecondStore, holdIfLost } from '../../loss.ts';

type Findings = Pick<Manifest, 'keysWithoutLease' | 'expendableKeys' | 'uncompared' | 'keepsHistory'>;

/**
 * Compares a verified backup with the previous one, and holds that one if a loss of data is suspected. Call it before the new
 * backup is published: from then on it is the previous one, and a run that dies in between would hide the loss.
 * A failure is a warning, because the backup matters more.
 * @returns what the manifest must record for the next comparison
 */
export async function compareWithPrevious(
  run: Run & { connection: Connection },
  manifest: Manifest,
): Promise<Findings> {
  const { clusterName, config, recorder, signal, store } = run;
  const counts = await countKeys(run, manifest);
  const own = { ...manifest, ...counts };
  try {
    const compared = await withLimit(config.backup.timeoutMs / 4, signal, async (limit) => {
      const repository = { store: store.withSignal(limit), cluster: clusterName };
      const found = await compareInFirstStore(repository, own, run);
      await holdIfLost(repository, found, recorder);
      return found;
    });
    if (!recorder.state.keepsHistory) await compareWithOtherNodes(run, own, compared);
  } catch (error) {
    signal.throwIfAborted();
    if (!isFailure(error, 'backup')) throw error;
    recorder.warnAndLog(
      'loss-check-failed',
      `the check for a loss of data failed: ${error.message}. The next run repeats it`,
    );
    return { ...counts, uncompared: true };
  }
  return { ...counts, ...(config.isBackupOnly && recorder.state.keepsHistory && { keepsHistory: true }) };
}

/** Counts what the snapshot did not show. */
async function countKeys(
  { cluster, config, connection, isRescue, log, signal }: Run & { connection: Connection },
  manifest: Manifest,
): Promise<Findings> {
  // Events have leases, so they are not among the keys that are compared.
  const expendable = isRescue ? config.guard.expendable.filter((resource) => resource !== 'events') : [];
  const expendableKeys = (manifest.usage?.resources ?? [])
    .filter(({ resource }) => expendable.includes(resource))
    .reduce((sum, { keys }) => sum + keys, 0);
  if (manifest.keysWithoutLease !== undefined || config.backup.lossThreshold === 0 || !cluster.leaderId)
    return expendableKeys > 0 ? { expendableKeys } : {};
  try {
    const counting = estimateKeysWithoutLease(connection, manifest, config.objectPrefix);
    return { keysWithoutLease: await withAbort(counting, signal) };
  } catch (error) {
    signal.throwIfAborted();
    log.warn({ reason: toEtcdError(error).message }, 'keys with a lease not counted');
    return {};
  }
}

/** The run holds the lock meanwhile. If this fails, the copy repeats the comparison. */
const SECOND_STORE_TIMEOUT_MS = 5_000;

/** With backups on node disks, only the second store has the newest one. The compaction must know of a loss since then. */
async function compareWithOtherNodes(run: Run, own: Manifest, { entries }: Comparison): Promise<void> {
  const { clusterName, config, isRescue, log, recorder, signal } = run;
  const { copy, store: first } = config.backup;
  if (copy === undefined || first.kind !== 'file' || isRescue) return;
  try {
    await withLimit(Math.min(SECOND_STORE_TIMEOUT_MS, copy.timeoutMs), signal, async (limit) => {
      const repository = { store: await openStore(copy.config, clusterName, limit), cluster: clusterName };
      const found = await compareInSecondStore(repository, own, entries, config);
      if (found.reason) recorder.record({ keepsHistory: true });
      await holdIfLost(repository, found, recorder, true);
    });
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof Failure)) throw error;
    log.debug({ reason: formatError(error) }, 'second store not compared yet');
  }
}

const withLimit = <T>(
  ms: number,
  signal: AbortSignal,
  work: (limit: AbortSignal) => Promise<T>,
): Promise<T> =>
  withTimeout(
    ms,
    () => new Failure('backup', 'backup-timeout', `it took longer than ${ms / 1000} s`),
    work,
    signal,
  );
