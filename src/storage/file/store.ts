import type { Stats } from 'node:fs';
import { readdir, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import {
  DEFAULT_CONCURRENCY,
  iterateUntilAborted,
  mapConcurrently,
  waitForAll,
  withAbort,
} from '../../util/async.ts';
import { ignoreErrors, readFreeBytes } from '../../util/fs.ts';
import { shrinkHeapIfMany } from '../../util/node-workarounds/garbage.ts';
import { type BorrowedChunk, SMALL_FILE_BYTES } from '../../util/streams.ts';
import {
  type PendingFile,
  publishText,
  readSmallText,
  requirePlainName,
  type Store,
  type StoredFile,
  StoreError,
  toClusterDirectory,
} from '../store.ts';
import {
  createPendingFile,
  createProbeFile,
  parseTemporaryName,
  PROBE_FILE_NAME,
  readFileChunks,
} from './pending.ts';
import { createDirectories, hasDirectory, runFileOperation, statIfExists } from './system.ts';

export interface FileStoreOptions {
  /** The store's root; may be a symbolic link or a mount point. */
  directory: string;
  /** The name of the directory below the root. */
  cluster: string;
  /** Aborts every call. */
  signal: AbortSignal;
  /** The clock, in milliseconds since 1970. */
  now?: () => number;
}

/** One block of most file systems: even a full disk accepts an empty file. */
const PROBE_BYTES = new Uint8Array(4096);

/**
 * A store in a directory of a mounted file system. Every operation checks the cluster's directory first, and refuses it if it
 * is a symbolic link.
 */
export class FileStore implements Store {
  readonly location: string;
  readonly #options: FileStoreOptions;

  /** @throws Failure `configuration` if the cluster's name cannot name a directory */
  constructor(options: FileStoreOptions) {
    this.location = join(options.directory, toClusterDirectory(options.cluster));
    this.#options = options;
  }

  withSignal(signal: AbortSignal): FileStore {
    return new FileStore({ ...this.#options, signal: AbortSignal.any([this.#options.signal, signal]) });
  }

  async prepare(): Promise<void> {
    await this.#call(() => createDirectories(this.#options.directory, this.location));
    const probe = await createProbeFile(this.location, this.#options.signal);
    try {
      await probe.write(PROBE_BYTES);
      await probe.flush();
      for await (const _ of probe.read());
      await probe.publish();
    } finally {
      await probe.discard();
    }
  }

  readFreeBytes(): Promise<number | undefined> {
    return this.#call(async () => {
      const directory = (await hasDirectory(this.location)) ? this.location : this.#options.directory;
      return runFileOperation('read the free space of', directory, () => readFreeBytes(directory));
    });
  }

  list(isWanted: (name: string) => boolean = () => true): Promise<StoredFile[]> {
    const isListed = (name: string): boolean => !isTemporary(name) && isWanted(name);
    return this.#call(() => listFiles(this.location, isListed, (name, { size }) => ({ name, size })));
  }

  async create(name: string, _bytes?: number, owner?: string): Promise<PendingFile> {
    requirePlainName(name);
    // `prepare` has created the directory. If it is missing now, the volume is gone.
    await this.#call(() => hasDirectory(this.location));
    return createPendingFile(this.location, name, this.#options.signal, owner);
  }

  async writeText(name: string, content: string): Promise<void> {
    await publishText(await this.create(name), content, this.#toPath(name));
  }

  async *read(name: string, chunkBytes?: number): AsyncGenerator<BorrowedChunk, void> {
    const path = this.#toPath(name);
    await this.#call(() => hasDirectory(this.location));
    yield* iterateUntilAborted(readFileChunks(path, chunkBytes), this.#options.signal);
  }

  async readText(name: string): Promise<string | undefined> {
    return readSmallText(this.read(name, SMALL_FILE_BYTES), this.#toPath(name));
  }

  async remove(name: string): Promise<void> {
    const path = this.#toPath(name);
    return this.#call(async () => {
      if (await hasDirectory(this.location)) await removeFile(path);
    });
  }

  async removeLeftovers(
    olderThanMs: number,
    isOurs: (name: string, owner?: string) => boolean,
  ): Promise<string[]> {
    const files = await this.#call(() =>
      listFiles(this.location, isTemporary, (name, { mtimeMs }) => ({ name, mtimeMs })),
    );
    const { now = Date.now } = this.#options;
    const names = files.flatMap(({ name, mtimeMs }) => {
      const [final, owner] = parseTemporaryName(name);
      const isOld = now() - mtimeMs > olderThanMs;
      return isOld && final !== undefined && (final === PROBE_FILE_NAME || isOurs(final, owner))
        ? [name]
        : [];
    });
    await waitForAll(names.map((name) => this.remove(name)));
    return names;
  }

  #toPath(name: string): string {
    return join(this.location, requirePlainName(name));
  }

  async #call<T>(work: () => Promise<T>): Promise<T> {
    this.#options.signal.throwIfAborted();
    return withAbort(work(), this.#options.signal);
  }
}

const isTemporary = (name: string): boolean => parseTemporaryName(name).length > 0;

/**
 * Lists the regular files in a directory, sorted by name; none if the directory does not exist. Only what `toEntry` returns of a
 * wanted file is kept: a directory may have a hundred thousand files.
 */
async function listFiles<T>(
  directory: string,
  isWanted: (name: string) => boolean,
  toEntry: (name: string, stats: Stats) => T,
): Promise<T[]> {
  if (!(await hasDirectory(directory))) return [];
  const names = (await runFileOperation('list', directory, () => readdir(directory)))
    .filter(isWanted)
    .toSorted();
  shrinkHeapIfMany(names.length);
  const files = await mapConcurrently(names, DEFAULT_CONCURRENCY, async (name) => {
    const stats = await statIfExists(join(directory, name));
    return stats?.isFile() ? toEntry(name, stats) : undefined;
  });
  return files.filter((file) => file !== undefined);
}

async function removeFile(path: string): Promise<void> {
  const stats = await statIfExists(path);
  if (stats === undefined) return;
  if (!stats.isFile()) {
    throw new StoreError(
      'not-a-file',
      `${path} was not removed: it is not a regular file`,
      'Check what it is',
    );
  }
  await runFileOperation('remove', path, () => ignoreErrors(['ENOENT'], () => unlink(path)));
}
