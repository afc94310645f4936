import {
  type CatalogEntry,
  compareNewestFirst,
  isComplete,
  readCatalog,
  toManifestName,
} from '../../backup/catalog.ts';
import {
  copyBackup,
  copyEach,
  prepareTarget,
  removeFinishedLeftovers,
  requireDistinctStores,
  type Stores,
  UnreadableSource,
} from '../../backup/copy.ts';
import { copyHolds } from '../../backup/copy-holds.ts';
import { type BackupKind, classifyBackup, decideRetention } from '../../backup/keep.ts';
import { CLEANUP_FAILED, type CleanupContext } from '../../backup/leftovers.ts';
import type { Manifest } from '../../backup/manifest.ts';
import { findOutdated, type Outdated, removeBackups } from '../../backup/prune.ts';
import type { Retention } from '../../backup/retention.ts';
import { staysBehind } from '../../backup/unencrypted.ts';
import { type OwnRepository, validateBackup, validateInOrder } from '../../backup/validate.ts';
import type { Config, CopyConfig } from '../../config/config.ts';
import { type Diagnostic, isBug, toDiagnostic, withCode } from '../../errors.ts';
import { wasAtNoSpace } from '../../etcd/alarms.ts';
import { openStore } from '../../storage/open.ts';
import { RetainedError } from '../../storage/store.ts';
import { withAbort } from '../../util/async.ts';
import { pluralize } from '../../util/format.ts';
import { createProgressReporter } from '../../util/progress.ts';
import type { Run, RunContext } from '../context.ts';
import { reportLosses, warnOfEndedHolds } from '../loss.ts';
import { decidePrune } from '../plan/backup.ts';
import { checkReserve, findReserves } from '../space/reserve.ts';
import type { CopyReport } from '../state.ts';

/**
 * Copies the backup of this run to the second store, and then what is missing there. The cluster is not involved any more, so
 * a failure is a warning, and the run's own outcome stays.
 */
export async function copyToSecondStore(config: Config, context: RunContext): Promise<void> {
  const { recorder } = context;
  const { copy } = config.backup;
  const { backup, cluster, clusterStatus } = recorder.state;
  if (!copy || !backup || !cluster?.id || !clusterStatus || context.signal.aborted) return;
  // `guard` has to check the cluster again soon. The next scheduled run copies this backup.
  if (context.isRescue) return;
  const began = performance.now();
  const timeout = AbortSignal.timeout(copy.timeoutMs);
  const signal = AbortSignal.any([context.signal, timeout]);
  const expected = { cluster: cluster.name, clusterId: cluster.id, lineage: clusterStatus.lineage };
  const from = { store: await openStore(config.backup.store, cluster.name, signal), ...expected };
  const to = { store: await openStore(copy.config, cluster.name, signal), ...expected };
  const task: Task = { ...context, from, to, own: backup.name, config, copy, cluster: clusterStatus, signal };
  const progress: Progress = { copied: 0 };
  let failure: Diagnostic | undefined;
  try {
    await copyAll(task, progress);
  } catch (error) {
    if (isBug(error)) recorder.recordError(error);
    failure = explainFailure(error, { copy, isLate: timeout.aborted && !context.signal.aborted });
  }
  const { copied, missing, unencrypted, backups } = progress;
  const store = to.store.location;
  // This run's own backup is the first one.
  const status = copied > 0 ? 'done' : 'failed';
  const older = copied > 1 ? `, and ${copied - 1} that ${copied === 2 ? 'was' : 'were'} missing` : '';
  const left = unencrypted ? `; ${pluralize(unencrypted, 'unencrypted backup')} stayed behind` : '';
  const reason = copied > 0 ? `copied and read back${older}${left}` : (failure?.message ?? '');
  const durationMs = Math.round(performance.now() - began);
  const report: CopyReport = {
    status,
    code: failure?.code,
    reason,
    store,
    copied,
    missing,
    ...(unencrypted && { unencrypted }),
    backups,
    durationMs,
  };
  recorder.record({ copy: report });
  if (failure !== undefined)
    recorder.warnAndLog(
      'copy-failed',
      status === 'failed'
        ? `the backup was not copied to ${store}: ${reason}. The next run tries again`
        : `not all missing backups were copied to ${store}: ${failure.message}. The next run continues`,
    );
  context.log[status === 'done' ? 'info' : 'warn']({ copy: report }, `copy ${status}`);
}

