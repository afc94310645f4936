import type { Abortable } from 'node:events';
import type { Transform } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { constants, createZstdCompress, createZstdDecompress } from 'node:zlib';
import type { Compression } from '../config/config.ts';
import { formatRecipient } from '../config/age.ts';
import { Failure, getErrorCode } from '../errors.ts';
import { type Chunks, type BorrowedChunk, toBorrowedChunk, viewBytes } from '../util/streams.ts';
import { iterateUntilAborted } from '../util/async.ts';

/**
 * `chunkSize`: output chunks below 512 KiB mean more round trips to zlib's thread (with 128 KiB a backup takes 10 % more
 * CPU time), and larger ones allocate new memory each time. `writableHighWaterMark`: one input chunk at a time. By
 * default zlib queues 64 KiB, and the first chunk may have been overwritten by then (`BorrowedChunk`).
 */
const STREAM_OPTIONS = { chunkSize: 1 << 19, writableHighWaterMark: 1 };
/**
 * zstd's default level 3 takes 2.5 times the CPU time for Kubernetes-like text, which etcd may need, and saves nothing (1
 * GiB: 56.4 MiB, with level 2 53.1 MiB). With half of level 2's hash table, it stays in the CPU cache: 10 % less time,
 * and 2 % larger files. With the checksum, `zstd -t` can find damage.
 */
const COMPRESS_PARAMS = {
  [constants.ZSTD_c_compressionLevel]: 2,
  [constants.ZSTD_c_hashLog]: 15,
  [constants.ZSTD_c_checksumFlag]: 1,
};

/**
 * Limits the window of a stored file, and so its decoder's memory, to 8 MiB, which every zstd decoder supports. Level 2
 * needs 1 MiB. By default a forged file could request 128 MiB.
 */
const DECOMPRESS_PARAMS = { [constants.ZSTD_d_windowLogMax]: 23 };

/** Reads a stream to its end. */
export type Sink = (chunks: Chunks) => Promise<void>;

/** A transformation of a stream, for example encryption. */
export type Layer = (chunks: Chunks) => Chunks;

/** How a snapshot becomes a stored file and a snapshot again. It is compressed first, and then encrypted. */
export interface Encoding {
  compression: Compression;
  /** `encrypt` and `decrypt` are both undefined if the file is not encrypted. */
  encrypt?: Layer | undefined;
  decrypt?: Layer | undefined;
}

/**
 * Compresses and encrypts a snapshot, and passes the result to `sink`.
 * @throws what the source, the sink or the signal (its reason) threw first
 */
export function encode(
  source: Chunks,
  { compression, encrypt }: Encoding,
  sink: Sink,
  signal: AbortSignal,
): Promise<void> {
  const last: Sink = encrypt ? (chunks) => sink(encrypt(chunks)) : sink;
  if (compression === 'none') return pass(source, undefined, last, signal);
  compression satisfies 'zstd';
  const zstd = createZstdCompress({ ...STREAM_OPTIONS, params: COMPRESS_PARAMS });
  return pass(readOneAhead(source), zstd, last, signal);
}

/**
 * Decrypts and decompresses a stored file, and passes the result to `sink`.
 * @throws Failure `backup` if they cannot be decrypted or decompressed; otherwise what the source, the sink or the signal
 * threw first
 */
export function decode(
  source: Chunks,
  { compression, decrypt }: Encoding,
  sink: Sink,
  signal: AbortSignal,
): Promise<void> {
  const first = decrypt ? decrypt(source) : source;
  if (compression === 'none') return pass(first, undefined, sink, signal);
  compression satisfies 'zstd';
  const zstd = createZstdDecompress({ ...STREAM_OPTIONS, params: DECOMPRESS_PARAMS });
  return pass(first, zstd, sink, signal).catch((error: unknown) => {
    if (!isZlibError(error)) throw error;
    throw new Failure(
      'backup',
      'backup-damaged',
      `the stored bytes cannot be decompressed (${error.message}): the file was truncated or damaged in the store`,
      { cause: error },
    );
  });
}

export const isZlibError = (error: unknown): error is Error =>
  error instanceof Error && /^Z(?:STD)?_/.test(getErrorCode(error) ?? '');

async function pass(
  source: Chunks,
  transform: Transform | undefined,
  sink: Sink,
  signal: AbortSignal,
): Promise<void> {
  signal.throwIfAborted();
  // Node stops streams, but not an iterable. Without the signal that the pipeline gives to its source, an abort or a failure
  // of the sink would be noticed only with the source's next chunk.
  const chunks = (pipe?: Abortable) => iterateUntilAborted(source, pipe?.signal ?? signal);
  try {
    await (transform ? pipeline(chunks, transform, sink, { signal }) : pipeline(chunks, sink, { signal }));
  } catch (error) {
    signal.throwIfAborted(); // the reason itself, not the AbortError around it
    throw error;
  }
}

/**
 * Requests the next chunk before it yields the current one, so that chunks are received and hashed while zstd works in
 * its thread. Reading two ahead would overwrite the current chunk.
 */
async function* readOneAhead(source: Chunks): AsyncGenerator<BorrowedChunk, void> {
  const chunks = source[Symbol.asyncIterator]();
  let pending = chunks.next();
  try {
    for (;;) {
      const next = await pending;
      if (next.done) return;
      pending = chunks.next();
      pending.catch(() => undefined); // thrown by the await above, when its turn comes
      yield next.value;
    }
  } finally {
    await chunks.return?.();
  }
}

/**
 * Reads the first chunks of a stream until `isEnough` or its end, and passes them to `transform`. `readFrom` returns the
 * stream from an offset within `head`.
 */
export async function* withHead(
  source: Chunks,
  isEnough: (head: Buffer) => boolean,
  transform: (head: Buffer, readFrom: (offset: number) => Chunks) => Chunks,
): Chunks {
  const iterator = source[Symbol.asyncIterator]();
  let head: Buffer = Buffer.alloc(0);
  async function* readFrom(offset: number): Chunks {
    yield toBorrowedChunk(head.subarray(offset));
    for (let next = await iterator.next(); !next.done; next = await iterator.next()) yield next.value;
  }
  try {
    while (!isEnough(head)) {
      const next = await iterator.next();
      if (next.done) break;
      head = Buffer.concat([head, viewBytes(next.value)]);
    }
    yield* transform(head, readFrom);
  } finally {
    await iterator.return?.();
  }
}

/** A backup is encrypted, and no given identity opens it. This does not mean that it is damaged. */
export class MissingKey extends Failure {
  /** @param why follows the list of recipients */
  constructor(recipients: readonly string[], why = '') {
    super(
      'configuration',
      'backup-key-missing',
      `it is encrypted (for ${recipients.map(formatRecipient).join(', ')})${why}: set BACKUP_AGE_IDENTITY_FILE to a file with an identity that decrypts it`,
    );
  }
}
