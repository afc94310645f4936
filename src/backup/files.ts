import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { open, readdir, realpath, stat } from 'node:fs/promises';
import { join, normalize } from 'node:path';
import { packTar, unpackTar } from 'modern-tar';
import { Failure, formatError } from '../errors.ts';
import type { PendingFile, Store } from '../storage/store.ts';
import { limitBytes } from '../util/bounded.ts';
import { type Chunks, copyBytes, toBorrowedChunk } from '../util/streams.ts';
import { formatBytes } from '../util/format.ts';
import { decryptWith, createEncryption } from './age.ts';
import { toArchiveName } from './catalog.ts';
import type { FileArchive, Manifest } from './manifest.ts';

// The archive of BACKUP_FILES: a tar file, encrypted with age. Import this file lazily, like age.ts.

/** A regular file or a directory. An archive has no links and no special files. */
export interface ArchivedFile {
  /** The absolute, normalized path. */
  path: string;
  /** The mode without the set-uid, set-gid and sticky bits. */
  mode: number;
  /** Undefined for a directory. */
  content?: Uint8Array;
}

/** The archive is built and read in memory. kubeadm's PKI has 22 files and 30 KiB. */
const MAX_CONTENT_BYTES = 8 * 2 ** 20;
const MAX_FILES = 1000;
const MAX_ARCHIVE_BYTES = 2 * MAX_CONTENT_BYTES;
const PERMISSIONS = 0o777;

/**
 * Reads files and directories. A link to a file is read as that file. A link to a directory is followed only if it is listed itself.
 * @returns `skipped` has each path that could not be read, with the reason
 */
export async function collectFiles(
  paths: readonly string[],
): Promise<{ files: ArchivedFile[]; skipped: string[] }> {
  const files = new Map<string, ArchivedFile>();
  const skipped: string[] = [];
  let bytes = 0;

  async function add(path: string, realParent?: string): Promise<void> {
    if (files.has(path)) return;
    if (files.size >= MAX_FILES) throw new Error(`more than ${MAX_FILES} files`);
    const status = await stat(path);
    const mode = status.mode & PERMISSIONS;
    if (status.isFile()) {
      if (bytes + status.size > MAX_CONTENT_BYTES)
        throw new Error(`more than ${formatBytes(MAX_CONTENT_BYTES)} in total`);
      // Without O_NONBLOCK, a FIFO that has just replaced the file would block.
      await using file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
      const content = await file.readFile();
      bytes += content.length;
      files.set(path, { path, mode, content });
      return;
    }
    if (!status.isDirectory()) throw new Error('not a regular file');
    const real = await realpath(path);
    if (realParent !== undefined && real !== join(realParent, path.slice(path.lastIndexOf('/'))))
      throw new Error('a link to a directory');
    // In a Secret volume, each file is a link into a directory named `..data`.
    const names = (await readdir(path)).filter((name) => !name.startsWith('..'));
    // The container runtime creates an empty directory for a hostPath that does not exist.
    if (names.length === 0 && realParent === undefined) throw new Error('an empty directory');
    files.set(path, { path, mode });
    for (const name of names.toSorted()) await addOrSkip(join(path, name), real);
  }

  const addOrSkip = (path: string, realParent?: string): Promise<void> =>
    add(path, realParent).catch((error: unknown) => {
      skipped.push(`${path} (${formatError(error).replace(/^E[A-Z]+: ([^,]+),.*/s, '$1')})`);
    });

  for (const path of paths) await addOrSkip(path);
  return { files: [...files.values()], skipped };
}

/**
 * Writes an archive, reads it back, decrypts it, and then publishes it. After a failure the caller discards `pending`.
 * @returns the size and hash of the stored file
 */
export async function writeArchive(
  pending: PendingFile,
  files: readonly ArchivedFile[],
  recipients: readonly string[],
): Promise<Pick<FileArchive, 'size' | 'sha256'>> {
  const tar = await packTar(
    files.map(({ path, mode, content }) => ({
      header: { name: path.slice(1), mode, size: content?.length ?? 0, type: content ? 'file' : 'directory' },
      body: content,
    })),
  );
  const { encrypt, decrypt } = await createEncryption(recipients);
  const stored = await readAll(encrypt(toChunks(Buffer.from(tar))));
  await pending.write(stored);
  await pending.flush();
  if (!(await readAll(decrypt(pending.read()))).equals(tar))
    throw new Failure(
      'backup',
      'store-damages-data',
      'the archive reads back differently from what was written',
    );
  await pending.publish();
  return { size: stored.length, sha256: computeSha256(stored) };
}

/**
 * Reads and verifies the archive of a backup. Without `files` in the manifest, the result is empty.
 * @throws Failure `backup` if the archive is missing or damaged, or has an entry outside of the listed paths; MissingKey
 */
export async function readArchive(
  store: Store,
  { name, files: archive, encryption }: Manifest,
  identities: readonly string[],
): Promise<ArchivedFile[]> {
  if (archive === undefined) return [];
  const createError = (problem: string): Failure =>
    new Failure('backup', 'backup-damaged', `${toArchiveName(name)} ${problem}`);
  const stored = await readAll(store.read(toArchiveName(name)));
  if (computeSha256(stored) !== archive.sha256) throw createError('differs from its manifest');
  const tar = await readAll(decryptWith(identities, encryption.recipients)(toChunks(stored)));
  const entries = await unpackTar(tar, { strict: true }).catch((error: unknown) => {
    throw createError(`is not a valid tar file (${formatError(error)})`);
  });
  if (entries.length > MAX_FILES) throw createError(`has more than ${MAX_FILES} entries`);
  return entries.map(({ header: { name: entry, type, mode = 0o600 }, data }) => {
    const path = `/${entry.replace(/\/$/, '')}`;
    const isListed = archive.paths.some((listed) => `${path}/`.startsWith(`${listed}/`));
    if (path === '/' || path !== normalize(path) || !isListed)
      throw createError(`has an entry outside the listed paths: ${entry}`);
    if (type !== 'file' && type !== 'directory') throw createError(`has a ${type} entry: ${entry}`);
    return { path, mode: mode & PERMISSIONS, ...(type === 'file' && { content: data ?? new Uint8Array() }) };
  });
}

const computeSha256 = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');

async function* toChunks(bytes: Buffer): Chunks {
  yield toBorrowedChunk(bytes);
}

const archiveSizeError = (): Failure =>
  new Failure(
    'backup',
    'backup-files-missing',
    `the archive is larger than ${formatBytes(MAX_ARCHIVE_BYTES)}`,
  );

async function readAll(chunks: Chunks): Promise<Buffer> {
  const parts: Buffer[] = [];
  for await (const chunk of limitBytes(chunks, MAX_ARCHIVE_BYTES, archiveSizeError))
    parts.push(copyBytes(chunk));
  return Buffer.concat(parts);
}
