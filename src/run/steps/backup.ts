import { join } from 'node:path';
import { isBackupFile } from '../../backup/catalog.ts';
import { CLEANUP_FAILED, tryCleanup } from '../../backup/leftovers.ts';
import type { LossDecision } from '../../backup/loss/decide.ts';
import { truncateUsage } from '../../backup/manifest.ts';
import { WrongSnapshot } from '../../backup/verify.ts';
import {
  type Diagnostic,
  Failure,
  formatError,
  ignoreStoreFailure,
  isBug,
  toDiagnostic,
  withCode,
} from '../../errors.ts';
import { accessDeniedError, EtcdError } from '../../etcd/errors.ts';
import { formatMember, type Member } from '../../etcd/types.ts';
import { isStoreError } from '../../storage/store.ts';
import { pause, withAbort } from '../../util/async.ts';
import { pluralize, toMegabytesPerSecond } from '../../util/format.ts';
import { extendRun, type Run } from '../context.ts';
import { type BackupGuarantee, findConfirmedSkip } from '../gate.ts';
import type { BackupSource } from '../plan/backup.ts';
import { describeComparison } from '../plan/health.ts';
import type { StepResult } from '../plan/steps.ts';
import { findTightSpace } from '../space/measure.ts';
import { makeRoom } from '../space/room.ts';
import { describeShortage, describeStore } from '../space/warn.ts';
import { OutvotedSource } from './backup/compare.ts';
import { getFileOwner, type LimitedRun, type TakenBackup, takeBackup } from './backup/take.ts';

type BackupResult = StepResult & {
  guarantee: BackupGuarantee | undefined;
  /** Undefined if there is no backup, or if the check for a loss of data failed. */
  losses?: LossDecision | undefined;
};

/**
 * Makes a backup and verifies it; or none if backups are off. Then only a confirmation gives a guarantee.
 * @throws Failure `backup`, and deletes what it stored; `unreachable` if no member can serve a snapshot; `configuration`
 *   if etcd refuses the permission
 */
export async function backUp(run: Run): Promise<BackupResult> {
  const { config, recorder, store } = run;
  const { reason } = run.plan.steps.backup;
  if (!config.backup.enabled)
    return { status: 'skipped', code: 'step-disabled', reason, guarantee: findConfirmedSkip(config) };
  const [best] = run.plan.sources;
  if (best === undefined) throw new Failure('unreachable', 'etcd-unreachable', reason);
  const { source, backup, times, losses } = await backUpWithTimeout(run, best);
  const { name, member, revision, raw, stored, usage } = backup.manifest;
  const place = locateOnNode(run, name);
  recorder.record({
    backup: {
      name,
      store: store.location,
      ...place,
      comparedWith: losses?.baseline,
      member,
      revision,
      rawBytes: raw.size,
      storedBytes: stored.size,
      megabytesPerSecond: toMegabytesPerSecond(raw.size, times.streamSeconds * 1000),
      ...times,
    },
    usage: usage && truncateUsage(usage),
  });

  const from = formatMember(source.member);
  const what = place
    ? `${place.hostPath} on the node ${place.node}, read from the member ${from}`
    : `${name} of ${from}`;
  const isFirst = losses !== undefined && losses.baseline === undefined && config.backup.lossThreshold > 0;
  const notes = isFirst ? ['not checked for data loss, because no earlier backup is known'] : [];
  const { doubts } = run.plan.sources.find((one) => one.member.id === source.member.id) ?? source;
  const compared = run.comparison.hasFinished ? [describeComparison(run.cluster)] : [];
  return {
    status: 'done',
    reason: [`${what}, verified`, ...compared, ...doubts, ...notes, ...describeRoom(run)].join('; '),
    guarantee: backup,
    losses,
  };
}

/** The prune step does not count the backups that this step has deleted. */
function describeRoom({ recorder }: Run): string[] {
  const count = recorder.state.deletedFirst?.count ?? 0;
  return count > 0 ? [`${pluralize(count, 'old backup')} deleted first to make room`] : [];
}

/** Where a backup is on this node. In a pod, only NODE_BACKUP_DIR shows that the store is a directory of the node. */
function locateOnNode(
  { config, clusterName }: Run,
  name: string,
): { node: string; hostPath: string } | undefined {
  const { node, hostPath, store } = config.backup;
  const directory =
    hostPath ?? (store.kind === 'file' && !config.isInKubernetes ? store.directory : undefined);
  return node === undefined || directory === undefined
    ? undefined
    : { node, hostPath: join(directory, clusterName, name) };
}

type SourcedBackup = TakenBackup & { source: BackupSource };

