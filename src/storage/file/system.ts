import type { Stats } from 'node:fs';
import { chmod, type FileHandle, lstat, mkdir, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { getSystemCode, ignoreErrors, syncDirectory } from '../../util/fs.ts';
import { DELETE_BACKUPS, type Explanation, FREE_UP_SPACE, StoreError } from '../store.ts';
import { adviseOnDenial } from './access.ts';
import { runBlocking } from '../../util/blocking.ts';

// Explains the errors of the operating system, and creates the store's directories.

const MOVE_AWAY = 'Move that file away, or set BACKUP_STORE to another directory';

/** What the error codes of the operating system mean for a store. */
const EXPLANATIONS: Record<string, Explanation> = {
  ENOENT: ['not-found', 'it does not exist', 'Create it, or mount the volume for BACKUP_STORE'],
  ENOTDIR: ['not-a-folder', 'part of this path is a file, not a directory', MOVE_AWAY],
  EISDIR: ['not-a-file', 'it is a directory, not a file', 'Move that directory away'],
  EEXIST: ['taken', 'the name is taken', 'Check which program created it. Nothing is ever overwritten'],
  ELOOP: ['not-a-file', 'it is a symbolic link', 'Remove the link: links in the store are not followed'],
  EACCES: [
    'access',
    'permission denied',
    "Give the job's user read and write permission: check owner, mode and SELinux label",
  ],
  EPERM: [
    'access',
    'the operation is not permitted',
    "Give the job's user read and write permission: check owner, mode and file attributes",
  ],
  EROFS: ['read-only', 'the file system is read-only', 'Mount the volume of the store read-write'],
  ENOSPC: ['no-space', 'no space or no inodes left', FREE_UP_SPACE],
  EDQUOT: ['no-space', 'the disk quota is exceeded', `Free up space, raise the quota, or ${DELETE_BACKUPS}`],
  EFBIG: ['too-large', 'the file is too large for this file system', 'Use another file system'],
  EIO: [
    'other',
    'the disk or the network share reports an input/output error',
    "Check the node's kernel log before you use it for backups again",
  ],
  ESTALE: [
    'unreachable',
    'the network share is no longer available',
    'Check that its directory still exists on the server, and mount it again',
  ],
  ENAMETOOLONG: ['invalid-name', 'the name is too long', 'Shorten CLUSTER_NAME or the path in BACKUP_STORE'],
};

const UNKNOWN: Explanation = ['other', 'the operating system refused it', 'Look up this error'];

/** Runs `work`, and throws a `StoreError` if the operating system refuses it. `action` is a verb: "could not ...". */
export async function runFileOperation<T>(action: string, path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await runBlocking(work, path);
  } catch (error) {
    const isDenied = getSystemCode(error) === 'EACCES';
    const advice = isDenied
      ? await runBlocking(() => adviseOnDenial(path, action === 'read'), path)
      : undefined;
    throw toFileError(action, path, error, advice);
  }
}

/** Turns an error of the operating system into a `StoreError`. Returns any other error unchanged. */
export function toFileError(action: string, path: string, error: unknown, ownAdvice?: string): unknown {
  const system = getSystemCode(error);
  if (!(error instanceof Error) || system === undefined) return error;
  const [code, why, advice] = EXPLANATIONS[system] ?? UNKNOWN;
  // Every other action needs only the directory.
  const fault = code === 'not-found' && action !== 'read' ? 'no-store' : code;
  return new StoreError(
    fault,
    `could not ${action} ${path}: ${why} (${error.message.replace(/^(Unknown system error -\d+): \1/, system)})`,
    ownAdvice ?? advice,
    error,
  );
}

/**
 * Creates the root of the store, which may be a link or a mount point, and in it the cluster's directory, which must be a real
 * one. An existing directory keeps its mode: on a Kubernetes volume fsGroup may have set it, and the files are 0600 anyway.
 */
export async function createDirectories(root: string, directory: string): Promise<void> {
  await runFileOperation('create the directory', root, () => createRoot(root));
  if (await hasDirectory(directory)) return;
  await runFileOperation('create the directory', directory, () => createDirectory(directory));
  await hasDirectory(directory); // another process may have created something else in the meantime
  await runFileOperation('sync the directory', root, () => syncDirectory(root));
}

/**
 * Creates the directory and all above it. Not with the `recursive` of `mkdir`: for a read-only file system Node then reports
 * ENOENT, which misleads, and below /proc it never ends.
 */
async function createRoot(path: string): Promise<void> {
  const found = await ignoreErrors(['ENOENT'], () => stat(path));
  if (found !== undefined && !found.isDirectory()) throw notADirectoryError(path);
  if (found !== undefined) return;
  if (dirname(path) !== path) await createRoot(dirname(path));
  await createDirectory(path);
}

async function createDirectory(path: string): Promise<void> {
  const isCreated = await ignoreErrors(['EEXIST'], async () => {
    await mkdir(path, { mode: 0o700 });
    return true;
  });
  if (isCreated) await setMode(path, 0o700);
}

/** Returns undefined if nothing has that name. */
export const statIfExists = (path: string): Promise<Stats | undefined> =>
  runFileOperation('check', path, () => ignoreErrors(['ENOENT'], () => lstat(path)));

/**
 * Returns whether the cluster's directory exists.
 * @throws StoreError if something else has its name. A symbolic link could lead to files that are not ours, which would
 *   then be listed and pruned.
 */
export async function hasDirectory(directory: string): Promise<boolean> {
  const found = await statIfExists(directory);
  if (found === undefined) return false;
  if (found.isSymbolicLink()) {
    throw new StoreError(
      'not-a-folder',
      `${directory} is a symbolic link, and the directory of a cluster must not be a link`,
      'Remove the link, or set BACKUP_STORE to its target',
    );
  }
  if (!found.isDirectory()) throw notADirectoryError(directory);
  return true;
}

const notADirectoryError = (path: string): StoreError =>
  new StoreError('not-a-folder', `${path} is a file, not a directory`, MOVE_AWAY);

/**
 * Sets the mode independently of the umask, if the file system has modes. Those without refuse it with many different
 * errors. The file was created with no wider permissions, so none of them matters.
 */
export async function setMode(file: FileHandle | string, mode: number): Promise<void> {
  const setting = typeof file === 'string' ? chmod(file, mode) : file.chmod(mode);
  await Promise.allSettled([setting]);
}
