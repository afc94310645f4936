/** Parses a valid database to locate the bytes that tests damage. It validates nothing. */

const PAGE_HEADER_BYTES = 16;
const ELEMENT_BYTES = 16;
const BUCKET_HEADER_BYTES = 16;
export const BRANCH = 1;
export const LEAF = 2;
const NO_FREELIST = 0xffff_ffff_ffff_ffffn;

/** The offsets of the fields in a page header. */
export const HEADER = { id: 0, flags: 8, count: 10, overflow: 12 };
/** The offsets of the fields in an element. */
export const BRANCH_FIELDS = { position: 0, keyLength: 4, child: 8 };
export const LEAF_FIELDS = { flags: 0, position: 4, keyLength: 8, valueLength: 12 };

export interface Element {
  /** The file offset of the 16-byte element. `keyAt` and `valueAt` are those of its key and, in a leaf, its value. */
  at: number;
  keyAt: number;
  keyLength: number;
  valueAt: number;
  valueLength: number;
  /** The child page of a branch element. */
  child: number;
  isBucket: boolean;
}

export interface Page {
  /** The page ID. An inline bucket has the ID of the page that contains it. */
  id: number;
  at: number;
  isLeaf: boolean;
  overflow: number;
  /** The name of the bucket; empty for the root. */
  bucket: string;
  inline: boolean;
  /** The branch pages above this page within its bucket, the root first. */
  above: number[];
  elements: Element[];
}

export interface Tree {
  file: Buffer;
  pageSize: number;
  /** The number of pages in the file. */
  pages: number;
  live: Page[];
  /** Unreachable pages, excluding the overflow pages of live ones. */
  stale: number[];
  freelist?: number;
}

export function parseTree(file: Buffer): Tree {
  const pageSize = file.readUInt32LE(24);
  const pages = file.length / pageSize;
  const live: Page[] = [];
  const freelist = file.readBigUInt64LE(48);
  const tree: Tree = { file, pageSize, pages, live, stale: [] };
  if (freelist !== NO_FREELIST) tree.freelist = Number(freelist);
  visit(tree, Number(file.readBigUInt64LE(32)), '', []);
  const reached = new Set([0, 1]);
  const reach = (id: number): void => {
    for (let page = id; page <= id + file.readUInt32LE(id * pageSize + HEADER.overflow); page += 1)
      reached.add(page);
  };
  for (const page of live) reach(page.id);
  if (tree.freelist !== undefined) reach(tree.freelist);
  for (let id = 2; id < pages; id += 1) if (!reached.has(id)) tree.stale.push(id);
  return tree;
}

function visit(tree: Tree, id: number, bucket: string, above: number[]): void {
  const page = pageAt(tree.file, id, id * tree.pageSize, bucket, above);
  tree.live.push(page);
  for (const element of page.elements) {
    if (!page.isLeaf) visit(tree, element.child, bucket, [...above, id]);
    else if (element.isBucket) visitBucket(tree, page, element);
  }
}

function visitBucket(tree: Tree, page: Page, { keyAt, keyLength, valueAt }: Element): void {
  const bucket = tree.file.toString('latin1', keyAt, keyAt + keyLength);
  const root = Number(tree.file.readBigUInt64LE(valueAt));
  if (root !== 0) return visit(tree, root, bucket, []);
  const inline = pageAt(tree.file, page.id, valueAt + BUCKET_HEADER_BYTES, bucket, []);
  tree.live.push({ ...inline, inline: true });
}

function pageAt(file: Buffer, id: number, at: number, bucket: string, above: number[]): Page {
  const isLeaf = file.readUInt16LE(at + HEADER.flags) === LEAF;
  const elements = Array.from({ length: file.readUInt16LE(at + HEADER.count) }, (_, index) =>
    elementAt(file, isLeaf, at + PAGE_HEADER_BYTES + index * ELEMENT_BYTES),
  );
  const overflow = file.readUInt32LE(at + HEADER.overflow);
  return { id, at, isLeaf, overflow, bucket, inline: false, above, elements };
}

function elementAt(file: Buffer, isLeaf: boolean, at: number): Element {
  const fields = isLeaf ? LEAF_FIELDS : BRANCH_FIELDS;
  const keyAt = at + file.readUInt32LE(at + fields.position);
  const keyLength = file.readUInt32LE(at + fields.keyLength);
  return {
    at,
    keyAt,
    keyLength,
    valueAt: keyAt + keyLength,
    valueLength: isLeaf ? file.readUInt32LE(at + LEAF_FIELDS.valueLength) : 0,
    child: isLeaf ? 0 : Number(file.readBigUInt64LE(at + BRANCH_FIELDS.child)),
    isBucket: isLeaf && (file.readUInt32LE(at) & 1) === 1,
  };
}

/** The pages of that kind in a bucket, in key order, excluding inline pages. */
export function listPages(tree: Tree, bucket: string, kind: 'leaf' | 'branch'): Page[] {
  return tree.live.filter(
    (page) => page.bucket === bucket && !page.inline && page.isLeaf === (kind === 'leaf'),
  );
}

/** Finds the element with that key in a bucket. */
export function findElement(tree: Tree, bucket: string, key: string): { page: Page; element: Element } {
  for (const page of tree.live)
    if (page.bucket === bucket && page.isLeaf)
      for (const element of page.elements) if (readKey(tree, element) === key) return { page, element };
  throw new Error(`no key ${key} in the bucket ${bucket}`);
}

const readKey = ({ file }: Tree, { keyAt, keyLength }: Element): string =>
  file.toString('latin1', keyAt, keyAt + keyLength);
