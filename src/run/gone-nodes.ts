import { type CatalogEntry, createEntry, isComplete, readCatalog } from '../backup/catalog.ts';
import { mergeLosses } from '../backup/loss/decide.ts';
import type { BackupFacts, NodeRecord } from '../backup/loss/formats.ts';
import { selectRemnants, selectRescues } from '../backup/retention.ts';
import { ignoreStoreFailure } from '../errors.ts';
import { ignoreEtcdError } from '../etcd/errors.ts';
import { withAbort } from '../util/async.ts';
import type { Run } from './context.ts';
import {
  describeGoneNodes,
  findBackupsElsewhere,
  isOnNodeDisks,
  readReportedBackups,
  recordReportedBackups,
} from './emptied-store.ts';
import { type LossContext, openSecondStore, readOwnRecords } from './knowledge.ts';
import { withStoreLimit } from './preview.ts';

const LISTING_TIMEOUT_MS = 30_000;

type Context = LossContext & Pick<Run, 'recorder'>;

/**
 * Warns once of each deleted Node that had backups on its disk. Call it before the node's record is written, which deletes
 * expired records. A rescue leaves it to the next run, because the guard decides what the chat hears of a rescue.
 * @param own the backup of this run, which replaces none of theirs
 */
export async function warnOfGoneNodes(run: Context, own?: string): Promise<void> {
  const { client, cluster, config, isRescue } = run;
  const acceptsWrites = cluster.leaderId !== undefined && client.unsupported === undefined;
  if (config.backup.enabled && isOnNodeDisks(run) && acceptsWrites && !isRescue)
    await warnAndRecord(run, own).catch(ignoreEtcdError);
}

async function warnAndRecord(run: Context, own: string | undefined): Promise<void> {
  const { config, recorder, signal } = run;
  const records = await readOwnRecords(run);
  const { present, gone } = await findBackupsElsewhere(run, records);
  const reported = gone.length > 0 ? await readReportedBackups(run) : [];
  const unreported = gone.filter(({ name }) => !reported.includes(name));
  if (unreported.length === 0) return;

  const stored = (await listStored(run)).filter(({ name }) => name !== own);
  const isStored = (backup: string): boolean => stored.some(({ name }) => name === backup);
  const open = mergeLosses(records.flatMap(({ losses }) => losses)).filter(({ state }) => state === 'open');
  const isMissed = ({ name, node }: BackupFacts): boolean =>
    !isStored(name) &&
    (!hasExpired(run, name, stored, records) ||
      open.some((loss) => loss.node === node && !isStored(loss.backup)));
  // A store that has another node's newest backup gets those of all nodes, as a second store or a share does.
  const missing = present.some(({ name }) => isStored(name)) ? [] : unreported.filter(isMissed);
  if (missing.length > 0) recorder.warnAndLog('backups-lost', describeGoneNodes(missing));
  if (!config.dryRun) await withAbort(recordReportedBackups(run, gone), signal);
}

/** Lists the backups of both stores, each once. */
async function listStored(run: Context): Promise<CatalogEntry[]> {
  const stores = [run.store, await openSecondStore(run).catch(ignoreStoreFailure)].filter(
    (store) => store !== undefined,
  );
  const listings = await Promise.all(
    stores.map((store) => withStoreLimit(LISTING_TIMEOUT_MS, store, readCatalog).catch(ignoreStoreFailure)),
  );
  const entries = listings.flatMap((listing = []) => listing.filter(isComplete));
  return [...new Map(entries.map((entry) => [entry.name, entry])).values()];
}

/** Whether retention would have removed the backup from among the stored ones. Then a share lacks it too. */
function hasExpired(
  run: Context,
  name: string,
  stored: readonly CatalogEntry[],
  records: readonly NodeRecord[],
): boolean {
  const absent = [createEntry(name) ?? []].flat();
  const retention = { keep: run.config.backup.keep, now: new Date(), own: '' };
  const expired = records.some(({ rescue }) => rescue?.name === name)
    ? selectRescues(absent, stored, retention)
    : selectRemnants(stored, absent, retention);
  return expired.length > 0;
}
