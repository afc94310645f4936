import { toRescue } from '../backup/last-rescue.ts';
import { toLossHold, TURN_OFF_APPLICATIONS } from '../backup/loss/advice.ts';
import { areRelated, toFacts } from '../backup/loss/compare.ts';
import { decideLosses, type LossDecision } from '../backup/loss/decide.ts';
import { type BackupFacts, isApplicationsOnly, type Loss } from '../backup/loss/formats.ts';
import { writeHolds } from '../backup/loss/holds.ts';
import { listKnownBackups } from '../backup/loss/knowledge.ts';
import { writeNodeRecord } from '../backup/loss/records.ts';
import type { Manifest } from '../backup/manifest.ts';
import { findEncryptionWarning, findPreviousBackup } from '../backup/unencrypted.ts';
import { isFailure } from '../errors.ts';
import type { Connection } from '../etcd/client/connection.ts';
import { estimateKeysWithoutLease } from '../etcd/cluster/leases.ts';
import { EtcdError, toEtcdError } from '../etcd/errors.ts';
import type { Store } from '../storage/store.ts';
import { withAbort } from '../util/async.ts';
import { formatTime } from '../util/format.ts';
import { isRoutine } from '../util/routine-resources.ts';
import type { Run } from './context.ts';
import { describeEmptiedStore, recordSharedStore } from './emptied-store.ts';
import type { BackupGuarantee } from './gate.ts';
import {
  gatherKnowledge,
  type LossContext,
  openSecondStore,
  tryInSecondStore,
  withLimit,
} from './knowledge.ts';
import type { RunRecorder } from './recorder.ts';

// The loss check of a run: gather what is known, decide once, and write the holds.

type Counts = Pick<Manifest, 'keysWithoutLease' | 'expendableKeys'>;

/**
 * Checks a verified backup for a loss of data, and holds the last good backup. Call it before the new backup is published: from
 * then on it is the baseline, and a run that dies in between would hide the loss. A failure is a warning, because the backup
 * matters more.
 * @returns the manifest with what the next check needs, and the decision unless the check failed
 */
export async function checkForLoss(
  run: Run & { connection: Connection },
  unchecked: Manifest,
  limitMs = Infinity,
): Promise<{ manifest: Manifest; losses?: LossDecision }> {
  const { config, recorder, signal } = run;
  const manifest = { ...unchecked, ...(await completeCounts(run, unchecked)) };
  try {
    const losses = await withLimit(Math.min(config.backup.timeoutMs / 4, limitMs), signal, (limit) =>
      decideAndHold({ ...run, signal: limit }, toFacts(manifest)),
    );
    return { manifest: { ...manifest, ...toManifestFields(losses, run) }, losses };
  } catch (error) {
    signal.throwIfAborted();
    if (!isFailure(error, 'backup') && !(error instanceof EtcdError)) throw error;
    recorder.warnAndLog(
      'loss-check-failed',
      `the check for a loss of data failed: ${error.message}. The next run repeats it`,
    );
    return { manifest: { ...manifest, uncompared: true } };
  }
}

/** Decides, and gives the result to the recorder if there is one. It writes nothing, so a dry run uses it too. */
export async function assessLosses(
  run: LossContext,
  current: BackupFacts,
  recorder: RunRecorder | undefined,
) {
  const { clusterName, config, store } = run;
  const second = await openSecondStore(run);
  const knowledge = await gatherKnowledge(run, current, second);
  const decision = decideLosses(knowledge);

  const { store: first } = config.backup;
  const hasNeighbors = knowledge.neighbors?.length || decision.alarms.some(({ directory }) => directory);
  const among =
    hasNeighbors && first.kind === 'file' ? { root: first.directory, cluster: clusterName } : undefined;
  const hasOtherIds = listKnownBackups(knowledge).some(
    (one) => one.cluster.name === clusterName && !areRelated(one, current),
  );
  const newest = hasOtherIds && !config.dryRun ? current.name : undefined;
  recorder?.record({ invocation: { isInKubernetes: config.isInKubernetes, among, newest } });
  if (recorder) reportLosses(recorder, decision, store, second);
  // Only here are both stores listed before the new backup is published. The first store is empty on a new node, and
  // after a restore without CLUSTER_NAME.
  const warning = findEncryptionWarning(
    config.backup,
    findPreviousBackup(knowledge.first.listing) ??
      listKnownBackups(knowledge).find((one) => areRelated(one, current)),
    findPreviousBackup(knowledge.copy?.listing ?? []),
  );
  if (warning) recorder?.warnAndLog(warning.code, warning.message);
  const emptied = recorder && (await describeEmptiedStore(run, knowledge));
  if (emptied) recorder.warnAndLog('backups-lost', emptied);
  return { knowledge, decision, second };
}

