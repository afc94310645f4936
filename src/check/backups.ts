import { isComplete, isOrphan, readListing } from '../backup/catalog.ts';
import { findAgeLimitMs, findNewestBackup, isOverdue } from '../backup/freshness.ts';
import { formatProgram, summarizeLoss, toLossHold } from '../backup/loss/advice.ts';
import { decideLosses, type LossAlarm } from '../backup/loss/decide.ts';
import { readStoreKnowledge } from '../backup/loss/gather.ts';
import { getStartTime, type Knowledge } from '../backup/loss/knowledge.ts';
import { readNodeRecords, selectRecords } from '../backup/loss/records.ts';
import type { BadBackup } from '../backup/validate.ts';
import type { Config } from '../config/config.ts';
import type { Environment } from '../config/environment.ts';
import { type Diagnostic, ignoreStoreFailure, isBug, toDiagnostic, withCode } from '../errors.ts';
import type { ClusterClient } from '../etcd/cluster/discover.ts';
import type { ClusterStatus } from '../etcd/types.ts';
import { requireMountedStore } from '../repository/unmounted.ts';
import { toRepository } from '../run/context.ts';
import {
  describeEmptiedStore,
  describeGoneNodes,
  findBackupsElsewhere,
  identifySharedStore,
  isOnNodeDisks,
} from '../run/emptied-store.ts';
import { withStoreLimit } from '../run/preview.ts';
import { openStore } from '../storage/open.ts';
import type { Store } from '../storage/store.ts';
import { HOUR_MS, withAbort } from '../util/async.ts';
import { formatWhen, pluralize } from '../util/format.ts';

// Whether the backups of a running cluster need an action, for `status` and `check`. It only reads.

/** `node` is set if only etcd's record shows the backup, because it is on that node's disk. */
export type NewestBackup = { name: string; time: string; node?: string | undefined } | { reason: string };

export interface BackupState {
  newest: NewestBackup;
  /** The most urgent one first. Each message ends with the next step. */
  problems: Diagnostic[];
}

export interface BackupTarget {
  config: Config;
  env: Environment;
  client: ClusterClient;
  cluster: ClusterStatus;
  signal: AbortSignal;
}

/** A store that fails or exceeds the timeout is one of the problems. */
export async function assessBackups(target: BackupTarget, timeoutMs: number): Promise<BackupState> {
  const { config, env, cluster, signal } = target;
  if (!config.backup.enabled)
    return { newest: { reason: 'none is taken: BACKUP_ENABLED is false' }, problems: [] };
  try {
    requireMountedStore(env);
    const store = await openStore(config.backup.store, config.clusterName ?? cluster.id, signal);
    return await withStoreLimit(timeoutMs, store, (limited) => assessStore({ ...target, store: limited }));
  } catch (error) {
    signal.throwIfAborted();
    if (isBug(error)) throw error;
    const { code, message } = toDiagnostic(error);
    return {
      newest: { reason: `unknown [${code}]` },
      problems: [withCode(code, `the backups cannot be checked: ${message}`)],
    };
  }
}

