import { type FileHandle, open } from 'node:fs/promises';
import {
  BRANCH_PAGE,
  BUCKET_ELEMENT,
  BUCKET_HEADER_BYTES,
  ELEMENT_BYTES,
  ELEMENT_COUNT_OFFSET,
  findCurrentMeta,
  LEAF_PAGE,
  META_PAGES_BYTES,
  NotADatabase,
  PAGE_HEADER_BYTES,
} from './file/layout.ts';
import { readFields } from '../util/protobuf.ts';

// Random access to an etcd database file: that of a stopped member, or a fetched snapshot. The rest of `src/bolt` reads
// the same format as a stream, and verifies it.

/** One revision of a key. Its buffers are valid only during the visit. */
export interface Revision {
  key: Buffer;
  value: Buffer;
  /** The revision of the transaction. */
  main: number;
  isTombstone: boolean;
}

export interface Database extends AsyncDisposable {
  /** Reads all of a small bucket. */
  readBucket(name: string): Promise<Map<string, Buffer>>;
  /** The file offset of a bucket's root page. Undefined if there is no such bucket. */
  locateBucket(name: string): number | undefined;
  /** Reads the newest revision. */
  readRevision(): Promise<number>;
  /** Reads the newest revision that still has an entry. After a compaction it can be lower than `readRevision`. */
  readLastKeyRevision(): Promise<number>;
  /** Visits every revision of every key, in any order. */
  visitRevisions(visit: (revision: Revision) => void, signal: AbortSignal): Promise<void>;
}

interface Page {
  bytes: Buffer;
  flags: number;
  count: number;
}

const WINDOW_BYTES = 2 ** 20;
/** More than etcd ever writes; a damaged length must not take all memory. */
const MAX_NODE_BYTES = 256 * 2 ** 20;

/** Opens a database file. @throws NotADatabase; the system's own error */
export async function openDatabase(path: string): Promise<Database> {
  const handle = await open(path);
  try {
    const { pageSize, littleEndian, root } = findCurrentMeta(await read(handle, 0, META_PAGES_BYTES));
    const buckets = new Map<string, Buffer>();
    const file: File = { handle, pageSize, littleEndian };
    const offsets = new Map<string, number>();
    for await (const { name, value, isBucket, offset } of walkElements(file, Number(root))) {
      if (!isBucket) continue;
      buckets.set(name.toString(), Buffer.from(value));
      offsets.set(name.toString(), readUint64(value, 0, file) * pageSize || offset + BUCKET_HEADER_BYTES);
    }
    return {
      locateBucket: (name) => offsets.get(name),
      async readBucket(name) {
        const found = new Map<string, Buffer>();
        for await (const element of walkBucket(file, buckets.get(name)))
          found.set(element.name.toString('latin1'), Buffer.from(element.value));
        return found;
      },
      async readRevision() {
        // A compaction or a raised revision leaves no key at the newest revision.
        let newest = await readLastRevision(file, buckets.get('key'));
        for await (const { name, value } of walkBucket(file, buckets.get('meta')))
          if (name.toString().endsWith('CompactRev'))
            newest = Math.max(newest, Number(value.readBigUInt64BE()));
        return newest;
      },
      readLastKeyRevision: () => readLastRevision(file, buckets.get('key')),
      visitRevisions: (visit, signal) => readRevisions(file, buckets.get('key'), visit, signal),
      [Symbol.asyncDispose]: () => handle.close(),
    };
  } catch (error) {
    await handle.close();
    throw error;
  }
}

interface File {
  handle: FileHandle;
  pageSize: number;
  littleEndian: boolean;
}

async function read(handle: FileHandle, position: number, length: number): Promise<Buffer> {
  const buffer = Buffer.allocUnsafe(length);
  let filled = 0;
  while (filled < length) {
    const { bytesRead } = await handle.read(buffer, filled, length - filled, position + filled);
    if (bytesRead === 0) break;
    filled += bytesRead;
  }
  return buffer.subarray(0, filled);
}

const readUint16 = (bytes: Buffer, at: number, { littleEndian }: File): number =>
  littleEndian ? bytes.readUInt16LE(at) : bytes.readUInt16BE(at);
const readUint32 = (bytes: Buffer, at: number, { littleEndian }: File): number =>
  littleEndian ? bytes.readUInt32LE(at) : bytes.readUInt32BE(at);
const readUint64 = (bytes: Buffer, at: number, { littleEndian }: File): number =>
  Number(littleEndian ? bytes.readBigUInt64LE(at) : bytes.readBigUInt64BE(at));

function parsePage(bytes: Buffer, file: File): Page {
  if (bytes.length < PAGE_HEADER_BYTES) throw new NotADatabase('it ends within a page');
  return { bytes, flags: readUint16(bytes, 8, file), count: readUint16(bytes, ELEMENT_COUNT_OFFSET, file) };
}

/** Returns the length of a page, including its overflow pages. */
function readPageLength(header: Buffer, id: number, file: File): number {
  const length = header.length < PAGE_HEADER_BYTES ? 0 : (readUint32(header, 12, file) + 1) * file.pageSize;
  if (length === 0 || length > MAX_NODE_BYTES || readUint64(header, 0, file) !== id)
    throw new NotADatabase(`its page ${id} is damaged`);
  return length;
}

async function readPage(file: File, id: number): Promise<Page> {
  const first = await read(file.handle, id * file.pageSize, file.pageSize);
  const length = readPageLength(first, id, file);
  return parsePage(
    length === first.length ? first : await read(file.handle, id * file.pageSize, length),
    file,
  );
}

