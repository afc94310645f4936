import { cp, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Failure, formatError } from '../errors.ts';
import { getSystemCode } from '../util/fs.ts';
import { waitForOldCluster } from './cluster/old-cluster.ts';
import { type MemberData, readMemberData } from './data/member-data.ts';
import { copyOwnership, DATA, NEW, swapData } from './data/swap.ts';
import { copyWalForReplay, readWal } from './data/wal.ts';
import { startEtcd, stopControlPlane } from './host/control-plane.ts';
import { checkFree, exists, listDirectory, move } from './host/files.ts';
import type { Journal, RestoreJournal } from './journal.ts';
import { replayWithReset } from './k3s/reset.ts';
import { chooseRevision, estimateNewDataBytes } from './plan/backup.ts';
import { countPendingEntries } from './plan/diagnosis.ts';
import { REPLAY_CLUSTER_ID } from './plan/members.ts';
import type { Target } from './target.ts';

export function unrecoverableError({ node, data }: Target, problem: string): Failure {
  const directory = node.toHostPath(join(data, DATA));
  return new Failure(
    'backup',
    'database-damaged',
    `the data in ${directory} cannot be recovered: ${problem}. Use another member, or a backup. If only the WAL is damaged, ` +
      `restore the file ${directory}/snap/db`,
  );
}

/** @throws Failure `backup` if the data of this node's member cannot be read */
async function readOwnData(target: Target): Promise<MemberData> {
  const { data, problem } = await readMemberData(join(target.data, DATA));
  if (data === undefined) throw unrecoverableError(target, problem);
  return data;
}

/** The space that a recovery needs: for a snapshot, for the new data, and for a copy if the WAL has to be applied. */
export async function measureRecovery(directory: string, own: MemberData): Promise<number> {
  const { size } = await stat(join(directory, 'snap/db'));
  return (
    size + estimateNewDataBytes(size) + (countPendingEntries(own) > 0 ? await measureCopy(directory) : 0)
  );
}

async function measureCopy(directory: string): Promise<number> {
  let bytes = (await stat(join(directory, 'snap/db'))).size;
  for (const name of await listDirectory(join(directory, 'wal')))
    bytes += (await stat(join(directory, 'wal', name))).size;
  return bytes;
}

/**
 * If the WAL of the stopped member holds requests that its database lacks, builds a copy on which etcd applies them alone.
 * Only the node's own etcd can apply them. The original stays as it is.
 */
export async function prepareReplay(target: Target): Promise<void> {
  const { data, work, note } = target;
  const own = await readOwnData(target);
  const [copy, built] = [join(work, 'copy/member'), join(work, NEW)];
  for (const path of [copy, built]) await rm(dirname(path), { recursive: true, force: true });
  if (countPendingEntries(own) === 0) return;
  note(`copying the data, to apply what is only in the WAL (entries: ${own.wal.pendingEntries})`);
  await checkFree(work, await measureCopy(join(data, DATA)));
  await cp(join(data, DATA, 'snap'), join(copy, 'snap'), { recursive: true, dereference: true });
  const others = new Set([...own.members.map(({ id }) => id), ...own.wal.changedMembers]);
  others.delete(own.memberId);
  await copyWalForReplay(join(data, DATA), copy, own.wal, [...others]).catch((error: unknown) => {
    if (getSystemCode(error) !== undefined) throw error;
    throw unrecoverableError(target, formatError(error));
  });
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
  await startEtcd(target);
  await stopControlPlane(target);
}

/** Saves the member's database as the snapshot to restore. @returns the journal with the new revision */
export async function saveOwnData(
  target: Target,
  journal: RestoreJournal,
  saveMember: (from: { database: string; snapshot: string; data: MemberData }) => Promise<void>,
): Promise<Journal> {
  const { data, home } = target;
  const { snapshot } = journal;
  await stopControlPlane(target, 0);
  const own = await readOwnData(target);
  await rm(snapshot, { force: true });
  const { clusterId } =
    own.clusterId === REPLAY_CLUSTER_ID ? await readWal(join(home, journal.oldData)) : own;
  await saveMember({ database: join(data, DATA, 'snap/db'), snapshot, data: { ...own, clusterId } });
  const revision = Math.max(journal.revision ?? 0, chooseRevision(own.revision, new Date()));
  return { ...journal, revision, bumpRevision: revision - own.revision };
}
