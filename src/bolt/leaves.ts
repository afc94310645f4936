import {
  ELEMENT_BYTES,
  type FileSlice,
  toFileSlice,
  LEAF_PAGE,
  type Meta,
  PAGE_HEADER_BYTES,
  readPageHeader,
} from './file/layout.ts';
import {
  isTombstone,
  createKeyValueFields,
  createRevisionKey,
  readRevisionKey,
  scanKeyValue,
  getSubRevision,
} from './file/values.ts';
import type { Structure } from './structure.ts';

/**
 * One revision of a key, as etcd's bucket `key` has it. Do not keep it: the same object is used for the next revision, and
 * its bytes are overwritten after the last one of a leaf.
 */
export interface Entry {
  /** The transaction's revision (etcd's mvcc/revision.go). `sub` is the index within the transaction. */
  main: number;
  sub: number;
  /** Whether this revision deletes the key. */
  isTombstone: boolean;
  /** The buffer with the user's key at `keyAt`. Only the length of the value is provided. */
  bytes: Buffer;
  keyAt: number;
  keyLength: number;
  /** The number of the user's key, see `KeyIds`; -1 if there was no memory for it. */
  keyId: number;
  valueLength: number;
  hasLease?: boolean;
  /** The offset in `bytes` of the revision's own key and the `KeyValue` after it. HashKV covers both. */
  recordAt: number;
  recordEnd: number;
}

/** Receives every revision of a database exactly once. */
export interface EntryVisitor {
  /**
   * Announces the entries of one leaf, which follow in revision order. Leaves arrive in file order; `rank` is the leaf's
   * index in revision order.
   */
  leaf?(rank: number, entries: number): void;
  entry(entry: Entry): void;
}

/** Several times what etcd accepts in one request by default. The largest leaf has four values of that size. */
export const MAX_LEAF_BYTES = 64 * 2 ** 20;

/** Estimates the memory of a structure and its `createLeafReader`: a number for each page, and one for each leaf. */
export const estimateLeafReaderBytes = ({ meta, leaves }: Pick<Structure, 'meta' | 'leaves'>): number =>
  4 * (meta.pages + leaves.length);

/**
 * Reads the revisions of a database in a second pass, after its structure is known, and passes them to `visitor`. The
 * bytes may differ from those that were checked, because a checksum is known only at the end. So it never reads outside
 * of a leaf, and `end` reports a difference.
 */
export function createLeafReader(
  { meta, leaves, inlineLeaf }: Pick<Structure, 'meta' | 'leaves' | 'inlineLeaf'>,
  visitor: EntryVisitor,
) {
  const { pageSize, pages } = meta;
  const ranks = mapRanks(leaves, pages);
  const parseLeaf = createLeafParser(visitor, meta.littleEndian);
  const split = createSplitLeaf();
  let visited = 0;
  let isTooLarge = false;
  let position = 0;
  /** No leaf begins before this page. It is remembered, because most of a file can be free. */
  let next = 0;

  /**
   * Visits the leaf if it is completely in the chunk; otherwise starts to collect it. @returns the offset to continue at
   */
  function visitOrSplit(page: number, chunk: Buffer, slice: FileSlice): number {
    const at = page * pageSize - position;
    const size = at + PAGE_HEADER_BYTES > chunk.length ? undefined : readLeafSize(slice, page, meta);
    if (size === undefined || at + size > chunk.length) {
      split.start(page);
      return at;
    }
    visitLeaf(chunk, slice, page, size);
    return at + size;
  }

  /** Adds a chunk to the split leaf, and visits the leaf when it is complete. @returns the number of bytes consumed */
  function addToSplit(page: number, chunk: Buffer, from: number): number {
    const taken = split.add(chunk, from);
    if (!split.isFilled()) return taken;
    const bytes = split.getBytes();
    const slice = toFileSlice(bytes, page * pageSize);
    const size = readLeafSize(slice, page, meta);
    if (size > bytes.length && size <= MAX_LEAF_BYTES) split.grow(size);
    else {
      split.end();
      visitLeaf(bytes, slice, page, size);
    }
    return taken;
  }

  function visitLeaf(bytes: Buffer, slice: FileSlice, page: number, size: number): void {
    const start = page * pageSize;
    if (size > bytes.length) isTooLarge = true;
    else if (parseLeaf((ranks[page] ?? 0) - 1, bytes, slice, { page, start, end: start + size }))
      visited += 1;
  }

  function visitInline(bytes: Buffer): boolean {
    return parseLeaf(0, bytes, toFileSlice(bytes, 0), { page: 0, start: 0, end: bytes.length });
  }

  return {
    /** Takes the next bytes of the file. */
    take(chunk: Buffer): void {
      const slice = toFileSlice(chunk, position);
      let at = 0;
      while (at < chunk.length) {
        const page = split.getPage();
        if (page === undefined) {
          next = findNextLeaf(ranks, Math.max(next, Math.ceil((position + at) / pageSize)));
          at = next * pageSize - position;
          if (next >= pages || at >= chunk.length) break;
          at = visitOrSplit(next, chunk, slice);
        } else at += addToSplit(page, chunk, at);
      }
      position += chunk.length;
    },
    /**
     * Call this at the end of the file. `too-large`: a leaf exceeds the memory limit. `changed`: a leaf has changed since
     * the structure check.
     */
    end(): 'all' | 'too-large' | 'changed' {
      if (isTooLarge) return 'too-large';
      const isAll = inlineLeaf === undefined ? visited === leaves.length : visitInline(inlineLeaf);
      return isAll ? 'all' : 'changed';
    },
  };
}

