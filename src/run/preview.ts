import {
  type CatalogEntry,
  compareNewestFirst,
  formatBackupName,
  isComplete,
  readListing,
} from '../backup/catalog.ts';
import type { LossDecision } from '../backup/loss/decide.ts';
import type { BackupFacts } from '../backup/loss/formats.ts';
import { selectResources } from '../backup/loss/measure.ts';
import { findOutdatedInListing, type Outdated } from '../backup/prune.ts';
import { staysBehind } from '../backup/unencrypted.ts';
import { validateManifest } from '../backup/validate.ts';
import type { Config, KeepPolicy } from '../config/config.ts';
import { isFailure } from '../errors.ts';
import { wasAtNoSpace } from '../etcd/alarms.ts';
import { KeyReader } from '../etcd/client/key-reader.ts';
import { countObjects } from '../etcd/client/objects.ts';
import { readStatus } from '../etcd/client/status.ts';
import { estimateKeysWithoutLease } from '../etcd/cluster/leases.ts';
import { EtcdError } from '../etcd/errors.ts';
import type { ClusterStatus } from '../etcd/types.ts';
import { openStore } from '../storage/open.ts';
import { type Store, StoreError } from '../storage/store.ts';
import { withTimeout } from '../util/async.ts';
import { pluralize } from '../util/format.ts';
import { type Run, type RunContext, toRepository } from './context.ts';
import { withLimit } from './knowledge.ts';
import { assessLosses } from './loss.ts';
import { decidePrune } from './plan/backup.ts';
import { canCompactionWait, KEEPS_HISTORY } from './plan/compact.ts';
import { type Decision, proceed, skip } from './plan/decision.ts';
import { createPlan, listAllWarnings, listMemberDecisions } from './plan/plan.ts';
import { predictRun } from './plan/predict.ts';
import type { RunRecorder } from './recorder.ts';

/** The dry run: records what a run would do. It lists the stores, and writes nothing. */
export async function previewRun(config: Config, context: RunContext, inspected: Inspected): Promise<void> {
  const { recorder } = context;
  const { cluster } = inspected;
  const plan = createPlan(cluster, config);
  const { lock, steps } = predictRun(cluster, plan, config);
  recorder.recordPlan(cluster, { ...plan, steps, warnings: listAllWarnings(plan) }, config);
  // Each member keeps its own reason, even if the step is skipped.
  for (const { member, code, reason } of listMemberDecisions(plan))
    recorder.recordMember(member.id, { defragmented: false, code, reason });

  // The stores' time limits start after the count. Then both previews wait for the stores at the same time.
  const current = config.backup.enabled ? await predictBackup(config, context, inspected) : undefined;
  const lost = previewLosses(config, { ...context, ...inspected }, current, recorder);
  const [losses, prune = steps.prune] = await Promise.all([
    lost,
    config.backup.enabled ? previewPrune(config, context, cluster, lost) : undefined,
  ]);
  const waits =
    steps.compact.do && losses?.compactionWaits && canCompactionWait(cluster, config, context.isRescue);
  const compact = waits ? skip('data-loss-suspected', KEEPS_HISTORY) : steps.compact;
  recorder.recordDryRun({ ...plan, steps: { ...steps, prune, compact } }, lock);
}

type Inspected = Pick<Run, 'client' | 'cluster'>;