interface Task extends Pick<Run, 'config' | 'cluster' | 'log' | 'recorder' | 'signal'> {
  from: OwnRepository;
  to: OwnRepository;
  /** The name of this run's backup. */
  own: string;
  copy: CopyConfig;
}

type Progress = Pick<CopyReport, 'copied' | 'missing' | 'unencrypted' | 'backups'>;

function explainFailure(error: unknown, { copy, isLate }: { copy: CopyConfig; isLate: boolean }): Diagnostic {
  if (isLate)
    return withCode('backup-timeout', `it took longer than BACKUP_COPY_TIMEOUT (${copy.timeoutMs / 1000} s)`);
  const { code, message } = toDiagnostic(error);
  return withCode(code, error instanceof UnreadableSource ? message : copy.withCopyNames(message));
}

async function copyAll(task: Task, progress: Progress): Promise<void> {
  const { from, to, own, copy, config, log, recorder, signal } = task;
  const stores: Stores = { from: from.store, to: to.store };
  const cleanup: CleanupContext = {
    signal,
    onFailure: (reason) => log.warn({ reason: copy.withCopyNames(reason) }, CLEANUP_FAILED),
  };
  const canCleanUp = await prepareTarget(to.store, copy.config.kind === 'file', cleanup);
  const originals = (await readCatalog(from.store)).filter(isComplete);
  const original = await findOwnBackup(task, originals);

  const { decision, ended, copies } = await copyHolds(from, to, {
    threshold: config.backup.lossThreshold,
    ignoresApplications: !config.backup.lossApplications,
    node: config.backup.node,
  });
  // No manifest records this decision, so the next run does not know of its grace period.
  warnOfEndedHolds(recorder, to.store, { ended, decision }, 'before the next backup');
  reportLosses(recorder, decision, from.store, to.store);

  // Either another process has copied it, or both stores are the same place. Then both retention rules would delete backups.
  if (copies.some(({ name }) => name === own)) await requireDistinctStores(stores);
  await copyOne(task, original, copies);
  progress.copied = 1;

  const isFull = wasAtNoSpace(task);
  const retention = {
    keep: copy.keep,
    now: new Date(),
    own,
    hold: original.manifest.hold,
    isFull,
    losses: decision.copy,
  };
  const outdated = await deleteOutdated(task, retention);
  progress.backups = countRemaining(outdated);

  const { copyable = [], behind = [] } = Object.groupBy(originals, (entry) =>
    staysBehind(entry, config.backup) ? 'behind' : 'copyable',
  );
  const copied = new Set(copies.filter(isComplete).map(({ name }) => name));
  progress.unencrypted = behind.filter(({ name }) => !copied.has(name)).length;
  // A surplus hold that the first store cannot delete would be copied and ended in turns.
  const current = copyable.map((entry) =>
    decision.first.surplus.includes(entry.name) ? { ...entry, isBeforeLoss: undefined } : entry,
  );
  const wanted = await findMissing(task, { originals: current, copies }, outdated, retention);
  progress.missing = wanted.length;
  const results = copyEach({ from, to: to.store, copies }, wanted, (one) => copyOne(task, one, copies));
  for await (const result of results) {
    if (result.status === 'failed') recorder.warnAndLog(result.code, result.message);
    else {
      progress.copied += 1;
      progress.missing -= 1;
      progress.backups += 1;
    }
  }

  // The backups that were missing may have replaced some that other nodes have copied.
  if (progress.copied > 1) progress.backups = countRemaining(await deleteOutdated(task, retention));
  if (canCleanUp) await removeFinishedLeftovers(to.store, cleanup);
  warnOfDamage(task, outdated, wanted);
}

const countRemaining = ({ kept, left }: Outdated): number => kept + left;

async function findOwnBackup({ from, own }: Task, originals: readonly CatalogEntry[]) {
  const entry = originals.find(({ name }) => name === own);
  if (entry === undefined) throw new UnreadableSource(`${own} is no longer in ${from.store.location}`);
  const original = await validateBackup(from, entry);
  if (!original.ok) throw new UnreadableSource(`${own} was not copied: ${original.problem}`);
  return original;
}

