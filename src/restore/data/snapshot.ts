import { open } from 'node:fs/promises';
import type { ArchivedFile } from '../../backup/files.ts';

/** What is restored: a backup in a store, or a file. */
export interface Snapshot {
  /** The name of the backup, or the path of the file. */
  name: string;
  /** The size of the file that `fetch` returns. */
  bytes: number;
  /** Whether `fetch` returns the given file itself, and so needs no space. */
  isLocal: boolean;
  /** Details from the manifest. Undefined for a file without one. */
  backup?: { cluster: string; clusterId?: string; takenAt: string; etcdVersion: string; location: string };
  /**
   * Provides a verified file in the format of `etcdctl snapshot save`. It never changes the source.
   * @returns `target`, or the path of the source if `isLocal` is set
   * @throws Failure `backup` if the source is unreadable or damaged, or if there is not enough space
   */
  fetch(target: string, signal: AbortSignal, options?: FetchOptions): Promise<string>;
  /** Reads and verifies the BACKUP_FILES of a backup. */
  readFiles?(): Promise<ArchivedFile[]>;
}

export interface FetchOptions {
  /** The file is not needed after a crash, so it is not synced. */
  isTemporary?: boolean;
  /** Warn of alarms in the snapshot. For callers that do not start etcd, and so cannot clear them. */
  reportAlarms?: boolean;
}

/** Writes a stream to a new file, and syncs the file unless it is temporary. */
export async function writeNewFile(
  path: string,
  write: (append: (bytes: Uint8Array) => Promise<void>) => Promise<void>,
  { isTemporary = false }: FetchOptions = {},
): Promise<void> {
  await using file = await open(path, 'wx', 0o600);
  await write(async (bytes) => {
    for (let at = 0; at < bytes.length; ) at += (await file.write(bytes, at)).bytesWritten;
  });
  if (!isTemporary) await file.sync();
}
