import type { FileHandle } from 'node:fs/promises';
import { pipeline, type Transform } from 'node:stream';
import { crc32, createGunzip, createInflateRaw, createZstdDecompress } from 'node:zlib';
import { MissingKey } from './codec.ts';
import { Failure, getErrorCode } from '../errors.ts';
import { viewBytes, type Chunks, type BorrowedChunk, toBorrowedChunk } from '../util/streams.ts';
import { findZipEntry, readAt, UnpackError } from './zip.ts';

// Removes the compression and the encryption of a file. Formats are recognized by their content, not by the file name.

const CHUNK_BYTES = 2 ** 20;
const ZLIB_OPTIONS = { chunkSize: 2 ** 19 };
/** The limit on nested formats, for files that contain themselves. */
const MAX_LAYERS = 4;

/** The first bytes of each format, as Latin-1. */
const SIGNATURES = {
  gzip: '\x1f\x8b',
  zstd: '\x28\xb5\x2f\xfd',
  zip: 'PK\x03\x04',
  age: 'age-encryption.org/',
  armor: '-----BEGIN AGE ENCRYPTED FILE-----',
};
const TAR_MAGIC = { offset: 257, text: 'ustar' };
const HEAD_BYTES = 512;

function detectFormat(head: Buffer): string | undefined {
  const text = head.toString('latin1', 0, HEAD_BYTES);
  const [format] = Object.entries(SIGNATURES).find(([, signature]) => text.startsWith(signature)) ?? [];
  return format ?? (text.startsWith(TAR_MAGIC.text, TAR_MAGIC.offset) ? 'tar' : undefined);
}

/** Whether a file with these first bytes is compressed, encrypted or an archive. */
export const isPacked = (head: Buffer): boolean => detectFormat(head) !== undefined;

/** Returns age's secret keys. It is called only for an encrypted file. */
export type LoadIdentities = () => readonly string[];

/**
 * Streams the unpacked content of a file.
 * @throws UnpackError; Failure `configuration` without a matching identity; Failure `backup` if decryption fails
 */
export async function* unpack(file: FileHandle, loadIdentities: LoadIdentities): Chunks {
  const isZip = detectFormat(await readAt(file, 0, HEAD_BYTES)) === 'zip';
  yield* removeLayers(isZip ? readZip(file) : readRange(file), loadIdentities, 0);
}

/** Streams a part of a file. Each chunk is a new buffer, because zlib queues its input. */
export async function* readRange(file: FileHandle, start = 0, length = Infinity): Chunks {
  for (let done = 0; done < length; ) {
    const buffer = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, length - done));
    const { bytesRead } = await file.read(buffer, 0, buffer.length, start + done);
    if (bytesRead === 0) return;
    done += bytesRead;
    yield toBorrowedChunk(buffer.subarray(0, bytesRead));
  }
}

async function* readZip(file: FileHandle): Chunks {
  const entry = await findZipEntry(file);
  const stored = readRange(file, entry.start, entry.length);
  let checksum = 0;
  for await (const chunk of entry.isDeflated ? decompress(stored, createInflateRaw(ZLIB_OPTIONS)) : stored) {
    checksum = crc32(viewBytes(chunk), checksum);
    yield chunk;
  }
  if (checksum !== entry.crc32) throw new UnpackError('the checksum in the zip archive does not match');
}

function removeLayers(source: Chunks, loadIdentities: LoadIdentities, depth: number): Chunks {
  return withHead(source, HEAD_BYTES, (head, chunks) => {
    const format = depth < MAX_LAYERS ? detectFormat(head) : undefined;
    const next = (inner: Chunks): Chunks => removeLayers(inner, loadIdentities, depth + 1);
    if (format === undefined) return chunks;
    if (format === 'gzip') return next(decompress(chunks, createGunzip(ZLIB_OPTIONS)));
    if (format === 'zstd') return next(decompress(chunks, createZstdDecompress(ZLIB_OPTIONS)));
    if (format === 'age') return next(decrypt(chunks, loadIdentities()));
    throw new UnpackError(
      format === 'armor'
        ? "it is encrypted in age's ASCII format. Decrypt it with age --decrypt"
        : `it contains a ${format} archive. Extract the snapshot or member/snap/db from it`,
    );
  });
}

/** Passes the first `length` bytes of a stream, or all if it is shorter, and the complete stream to `transform`. */
export async function* withHead(
  source: Chunks,
  length: number,
  transform: (head: Buffer, chunks: Chunks) => Chunks,
): Chunks {
  const iterator = source[Symbol.asyncIterator]();
  try {
    let head: Buffer = Buffer.alloc(0);
    while (head.length < length) {
      const next = await iterator.next();
      if (next.done) break;
      head = Buffer.concat([head, viewBytes(next.value)]);
    }
    yield* transform(head, prepend(head, iterator));
  } finally {
    await iterator.return?.();
  }
}

async function* prepend(head: Buffer, rest: AsyncIterator<BorrowedChunk>): Chunks {
  yield toBorrowedChunk(head);
  for (let next = await rest.next(); !next.done; next = await rest.next()) yield next.value;
}

async function* decompress(source: Chunks, decoder: Transform): Chunks {
  pipeline(source, decoder, () => undefined); // the loop below receives the errors
  try {
    for await (const chunk of decoder) yield toBorrowedChunk(chunk);
  } catch (error) {
    if (!(error instanceof Error && /^Z(?:STD)?_/.test(getErrorCode(error) ?? ''))) throw error;
    throw new UnpackError(`it is truncated or damaged, so decompression failed (${error.message})`);
  }
}

const missingKeyError = (why: string): Failure =>
  new Failure(
    'configuration',
    'backup-key-missing',
    `it is encrypted with age, and ${why}. Set BACKUP_AGE_IDENTITY_FILE to a file with an identity that decrypts it`,
  );

async function* decrypt(source: Chunks, identities: readonly string[]): Chunks {
  if (identities.length === 0) throw missingKeyError('no identity was given');
  const { decryptWith } = await import('./age.ts');
  try {
    yield* decryptWith(identities, [])(source);
  } catch (error) {
    throw error instanceof MissingKey ? missingKeyError('none of the given identities decrypts it') : error;
  }
}
