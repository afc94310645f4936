import { isComplete } from '../backup/catalog.ts';
import { summarizeLoss, toLossHold } from '../backup/loss/advice.ts';
import { toFacts } from '../backup/loss/compare.ts';
import { type LossAlarm, decideLosses } from '../backup/loss/decide.ts';
import { type BackupFacts, isApplicationsOnly } from '../backup/loss/formats.ts';
import { readBothStores, readStoreKnowledge, type Wanted } from '../backup/loss/gather.ts';
import { compareNames, EMPTY_STORE, isOlder, type StoreKnowledge } from '../backup/loss/knowledge.ts';
import { validateInOrder } from '../backup/validate.ts';
import { TRAILER_BYTES } from '../backup/verify.ts';
import type { CommandContext } from '../cli/output.ts';
import { loadStoreSettings } from '../config/settings.ts';
import { Failure, formatWarning, isFailure, withCode } from '../errors.ts';
import { readRecords } from '../repository/losses.ts';
import {
  type ListedRepository,
  type SearchedStore,
  searchStores,
  withStoreTimeout,
} from '../repository/open.ts';
import type { LocatedBackup } from '../repository/pick.ts';
import { isStoreUnmounted } from '../repository/unmounted.ts';
import { LOST_FRACTION, proposeBackup, selectOtherClusters } from './plan/proposal.ts';

// The backups that a restore can offer.

export interface RestorableBackup extends ListedBackup {
  /** Whether data may have been lost after it. */
  isBeforeLoss: boolean;
  /** Whether it is the default. No backup is, if the last good one is not in these stores, or may be outdated. */
  isProposed: boolean;
  /** Names the last good backup, if the cluster has not recovered from a loss and this is another one. */
  caveat?: string;
  /** Set if it is newer than that backup. */
  isAfterLoss?: boolean;
}

export interface ListedBackup {
  name: string;
  takenAt: string;
  revision: number;
  clusterId: string;
  store: 'first' | 'copy' | 'both';
  /** The size of the unpacked snapshot. */
  bytes: number;
  located: LocatedBackup;
  facts: BackupFacts;
}

/**
 * Lists the backups of both stores, newest first. It reads their manifests, and no data file.
 * @param clusterId of this node's data
 * @throws Failure if no store can be read
 */
export async function listRestorableBackups(
  context: CommandContext,
  clusterId?: string,
): Promise<RestorableBackup[]> {
  const stores = await searchStores(loadStoreSettings(context.env), context);
  const backups = await readBackups(stores, context);
  const alarms = await findAlarms(stores, context);

  for (const alarm of alarms.filter(({ place, isUncertain }) => place === 'elsewhere' || isUncertain)) {
    const where = alarm.directory
      ? `Restore it with --cluster ${alarm.directory}`
      : `${isApplicationsOnly(alarm) ? 'Unless applications were deleted on purpose, run' : 'Run'} the restore on the node that has the backup`;
    context.note(
      formatWarning(withCode('data-loss-suspected', `${summarizeLoss(toLossHold(alarm))}. ${where}`)),
    );
  }

  const all = backups.map(({ facts }) => facts);
  const others = selectOtherClusters(all, clusterId);
  if (others[0]) context.note(formatWarning(withCode('cluster-ambiguous', describeOtherCluster(others[0]))));
  const own = all.filter((one) => !others.includes(one));
  const { proposed, outdated, earlier } = proposeBackup(
    own,
    alarms.filter(({ backup }) => !others.some(({ name }) => name === backup)),
  );
  for (const message of [
    outdated && own[0] && describeChoice(outdated, own[0].name),
    earlier && describeEarlierLoss(earlier),
  ])
    if (message) context.note(formatWarning(withCode('data-loss-suspected', message)));
  const loss = alarms.find(({ backup }) => backup === (proposed ?? earlier));
  return backups.map((backup) => ({
    ...backup,
    isBeforeLoss: alarms.some((alarm) => alarm.backup === backup.name),
    isProposed: backup.name === proposed,
    ...(loss &&
      loss.backup !== backup.name && {
        caveat: `You have chosen another backup, although ${summarizeLoss(toLossHold(loss))}.\n\n`,
        isAfterLoss: isOlder(loss.backup, backup.name),
      }),
  }));
}

