import { cp, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Failure, formatError } from '../../errors.ts';
import { getSystemCode } from '../../util/fs.ts';
import { checkFree, listDirectory, move } from '../host/files.ts';
import type { Target } from '../target.ts';
import { estimateNewDataBytes } from '../plan/backup.ts';
import { countPendingEntries } from '../plan/diagnosis.ts';
import { type MemberData, readMemberData } from './member-data.ts';
import { copyOwnership, DATA, NEW } from './swap.ts';
import { copyWalForReplay } from './wal.ts';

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
export async function readOwnData(target: Target): Promise<MemberData> {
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