/** Backs up from the best member or, if that one fails, from the next best, all within BACKUP_TIMEOUT. */
async function backUpWithTimeout(run: Run, best: BackupSource): Promise<SourcedBackup> {
  const { timeoutMs } = run.config.backup;
  const timeout = AbortSignal.timeout(timeoutMs);
  const signal = AbortSignal.any([run.signal, timeout]);
  const deadline = performance.now() + timeoutMs;
  const limited = extendRun(run, { store: run.store.withSignal(signal), signal, deadline });
  // Why the first attempt failed, if there is a second one.
  let firstFailure = '';
  let shortage: string | undefined;
  try {
    // First of all: what dead runs left behind may be what fills the disk.
    await removeLeftovers(limited);
    const tight = await withAbort(makeRoom(limited), signal).catch(ignoreStoreFailure);
    const hasDeleted = Boolean(run.recorder.state.deletedFirst?.count);
    shortage =
      tight?.obstacle ?? (tight && !hasDeleted ? describeShortage(run, tight.space, true) : undefined);
    await limited.store.prepare();
    try {
      return await backUpFrom(limited, best);
    } catch (error) {
      if (signal.aborted || !isFaultOfMember(error)) throw error;
      const next = run.plan.sources.find(({ member }) => member.id !== best.member.id) ?? best;
      firstFailure = `${formatError(error)}. The second attempt, from ${formatMember(next.member)}: `;
      warnOfSecondAttempt(run, best.member, next.member, toDiagnostic(error));
      return await backUpFrom(limited, next);
    }
  } catch (error) {
    run.signal.throwIfAborted();
    if (isBug(error)) throw error;
    if (!timeout.aborted && error instanceof Failure && error.kind !== 'backup') throw error;
    const { code, message } = timeout.aborted
      ? withCode('backup-timeout', `it took longer than BACKUP_TIMEOUT (${timeoutMs / 1000} s)`)
      : toDiagnostic(error, 'store-failed');
    const why = code === 'store-full' ? (shortage ?? message) : message;
    const since = run.recorder.state.isRepeated ? ' after that' : '';
    const changes = [`Nothing was changed in the cluster${since}`, ...describeRoom(run)].join('; ');
    throw new Failure(
      'backup',
      // What is missing here is the store's directory or the unfinished upload, not a backup.
      code === 'backup-not-found' ? 'store-failed' : code,
      `the backup of ${formatMember(best.member)} to ${describeStore(run)} failed: ${firstFailure}${why}. ${changes}`,
      { cause: error },
    );
  }
}

/**
 * Deletes temporary files that are older than a backup may take: no run still writes them. If the backup may not fit, the
 * holder of the lock also deletes the snapshots of earlier holders. Any other new file can belong to `copy`, or to another cluster.
 */
async function removeLeftovers(run: Run): Promise<void> {
  const { store, config, log, signal } = run;
  const owner = getFileOwner(run);
  const remove = async (): Promise<string[]> => {
    const old = await store.removeLeftovers(config.backup.timeoutMs, isBackupFile);
    const isShort = await withAbort(findTightSpace(run, 1), signal).catch(ignoreStoreFailure);
    if (owner === undefined || !isShort) return old;
    // Of any age: the clock of a share can be ahead.
    return [...old, ...(await store.removeLeftovers(-Infinity, (_, found) => found === owner))];
  };
  const files = await tryCleanup(remove, {
    signal,
    onFailure: (reason) => log.warn({ reason }, CLEANUP_FAILED),
  });
  for (const file of files ?? []) log.info({ file }, 'temporary file of a dead run deleted');
}

async function backUpFrom(run: LimitedRun, source: BackupSource): Promise<SourcedBackup> {
  const { member } = source;
  const connection = run.client.connections.get(member.id);
  if (connection === undefined)
    throw new Failure('unreachable', 'member-unreachable', `${formatMember(member)} is not reachable`);
  const take = () => takeBackup(extendRun(run, { member, connection }));
  try {
    const taken = await take().catch(async (error: unknown) => {
      if (!isStoreError(error, 'taken')) throw error;
      // A name has only the second and the revision, which stands still at NOSPACE and without a quorum.
      await pause(1000, run.signal);
      return take();
    });
    return { source, ...taken };
  } catch (error) {
    if (error instanceof EtcdError && error.code === 'access')
      throw accessDeniedError(connection.endpoint, error);
    throw error;
  }
}

/** Whether the member, or the connection to it, caused the error. Then another member may still work. */
const isFaultOfMember = (error: unknown): boolean =>
  error instanceof EtcdError || error instanceof WrongSnapshot || error instanceof OutvotedSource;

function warnOfSecondAttempt(
  { log, recorder }: Run,
  member: Member,
  next: Member,
  { code, message: why }: Diagnostic,
): void {
  const again = next === member ? 'from the same member' : `from ${formatMember(next)}`;
  log.warn(
    { member: formatMember(member), reason: why, next: formatMember(next) },
    'backup broke off, begun once more',
  );
  recorder.warn(
    code === 'database-damaged' || code === 'members-differ' ? code : 'snapshot-damaged',
    `the backup of ${formatMember(member)} failed (${why}) and was retried ${again}`,
  );
}
