import { randomBytes } from 'node:crypto';
import { type BigIntStats, constants } from 'node:fs';
import { type FileHandle, link, lstat, open, rename, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { iterateUntilAborted, waitForAll, withAbort } from '../../util/async.ts';
import { NotRegular, openRegular } from '../../util/bounded.ts';
import { ignoreErrors, syncDirectory } from '../../util/fs.ts';
import { type BorrowedChunk, type Chunks, createBufferRing, toBorrowedChunk } from '../../util/streams.ts';
import { nameTakenError, type PendingFile, StoreError } from '../store.ts';
import { runBlocking, waitForCleanup } from '../../util/blocking.ts';
import { runFileOperation, setMode } from './system.ts';

/** Creates a temporary file in the directory, to be published there as `name`. The signal aborts every call, and `discard` a little later. */
export const createPendingFile = (
  directory: string,
  name: string,
  signal: AbortSignal,
  owner?: string,
): Promise<PendingFile> =>
  waitForCleanup(
    create(
      {
        directory,
        final: join(directory, name),
        temporary: join(directory, createTemporaryName(name, owner)),
      },
      signal,
    ),
    signal,
  );

/**
 * Creates a file that only tests whether files can be published. Its final name is that of a temporary file, too: no
 * listing shows it, and a later run removes it.
 */
export function createProbeFile(directory: string, signal: AbortSignal): Promise<PendingFile> {
  const path = (): string => join(directory, createTemporaryName(PROBE_FILE_NAME));
  return waitForCleanup(create({ directory, final: path(), temporary: path() }, signal), signal);
}

async function create(paths: Paths, signal: AbortSignal): Promise<PendingFile> {
  const { temporary } = paths;
  // Awaited despite the signal: otherwise a file that appears later would stay.
  const handle = await runFileOperation('create', temporary, () => openNewFile(temporary));
  const pending = new TemporaryFile(paths, handle, signal);
  if (!signal.aborted) return pending;
  await pending.discard();
  throw signal.reason;
}

/**
 * Twice this much data may wait in the page cache. Linux would collect a gigabyte, for which the last sync then waits. If etcd
 * uses the same disk, its writes wait for each sync, so each one has to be short.
 */
const SYNC_EVERY_BYTES = 2 ** 22;

interface Paths {
  readonly directory: string;
  readonly final: string;
  readonly temporary: string;
}

class TemporaryFile implements PendingFile {
  readonly #paths: Paths;
  readonly #handle: FileHandle;
  readonly #signal: AbortSignal;
  readonly #readers: AsyncGenerator<BorrowedChunk>[] = [];
  /** The operation that began last. It may still go on after the signal has ended the wait for it. */
  #latest: Promise<unknown> = Promise.resolve();
  #published = false;
  #isFlushed = false;
  #unsynced = 0;
  #syncing: Promise<void> = Promise.resolve();

  constructor(paths: Paths, handle: FileHandle, signal: AbortSignal) {
    this.#paths = paths;
    this.#handle = handle;
    this.#signal = signal;
  }

  async write(bytes: Uint8Array): Promise<void> {
    const { temporary } = this.#paths;
    await this.#run('write', temporary, () => writeAll(this.#handle, temporary, bytes));
    this.#unsynced += bytes.byteLength;
    if (this.#unsynced < SYNC_EVERY_BYTES) return;
    this.#unsynced = 0;
    // One sync runs while the stream goes on. Without this wait, the data would pile up in front of a slow disk.
    await withAbort(this.#syncing, this.#signal);
    this.#syncing = runFileOperation('sync', temporary, () => this.#handle.datasync());
    this.#syncing.catch(() => undefined); // thrown by a later `write`, or by `flush`
  }

  async flush(): Promise<void> {
    if (this.#isFlushed) return;
    const { temporary } = this.#paths;
    await withAbort(this.#syncing, this.#signal);
    await this.#run('sync', temporary, () => this.#handle.sync());
    // Before the read-back: a network file system may report only now that it could not store something, and a mounted
    // bucket has the file only after its writer has closed it.
    await this.#run('close', temporary, () => this.#handle.close());
    this.#isFlushed = true;
  }

  read(): Chunks {
    const reader = iterateUntilAborted(readFileChunks(this.#paths.temporary), this.#signal);
    this.#readers.push(reader);
    return reader;
  }

  async publish(): Promise<void> {
    const { directory, final, temporary } = this.#paths;
    await this.flush();
    await this.#run('publish', final, async () => {
      await moveWithoutOverwriting(temporary, final);
      this.#published = true;
    });
    await this.#run('remove', temporary, () => removeIfExists(temporary));
    await this.#run('sync the directory', directory, () => syncDirectory(directory));
  }

  discard(): Promise<void> {
    return waitForCleanup(this.#remove(), this.#signal);
  }

  async #remove(): Promise<void> {
    const { final, temporary } = this.#paths;
    await Promise.allSettled([this.#latest]); // it could publish the file again
    await Promise.allSettled(this.#readers.map((reader) => reader.return(undefined))); // closes their files
    // It does not matter any more whether the bytes were stored.
    await Promise.allSettled([runBlocking(() => this.#handle.close(), temporary)]);
    await waitForAll([
      runFileOperation('remove', temporary, () => removeIfExists(temporary)),
      this.#published && runFileOperation('remove', final, () => removeIfExists(final)),
    ]);
    this.#published = false;
  }

  async #run<T>(action: string, path: string, work: () => Promise<T>): Promise<T> {
    this.#signal.throwIfAborted();
    const operation = runFileOperation(action, path, work);
    this.#latest = operation;
    return withAbort(operation, this.#signal);
  }
}

/** The name from which a probe's temporary names are built. */
export const PROBE_FILE_NAME = 'probe';

/**
 * A temporary file: `.<name>.etcd-upkeep-<16 hex digits>.part`. The name of this program in it keeps temporary files of
 * other tools from being removed. The first eight digits name its owner, or are random too.
 */
const TEMPORARY_NAME = /^\.(.+)\.etcd-upkeep-([0-9a-f]{8})[0-9a-f]{8}\.part$/s;

const createTemporaryName = (name: string, owner = ''): string =>
  `.${name}.etcd-upkeep-${owner.padEnd(16, randomBytes(8).toString('hex'))}.part`;

/** Returns the name that a temporary file was to be published as, and its owner. Both are missing for any other file. */
export const parseTemporaryName = (temporary: string): (string | undefined)[] =>
  TEMPORARY_NAME.exec(temporary)?.slice(1) ?? [];

/** Creates a file that only this user can read. */
async function openNewFile(path: string): Promise<FileHandle> {
  const { O_WRONLY, O_CREAT, O_EXCL, O_NOFOLLOW } = constants;
  const handle = await open(path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW, 0o600);
  try {
    await setMode(handle, 0o600);
    return handle;
  } catch (error) {
    await handle.close();
    await unlink(path);
    throw error;
  }
}

/** Writes in several steps if needed: just before a disk is full, the system takes only a part of the bytes. */
async function writeAll(handle: FileHandle, path: string, bytes: Uint8Array): Promise<void> {
  for (let done = 0; done < bytes.byteLength;) {
    const { bytesWritten } = await handle.write(bytes, done, bytes.byteLength - done, null);
    if (bytesWritten === 0)
      throw new StoreError('other', `could not write ${path}: it accepts no more bytes`, 'Check its disk');
    done += bytesWritten;
  }
}

/**
 * Creates a hard link, which fails if the name is taken; a rename would overwrite. File systems without hard links refuse
 * them with many different errors, so after any error the name is looked up, and the file renamed if it is free. That is
 * not atomic, because Node has no `renameat2`. Two runs could only collide there if both published the same second and
 * revision, and the lock keeps two runs apart.
 */
async function moveWithoutOverwriting(temporary: string, final: string): Promise<void> {
  try {
    await link(temporary, final);
  } catch {
    const found = await statIfExists(final);
    if (found === undefined) return rename(temporary, final);
    if (isSameFile(found, await statIfExists(temporary))) return; // a share created the link, and its response was lost
    throw nameTakenError(final);
  }
}

const statIfExists = (path: string): Promise<BigIntStats | undefined> =>
  ignoreErrors(['ENOENT'], () => lstat(path, { bigint: true }));

const isSameFile = (a: BigIntStats, b: BigIntStats | undefined): boolean =>
  a.nlink > 1n && a.ino === b?.ino && a.dev === b.dev;

async function removeIfExists(path: string): Promise<void> {
  await ignoreErrors(['ENOENT'], () => unlink(path));
}

/** The size of one read. It is large, because the cost is per read. */
const CHUNK_BYTES = 2 ** 20;

/** Reads a file. It is opened with the first read, and closed at the end, after an error, or by `return`. */
export async function* readFileChunks(
  path: string,
  chunkBytes = CHUNK_BYTES,
): AsyncGenerator<BorrowedChunk, void> {
  const handle = await runFileOperation('read', path, () => openStored(path));
  try {
    const getNextBuffer = createBufferRing(chunkBytes);
    for (;;) {
      const buffer = getNextBuffer();
      const { bytesRead } = await runFileOperation('read', path, () =>
        handle.read(buffer, 0, chunkBytes, null),
      );
      if (bytesRead === 0) return;
      yield toBorrowedChunk(buffer.subarray(0, bytesRead));
    }
  } finally {
    await runFileOperation('read', path, () => handle.close());
  }
}

/** Opens a regular file, but not through a link. */
async function openStored(path: string): Promise<FileHandle> {
  try {
    return await openRegular(path, constants.O_RDONLY | constants.O_NOFOLLOW);
  } catch (error) {
    if (!(error instanceof NotRegular)) throw error;
    throw new StoreError(
      'not-a-file',
      `${path} is not a regular file`,
      'Move it away: the store reads only regular files',
    );
  }
}
