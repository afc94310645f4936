import { lstat, open, readdir, readFile, rename } from 'node:fs/promises';
import { dirname } from 'node:path';
import { Failure } from '../../errors.ts';
import { formatBytes } from '../../util/format.ts';
import { ignoreErrors, readFreeBytes, syncDirectory } from '../../util/fs.ts';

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
      'Nothing was changed. Free up space there, and run the same command again',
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
