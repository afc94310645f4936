import { randomBytes } from 'node:crypto';
import { chmod, link, lstat, mkdir, open, readFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { ArchivedFile } from '../../backup/files.ts';
import { ignoreErrors, syncDirectory } from '../../util/fs.ts';
import { refusalError } from '../plan/errors.ts';

/**
 * Compares an archived file with the node's. Modes are not compared.
 * @param root the directory with the node's files
 * @throws Failure `refused` if a parent is a symlink or a file, because the write would go to another path
 */
export async function compareFile(
  root: string,
  { path, content }: ArchivedFile,
): Promise<'missing' | 'same' | 'different'> {
  for (const parent of listParents(path)) {
    const status = await ignoreErrors(['ENOENT'], () => lstat(join(root, parent)));
    if (status === undefined) return 'missing';
    if (!status.isDirectory())
      throw refusalError(
        'restore-node-misconfigured',
        `${path} cannot be unpacked: ${parent} is a symlink or a file. Make it a directory, and run the same command again`,
      );
  }
  const status = await ignoreErrors(['ENOENT'], () => lstat(join(root, path)));
  if (status === undefined) return 'missing';
  if (content === undefined) return status.isDirectory() ? 'same' : 'different';
  const isSame =
    status.isFile() && status.size === content.length && (await readFile(join(root, path))).equals(content);
  return isSame ? 'same' : 'different';
}

/** Lists the parent directories from the top down, without `/`. */
const listParents = (path: string): string[] =>
  dirname(path) === '/' ? [] : [...listParents(dirname(path)), dirname(path)];

/** Creates the files that are missing, each atomically and durably. It replaces nothing, and can be repeated. */
export async function unpackFiles(root: string, files: readonly ArchivedFile[]): Promise<void> {
  for (const file of files) {
    if ((await compareFile(root, file)) !== 'missing') continue;
    const target = join(root, file.path);
    await mkdir(dirname(target), { recursive: true, mode: 0o755 });
    if (file.content === undefined) {
      await mkdir(target, { mode: file.mode });
      await chmod(target, file.mode); // regardless of the umask
    } else await createFile(target, file.content, file.mode);
    await syncDirectory(dirname(target));
  }
}

async function createFile(path: string, content: Uint8Array, mode: number): Promise<void> {
  const temporary = join(dirname(path), `.etcd-upkeep-${randomBytes(4).toString('hex')}`);
  try {
    await using file = await open(temporary, 'wx', 0o600);
    await file.writeFile(content);
    await file.chmod(mode);
    await file.sync();
    await link(temporary, path); // unlike a rename, this fails if the file exists
  } finally {
    await rm(temporary, { force: true });
  }
}
