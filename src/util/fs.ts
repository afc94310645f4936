import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { lstat, open, readdir, rename, rm, stat, statfs } from 'node:fs/promises';
import { constants as system } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { Failure, getErrorCode } from '../errors.ts';
import { NotRegular, readRegular, TooManyBytes } from './bounded.ts';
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

/** Returns the size of a path's file system, and its free bytes; undefined if the file system reports no size. */
export async function readSpace(path: string): Promise<{ size: number; free: number } | undefined> {
  // `bsize` is only the best size of a transfer, which FUSE and virtiofs can set much higher.
  const { blocks, bavail, frsize } = await statfs(path);
  return blocks === 0 ? undefined : { size: blocks * frsize, free: bavail * frsize };
}

export const readFreeBytes = async (directory: string): Promise<number | undefined> =>
  (await readSpace(directory))?.free;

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

/** More than the environment of a process can hold, and than the largest manifest that a store accepts. */
const MAX_SETTINGS_BYTES = 8 * 2 ** 20;
const READ_TIMEOUT_SECONDS = 60;

/** Reads a regular file with a size limit and a timeout. @throws Failure `configuration` on a timeout; like `readRegular` */
export async function readSmallFile(
  path: string,
  signal?: AbortSignal,
  maxBytes = MAX_SETTINGS_BYTES,
): Promise<Buffer> {
  const timeout = AbortSignal.timeout(READ_TIMEOUT_SECONDS * 1000);
  try {
    return await readRegular(path, maxBytes, signal ? AbortSignal.any([signal, timeout]) : timeout);
  } catch (error) {
    if (!timeout.aborted) throw error;
    throw unusableFileError(`${path} was not read within ${READ_TIMEOUT_SECONDS} s. Check its file system`);
  }
}

/**
 * Like `readSmallFile`, with errors for the operator. /dev/null is an empty file, because a link to it masks settings.
 * @throws Failure `configuration` for a pipe, another device, or an exceeded limit; otherwise the errors of `readFile`
 */
export async function readSettingsFile(path: string, maxBytes = MAX_SETTINGS_BYTES): Promise<Buffer> {
  try {
    return await readSmallFile(path, undefined, maxBytes);
  } catch (error) {
    if (error instanceof TooManyBytes)
      throw unusableFileError(
        `${path} is larger than ${formatBytes(maxBytes)}. Check that it is the right file`,
      );
    if (!(error instanceof NotRegular)) throw error;
    const stats = await stat(path);
    if (stats.isDirectory()) throw Object.assign(error, { code: 'EISDIR', syscall: 'read', path });
    if (stats.isCharacterDevice() && stats.rdev === (await stat('/dev/null')).rdev) return Buffer.alloc(0);
    throw unusableFileError(`${error.message}. Replace it with a file`);
  }
}

const unusableFileError = (message: string): Failure =>
  new Failure('configuration', 'file-unusable', message);

/** Enough for /proc/net/tcp6 with a million sockets. */
const MAX_TEXT_BYTES = 256 * 2 ** 20;

/** Reads a text file. Undefined if it does not exist. @throws like `readSettingsFile` */
export const readIfExists = async (path: string): Promise<string | undefined> =>
  (await ignoreErrors(['ENOENT'], () => readSettingsFile(path, MAX_TEXT_BYTES)))?.toString();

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
    for (let at = 0; at < bytes.length;) at += (await file.write(bytes, at)).bytesWritten;
  });
  if (!isTemporary) await file.sync();
}

/** The share of a new file's size that has to be free besides it: for the file system itself, and for other writes meanwhile. */
export const HEADROOM = 0.15;
