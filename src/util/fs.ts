import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { lstat, open, readdir, readFile, rename, rm, statfs } from 'node:fs/promises';
import { constants as system } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { Failure, getErrorCode } from '../errors.ts';
import { formatBytes } from './format.ts';

/** Returns the code of a failed system call, such as `ENOSPC`; undefined for any other error. */
export function getSystemCode(error: unknown): string | undefined {
  if (!(error instanceof Error && 'syscall' in error)) return undefined;
  const code = getErrorCode(error);
  if (code === undefined || code.startsWith('E') || !('errno' in error)) return code;
  // Node's errors have no name for ESTALE, EDQUOT and some others.
  return Object.entries(system.errno).find(([, errno]) => -errno === error.errno)?.[0] ?? code;
}

/** Runs `work`, and returns undefined if a system call fails with one of these codes. */
export async function ignoreErrors<T>(
  codes: readonly string[],
  work: () => Promise<T>,
): Promise<T | undefined> {
  try {
    return await work();
  } catch (error) {
    if (!codes.includes(getSystemCode(error) ?? '')) throw error;
    return undefined;
  }
}

/** Errors of file systems that cannot sync a directory. 524 is Linux's ENOTSUPP, for which Node has no name. */
const NO_DIRECTORY_SYNC = [
  'EINVAL',
  'EBADF',
  'EACCES',
  'EPERM',
  'ENOSYS',
  'ENOTSUP',
  'EOPNOTSUPP',
  'Unknown system error -524',
];

/** Makes the entries of a directory durable, if the file system supports that. */
export async function syncDirectory(directory: string): Promise<void> {
  await using handle = await open(directory, constants.O_RDONLY | constants.O_DIRECTORY);
  await ignoreErrors(NO_DIRECTORY_SYNC, () => handle.sync());
}

/** Returns the free bytes of a directory's file system; undefined if the file system reports no size. */
export async function readFreeBytes(directory: string): Promise<number | undefined> {
  const { blocks, bavail, bsize } = await statfs(directory);
  return blocks === 0 ? undefined : bavail * bsize;
}

/**
 * Replaces a small file atomically. Call `syncDirectory` afterwards if the change must survive a power failure.
 * @param mode overrides the default of 0600, whatever the umask
 */
export async function replaceFile(path: string, content: string, mode?: number): Promise<void> {
  const temporary = join(dirname(path), `.${basename(path)}-${randomBytes(4).toString('hex')}`);
  try {
    {
      await using file = await open(temporary, 'wx', 0o600);
      if (mode !== undefined) await file.chmod(mode);
      await file.writeFile(content);
      await file.sync();
    }
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
}

/** Whether the path exists. A dangling symlink counts. */
export const exists = async (path: string): Promise<boolean> =>
  (await ignoreErrors(['ENOENT', 'ENOTDIR'], () => lstat(path))) !== undefined;

/** Lists the names in a directory. Empty if the directory does not exist. */
export const listDirectory = async (directory: string): Promise<string[]> =>
  (await ignoreErrors(['ENOENT'], () => readdir(directory))) ?? [];

/** Reads a text file. Undefined if it does not exist. */
export const readIfExists = (path: string): Promise<string | undefined> =>
  ignoreErrors(['ENOENT'], () => readFile(path, 'utf8'));

/** Renames a file, and syncs the directories. */
export async function move(from: string, to: string): Promise<void> {
  await rename(from, to);
  await syncDirectory(dirname(to));
  if (dirname(from) !== dirname(to)) await syncDirectory(dirname(from));
}

/** @throws Failure `backup` if the directory's file system has less than `bytes` free */
export async function checkFree(directory: string, bytes: number): Promise<void> {
  const free = await readFreeBytes(directory);
  if (free === undefined || free >= bytes) return;
  throw new Failure(
    'backup',
    'disk-full',
    `not enough space: ${directory} has ${formatBytes(free)} free, and the restore needs ${formatBytes(bytes)}. ` +
      'Free up space there, and run the same command again',
  );
}

/** Writes a stream to a new file, and syncs the file unless it is temporary: such a file is not needed after a crash. */
export async function writeNewFile(
  path: string,
  write: (append: (bytes: Uint8Array) => Promise<void>) => Promise<void>,
  { isTemporary = false } = {},
): Promise<void> {
  await using file = await open(path, 'wx', 0o600);
  await write(async (bytes) => {
    for (let at = 0; at < bytes.length; ) at += (await file.write(bytes, at)).bytesWritten;
  });
  if (!isTemporary) await file.sync();
}
