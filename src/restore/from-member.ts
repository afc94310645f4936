import { cp, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { CommandContext } from '../cli/output.ts';
import { Failure } from '../errors.ts';
import { checkFree, exists, listDirectory, move } from '../util/fs.ts';
import { waitForOldCluster } from './cluster/old-cluster.ts';
import type { RecoverableData } from './data/member-data.ts';
import { findRecoverableData, locateSnapFile } from './data/recoverable.ts';
import { copyOwnership, DATA, NEW, swapData } from './data/swap.ts';
import { copyWalForReplay, scanWal } from './data/wal.ts';
import { startEtcdOrStop, stopControlPlane } from './host/control-plane.ts';
import type { Journal, RestoreJournal } from './journal.ts';
import { replayWithReset } from './k3s.ts';
import { chooseRevision, estimateNewDataBytes } from './plan/backup.ts';
import { countPendingEntries } from './plan/diagnosis.ts';
import { REPLAY_CLUSTER_ID } from './plan/members.ts';
import { BACKUP_ADVICE } from './plan/phases.ts';
import { openSnapshotFile } from './source.ts';
import { storeSnapshot } from './store-snapshot.ts';
import type { Target } from './target.ts';

// The phases of --from-member: etcd applies its WAL on a copy, and the result becomes a backup. The copy's WAL has a new
// cluster ID, commits every entry, and removes the other members. The copy has no Raft snapshot that is newer than its database.

export function unrecoverableError({ node, data }: Target, problem: string, advice: string): Failure {
  const directory = node.toHostPath(join(data, DATA));
  return new Failure(
    'backup',
    'database-damaged',
    `the data in ${directory} cannot be recovered: ${problem}. ${advice}`,
  );
}

/** @throws Failure `backup` if a new cluster cannot start from the data of the stopped member */
async function readOwnData(target: Target): Promise<RecoverableData> {
  const own = await findRecoverableData(target);
  if (typeof own === 'string') throw unrecoverableError(target, own, BACKUP_ADVICE);
  return own;
}

/** The space that a recovery needs: for a snapshot, for the new data, and for a copy if the WAL has to be applied. */
export async function measureRecovery(directory: string, own: RecoverableData): Promise<number> {
  const { size } = await stat(own.database);
  return (
    size + estimateNewDataBytes(size) + (countPendingEntries(own) > 0 ? await measureCopy(directory, own) : 0)
  );
}

async function measureCopy(directory: string, { database }: RecoverableData): Promise<number> {
  let bytes = (await stat(database)).size;
  for (const name of await listDirectory(join(directory, 'wal')))
    bytes += (await stat(join(directory, 'wal', name))).size;
  return bytes;
}

/**
 * If the WAL of the stopped member holds requests that its database lacks, builds a copy on which etcd applies them alone.
 * Only the node's own etcd can apply them. The original stays as it is.
 */
export async function prepareReplay(target: Target, { isDatabaseAlone }: RestoreJournal): Promise<void> {
  const { data, work, note } = target;
  const [original, copy, built] = [join(data, DATA), join(work, 'copy/member'), join(work, NEW)];
  for (const path of [copy, built]) await rm(dirname(path), { recursive: true, force: true });
  if (isDatabaseAlone) return;
  const own = await readOwnData(target);
  const { wal, start } = own;
  if (wal === undefined)
    throw unrecoverableError(
      target,
      String(own.damage),
      'Run etcd-upkeep restore --undo, and then etcd-upkeep restore',
    );
  if (start === undefined || countPendingEntries(own) === 0) return;

  note(`copying the data, to apply what is only in the WAL (entries: ${wal.pendingEntries})`);
  await checkFree(work, await measureCopy(original, own));
  await cp(own.database, join(copy, 'snap/db'), { dereference: true });
  if (await exists(locateSnapFile(original, start)))
    await cp(locateSnapFile(original, start), locateSnapFile(copy, start), { dereference: true });
  const others = new Set([...own.members.map(({ id }) => id), ...wal.changedMembers]);
  others.delete(own.memberId);
  await copyWalForReplay(original, copy, wal, [...others], start);
  await copyOwnership(target, dirname(copy));
  await move(dirname(copy), dirname(built));
}

/** Lets etcd apply the WAL on the copy, if the phase `copy` has made one. */
export async function replayWal(target: Target, journal: RestoreJournal, waitMs: number): Promise<void> {
  const { home, work, k3s, note } = target;
  await stopControlPlane(target, 0);
  if (!(await exists(join(work, NEW))) && !(await exists(join(home, journal.oldData)))) return;
  await waitForOldCluster(target, journal, waitMs);
  await swapData(target, journal);
  note('starting etcd on the copy');
  if (k3s) return replayWithReset(target, k3s, journal);
  await startEtcdOrStop(target, undefined, `Then run the same command again. ${BACKUP_ADVICE}`);
  await stopControlPlane(target);
}

/**
 * Writes a verified snapshot of the stopped member's database, and stores it as a backup. A store that fails does not stop
 * the recovery.
 * @returns the journal with the new revision
 */
export async function saveOwnData(
  target: Target,
  journal: RestoreJournal,
  context: CommandContext,
): Promise<Journal> {
  const { member, home, note, signal } = target;
  const { snapshot } = journal;
  await stopControlPlane(target, 0);
  const own = await readOwnData(target);
  await rm(snapshot, { force: true });
  const clusterId =
    own.clusterId === REPLAY_CLUSTER_ID
      ? (await scanWal(join(home, journal.oldData), Infinity)).clusterId
      : (own.clusterId ?? journal.origin?.predecessors[0]);
  const database = await openSnapshotFile(
    own.database,
    { ...context, note: () => undefined },
    'cannot be recovered',
  );
  // An operator may have copied a snapshot there, which `fetch` only verifies.
  if ((await database.fetch(snapshot, signal)) !== snapshot)
    await cp(own.database, snapshot, { dereference: true });
  note(`verified the data of ${member.name}: revision ${own.revision}`);
  const source = {
    member: { id: own.memberId, name: member.name },
    etcdVersion: member.version ?? own.clusterVersion,
    raftTerm: own.wal?.term ?? 0,
    raftAppliedIndex: own.appliedIndex,
  };
  try {
    if (clusterId === undefined)
      note('it is not stored as a backup, because its cluster ID was lost with the WAL');
    else note(`stored it as the backup ${await storeSnapshot(snapshot, { ...source, clusterId }, context)}`);
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof Failure)) throw error;
    note(
      `it could not be stored as a backup: ${error.message}. The recovery continues, and keeps the old data`,
    );
  }
  const revision = Math.max(journal.revision ?? 0, chooseRevision(own.revision, new Date()));
  return { ...journal, revision, bumpRevision: revision - own.revision };
}
