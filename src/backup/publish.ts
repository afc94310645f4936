import type { PendingFile, Store } from '../storage/store.ts';
import type { BorrowedChunk, Chunks } from '../util/streams.ts';
import { toManifestName } from './catalog.ts';
import type { Encoding } from './codec.ts';
import { formatManifest, formatSummary, type Manifest } from './manifest.ts';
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
