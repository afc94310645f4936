import { constants } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { drain, snapshotVerifier, structureVerifier } from '../../backup/proof.ts';
import { Failure, messageOf } from '../../errors.ts';
import { NotRegular, openRegular } from '../../util/bounded.ts';
import { type Chunks, lend, observed } from '../../util/lent.ts';

/** What is restored: a backup in a store, or a file. */
export interface Snapshot {
  /** the backup's name, or the file's path */
  name: string;
  /** of the file that `etcdctl snapshot save` writes */
  bytes: number;
  /** whether it is a file on this machine, which is not copied */
  isLocal: boolean;
  /** undefined if only the database itself could say it */
  backup?: { cluster: string; takenAt: string; etcdVersion: string };
  /**
   * Verifies it, and brings it to this machine. @returns its path, which is `target` unless it is on this machine already
   * @throws Failure `backup` if it cannot be read, or is damaged
   */
  fetch(target: string, signal: AbortSignal): Promise<string>;
}

const CHUNK_BYTES = 2 ** 20;

/** A file that `etcdctl snapshot save` or `etcd-upkeep fetch` wrote. @throws Failure `backup` */
export async function snapshotFile(path: string): Promise<Snapshot> {
  const found = await stat(path).catch((error: unknown) => {
    throw unreadable(path, error);
  });
  return {
    name: path,
    bytes: found.size,
    isLocal: true,
    async fetch(_target, signal) {
      const refusal = (problem: string): Failure =>
        new Failure(
          'backup',
          `${path} cannot be restored: ${problem}. Nothing was changed. Take another file`,
        );
      const snapshot = snapshotVerifier(refusal);
      const structure = structureVerifier((damage) => refusal(`its database is damaged (${damage})`));
      await drain(snapshot.verify(observed(readFile(path, signal), (piece) => structure.add(piece))));
      structure.structure();
      return path;
    },
  };
}

async function* readFile(path: string, signal: AbortSignal): Chunks {
  try {
    await using file = await openRegular(path, constants.O_RDONLY);
    for await (const chunk of file.createReadStream({ autoClose: false, highWaterMark: CHUNK_BYTES, signal }))
      yield lend(chunk);
  } catch (error) {
    signal.throwIfAborted();
    throw error instanceof NotRegular || isSystemError(error) ? unreadable(path, error) : error;
  }
}

const isSystemError = (error: unknown): boolean => error instanceof Error && 'syscall' in error;

const unreadable = (path: string, error: unknown): Failure =>
  new Failure('backup', `${path} cannot be read: ${messageOf(error)}. Nothing was changed`, { cause: error });

/** Writes a stream into a new file, durable when this resolves. */
export async function writeNewFile(
  path: string,
  write: (append: (bytes: Uint8Array) => Promise<void>) => Promise<void>,
): Promise<void> {
  await using file = await open(path, 'wx', 0o600);
  await write(async (bytes) => {
    for (let at = 0; at < bytes.length; ) at += (await file.write(bytes, at)).bytesWritten;
  });
  await file.sync();
}
