import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { lstat, open, readdir, rename, rm, statfs } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { Failure } from '../../errors.ts';
import { ignoring, syncFolder } from '../../storage/file/system.ts';
import { formatBytes } from '../../util/text.ts';

/** Whether there is anything with this name. */
export const exists = async (path: string): Promise<boolean> =>
  (await ignoring(['ENOENT', 'ENOTDIR'], () => lstat(path))) !== undefined;

/** The names in a folder; empty if there is no such folder. */
export const listDirectory = async (folder: string): Promise<string[]> =>
  (await ignoring(['ENOENT'], () => readdir(folder))) ?? [];

/** Renames, and makes that durable before it returns. */
export async function move(from: string, to: string): Promise<void> {
  await rename(from, to);
  await syncFolder(dirname(to));
  if (dirname(from) !== dirname(to)) await syncFolder(dirname(from));
}

/** Writes a small file whole or not at all, with mode 0600. */
export async function replaceFile(path: string, text: string): Promise<void> {
  const temporary = join(dirname(path), `.${basename(path)}-${randomBytes(4).toString('hex')}`);
  try {
    await using file = await open(
      temporary,
      constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL,
      0o600,
    );
    await file.writeFile(text);
    await file.sync();
    await move(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
}

/** How many bytes are free on the disk of that folder. Some file systems have no size, and so no limit. */
export async function freeBytes(folder: string): Promise<number> {
  const { blocks, bavail, bsize } = await statfs(folder);
  return blocks === 0 ? Infinity : bavail * bsize;
}

/** @throws Failure `backup` if the disk of that folder has less than `bytes` free */
export async function checkFree(folder: string, bytes: number): Promise<void> {
  const free = await freeBytes(folder);
  if (free >= bytes) return;
  throw new Failure(
    'backup',
    `not enough space: ${folder} has ${formatBytes(free)} free, and the restore needs ${formatBytes(bytes)}. ` +
      'Nothing was changed. Make room there, and run the same command again',
  );
}
