import { createHash, randomBytes } from 'node:crypto';
import { type BorrowedChunk, toBorrowedChunk } from '../../../src/util/streams.ts';
import { SEED } from '../../runner/seed.ts';
import { buildBoltFile, PAGE_HEADER_BYTES, appendChecksum } from '../bolt/file.ts';
import { createRandom } from './random.ts';

const random = createRandom(SEED);

export async function* toStream(...chunks: Buffer[]): AsyncGenerator<BorrowedChunk, void> {
  yield* chunks.map(toBorrowedChunk);
}

/** Splits the bytes into chunks of random sizes, including empty ones. */
export function splitRandomly(bytes: Buffer, largest: number): Buffer[] {
  const parts: Buffer[] = [];
  for (let at = 0; at < bytes.length;) {
    const size = random.below(largest + 1);
    parts.push(bytes.subarray(at, at + size));
    at += size;
  }
  return parts;
}

/** The bytes cut in two, in many places. */
export const splitInTwo = (bytes: Buffer): Buffer[][] =>
  sampleOffsets(bytes.length + 1).map((at) => [bytes.subarray(0, at), bytes.subarray(at)]);

/** Every byte of the first and last 64, where headers and checksums are, and every 17th in between. */
export const sampleOffsets = (length: number): number[] =>
  Array.from({ length }, (_, at) => at).filter((at) => at < 64 || at >= length - 64 || at % 17 === 0);

export function flipBit(bytes: Buffer, bit: number): Buffer {
  const damaged = Buffer.from(bytes);
  damaged.writeUInt8(damaged.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3);
  return damaged;
}

/** Half noise, half zeros: it can be compressed, but not to nothing. */
export function generateCompressible(size: number): Buffer {
  const bytes = Buffer.alloc(size);
  randomBytes(Math.ceil(size / 2)).copy(bytes);
  return bytes;
}

export const sha256 = (bytes: Buffer): Buffer => createHash('sha256').update(bytes).digest();

/** A snapshot as etcd sends it: a database with one page per sector, and its SHA-256. */
export const fakeSnapshot = (sectors: number): Buffer =>
  appendChecksum(
    buildBoltFile({ pages: sectors, content: generateCompressible((sectors - 2) * 512 - PAGE_HEADER_BYTES) }),
  );
