import { getAgreement } from '../backup/loss/compare.ts';
import { findNewestWithSameId } from '../backup/loss/detect.ts';
import type { BackupFacts, NodeRecord } from '../backup/loss/formats.ts';
import { readStoreKnowledge, type Wanted } from '../backup/loss/gather.ts';
import { type Knowledge, listKnownBackups, type StoreKnowledge } from '../backup/loss/knowledge.ts';
import { readNodeRecords, selectRecords } from '../backup/loss/records.ts';
import { Failure, formatError, ignoreStoreFailure } from '../errors.ts';
import { lacksLockInHistory } from '../etcd/lock/lock.ts';
import { openStore, openStoreRoot } from '../storage/open.ts';
import type { Store } from '../storage/store.ts';
import { withAbort, withTimeout } from '../util/async.ts';
import type { Run } from './context.ts';

// Gathers the input of the loss check for a run or a dry run. It writes nothing.

export type LossContext = Pick<
  Run,
  'client' | 'cluster' | 'clusterName' | 'config' | 'isGuardLoop' | 'isRescue' | 'log' | 'signal' | 'store'
>;

/** @throws Failure `backup` if the first store fails; EtcdError if the nodes' records cannot be read */
export async function gatherKnowledge(
  run: LossContext,
  current: BackupFacts,
  second: Store | undefined,
): Promise<Knowledge> {
  const { client, cluster, clusterName, config, signal, store } = run;
  const { lossThreshold: threshold, node } = config.backup;

  const records = await readOwnRecords(run);
  const reported = records.flatMap(({ losses }) => losses);

  const copy = second && (await tryReadSecondStore(run, second, { reference: current, losses: reported }));
  const first = await readStoreKnowledge(
    { store: store.withSignal(signal), cluster: clusterName },
    {
      reference: current,
      losses: [...reported, ...(copy?.losses ?? [])],
      after: copy?.backups,
      isStrict: threshold > 0,
    },
  );
  const isCopyUnknown = config.backup.copy !== undefined && copy === undefined;
  const neighbors = await readNeighbors(run);
  const knowledge = {
    threshold,
    ignoresApplications: !config.backup.lossApplications,
    now: new Date(),
    current,
    clusterId: current.cluster.id,
    first,
    copy,
    isCopyUnknown,
    node,
    records,
    neighbors,
  };

  // A wiped cluster keeps its ID, and may have passed the old revision again.
  const last = findNewestWithSameId(listKnownBackups(knowledge), current);
  // If the members differed, the lock's revision can be that of any of them.
  const lock = last && getAgreement(last) === 'no-difference' ? last.lock : undefined;
  const mayAsk = threshold > 0 && lock !== undefined && cluster.leaderId !== undefined;
  return { ...knowledge, isOtherHistory: mayAsk && (await lacksLockInHistory(client, lock)) };
}

/** The nodes' records of this cluster; none unless the backups may be on node disks. @throws EtcdError */
export async function readOwnRecords({
  client,
  cluster,
  config,
  signal,
}: Pick<Run, 'client' | 'cluster' | 'config' | 'signal'>): Promise<NodeRecord[]> {
  if (config.backup.node === undefined) return [];
  const ids = [cluster.id, ...(cluster.lineage?.predecessors ?? [])];
  return selectRecords(
    await withAbort(readNodeRecords(client), signal),
    config.clusterName ?? cluster.id,
    ids,
  );
}

/** Undefined if there is none. The guard never uses it, because it must not wait. */
export async function openSecondStore({
  config,
  clusterName,
  isRescue,
  signal,
}: LossContext): Promise<Store | undefined> {
  const { copy } = config.backup;
  return copy && !isRescue ? openStore(copy.config, clusterName, signal) : undefined;
}

const tryReadSecondStore = (
  run: LossContext,
  second: Store,
  wanted: Wanted,
): Promise<StoreKnowledge | undefined> =>
  tryInSecondStore(run, second, (store) => readStoreKnowledge({ store, cluster: run.clusterName }, wanted));

/** The run holds the lock meanwhile. */
const SECOND_STORE_TIMEOUT_MS = 5_000;

/** @returns undefined if the store fails or is slow. The copy then repeats the work, and reports the failure */
export async function tryInSecondStore<T>(
  { config, log, signal }: LossContext,
  second: Store,
  work: (store: Store) => Promise<T>,
): Promise<T | undefined> {
  const { timeoutMs, copy } = config.backup;
  try {
    const limitMs = Math.min(SECOND_STORE_TIMEOUT_MS, copy?.timeoutMs ?? 0, timeoutMs / 16);
    return await withLimit(limitMs, signal, (limit) => work(second.withSignal(limit)));
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof Failure)) throw error;
    log.debug({ reason: formatError(error) }, 'second store not compared yet');
    return undefined;
  }
}

const CLUSTER_ID = /^[0-9a-f]{8,16}$/;
const MAX_NEIGHBORS = 20;

/** Without CLUSTER_NAME, a restore moves the backups to the directory of the new ID. Reads the newest one of each such directory. */
async function readNeighbors({ config, clusterName, signal }: LossContext): Promise<BackupFacts[]> {
  if (config.clusterName !== undefined) return [];
  const root = await openStoreRoot(config.backup.store);
  const names = (await root.listDirectories(signal).catch(ignoreStoreFailure)) ?? [];

  const found: BackupFacts[] = [];
  for (const cluster of names
    .filter((name) => name !== clusterName && CLUSTER_ID.test(name))
    .slice(0, MAX_NEIGHBORS)) {
    const known = await readStoreKnowledge({ store: root.openCluster(cluster, signal), cluster }).catch(
      ignoreStoreFailure,
    );
    found.push(...(known?.backups.slice(0, 1) ?? []));
  }
  return found.toSorted((a, b) => Date.parse(b.startedAt) - Date.parse(a.startedAt));
}

export const withLimit = <T>(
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