function* listChildren({ bytes, count }: Page, file: File): Generator<number> {
  for (let index = 0; index < count; index += 1)
    yield readUint64(bytes, PAGE_HEADER_BYTES + index * ELEMENT_BYTES + 8, file);
}

interface Element {
  name: Buffer;
  value: Buffer;
  isBucket: boolean;
  /** The offset of the value in its page, plus `start`. */
  offset: number;
}

function* listElements({ bytes, flags, count }: Page, file: File, start = 0): Generator<Element> {
  if (flags !== LEAF_PAGE) throw new NotADatabase('a page has a wrong type');
  for (let index = 0; index < count; index += 1) {
    const element = PAGE_HEADER_BYTES + index * ELEMENT_BYTES;
    const at = element + readUint32(bytes, element + 4, file);
    const middle = at + readUint32(bytes, element + 8, file);
    const end = middle + readUint32(bytes, element + 12, file);
    if (end > bytes.length) throw new NotADatabase('an element ends after its page');
    const isBucket = readUint32(bytes, element, file) === BUCKET_ELEMENT;
    yield {
      name: bytes.subarray(at, middle),
      value: bytes.subarray(middle, end),
      isBucket,
      offset: start + middle,
    };
  }
}

/** In a damaged file, a branch can lead back to itself, and a walk would never end. */
function readPageOnce(file: File, id: number, seen: Set<number>): Promise<Page> {
  if (seen.has(id)) throw new NotADatabase(`its page ${id} is referenced twice`);
  seen.add(id);
  return readPage(file, id);
}

async function* walkElements(file: File, id: number, seen = new Set<number>()): AsyncGenerator<Element> {
  const page = await readPageOnce(file, id, seen);
  if (page.flags !== BRANCH_PAGE) yield* listElements(page, file, id * file.pageSize);
  else for (const child of listChildren(page, file)) yield* walkElements(file, child, seen);
}

/** Walks the elements of a bucket. A small bucket is stored inline, in the page of its parent. */
async function* walkBucket(file: File, bucket: Buffer | undefined): AsyncGenerator<Element> {
  if (bucket === undefined) return;
  const root = readUint64(bucket, 0, file);
  if (root === 0) yield* listElements(parsePage(bucket.subarray(BUCKET_HEADER_BYTES), file), file);
  else yield* walkElements(file, root);
}

async function readLastRevision(file: File, bucket: Buffer | undefined): Promise<number> {
  if (bucket === undefined) return 0;
  const root = readUint64(bucket, 0, file);
  let page = root === 0 ? parsePage(bucket.subarray(BUCKET_HEADER_BYTES), file) : await readPage(file, root);
  const seen = new Set<number>();
  while (page.flags === BRANCH_PAGE)
    page = await readPageOnce(file, [...listChildren(page, file)].at(-1) ?? 0, seen);
  const last = [...listElements(page, file)].at(-1);
  return last === undefined ? 0 : parseRevision(last).main;
}

/** Reads the leaves in file order, which is several times faster than tree order. */
async function readRevisions(
  file: File,
  bucket: Buffer | undefined,
  visit: (revision: Revision) => void,
  signal: AbortSignal,
): Promise<void> {
  const root = bucket === undefined ? 0 : readUint64(bucket, 0, file);
  if (root === 0) {
    for await (const element of walkBucket(file, bucket)) visit(parseRevision(element));
    return;
  }
  const leaves = Float64Array.from(await findLeaves(file, root)).toSorted();
  let window: Buffer = Buffer.alloc(0);
  let from = 0;
  for (const id of leaves) {
    const start = id * file.pageSize;
    const load = async (length: number): Promise<void> => {
      signal.throwIfAborted();
      window = await read(file.handle, start, Math.max(WINDOW_BYTES, length));
      from = start;
    };
    if (start + PAGE_HEADER_BYTES > from + window.length || start < from) await load(0);
    const length = readPageLength(window.subarray(start - from), id, file);
    if (start + length > from + window.length) await load(length);
    const page = parsePage(window.subarray(start - from, start - from + length), file);
    for (const element of listElements(page, file)) visit(parseRevision(element));
  }
}

/** Finds all leaf pages. All leaves of a B+ tree have the same depth, so one page per level is read for its type. */
async function findLeaves(file: File, root: number): Promise<number[]> {
  const seen = new Set<number>();
  let level = [root];
  for (;;) {
    const [first = root] = level;
    if ((await readPage(file, first)).flags !== BRANCH_PAGE) return level;
    const next: number[] = [];
    for (const id of level) next.push(...listChildren(await readPageOnce(file, id, seen), file));
    level = next;
  }
}

const TOMBSTONE_KEY_BYTES = 18;

/** Parses a `KeyValue` (etcd's api/mvccpb/kv.proto). The element's name is the revision (its mvcc/revision.go). */
function parseRevision({ name, value: record }: Element): Revision {
  if (name.length < TOMBSTONE_KEY_BYTES - 1) throw new NotADatabase('a key is not a revision');
  let key = record.subarray(0, 0);
  let value = key;
  for (const { id, bytes } of readFields(record)) {
    if (id === 1) key = bytes;
    if (id === 5) value = bytes;
  }
  return {
    key,
    value,
    main: Number(name.readBigUInt64BE()),
    isTombstone: name.length === TOMBSTONE_KEY_BYTES,
  };
}
