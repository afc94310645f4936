import { isComplete, readListing } from '../backup/catalog.ts';
import { toFacts } from '../backup/loss/compare.ts';
import type { BackupFacts } from '../backup/loss/formats.ts';
import { getStartTime } from '../backup/loss/knowledge.ts';
import { readNodeRecords, selectRecords } from '../backup/loss/records.ts';
import { isAhead, validateBackup } from '../backup/validate.ts';
import { ignoreStoreFailure } from '../errors.ts';
import { isMajority } from '../etcd/cluster/majority.ts';
import { ignoreEtcdError } from '../etcd/errors.ts';
import { type ClusterStatus, getVoters, isDeferred, lacksMajority } from '../etcd/types.ts';
import { withAbort } from '../util/async.ts';
import { type Run, toRepository } from './context.ts';
import { withLimit } from './knowledge.ts';

// If the members differ and no majority agrees, any of them can have the only good data. So runs back them up in turns.

/** The backup reports a store that fails. */
const TIMEOUT_MS = 5000;

/** Tells the plan which members the last backups are from, if no majority agrees. */
export async function takeTurns(run: Run): Promise<void> {
  const isKnown = lacksMajority(run.cluster.hashes);
  if (!run.config.backup.enabled || !(isKnown || mayLackMajority(run.cluster))) return;
  const backups = await withLimit(TIMEOUT_MS, run.signal, (limit) => listLastBackups(run, limit)).catch(
    ignoreStoreFailure,
  );
  // A large database is compared during its backup, so only the last run can tell in advance.
  if (backups && (isKnown || backups[0]?.oddMembers?.length === 0))
    run.comparison.setLastSources(backups.flatMap(({ memberId }) => memberId ?? []));
}

/** Whether the comparison is still to come, and one more member with other data would leave no majority. */
function mayLackMajority(cluster: ClusterStatus): boolean {
  const { hashes } = cluster;
  const compared =
    hashes.method === 'revisions' ? hashes.candidates : getVoters(cluster).filter(({ status }) => status);
  return isDeferred(hashes) && !isMajority(cluster, compared.slice(1));
}

/** Lists the store's newest backups, and the newest one of each other node, newest first. */
async function listLastBackups(run: Run, limit: AbortSignal): Promise<BackupFacts[]> {
  const { client, cluster, clusterName, config } = run;
  const store = run.store.withSignal(limit);
  const now = new Date().getTime();
  const entries = (await readListing(store)).filter((entry) => isComplete(entry) && !isAhead(entry, now));
  const repository = { ...toRepository(run), store };
  const stored = await Promise.all(
    entries.slice(0, getVoters(cluster).length).map((entry) => validateBackup(repository, entry)),
  );
  const records =
    config.backup.node === undefined
      ? undefined
      : await withAbort(readNodeRecords(client), limit).catch(ignoreEtcdError);
  return [
    ...stored.flatMap((one) => (one.ok ? toFacts(one.manifest) : [])),
    ...selectRecords(records ?? new Map(), clusterName, [client.id])
      .map(({ newest }) => newest)
      .filter(({ startedAt }) => !isAhead({ at: new Date(startedAt) }, now)),
  ].toSorted((a, b) => getStartTime(b) - getStartTime(a));
}