/** Warns of a copy that is incomplete, for example truncated, unless this run has just repaired it. */
function warnOfDamage({ to, recorder }: Task, { ignored }: Outdated, copied: readonly CatalogEntry[]): void {
  const repaired = new Set(copied.flatMap(({ name }) => [name, toManifestName(name)]));
  const [damaged, ...more] = ignored.filter(({ name }) => !repaired.has(name));
  if (damaged === undefined) return;
  const others = more.length === 0 ? '' : ` (and ${more.length} more)`;
  recorder.warnAndLog(
    'store-file-unexpected',
    `${damaged.name}${others} in ${to.store.location} was ignored: ${damaged.reason}`,
  );
}

async function copyOne(
  { from, to, cluster, config, copy, log, recorder, signal }: Task,
  original: { entry: CatalogEntry; manifest: Manifest },
  copies: readonly CatalogEntry[],
): Promise<undefined> {
  const { name, storedSize } = original.entry;
  // The size of a copy is known, so only etcd and kubelet need a reserve. No outage waits for a copy.
  const reserves = findReserves({ cluster, config }, copy.config, { snapshotBytes: 0, isUrgent: false });
  const { hard, soft: reserve = hard } = await withAbort(reserves, signal);
  if (reserve.bytes > 0) await checkReserve(to.store, reserve, storedSize ?? 0);
  const there = copies.find((one) => one.name === name);
  const onRead = createProgressReporter(storedSize ?? 0, ({ percent }) =>
    recorder.showProgress(`${percent} % of ${name}`),
  );
  const warning = await copyBackup({ from: from.store, to: to.store }, original, there, onRead);
  if (warning !== undefined) recorder.warnAndLog('backup-files-missing', warning);
  log.info({ backupName: name, storedBytes: storedSize }, 'backup copied');
}

/** Deletes the copies that no rule keeps. Only what is in the second store counts. */
async function deleteOutdated(task: Task, retention: Retention): Promise<Outdated> {
  const { to, cluster, config, copy, log, recorder } = task;
  // False if an older backup may be the only good one.
  const mayDelete = decidePrune(cluster, { ...config, backup: { ...config.backup, keep: copy.keep } }).do;
  const outdated = await findOutdated(to, retention);
  if (!mayDelete) return { ...outdated, kept: outdated.kept + outdated.remove.length };
  const { removed, failures } = await removeBackups(to.store, outdated.remove);
  await removeBackups(to.store, outdated.stale);
  for (const name of removed) log.info({ backupName: name }, 'old copy deleted');
  const [first] = failures.filter(({ error }) => !(error instanceof RetainedError));
  if (first !== undefined)
    recorder.warnAndLog(
      'copy-failed',
      `old copies could not be deleted: ${first.name}: ${copy.withCopyNames(first.error.message)}`,
    );
  return { ...outdated, kept: outdated.kept + failures.length };
}

/** The most manifests that are read to find held backups. */
const MAX_VALIDATED = 1000;

/** Finds the backups that the second store should have and does not have: newest first. */
async function findMissing(
  { from, to }: Task,
  { originals, copies }: Record<'originals' | 'copies', readonly CatalogEntry[]>,
  outdated: Outdated,
  retention: Retention,
): Promise<CatalogEntry[]> {
  const { own } = retention;
  const present = [
    ...originals.filter(({ name }) => name === own),
    ...copies.filter((entry) => isComplete(entry) && entry.name !== own),
  ];
  const kinds = new Map<string, BackupKind>(present.map(({ name }) => [name, 'scheduled']));
  const candidates = originals.filter(({ name }) => !kinds.has(name)).slice(0, MAX_VALIDATED);
  for (const { name } of [...outdated.ignored, ...outdated.remove]) kinds.set(name, 'ignored');
  for (const { name } of outdated.held) kinds.set(name, 'hold');
  for (const { name } of outdated.rescues) kinds.set(name, 'rescue');

  // Incomplete backups and those of other clusters were logged when the first store was pruned.
  const missing: CatalogEntry[] = [];
  const source = outdated.isLineageInDoubt ? { ...from, lineage: undefined } : from;
  for await (const validated of validateInOrder(source, candidates)) {
    if (!validated.ok) continue;
    missing.push(validated.entry);
    kinds.set(validated.entry.name, classifyBackup(validated.entry, validated.manifest, retention));
  }

  // A backup is wanted if it would stay in the second store.
  const all = [...present, ...missing].toSorted(compareNewestFirst);
  const decision = decideRetention(all, ({ name }) => kinds.get(name) ?? 'ignored', retention, to.lineage);
  return missing.filter((entry) => decision.get(entry)?.length);
}
