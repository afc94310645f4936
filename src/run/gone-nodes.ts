import { type CatalogEntry, createEntry, isComplete, readCatalog } from '../backup/catalog.ts';
import { mergeLosses } from '../backup/loss/decide.ts';
import type { BackupFacts, NodeRecord } from '../backup/loss/formats.ts';
import { readNodeRecords, selectRecords } from '../backup/loss/records.ts';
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
import { openSecondStore } from './knowledge.ts';
import { withStoreLimit } from './preview.ts';

const LISTING_TIMEOUT_MS = 30_000;

/**
 * Warns once of each deleted Node that had backups on its disk. Call it before the node's record is written, which deletes
 * expired records. A rescue leaves it to the next run, because the guard decides what the chat hears of a rescue.
 */
export async function warnOfGoneNodes(run: Run): Promise<void> {
  const { client, cluster, config, isRescue } = run;
  const acceptsWrites = cluster.leaderId !== undefined && client.unsupported === undefined;
  if (config.backup.enabled && isOnNodeDisks(run) && acceptsWrites && !isRescue)
    await warnAndRecord(run).catch(ignoreEtcdError);
}

async function warnAndRecord(run: Run): Promise<void> {
  const { client, cluster, clusterName, recorder, signal } = run;
  const ids = [client.id, ...(cluster.lineage?.predecessors ?? [])];
  const records = selectRecords(await withAbort(readNodeRecords(client), signal), clusterName, ids);
  const { present, gone } = await findBackupsElsewhere(run, records);
  const reported = gone.length > 0 ? await readReportedBackups(run) : [];
  const unreported = gone.filter(({ name }) => !reported.includes(name));
  if (unreported.length === 0) return;

  const missing = await omitStored(run, unreported, present, records);
  if (missing.length > 0) recorder.warnAndLog('backups-lost', describeGoneNodes(missing));
  await withAbort(recordReportedBackups(run, gone), signal);
}

/**
 * Omits the nodes whose backups one of the stores has. A store that has another node's newest backup gets those of all nodes, as a
 * second store does, or a share that they mount at the same path.
 */
async function omitStored(
  run: Run,
  gone: readonly BackupFacts[],
  present: readonly BackupFacts[],
  records: readonly NodeRecord[],
) {
  const stores = [run.store, await openSecondStore(run).catch(ignoreStoreFailure)].filter(
    (store) => store !== undefined,
  );
  const listings = await Promise.all(
    stores.map((store) => withStoreLimit(LISTING_TIMEOUT_MS, store, readCatalog).catch(ignoreStoreFailure)),
  );
  const stored = new Map(
    listings.flatMap((listing = []) => listing.filter(isComplete).map((entry) => [entry.name, entry])),
  );
  if (present.some(({ name }) => stored.has(name))) return [];

  const held = mergeLosses(records.flatMap(({ losses }) => losses)).filter(({ state }) => state === 'open');
  return gone.filter(
    ({ name, node }) =>
      !stored.has(name) &&
      (!hasExpired(run, name, [...stored.values()], records) ||
        held.some((loss) => loss.node === node && !stored.has(loss.backup))),
  );
}

/** Whether retention would have removed the backup from among the stored ones. Then a share lacks it too. */
function hasExpired(
  run: Run,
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
