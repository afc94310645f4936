import { isComplete, readCatalog } from '../backup/catalog.ts';
import type { BackupFacts } from '../backup/loss/formats.ts';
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
 */
export async function warnOfGoneNodes(run: Context): Promise<void> {
  const { client, cluster, config, isRescue } = run;
  const acceptsWrites = cluster.leaderId !== undefined && client.unsupported === undefined;
  if (config.backup.enabled && isOnNodeDisks(run) && acceptsWrites && !isRescue)
    await warnAndRecord(run).catch(ignoreEtcdError);
}

async function warnAndRecord(run: Context): Promise<void> {
  const { config, recorder, signal } = run;
  const { present, gone } = await findBackupsElsewhere(run, await readOwnRecords(run));
  const reported = gone.length > 0 ? await readReportedBackups(run) : [];
  const unreported = gone.filter(({ name }) => !reported.includes(name));
  if (unreported.length === 0) return;

  const stored = await listStored(run);
  const isStored = ({ name }: BackupFacts): boolean => stored.includes(name);
  // A store that has another node's newest backup gets those of all nodes, as a second store or a share does.
  const missing = present.some(isStored) ? [] : unreported.filter((one) => !isStored(one));
  if (missing.length > 0) recorder.warnAndLog('backups-lost', describeGoneNodes(missing));
  if (!config.dryRun) await withAbort(recordReportedBackups(run, gone), signal);
}

/** Lists the names of the backups in both stores. */
async function listStored(run: Context): Promise<string[]> {
  const stores = [run.store, await openSecondStore(run).catch(ignoreStoreFailure)].filter(
    (store) => store !== undefined,
  );
  const listings = await Promise.all(
    stores.map((store) => withStoreLimit(LISTING_TIMEOUT_MS, store, readCatalog).catch(ignoreStoreFailure)),
  );
  return listings.flatMap((listing = []) => listing.filter(isComplete).map(({ name }) => name));
}
