import { listBackupFiles } from '../../backup/catalog.ts';
import type { LossDecision } from '../../backup/loss/decide.ts';
import { findOutdated, type Outdated, removeBackups } from '../../backup/prune.ts';
import type { VerifiedBackup } from '../../backup/verify.ts';
import { Failure, isFailure } from '../../errors.ts';
import { wasAtNoSpace } from '../../etcd/alarms.ts';
import type { Log } from '../../log.ts';
import { RetainedError, type Store } from '../../storage/store.ts';
import { formatTime, pluralize } from '../../util/format.ts';
import { type Run, toRepository } from '../context.ts';
import type { BackupGuarantee } from '../gate.ts';
import { skip } from '../plan/decision.ts';
import type { StepResult } from '../plan/steps.ts';
import type { RunRecorder } from '../recorder.ts';
import { replaceOne } from '../space/replace.ts';

/**
 * Deletes the backups that no rule keeps, now that this run's own backup is verified. One run deletes a few hundred.
 * @throws Failure `step` if a backup could not be deleted, or not in time
 */
export async function prune(
  run: Run,
  guarantee: BackupGuarantee | undefined,
  losses: LossDecision | undefined,
): Promise<StepResult> {
  if (guarantee?.kind !== 'verified')
    return skip('step-disabled', 'this run made no backup, so none is deleted');
  // BACKUP_TIMEOUT covers the backup and this step.
  const backupMs = run.recorder.state.steps.backup?.durationMs ?? 0;
  const leftMs = Math.max(0, run.config.backup.timeoutMs - backupMs);
  const timeout = AbortSignal.timeout(leftMs);
  try {
    return await deleteOutdated({ ...run, store: run.store.withSignal(timeout) }, guarantee, losses);
  } catch (error) {
    run.signal.throwIfAborted();
    if (timeout.aborted)
      throw new Failure(
        'step',
        'backup-timeout',
        `old backups were not all deleted within the ${Math.ceil(leftMs / 1000)} s that remained of BACKUP_TIMEOUT, so the store will fill. Check ${run.store.location}`,
        { cause: error },
      );
    if (isFailure(error, 'backup'))
      throw new Failure('step', error.errorCode, error.message, { cause: error });
    throw error;
  }
}

async function deleteOutdated(
  run: Run,
  own: VerifiedBackup,
  losses: LossDecision | undefined,
): Promise<StepResult> {
  const { store, cluster, config, isRescue, recorder, log } = run;
  const repository = toRepository({ store, config, cluster });
  const { manifest } = own;
  const { keep, copy } = config.backup;
  const outdated = await findOutdated(repository, {
    keep,
    now: new Date(),
    own: manifest.name,
    hold: manifest.hold,
    isRescue,
    losses: losses?.first,
    isFull: wasAtNoSpace({ cluster }),
  });
  logUntouched(outdated, log);
  warnOfUntouched(outdated, store, recorder);
  warnOfRepeatedHold(outdated, own, recorder);
  if (manifest.uncompared)
    return skip('loss-check-failed', 'no backup is deleted, because the check for a loss of data failed');
  const { remove, kept, held, rescues, left } = outdated;
  // A guard may not know of the second store.
  const keepReleases = copy !== undefined || isRescue;
  const { removed, failures } = await removeBackups(store, remove, { keepReleases });
  await removeBackups(store, outdated.stale, { keepReleases }); // if one stays, a later run tries again
  for (const name of removed) log.info({ backupName: name }, 'old backup deleted');
  if (left > 0) log.info({ backups: left }, 'more old backups than one run deletes, left to later runs');
  const retained = requireDeleted(failures, log);
  const uncounted = [
    ...(held.length > 0 ? [`${held.length} held`] : []),
    ...(rescues.length > 0 ? [pluralize(rescues.length, 'rescue backup')] : []),
  ];
  const ofThem = uncounted.length > 0 ? ` (${uncounted.join(', ')})` : '';
  const later = left > 0 ? `, ${left} left to later runs` : '';
  const replacement = outdated.hasScheduled ? undefined : await replaceOne(run, manifest, losses);
  requireDeleted(replacement?.failures ?? [], log);
  const replaced = replacement?.removed.length ?? 0;
  const deleted = removed.length + replaced;
  recorder.record({ backups: kept - replaced + retained.length + left });
  const isFew = deleted === removed.length && deleted > 0 && deleted <= NAMED_IN_REPORT;
  const names = isFew ? ` (${removed.join(', ')})` : '';
  const reason = `${pluralize(deleted, 'backup')} deleted${names}, ${kept - replaced} kept${ofThem}${describeRetained(retained)}${later}`;
  return deleted + retained.length > 0 ? { status: 'done', reason } : skip('step-not-needed', reason);
}

