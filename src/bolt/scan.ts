import { createMetaReader, LEAF_PAGE, type Meta, readPageHeader, toFileSlice } from './file/layout.ts';
import { describeDamage } from './file/page-index.ts';
import { createLeafParser, type EntryVisitor, MAX_LEAF_BYTES } from './leaves.ts';
import { createStructureReader, type Structure } from './structure.ts';

// Reads a database that is streamed only once. Only its end shows which pages are in use, so the visitor gets every leaf, with the
// number of its page instead of its rank.

/** `unknown`: the file, or one of its leaves, is too large. */
export type NotScanned = { kind: 'damaged'; damage: string } | { kind: 'unknown' };

export function createScanner<V extends EntryVisitor>(createVisitor: (meta: Meta) => V) {
  const structure = createStructureReader();
  const metas = createMetaReader();
  let leaves: ReturnType<typeof createLeafScanner<V>> | undefined;
  /** The bytes after the last complete page. */
  let rest = Buffer.alloc(0);
  return {
    /** @throws NotADatabase */
    take: (chunk: Buffer): void => {
      structure.take(chunk);
      metas.take(chunk);
      const meta = metas.getMeta();
      const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      const end = meta === undefined ? 0 : bytes.length - (bytes.length % meta.pageSize);
      if (meta !== undefined && meta.pages <= MAX_PAGES)
        leaves ??= createLeafScanner(meta, createVisitor(meta));
      leaves?.take(bytes.subarray(0, end));
      rest = Buffer.from(bytes.subarray(end));
    },
    end(): { kind: 'scanned'; structure: Structure; visitor: V } | NotScanned {
      const checked = structure.check();
      if (checked.kind === 'damaged') return { kind: 'damaged', damage: describeDamage(checked.damage) };
      if (checked.kind !== 'intact') return { kind: 'unknown' };
      if (checked.structure.loss) return { kind: 'damaged', damage: checked.structure.loss };
      const visitor = leaves?.getVisitor(checked.structure.leaves);
      return visitor ? { kind: 'scanned', structure: checked.structure, visitor } : { kind: 'unknown' };
    },
  };
}

/** More than the structure check has memory for. */
const MAX_PAGES = 2 ** 22;

/** Visits everything that looks like a leaf. An unused page can claim to overflow into others, so leaves may overlap. */
function createLeafScanner<V extends EntryVisitor>({ pages, pageSize, littleEndian }: Meta, visitor: V) {
  const parseLeaf = createLeafParser(visitor, littleEndian);
  const isVisited = new Uint8Array(pages);
  /** The leaves that end in a later chunk. */
  let unfinished: { page: number; bytes: Buffer; filled: number }[] = [];
  let position = 0;

  function visit(
    page: number,
    size: number,
    bytes: Buffer,
    slice = toFileSlice(bytes, page * pageSize),
  ): void {
    const start = page * pageSize;
    isVisited[page] = Number(parseLeaf(page, bytes, slice, { page, start, end: start + size }));
  }

  function collect(page: number, size: number, head: Buffer): void {
    if (unfinished.reduce((sum, { bytes }) => sum + bytes.length, size) > MAX_LEAF_BYTES) return;
    const bytes = Buffer.allocUnsafe(size);
    unfinished.push({ page, bytes, filled: head.copy(bytes) });
  }

  return {
    /** Takes complete pages. */
    take(chunk: Buffer): void {
      for (const leaf of unfinished) {
        leaf.filled += chunk.copy(leaf.bytes, leaf.filled);
        if (leaf.filled === leaf.bytes.length) visit(leaf.page, leaf.filled, leaf.bytes);
      }
      unfinished = unfinished.filter(({ bytes, filled }) => filled < bytes.length);

      const slice = toFileSlice(chunk, position);
      for (let at = 0; at < chunk.length; at += pageSize) {
        const page = (position + at) / pageSize;
        const header = readPageHeader(slice, page, position + at, littleEndian);
        if (header?.flags !== LEAF_PAGE) continue;
        const size = (header.overflow + 1) * pageSize;
        if (at + size <= chunk.length) visit(page, size, chunk, slice);
        else collect(page, size, chunk.subarray(at));
      }
      position += chunk.length;
    },
    /** Returns the visitor if it has seen all of these leaves. */
    getVisitor: (leaves: Uint32Array): V | undefined =>
      leaves.every((page) => isVisited[page] === 1) ? visitor : undefined,
  };
}