/** Maps each page to the rank of the leaf that begins there plus 1, or to 0 if none does. */
function mapRanks(leaves: Uint32Array, pages: number): Uint32Array {
  const ranks = new Uint32Array(pages);
  leaves.forEach((page, rank) => {
    ranks[page] = rank + 1;
  });
  return ranks;
}

/** Returns the first page at or after `from` that begins a leaf, or the number of pages. */
function findNextLeaf(ranks: Uint32Array, from: number): number {
  let page = from;
  while (page < ranks.length && ranks[page] === 0) page += 1;
  return page;
}

/** Reads a leaf's size, including its overflow pages, from its header. */
const readLeafSize = (slice: FileSlice, page: number, { pageSize, littleEndian }: Meta): number =>
  ((readPageHeader(slice, page, page * pageSize, littleEndian)?.overflow ?? 0) + 1) * pageSize;

/** Collects a leaf that spans several chunks: first its header, which has its size, and then the rest. */
function createSplitLeaf() {
  let buffer: Buffer = Buffer.alloc(0);
  let current: number | undefined;
  let filled = 0;
  let wanted = 0;

  function grow(bytes: number): void {
    wanted = bytes;
    if (wanted <= buffer.length) return;
    const larger = Buffer.allocUnsafe(Math.max(wanted, Math.min(2 * buffer.length, MAX_LEAF_BYTES)));
    buffer.copy(larger, 0, 0, filled);
    buffer = larger;
  }

  return {
    start(page: number): void {
      current = page;
      filled = 0;
      grow(PAGE_HEADER_BYTES);
    },
    end(): void {
      current = undefined;
    },
    /** Returns undefined if no leaf is being collected. */
    getPage: (): number | undefined => current,
    /** Sets the total number of bytes to collect. */
    grow,
    /** Copies the missing bytes, starting at `from`. @returns how many it copied */
    add(chunk: Buffer, from: number): number {
      const taken = chunk.copy(buffer, filled, from, Math.min(chunk.length, from + wanted - filled));
      filled += taken;
      return taken;
    },
    isFilled: (): boolean => filled === wanted,
    getBytes: (): Buffer => buffer.subarray(0, wanted),
  };
}

/** Where a leaf is in the file. */
interface LeafPosition {
  page: number;
  start: number;
  end: number;
}

/**
 * Returns a function that visits the revisions of a leaf that is completely in `bytes`, or returns false if it is not a
 * leaf. `slice` is a view of the same bytes.
 */
export function createLeafParser(
  visitor: EntryVisitor,
  littleEndian: boolean,
): (rank: number, bytes: Buffer, slice: FileSlice, position: LeafPosition) => boolean {
  const revision = createRevisionKey();
  const fields = createKeyValueFields();
  const entry: Entry = {
    main: 0,
    sub: 0,
    isTombstone: false,
    bytes: Buffer.alloc(0),
    keyAt: 0,
    keyLength: 0,
    keyId: -1,
    valueLength: 0,
    hasLease: false,
    recordAt: 0,
    recordEnd: 0,
  };

  function visitEntry(view: DataView, at: number, keySize: number, end: number): boolean {
    if (!readRevisionKey(view, at, keySize, revision)) return false;
    fields.keyLength = 0;
    fields.valueLength = 0;
    fields.hasLease = false;
    if (scanKeyValue(view, at + keySize, end, end, fields) !== end) return false;
    entry.main = revision.main;
    entry.sub = getSubRevision(revision);
    entry.isTombstone = isTombstone(revision);
    entry.keyAt = fields.keyAt;
    entry.keyLength = fields.keyLength;
    entry.valueLength = fields.valueLength;
    entry.hasLease = fields.hasLease;
    entry.recordAt = at;
    entry.recordEnd = end;
    visitor.entry(entry);
    return true;
  }

  return (rank, bytes, slice, { page, start, end }) => {
    const { view, from } = slice;
    const header = readPageHeader(slice, page, start, littleEndian);
    if (header?.flags !== LEAF_PAGE) return false;
    const { count } = header;
    const last = end - from;
    let element = start - from + PAGE_HEADER_BYTES;
    let at = element + count * ELEMENT_BYTES;
    if (at > last) return false;
    entry.bytes = bytes;
    visitor.leaf?.(rank, count);
    for (let index = 0; index < count; index += 1, element += ELEMENT_BYTES) {
      const keySize = view.getUint32(element + 8, littleEndian);
      const next = at + keySize + view.getUint32(element + 12, littleEndian);
      if (next > last || !visitEntry(view, at, keySize, next)) return false;
      at = next;
    }
    return true;
  };
}
