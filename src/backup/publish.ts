import type { PendingFile, Store } from '../storage/store.ts';
import type { BorrowedChunk, Chunks } from '../util/streams.ts';
import { formatError } from '../errors.ts';
import { withAbort } from '../util/async.ts';
import { toArchiveName, toManifestName } from './catalog.ts';
import type { Encoding } from './codec.ts';
import { type FileArchive, formatManifest, formatSummary, type Manifest } from './manifest.ts';
import { toManifestDigests, verifyStored, type WrittenDigests } from './verify.ts';
import { writeSnapshot } from './write.ts';

// The steps by which a snapshot becomes a backup. If one fails, the caller discards the pending file.

/** Loads age only if backups are encrypted: its libraries take about as long to load as the rest of this program. */
export async function createEncoding(
  compression: Encoding['compression'],
  recipients: readonly string[],
): Promise<Encoding> {
  if (recipients.length === 0) return { compression };
  const { createEncryption } = await import('./age.ts');
  return { compression, ...(await createEncryption(recipients)) };
}

/** Checks the database in a snapshot during `writeVerified`. */
export interface ContentsChecker {
  onStreamed: (chunk: BorrowedChunk) => void;
  /** Runs when the complete snapshot has arrived and its checksum matches. It throws to refuse the snapshot. */
  checkStructure: () => void;
  onReadBack: (chunk: BorrowedChunk) => void;
}

interface WriteVerifiedOptions extends ContentsChecker {
  announcedBytes: number;
  signal: AbortSignal;
  /** Runs before the file is read back. */
  onWritten?: (written: WrittenDigests) => void;
}

/** Writes a snapshot to a pending file, and reads it back. @returns the proof of that, and the digests for the manifest */
export async function writeVerified(
  snapshot: Chunks,
  encoding: Encoding,
  pending: PendingFile,
  { announcedBytes, signal, onStreamed, checkStructure, onWritten, onReadBack }: WriteVerifiedOptions,
) {
  const written = await writeSnapshot(snapshot, encoding, pending, {
    announcedBytes,
    signal,
    onChunk: onStreamed,
  });
  checkStructure();
  await pending.flush();
  onWritten?.(written);
  const { proof, stored } = await verifyStored(pending, { ...encoding, ...written }, signal, onReadBack);
  return { proof, digests: toManifestDigests(written, stored) };
}

/** Completes a backup whose data file is published. */
export const writeManifest = (store: Store, manifest: Manifest): Promise<void> =>
  store.writeText(toManifestName(manifest.name), formatManifest(manifest), formatSummary(manifest));

/** A hanging file system must not use up BACKUP_TIMEOUT. */
const READ_TIMEOUT_MS = 30_000;
const MAX_NAMED = 10;

/**
 * Stores BACKUP_FILES beside a backup. A failure is only a warning, so that it never costs the backup of etcd.
 * @returns undefined if nothing was stored. The caller discards `pending` if the backup fails
 */
export async function storeFiles(
  store: Store,
  backup: string,
  { files: paths, recipients }: { files: readonly string[]; recipients: readonly string[] },
  {
    signal,
    limitMs = Infinity,
    warn,
  }: { signal: AbortSignal; limitMs?: number; warn: (message: string) => void },
): Promise<{ archive: FileArchive; count: number; pending: PendingFile } | undefined> {
  if (paths.length === 0) return undefined;
  let pending: PendingFile | undefined;
  try {
    const { collectFiles, writeArchive } = await import('./files.ts');
    const timeout = AbortSignal.any([signal, AbortSignal.timeout(Math.min(READ_TIMEOUT_MS, limitMs))]);
    const { files, skipped } = await withAbort(collectFiles(paths), timeout);
    const named = skipped.slice(0, MAX_NAMED);
    if (skipped.length > MAX_NAMED) named.push(`${skipped.length - MAX_NAMED} more`);
    if (named.length > 0)
      warn(
        `the backup is missing these BACKUP_FILES: ${named.join(', ')}. Check the paths and their modes. The chart's pods have no capabilities, so even root needs the x bit of each directory`,
      );
    if (files.length === 0) return undefined;
    pending = await store.create(toArchiveName(backup));
    const stored = await writeArchive(pending, files, recipients);
    return { archive: { ...stored, paths: [...paths], skipped: named }, count: files.length, pending };
  } catch (error) {
    await Promise.allSettled([pending?.discard()]);
    signal.throwIfAborted();
    warn(`the backup is missing all BACKUP_FILES: ${formatError(error)}`);
    return undefined;
  }
}
