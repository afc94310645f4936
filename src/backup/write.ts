import { Failure } from '../errors.ts';
import { FREE_UP_SPACE, type PendingFile, type Store } from '../storage/store.ts';
import { limitBytes } from '../util/bounded.ts';
import { viewBytes, type Chunks, type BorrowedChunk, tapChunks } from '../util/streams.ts';
import { formatBytes } from '../util/format.ts';
import { HEADROOM } from '../util/fs.ts';
import { type Encoding, encode, type Sink } from './codec.ts';
import { createChecksum, createFingerprint } from './digest.ts';
import { createSnapshotVerifier, TRAILER_BYTES, type WrittenDigests, WrongSnapshot } from './verify.ts';

/** Checks the free space for a restore's backup, which ignores the reserves of a run. @throws Failure `backup` if the snapshot does not fit */
export async function checkSpace(store: Store, announcedBytes: number): Promise<void> {
  const free = await store.readFreeBytes();
  const needed = Math.ceil(announcedBytes * (1 + HEADROOM));
  if (free === undefined || free >= needed) return;
  throw new Failure(
    'backup',
    'store-full',
    `not enough space in ${store.location}: ${formatBytes(free)} free, ${formatBytes(needed)} needed (the snapshot and 15 %). ${FREE_UP_SPACE}`,
  );
}

/** More than any database grows between two calls on one connection, the second of which may wait for a moment. */
const MAX_GROWTH_BYTES = 2 ** 30;

/**
 * Compares the announced size of a snapshot with the database size in a status right before. etcd takes both from bbolt's
 * high-water mark (`Tx.Size`), which only a defragmentation lowers. So the snapshot is as long as the status says, or longer
 * by what was written since. On `too-small` read the status again: if it was defragmented meanwhile, its new size is smaller
 * too.
 */
export function checkAnnouncedSize(
  announcedBytes: number,
  dbSize: number,
): 'fits' | 'too-small' | 'too-large' {
  if (announcedBytes <= 0 || announcedBytes < dbSize) return 'too-small';
  return announcedBytes > 2 * dbSize + MAX_GROWTH_BYTES ? 'too-large' : 'fits';
}

/** Writes one chunk while the next one arrives. A slow `write` slows down the source. */
export async function writeChunks(
  chunks: Chunks,
  write: (bytes: Uint8Array) => Promise<void>,
): Promise<void> {
  let writing = Promise.resolve();
  for await (const chunk of chunks) {
    await writing;
    writing = write(viewBytes(chunk));
    writing.catch(() => undefined); // thrown by the await that follows
  }
  await writing;
}

interface WriteOptions {
  /** The database size that the member announced. */
  announcedBytes: number;
  signal: AbortSignal;
  /** Called with each chunk of the snapshot. The chunks are unverified until `writeSnapshot` resolves. */
  onChunk: (chunk: BorrowedChunk) => void;
}

/**
 * Writes a snapshot into the store, and verifies it while it streams. The store never gets more than was announced.
 * @throws WrongSnapshot if it is not intact, or not as long as announced; what the source, the store or the signal threw first
 */
export async function writeSnapshot(
  snapshot: Chunks,
  encoding: Encoding,
  pending: PendingFile,
  { announcedBytes, signal, onChunk }: WriteOptions,
): Promise<WrittenDigests> {
  const verifier = createSnapshotVerifier();
  const isPlain = encoding.compression === 'none' && encoding.encrypt === undefined;
  const [received, stored] = [createFingerprint(), createChecksum()];
  const announced = limitBytes(
    snapshot,
    announcedBytes + TRAILER_BYTES,
    () =>
      new WrongSnapshot(`the snapshot is longer than the ${announcedBytes} bytes that the member announced`),
  );
  const sink: Sink = (chunks) =>
    writeChunks(
      tapChunks(chunks, (chunk) => stored.add(chunk)),
      (bytes) => pending.write(bytes),
    );
  const handleChunk = (chunk: BorrowedChunk): void => {
    received.add(chunk);
    onChunk(chunk);
  };
  await encode(tapChunks(verifier.verify(announced), handleChunk), encoding, sink, signal);
  const raw = verifier.getRawDigest();
  if (raw.size !== announcedBytes)
    throw new WrongSnapshot(
      `the snapshot ends after ${raw.size} of the ${announcedBytes} bytes that the member announced`,
    );
  return {
    snapshot: received.end(),
    raw,
    stored: stored.getChecksum(),
    ...(isPlain && { storedDigest: verifier.getStreamDigest() }),
  };
}