async function assessStore(target: BackupTarget & { store: Store }): Promise<BackupState> {
  const { config, client, cluster, signal, store } = target;
  const { node, overdueAfterMs } = config.backup;
  const repository = toRepository(target);
  const context = { ...target, clusterName: repository.cluster };
  const now = new Date();

  const ids = [cluster.id, ...(cluster.lineage?.predecessors ?? [])];
  const all = node === undefined ? undefined : await withAbort(readNodeRecords(client), signal);
  const records = all ? selectRecords(all, repository.cluster, ids) : [];
  const listing = await readListing(store);
  const entries = listing.filter((entry) => !isOrphan(entry));
  const { newest: own, skipped } = await findNewestBackup(repository, entries, now.getTime());
  const first = await readStoreKnowledge(repository, {
    listing,
    alreadyRead: own ? [own, ...skipped] : skipped,
    losses: records.flatMap(({ losses }) => losses),
  });
  const knowledge = { threshold: 0, now, clusterId: cluster.id, first, node, records };

  const isOnNodes = node !== undefined && identifySharedStore(context) === undefined;
  const { present, gone } = await findBackupsElsewhere(context, isOnNodes ? records : []);
  const [elsewhere] = present;
  const isElsewhere = elsewhere && (!own || getStartTime(elsewhere) > getStartTime(own.manifest));
  const newest = isElsewhere ? elsewhere : own?.manifest;
  const earlier = own ? entries.slice(entries.indexOf(own.entry)) : [];
  const limitMs = overdueAfterMs ?? findAgeLimitMs(own?.manifest, earlier);

  const program = formatProgram(config);
  const areAllGone =
    isOnNodeDisks(context) && !listing.some(isComplete) && present.length === 0 && gone.length > 0;
  const emptied =
    (await describeEmptiedStore(context, knowledge)) ?? (areAllGone ? describeGoneNodes(gone) : undefined);
  // No run replaces a backup that is dated in the future, so it counts only if there is no other one.
  const damaged = skipped.find((one) => isUnusable(one) && (one.fault !== 'ahead' || !newest));
  const scope = isOnNodes && records.length === 0 ? ' on this node (etcd has no record of other nodes)' : '';
  return {
    newest: newest
      ? { name: newest.name, time: newest.startedAt, ...(isElsewhere && { node: elsewhere.node }) }
      : { reason: `none of this cluster in ${store.location}` },
    problems: [
      ...(await listAlarms(context, knowledge)).map((alarm) => describeAlarm(alarm, program)),
      ...(emptied === undefined ? [] : [withCode('backups-lost', `${emptied}. Then start a run`)]),
      ...(newest && isOverdue(newest.startedAt, limitMs, now.getTime())
        ? [describeOverdue(newest, limitMs, scope)]
        : []),
      ...(damaged ? [describeDamaged(damaged, isOnNodes ? ` on the node ${node}` : '')] : []),
      ...(newest || emptied || damaged ? [] : [describeMissing(config, scope)]),
    ],
  };
}

/** Nothing tells a new installation from one whose runs have all failed, or from an emptied directory. */
const describeMissing = ({ dryRun }: Config, scope: string): Diagnostic =>
  withCode(
    'backup-not-found',
    `this cluster has no backup${scope}. ${dryRun ? 'Turn off DRY_RUN, and start' : 'Start'} a run`,
  );

/** A data file without a manifest can be that of a run in progress. */
const isUnusable = ({ entry, fault }: BadBackup): boolean => entry.hasManifest && fault !== 'other-id';

/** The second store is read only if nothing else shows whether an alarm is still open. */
async function listAlarms(
  { config, clusterName: cluster, signal }: BackupTarget & { clusterName: string },
  knowledge: Knowledge,
): Promise<LossAlarm[]> {
  const second = config.backup.copy?.config;
  const { alarms } = decideLosses({ ...knowledge, isCopyUnknown: second !== undefined });
  if (second === undefined || alarms.every(({ place }) => place === 'first')) return alarms;
  const store = await openStore(second, cluster, signal);
  const copy = await withStoreLimit(SECOND_STORE_TIMEOUT_MS, store, (limited) =>
    readStoreKnowledge({ store: limited, cluster }, { losses: alarms }),
  ).catch(ignoreStoreFailure);
  return copy ? decideLosses({ ...knowledge, copy }).alarms : alarms;
}

const SECOND_STORE_TIMEOUT_MS = 3_000;

const describeAlarm = (alarm: LossAlarm, program: string): Diagnostic =>
  withCode(
    'data-loss-suspected',
    `${summarizeLoss(toLossHold(alarm))}. For the next steps, run ${program} list${alarm.place === 'copy' ? ' --store copy' : ''}`,
  );

function describeOverdue(last: { startedAt: string }, limitMs: number, scope: string): Diagnostic {
  const limit = pluralize(Number((limitMs / HOUR_MS).toFixed(2)), 'hour');
  return withCode(
    'backup-stale',
    `the newest backup${scope} is from ${formatWhen(last.startedAt)}, and the limit is ${limit}. Find out why runs fail or do ` +
      'not start, and then start one',
  );
}

const describeDamaged = ({ entry, problem }: BadBackup, where: string): Diagnostic =>
  withCode(
    'backup-damaged',
    `${entry.name} cannot be used: ${problem}. Start a run${where}, which takes a new backup`,
  );

export const formatNewest = (newest: NewestBackup): string =>
  'reason' in newest
    ? newest.reason
    : `${formatWhen(newest.time)}${newest.node === undefined ? '' : `, on the node ${newest.node}`}`;
