import type { FileHandle } from 'node:fs/promises';
import { pipeline, type Transform } from 'node:stream';
import { crc32, createGunzip, createInflateRaw, createZstdDecompress } from 'node:zlib';
import { isZlibError, MissingKey, withHead } from './codec.ts';
import { Failure } from '../errors.ts';
import { viewBytes, type Chunks, toBorrowedChunk } from '../util/streams.ts';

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

/** The file cannot be unpacked. The message continues "FILE cannot be used: ". */
export class UnpackError extends Error {}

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
  for (let done = 0; done < length;) {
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
  if (checksum !== entry.checksum) throw new UnpackError('the checksum in the zip archive does not match');
}

const canDetectFormat = ({ length }: Buffer): boolean => length >= HEAD_BYTES;

function removeLayers(source: Chunks, loadIdentities: LoadIdentities, depth: number): Chunks {
  return withHead(source, canDetectFormat, (head, readFrom) => {
    const chunks = readFrom(0);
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

async function* decompress(source: Chunks, decoder: Transform): Chunks {
  pipeline(source, decoder, () => undefined); // the loop below receives the errors
  try {
    for await (const chunk of decoder) yield toBorrowedChunk(chunk);
  } catch (error) {
    if (!isZlibError(error)) throw error;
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

// Finds the file in a zip archive. k3s and RKE2 write theirs with Go's archive/zip: one deflated entry whose sizes follow
// its data, so only the central directory has them. Format: PKWARE's APPNOTE.TXT, sections 4.3 and 4.5.3.

const END = Buffer.from('PK\x05\x06', 'latin1');
const ZIP64_LOCATOR = 0x07064b50;
const DIRECTORY_ENTRY = 0x02014b50;
/** The end record, the longest comment and the zip64 locator. */
const MAX_TAIL_BYTES = 22 + 0xffff + 20;
const MAX_DIRECTORY_BYTES = 2 ** 20;
/** A field with this value is in the zip64 extra field instead. */
const IN_ZIP64 = 0xffff_ffff;
const STORED = 0;
const DEFLATED = 8;

/**
 * @returns the offset and the length of the stored bytes, and the CRC-32 of the unpacked ones
 * @throws UnpackError unless the archive has exactly one file, in a form that can be read
 */
async function findZipEntry(file: FileHandle) {
  try {
    const headers = (await readDirectory(file)).filter(({ name }) => !/\/$|^__MACOSX\//.test(name));
    const [only] = headers;
    if (only === undefined || headers.length > 1)
      throw new UnpackError(`the zip archive has ${headers.length} files. Extract the snapshot with unzip`);
    const { isEncrypted, method, offset, length, checksum } = only;
    if (isEncrypted || ![STORED, DEFLATED].includes(method))
      throw new UnpackError(
        'the zip archive has a password or an unsupported compression. Extract it with unzip',
      );
    const local = await readAt(file, offset, 30);
    const start = offset + 30 + local.readUInt16LE(26) + local.readUInt16LE(28);
    return { start, length, isDeflated: method === DEFLATED, checksum };
  } catch (error) {
    throw error instanceof RangeError ? new UnpackError('the zip archive is truncated or damaged') : error;
  }
}

/** @throws RangeError if a record is missing or incomplete */
async function readDirectory(file: FileHandle) {
  const { size } = await file.stat();
  const tail = await readAt(file, Math.max(0, size - MAX_TAIL_BYTES), MAX_TAIL_BYTES);
  const end = tail.lastIndexOf(END);
  if (end < 0) throw new RangeError('no end record');
  let start = tail.readUInt32LE(end + 16);
  if (end >= 20 && tail.readUInt32LE(end - 20) === ZIP64_LOCATOR)
    start = readNumber(await readAt(file, readNumber(tail, end - 12), 56), 48);
  const directory = await readAt(file, start, MAX_DIRECTORY_BYTES);
  const headers = [];
  for (let at = 0; directory.readUInt32LE(at) === DIRECTORY_ENTRY;) {
    const header = parseHeader(directory.subarray(at));
    headers.push(header);
    at += header.headerBytes;
  }
  return headers;
}

function parseHeader(bytes: Buffer) {
  const nameEnd = 46 + bytes.readUInt16LE(28);
  const extraEnd = nameEnd + bytes.readUInt16LE(30);
  let extra = nameEnd;
  while (extra < extraEnd && bytes.readUInt16LE(extra) !== 1) extra += 4 + bytes.readUInt16LE(extra + 2);
  // The zip64 field has the unpacked size, the stored size and the offset, but only those that do not fit into 32 bits.
  let next = extra + 4;
  const [, length = 0, offset = 0] = [24, 20, 42].map((at) => {
    if (bytes.readUInt32LE(at) !== IN_ZIP64) return bytes.readUInt32LE(at);
    next += 8;
    return readNumber(bytes, next - 8);
  });
  return {
    name: bytes.toString('utf8', 46, nameEnd),
    isEncrypted: (bytes.readUInt16LE(8) & 1) === 1,
    method: bytes.readUInt16LE(10),
    checksum: bytes.readUInt32LE(16),
    length,
    offset,
    headerBytes: extraEnd + bytes.readUInt16LE(32),
  };
}

const readNumber = (bytes: Buffer, at: number): number => Number(bytes.readBigUInt64LE(at));

/** Reads up to `length` bytes. */
export async function readAt(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position);
  return buffer.subarray(0, bytesRead);
}
