/**
 * A chunk of a stream whose buffer is only borrowed. **It is valid until you have requested two more chunks. Then it is
 * overwritten.**
 *
 * The source reuses a few buffers, because new ones for an entire database would pile up faster than they are collected.
 * Two chunks stay valid, so that one can be written while the next one arrives. To keep a chunk, copy it. The type
 * prevents keeping one by mistake: it is a `Buffer` only at run time.
 */
export interface BorrowedChunk {
  readonly [BORROWED]: true;
  /** The size in bytes. */
  readonly length: number;
}

declare const BORROWED: unique symbol;

/** A stream of borrowed chunks. */
export type Chunks = AsyncIterable<BorrowedChunk>;

// The brand exists in the types only. The overloads set and remove it without a cast.

/** Marks a buffer as borrowed. */
export function toBorrowedChunk(buffer: Buffer): BorrowedChunk;
export function toBorrowedChunk(buffer: Buffer): unknown {
  return buffer;
}

/** Returns the bytes, to read, hash or write them immediately. */
export function viewBytes(chunk: BorrowedChunk): Buffer;
export function viewBytes(chunk: BorrowedChunk): unknown {
  return chunk;
}

/** Copies the bytes, to keep them. */
export const copyBytes = (chunk: BorrowedChunk): Buffer => Buffer.from(viewBytes(chunk));

/** Yields the chunks of a stream, and calls `onChunk` with each. */
export async function* tapChunks(
  chunks: Chunks,
  onChunk: (chunk: BorrowedChunk) => void,
): AsyncGenerator<BorrowedChunk, void> {
  for await (const chunk of chunks) {
    onChunk(chunk);
    yield chunk;
  }
}

/**
 * Returns a function that returns the same `count` buffers in turn. Two are enough for a source of `BorrowedChunk`s that
 * fills a buffer only when the next chunk is requested.
 */
export function createBufferRing(bufferBytes: number, count = 2): () => Buffer {
  const ring: Buffer[] = [];
  let turn = 0;
  return () => (ring[turn++ % count] ??= Buffer.allocUnsafeSlow(bufferBytes));
}

/** Enough for most manifests. A large buffer for each of thousands would keep the garbage collector busy. */
export const SMALL_FILE_BYTES = 2 ** 16;

/**
 * Yields the same bytes in chunks of `chunkBytes`; the last one is shorter. A network delivers small chunks, and some
 * consumers have a cost per chunk.
 */
export async function* rechunk(chunks: Chunks, chunkBytes: number): AsyncGenerator<BorrowedChunk, void> {
  const getNextBuffer = createBufferRing(chunkBytes);
  let buffer: Buffer = Buffer.allocUnsafeSlow(Math.min(SMALL_FILE_BYTES, chunkBytes));
  let filled = 0;
  for await (const chunk of chunks) {
    for (let offset = 0; offset < chunk.length;) {
      const copied = viewBytes(chunk).copy(buffer, filled, offset);
      offset += copied;
      filled += copied;
      if (filled < buffer.length) break;
      const full = buffer;
      if (filled === chunkBytes) yield toBorrowedChunk(full);
      buffer = getNextBuffer();
      filled = filled === chunkBytes ? 0 : full.copy(buffer);
    }
  }
  if (filled > 0) yield toBorrowedChunk(buffer.subarray(0, filled));
}
