import { buildBoltFile, META } from './file.ts';
import { HEADER } from './tree.ts';

/** A file that is generated as it is read, because it is too large to store. */
export interface HostileFile {
  pageSize: number;
  /** The real number of pages. */
  pages: number;
  /** The number of pages that the meta pages claim; `pages` by default. */
  claimedPages?: number;
  root?: number;
  /** Writes one page, other than a meta page, into a zeroed buffer. */
  page?: (bytes: Buffer, id: number) => void;
}

const CHUNK_BYTES = 2 ** 18;

/** Yields the file in chunks. Each chunk is valid only until the next one. */
export function* generateChunks({
  pageSize,
  pages,
  claimedPages = pages,
  root = 2,
  page,
}: HostileFile): Generator<Buffer> {
  const change = (meta: Buffer): void => {
    meta.writeBigUInt64LE(BigInt(claimedPages), META.pages);
    meta.writeBigUInt64LE(BigInt(root), META.root);
  };
  yield buildBoltFile({ pages: 3, pageBytes: pageSize, change }).subarray(0, 2 * pageSize);
  const chunk = Buffer.alloc(CHUNK_BYTES);
  const perChunk = CHUNK_BYTES / pageSize;
  for (let first = 2; first < pages; first += perChunk) {
    const count = Math.min(perChunk, pages - first);
    chunk.fill(0);
    for (let index = 0; index < count; index += 1)
      page?.(chunk.subarray(index * pageSize, (index + 1) * pageSize), first + index);
    yield chunk.subarray(0, count * pageSize);
  }
}

export function writeHead(page: Buffer, id: number, flags: number, count: number, overflow = 0): void {
  page.writeBigUInt64LE(BigInt(id), HEADER.id);
  page.writeUInt16LE(flags, HEADER.flags);
  page.writeUInt16LE(count, HEADER.count);
  page.writeUInt32LE(overflow, HEADER.overflow);
}

/** Writes the element table of a branch, followed by its keys. */
export function writeBranch(page: Buffer, id: number, elements: { key: Buffer; child: number }[]): void {
  writeHead(page, id, 1, elements.length);
  let next = 16 + 16 * elements.length;
  elements.forEach(({ key, child }, index) => {
    const at = 16 + 16 * index;
    page.writeUInt32LE(next - at, at);
    page.writeUInt32LE(key.length, at + 4);
    page.writeBigUInt64LE(BigInt(child), at + 8);
    next += key.copy(page, next);
  });
}

/** Writes the element table and the data of a leaf. A value that exceeds the page is truncated. */
export function writeLeaf(
  page: Buffer,
  id: number,
  elements: { key: Buffer; value: Buffer; valueLength?: number; isBucket?: boolean }[],
  overflow = 0,
): void {
  writeHead(page, id, 2, elements.length, overflow);
  let next = 16 + 16 * elements.length;
  elements.forEach(({ key, value, valueLength = value.length, isBucket = false }, index) => {
    const at = 16 + 16 * index;
    page.writeUInt32LE(Number(isBucket), at);
    page.writeUInt32LE(next - at, at + 4);
    page.writeUInt32LE(key.length, at + 8);
    page.writeUInt32LE(valueLength, at + 12);
    next += key.copy(page, next);
    next += value.copy(page, next);
  });
}

export function encodeRevision(main: number): Buffer {
  const key = Buffer.alloc(17);
  key.writeBigUInt64BE(BigInt(main));
  key.write('_', 8);
  return key;
}