/** Backups that no rule keeps, but that the store does not let this run delete. */
type Retained = readonly { name: string; error: RetainedError }[];

/** @throws Failure `step` if a deletion has failed, unless the store retains that backup */
function requireDeleted(failures: Awaited<ReturnType<typeof removeBackups>>['failures'], log: Log): Retained {
  const retained = failures.flatMap(({ name, error }) =>
    error instanceof RetainedError ? [{ name, error }] : [],
  );
  for (const { name, error } of retained.slice(0, NAMED_IN_LOG))
    log.info({ backupName: name, reason: error.message }, 'old backup kept by the store');
  const first = failures.find(({ error }) => !(error instanceof RetainedError));
  if (first === undefined) return retained;
  throw new Failure(
    'step',
    first.error.errorCode,
    `${pluralize(failures.length - retained.length, 'old backup')} could not be deleted, so the store will fill: ${first.name}: ${first.error.message}`,
    { cause: first.error },
  );
}

function describeRetained(retained: Retained): string {
  if (retained.length === 0) return '';
  const ends = retained.flatMap(({ error }) => error.until?.getTime() ?? []);
  const until =
    ends.length === 0 ? 'until their hold is removed' : `until ${formatTime(new Date(Math.min(...ends)))}`;
  return `, ${retained.length} more kept by the bucket ${until}${retained.length > 1 ? ' at least' : ''}`;
}

/** How many files the log names for one reason. For more, it has only their number. */
const NAMED_IN_LOG = 50;

function logUntouched({ ignored, future }: Outdated, log: Log): void {
  // Many files with one reason, such as the backups of another cluster, need only an example.
  const groups = Map.groupBy(ignored, ({ reason }) => reason);
  const named = ignored
    .filter((file) => {
      const group = groups.get(file.reason) ?? [];
      return group.length <= NAMED_IN_REPORT || group[0] === file;
    })
    .slice(0, NAMED_IN_LOG);
  for (const { name, reason } of named) log.warn({ file: name, reason }, 'file in the store left alone');
  if (ignored.length > named.length)
    log.warn({ files: ignored.length - named.length }, 'more files in the store left alone');
  for (const name of future.slice(0, NAMED_IN_LOG))
    log.warn({ backupName: name }, 'backup is dated in the future, kept and not counted');
  if (future.length > NAMED_IN_LOG)
    log.warn(
      { backups: future.length - NAMED_IN_LOG },
      'more backups are dated in the future, kept and not counted',
    );
}

/** Adds to the report which files look like backups and were neither counted nor deleted. */
function warnOfUntouched(
  { ignored, remove, future }: Outdated,
  { location }: Store,
  recorder: RunRecorder,
): void {
  const removed = new Set(remove.flatMap(listBackupFiles));
  const stays = ignored.filter(({ name }) => !removed.has(name));
  if (stays.length > 0) {
    const named = stays.map(({ name, reason }) => `${name}: ${reason}`);
    recorder.warn(
      'store-file-unexpected',
      `ignored ${pluralize(stays.length, 'file')} in ${location} ${stays.length === 1 ? 'that looks like a backup' : 'that look like backups'}: ${formatList(named, '; ')}`,
    );
  }
  if (future.length > 0) {
    recorder.warn(
      'store-file-unexpected',
      `kept ${pluralize(future.length, 'backup')} in ${location} dated in the future: ${formatList(future, ', ')}`,
    );
  }
}

/** This many earlier backups with the same hold reason indicate a schedule. */
const REPEATED_HOLDS = 2;

/** A schedule with BACKUP_HOLD would hold every backup until the store is full. */
function warnOfRepeatedHold({ held }: Outdated, { manifest }: VerifiedBackup, recorder: RunRecorder): void {
  const { name, hold } = manifest;
  const earlier = held.filter((one) => one.reason === hold && one.name !== name).length;
  if (earlier < REPEATED_HOLDS) return;
  recorder.warn(
    'config-suspicious',
    `BACKUP_HOLD (${hold}) holds this backup and ${pluralize(earlier, 'earlier one')}, so they are never deleted. Set it only for a ` +
      'manual run, and release the others: etcd-upkeep release NAME...',
  );
}

/** How many files a warning or the step's reason names. */
const NAMED_IN_REPORT = 5;

function formatList(texts: readonly string[], separator: string): string {
  const more = texts.length - NAMED_IN_REPORT;
  const named = texts.slice(0, NAMED_IN_REPORT).join(separator);
  return more > 0 ? `${named}${separator}and ${more} more` : named;
}