async function decideAndHold(run: Run, current: BackupFacts): Promise<LossDecision> {
  const { recorder, signal, store } = run;
  const { knowledge, decision, second } = await assessLosses(run, current, recorder);
  const { first, copy } = knowledge;

  const warn = (where: Store, ended: string[]): void =>
    warnOfEndedHolds(recorder, where, { ended, decision });
  warn(store, await writeHolds(store.withSignal(signal), first.listing, decision, 'first'));
  if (second && copy)
    await tryInSecondStore(run, second, async (limited) =>
      warn(second, await writeHolds(limited, copy.listing, decision, 'copy')),
    );
  return decision;
}

/** The command `backup` never compacts, so it leaves the waiting to the next run. */
function toManifestFields(
  { baseline, losses, compactionWaits, isCompactionDue: wasDue }: LossDecision,
  { config: { isBackupOnly }, isRescue }: Run,
): Pick<Manifest, 'comparison' | 'keepsHistory'> {
  const passedOn = losses.map(
    (loss): Loss => (isBackupOnly || loss.state !== 'open' ? loss : { ...loss, hasWaited: true }),
  );
  const isCompactionDue = isBackupOnly ? wasDue : compactionWaits && !isRescue;
  return {
    comparison: {
      ...(baseline !== undefined && { baseline }),
      ...(isCompactionDue && { isCompactionDue }),
      losses: passedOn,
    },
    ...(isBackupOnly && compactionWaits && { keepsHistory: true }),
  };
}

export function reportLosses(
  recorder: RunRecorder,
  { alarms }: LossDecision,
  first: Store,
  second = first,
): void {
  recorder.recordLosses(
    alarms.map((alarm) => ({
      ...toLossHold(alarm),
      store: (alarm.place === 'copy' ? second : first).location,
    })),
  );
}

export function warnOfEndedHolds(
  recorder: RunRecorder,
  { location }: Store,
  { ended, decision }: { ended: readonly string[]; decision: LossDecision },
  deadline?: string,
): void {
  for (const name of ended) {
    const loss = decision.losses.find(({ backup }) => backup === name);
    const prevention =
      loss && isApplicationsOnly(loss)
        ? TURN_OFF_APPLICATIONS
        : 'If the cluster shrinks regularly, raise BACKUP_LOSS_THRESHOLD';
    const remedy =
      loss?.keptUntil && decision.first.expiring.includes(name)
        ? `If you need it, fetch it ${deadline ?? `before ${formatTime(new Date(loss.keptUntil))} UTC`}`
        : 'Retention can delete it now';
    recorder.warnFirst(
      'data-loss-suspected',
      `${name} is no longer held in ${location}, because there are too many suspected losses. ${remedy}. ${prevention}`,
    );
  }
}

/**
 * Tells later runs about a backup on this node's disk, or in a shared store. If etcd takes no write, the next run makes up for it.
 * @returns false if etcd refused the record
 */
export async function announceBackup(run: Run, guarantee: BackupGuarantee | undefined): Promise<boolean> {
  const { client, cluster, config, log, signal } = run;
  if (guarantee?.kind !== 'verified') return true;
  const { manifest } = guarantee;
  const { node, lossThreshold } = config.backup;
  const { comparison } = manifest;
  const acceptsWrites = cluster.leaderId !== undefined && client.unsupported === undefined;
  if (!acceptsWrites) return true;
  try {
    if (node !== undefined && lossThreshold > 0 && comparison !== undefined)
      await withAbort(
        writeNodeRecord(client, toFacts(manifest), comparison.losses, toRescue(manifest)),
        signal,
      );
    await withAbort(recordSharedStore(run), signal);
    return true;
  } catch (error) {
    signal.throwIfAborted();
    log.info({ reason: toEtcdError(error).message }, 'backup not announced to the other nodes');
    return false;
  }
}

/** Counts what the snapshot did not show. */
async function completeCounts(
  { cluster, config, connection, isRescue, log, signal }: Run & { connection: Connection },
  manifest: Manifest,
): Promise<Counts> {
  // Events and routine resources are not among the keys that are compared.
  const expendable = (isRescue ? config.guard.expendable : []).filter(
    (resource) => resource !== 'events' && !isRoutine({ resource }),
  );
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
