import { isComplete, readListing } from '../backup/catalog.ts';
import { getAgreement, toFacts } from '../backup/loss/compare.ts';
import type { BackupFacts, NodeRecord } from '../backup/loss/formats.ts';
import { compareNames, getStartTime } from '../backup/loss/knowledge.ts';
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
// A member that an earlier majority has outvoted gets no turn.

/** The backup reports a store that fails. */
const TIMEOUT_MS = 5000;

/** Tells the plan what the last runs have done and found, if no majority agrees. */
export async function takeTurns(run: Run): Promise<void> {
  const isKnown = lacksMajority(run.cluster.hashes);
  if (!run.config.backup.enabled || !(isKnown || mayLackMajority(run.cluster))) return;
  const last = await withLimit(TIMEOUT_MS, run.signal, (limit) => readLastRuns(run, limit)).catch(
    ignoreStoreFailure,
  );
  // A large database is compared during its backup, so only the last run can tell in advance.
  if (last === undefined || !(isKnown || getAgreement(last.backups[0] ?? {}) !== 'no-difference')) return;
  const { backups, odd } = last;
  const others = getVoters(run.cluster).filter(({ id, status }) => status && !odd.includes(id));
  run.comparison.setTurns({
    lastSources: [...odd, ...backups.flatMap(({ memberId }) => memberId ?? [])],
    lastOutvoted: others.length === 1 ? odd : [],
  });
}

/** Whether the comparison is still to come, and one more member with other data would leave no majority. */
function mayLackMajority(cluster: ClusterStatus): boolean {
  const { hashes } = cluster;
  const compared =
    hashes.method === 'revisions' ? hashes.candidates : getVoters(cluster).filter(({ status }) => status);
  return isDeferred(hashes) && !isMajority(cluster, compared.slice(1));
}

/** Finds the store's newest backups and the newest one of each other node, newest first, and whom their runs have outvoted. */
async function readLastRuns(run: Run, limit: AbortSignal) {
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
  const manifests = stored.flatMap((one) => (one.ok ? one.manifest : []));
  const own = selectRecords(records ?? new Map(), clusterName, [client.id]).filter(
    ({ newest }) => !isAhead({ at: new Date(newest.startedAt) }, now),
  );
  const backups = [...manifests.map(toFacts), ...own.map(({ newest }) => newest)].toSorted(
    (a, b) => getStartTime(b) - getStartTime(a),
  );
  const hasLoss = manifests[0]?.comparison?.losses.some(({ state }) => state === 'open');
  return { backups, odd: hasLoss ? [] : listOddMembers(backups, own) };
}

/**
 * Lists the members that a majority has disagreed with, unless a later run has found no difference. After a suspected loss there
 * are none, because the majority may be the members that have started empty.
 */
export function listOddMembers(own: readonly BackupFacts[], records: readonly NodeRecord[]): string[] {
  if (records.some(({ losses }) => losses.some(({ state }) => state === 'open'))) return [];
  const all = [...own, ...records.map(({ newest }) => newest)].toSorted((a, b) =>
    compareNames(b.name, a.name),
  );
  const end = all.findIndex((one) => getAgreement(one) === 'no-difference');
  return all.slice(0, end < 0 ? undefined : end).flatMap(({ oddMembers = [] }) => oddMembers);
}