/** Counts what a backup would contain now. @returns undefined if that fails */
export async function predictBackup(
  config: Config,
  context: RunContext,
  { client, cluster }: Inspected,
): Promise<BackupFacts | undefined> {
  const connection = client.connections.get(cluster.leaderId ?? '');
  if (connection === undefined) return undefined;
  const { clusterName = cluster.id, backup } = config;
  try {
    const { raftAppliedIndex } = await readStatus(connection);
    const reader = new KeyReader(connection, { requestTimeoutMs: MAX_STORE_WAIT_MS });
    // A backup counts its objects while it checks the structure.
    const objects = backup.checkStructure && (await countObjects(reader.readPage, config.objectPrefix));
    const counted = { keys: await reader.count(''), revision: reader.revision };
    const at = new Date();
    return {
      ...counted,
      name: formatBackupName({ at, revision: counted.revision, compression: backup.compression }),
      keysWithoutLease: await estimateKeysWithoutLease(connection, counted, config.objectPrefix, reader),
      ...(objects && {
        resources: selectResources(
          Array.from(objects.byResource, ([resource, keys]) => ({ resource, keys })),
        ),
      }),
      raftAppliedIndex,
      startedAt: at.toISOString(),
      cluster: { name: clusterName, id: cluster.id },
      ...(cluster.lineage && { lineage: cluster.lineage }),
    };
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    context.log.warn({ reason: error.message, leftOut: 'the check for data loss' }, 'keys not examined');
    return undefined;
  }
}

/**
 * Finds the losses that a run would report, and holds nothing.
 * @param recorder gets their alarms
 * @returns undefined if the check fails
 */
export async function previewLosses(
  config: Config,
  context: RunContext & Inspected,
  current: BackupFacts | undefined,
  recorder?: RunRecorder,
): Promise<LossDecision | undefined> {
  if (current === undefined) return undefined;
  const { clusterName = context.cluster.id, backup } = config;
  try {
    const store = await openStore(backup.store, clusterName, context.signal);
    const { decision } = await withLimit(
      Math.min(backup.timeoutMs, MAX_STORE_WAIT_MS) / 2,
      context.signal,
      (signal) => assessLosses({ ...context, config, clusterName, store, signal }, current, recorder),
    );
    return decision;
  } catch (error) {
    // The preview of the retention reports a store that fails.
    if (error instanceof EtcdError || isFailure(error, 'backup')) return undefined;
    throw error;
  }
}

/** How many backups of one store the report names. The log names all. */
const MAX_NAMED = 50;

async function previewPrune(
  config: Config,
  { log, recorder, signal, isRescue }: RunContext,
  cluster: ClusterStatus,
  lost: Promise<LossDecision | undefined>,
): Promise<Decision> {
  const { backup, clusterName = cluster.id } = config;
  const first = await openStore(backup.store, clusterName, signal);

  async function preview(store: Store, { keep, timeoutMs }: Rules, source?: Store): Promise<Decision> {
    const planned = decidePrune(cluster, { ...config, backup: { ...backup, keep } });
    try {
      const { remove, left } = await withStoreLimit(timeoutMs, store, (limited) =>
        previewRetention(limited, { config, cluster, keep, isRescue, lost }, source),
      );
      if (!planned.do) return planned;
      const names = remove.map(({ name }) => name);
      for (const backupName of names)
        log.info({ backupName, store: store.location }, 'old backup would be deleted');
      if (names.length === 0) return skip('step-not-needed', `no backup to delete; ${planned.reason}`);
      const more = names.length > MAX_NAMED ? ', and more (see the log)' : '';
      const later = left > 0 ? `; ${left} left to later runs` : '';
      return proceed(
        `deletes ${pluralize(names.length, 'backup')}: ${names.slice(0, MAX_NAMED).join(', ')}${more}${later}`,
      );
    } catch (error) {
      if (!isFailure(error, 'backup')) throw error;
      const why = source && backup.copy ? backup.copy.withCopyNames(error.message) : error.message;
      recorder.warnFirst(error.errorCode, `could not list the backups in ${store.location}: ${why}`);
      return { ...planned, reason: `${planned.reason}; the store could not be listed` };
    }
  }

  // A rescue makes no copy.
  const copy = isRescue ? undefined : backup.copy;
  const [own, ofCopy] = await Promise.all([
    preview(first, backup),
    copy && openStore(copy.config, clusterName, signal).then((store) => preview(store, copy, first)),
  ]);
  if (!copy || !ofCopy) return own;
  return { ...own, reason: `${own.reason}. Second store: ${copy.withCopyNames(ofCopy.reason)}` };
}