/** Like `listRestorableBackups`, for a decision that can do without them. */
export const tryListBackups = (context: CommandContext, clusterId?: string): Promise<RestorableBackup[]> =>
  listRestorableBackups(context, clusterId).catch((error: unknown) => {
    if (!(error instanceof Failure) || context.signal.aborted) throw error;
    if (isStoreUnmounted(context.env)) context.note(error.message);
    return [];
  });

/** Lists without looking for a loss of data. A store that cannot be read is ignored: it is reported where a backup is needed. */
export async function listBackupsQuietly(caller: CommandContext): Promise<ListedBackup[]> {
  const context = { ...caller, note: () => undefined };
  try {
    return await readBackups(await searchStores(loadStoreSettings(context.env), context), context);
  } catch (error) {
    if (!(error instanceof Failure) || context.signal.aborted) throw error;
    return [];
  }
}

const describeChoice = (held: string, newest: string): string =>
  `no backup is the default: applications were deleted after ${held}, which is over a week older than the newest backup. ` +
  `If that was on purpose, or has been repaired, choose the newest: ${newest}`;

const describeEarlierLoss = (held: string): string =>
  `an earlier, larger loss is suspected too. Unless that was on purpose, choose the last backup before it: ${held}`;

const describeOtherCluster = ({ name, cluster }: BackupFacts): string =>
  `the cluster ID ${cluster.id} also takes backups as ${cluster.name}, most recently ${name}. If this cluster had that ID, ` +
  'choose among those backups instead of the default';

async function readBackups(
  stores: readonly SearchedStore[],
  { note }: CommandContext,
): Promise<ListedBackup[]> {
  const found = new Map<string, ListedBackup>();
  const second = stores.find(({ which }) => which === 'copy')?.backups;
  for (const { which, backups } of stores) {
    if (backups === undefined) continue;
    const complete = backups.entries.filter(isComplete);
    const unread = complete.filter(({ name }) => !found.has(name));
    for (const known of complete.flatMap(({ name }) => found.get(name) ?? [])) known.store = 'both';

    try {
      await withStoreTimeout(async (timeout) => {
        for await (const one of validateInOrder(
          { ...backups, store: backups.store.withSignal(timeout) },
          unread,
        )) {
          if (!one.ok) continue;
          const { name, startedAt: takenAt, revision, cluster, raw } = one.manifest;
          found.set(name, {
            name,
            takenAt,
            revision,
            clusterId: cluster.id,
            store: which,
            bytes: raw.size + TRAILER_BYTES,
            located: { repository: backups, entry: one.entry, second },
            facts: toFacts(one.manifest),
          });
        }
      });
    } catch (error) {
      if (!isFailure(error, 'backup')) throw error;
      note(`not all backups in ${backups.store.location} are listed: ${error.message}`);
    }
  }
  return [...found.values()].toSorted((a, b) => compareNames(b.name, a.name));
}

/** Also finds a loss that no run has seen, because one of the stores was down. If etcd responds, it adds those of other nodes. */
async function findAlarms(stores: readonly SearchedStore[], context: CommandContext): Promise<LossAlarm[]> {
  const cluster =
    stores.find(({ backups }) => backups)?.backups?.cluster ?? loadStoreSettings(context.env).clusterName;
  const records = cluster === undefined ? [] : await readRecords(cluster, context);
  const reported = records.flatMap(({ losses }) => losses);

  const read = (which: SearchedStore['which']) => (wanted: Wanted) =>
    tryReadKnowledge(stores.find((store) => store.which === which)?.backups, {
      ...wanted,
      losses: [...reported, ...(wanted.losses ?? [])],
    });
  const known = await readBothStores(read('first'), read('copy'));
  return decideLosses({ ...known, records, threshold: LOST_FRACTION, now: new Date() }).alarms;
}

/** If the store fails now, its listing still shows its holds. */
async function tryReadKnowledge(
  repository: ListedRepository | undefined,
  wanted: Wanted,
): Promise<StoreKnowledge> {
  if (repository === undefined) return EMPTY_STORE;
  const { store, cluster, listing } = repository;
  try {
    return await withStoreTimeout((timeout) =>
      readStoreKnowledge({ store: store.withSignal(timeout), cluster }, { ...wanted, listing }),
    );
  } catch (error) {
    if (!isFailure(error, 'backup')) throw error;
    return { ...EMPTY_STORE, listing };
  }
}
