import { lstat, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { EtcdAccess } from '../etcd/admin.ts';
import { ignoreErrors } from '../util/fs.ts';
import { assumeNewMachine, findControlPlane } from './host/find-control-plane.ts';
import type { ControlPlane } from './host/member.ts';
import type { Node } from './host/paths.ts';
import { type Journal, readJournal, WORK, writeJournal } from './journal.ts';
import { lockDataDirectory, type RestoreLock } from './lock.ts';
import { layoutError } from './plan/errors.ts';

/** The node being restored: its etcd member, data directory, journal and progress output. */
export interface Target extends ControlPlane, RestoreLock {
  node: Node;
  /** etcd's data directory, as this process sees it. */
  data: string;
  /** The restore's own directory in `data`. */
  work: string;
  /** The certificate and password for etcd that the environment gives. */
  access: EtcdAccess;
  /** Whether a person watches in a terminal. Then the command waits for other nodes without a timeout. */
  isInteractive: boolean;
  /** Prints a line of progress. */
  note: (text: string) => void;
  getJournal: () => Journal | undefined;
  /** Writes the journal durably. */
  record: <Next extends Journal>(journal: Next) => Promise<Next>;
}

/** Finds the node's etcd, and locks its data directory until the process ends. */
export async function openTarget(
  node: Node,
  caller: Pick<Target, 'signal' | 'note' | 'access' | 'isInteractive'>,
): Promise<Target> {
  const controlPlane = await findControlPlane(node).catch((error: unknown) => assumeNewMachine(node, error));
  const data = node.toLocalPath(controlPlane.member.dataDir);
  await mkdir(data, { recursive: true, mode: 0o700 });
  await checkOneDisk(node, data);
  const lock = await lockDataDirectory(data, node.toHostPath(data), caller.signal);
  let journal = await readJournal(data);
  return {
    ...controlPlane,
    ...caller,
    ...lock,
    node,
    data,
    work: join(data, WORK),
    getJournal: () => journal,
    async record(next) {
      await writeJournal(data, next);
      journal = next;
      return next;
    },
  };
}

/** A rename can swap the data only if `member` is on the same file system as its parent. */
async function checkOneDisk(node: Node, data: string): Promise<void> {
  const member = join(data, 'member');
  const found = await ignoreErrors(['ENOENT'], () => lstat(member));
  if (found === undefined) return;
  if (found.isDirectory() && found.dev === (await lstat(data)).dev) return;
  throw layoutError(
    `${node.toHostPath(member)} is a symlink or a mount point, so it cannot be swapped by renaming. Restore into a directory ` +
      'on that disk with --into DIR, and move its files manually',
  );
}