interface Rules {
  keep: KeepPolicy;
  timeoutMs: number;
}

/** A run waits minutes for a store. A person who tests the setup should not. */
const MAX_STORE_WAIT_MS = 30_000;

/**
 * Runs a few requests to a store within 30 seconds, or within `timeoutMs` if that is less.
 * @throws StoreError `unreachable` on a timeout
 */
export function withStoreLimit<T>(
  timeoutMs: number,
  store: Store,
  work: (store: Store) => Promise<T>,
): Promise<T> {
  const ms = Math.min(timeoutMs, MAX_STORE_WAIT_MS);
  const advice = 'Check its URL, its credentials and the network';
  return withTimeout(
    ms,
    () => new StoreError('unreachable', `${store.location} did not respond within ${ms / 1000} s`, advice),
    (signal) => work(store.withSignal(signal)),
  );
}

interface PlannedRun {
  config: Config;
  cluster: ClusterStatus;
  keep: KeepPolicy;
  isRescue?: boolean;
  /** The result of the check for a loss of data. */
  lost?: Promise<LossDecision | undefined>;
}

/**
 * Finds what retention would delete after a run has stored its backup.
 * @param source for the second store: the first one, from which a run copies releases and missing backups
 */
export async function previewRetention(
  store: Store,
  { config, cluster, keep, isRescue = false, lost }: PlannedRun,
  source?: Store,
): Promise<Outdated> {
  const { compression, recipients, hold } = config.backup;
  const now = new Date();
  const named = { at: now, revision: cluster.revision, compression, encrypted: recipients.length > 0 };
  const own = {
    ...named,
    name: formatBackupName(named),
    storedSize: 0,
    hasManifest: true,
    isReleased: false,
  };
  const repository = toRepository({ store, config, cluster });
  const stored = await readListing(store);
  // If the first store fails, the caller reports that separately.
  const originals = source ? await listOrNothing(source, config.backup.timeoutMs / 2) : [];
  const losses = (await lost)?.[source ? 'copy' : 'first'];

  // The store as it would be after the run has updated its holds, and copied what is missing.
  const byName = new Map(originals.map((entry) => [entry.name, entry]));
  const updated = stored.map((entry) => ({
    ...entry,
    isBeforeLoss: losses?.surplus.includes(entry.name) ? undefined : entry.isBeforeLoss,
    isReleased: entry.isReleased || byName.get(entry.name)?.isReleased === true,
    isDismissed: entry.isDismissed ?? byName.get(entry.name)?.isDismissed,
  }));
  const storedNames = new Set(stored.map(({ name }) => name));
  const missing = new Set(
    originals.filter(
      (entry) => isComplete(entry) && !storedNames.has(entry.name) && !staysBehind(entry, config.backup),
    ),
  );
  const listing = [...updated, ...missing].filter(({ name }) => name !== own.name);

  const outdated = await findOutdatedInListing(
    {
      listing: [own, ...listing].toSorted(compareNewestFirst),
      validate: (entry) =>
        validateManifest(source && missing.has(entry) ? { ...repository, store: source } : repository, entry),
    },
    repository,
    { keep, now, own: own.name, hold, losses, isRescue, isFull: wasAtNoSpace({ cluster }) },
  );
  const missingNames = new Set([...missing].map(({ name }) => name));
  const isStored = ({ name }: { name: string }): boolean => !missingNames.has(name);
  return {
    ...outdated,
    remove: outdated.remove.filter(isStored),
    ignored: outdated.ignored.filter(isStored),
  };
}

const listOrNothing = (store: Store, timeoutMs: number): Promise<CatalogEntry[]> =>
  withStoreLimit(Math.min(timeoutMs, MAX_STORE_WAIT_MS / 2), store, readListing).catch((error: unknown) => {
    if (!isFailure(error, 'backup')) throw error;
    return [];
  });
