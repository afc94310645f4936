import {
  BUCKET_HEADER_BYTES,
  toFileSlice,
  LEAF_PAGE,
  PAGE_HEADER_BYTES,
  readPageId,
  readPageHeader,
} from './layout.ts';
import {
  BUCKET_LEAF,
  type BucketElement,
  getBranchElement,
  type Damage,
  type DamageCode,
  getDamage,
  EMPTY_LEAF,
  NO_PAGE,
  createPageIndex,
  type PageIndex,
  REVISION_BRANCH,
  REVISION_LEAF,
  TEXT_BRANCH,
  TEXT_LEAF,
  type TextPage,
} from './page-index.ts';
import { readPage } from './page-reader.ts';
import { type FreePages, isFree } from './pages.ts';
import { compareRevisions, getSubRevision } from './values.ts';

// Walks from the root through the pages that are in use, and through etcd's buckets.

/** The pages of a file, and which of them were reached so far. */
export interface Tree {
  /** The first page that can be in the tree. */
  first: number;
  pages: number;
  index: PageIndex;
  free: FreePages;
  /** A bitmap of the pages that were reached. */
  reached: Uint8Array;
}

/** The buckets that every etcd from 3.4 to 3.7 has and needs (server/storage/schema/bucket.go). */
export const ETCD_BUCKETS = [
  'alarm',
  'auth',
  'authRoles',
  'authUsers',
  'cluster',
  'key',
  'lease',
  'members',
  'members_removed',
  'meta',
];

/** What a bucket holds. */
export interface Bucket {
  /** The number of elements in all its leaves. */
  keys: number;
  /** The number of pages that its leaves take. */
  leafPages: number;
  /** The pages of its leaves whose keys are revisions, in order. */
  leaves: Uint32Array;
  /** The newest revision in the bucket; 0 if there is none. */
  lastRevision: number;
  /** The newest revision that is missing between two leaves, as a whole or in part; 0 if there is none. */
  lastGap: number;
  /** The values of etcd's bucket `meta` that are used, and an empty value for each member ID. */
  values: ReadonlyMap<string, Buffer>;
  /** The page of an inline bucket, which lies within its parent's page. */
  inline?: Buffer;
}

type Result<T> = { ok: true; value: T } | { ok: false; damage: Damage };

const toDamageResult = (damage: Damage): { ok: false; damage: Damage } => ({ ok: false, damage });

/** Reads the root bucket, which lists all other buckets in order. */
export function readRoot(tree: Tree, root: number): Result<BucketElement[]> {
  const buckets: BucketElement[] = [];
  let noBuckets: number | undefined;
  const damage = walk(tree, root, (page, text) => {
    if (tree.index.kinds[page] === BUCKET_LEAF) buckets.push(...(text?.buckets ?? []));
    else noBuckets ??= page;
  });
  if (damage !== undefined) return toDamageResult(damage);
  if (noBuckets !== undefined) return toDamageResult({ page: noBuckets, code: 'element-kind' });
  return { ok: true, value: buckets };
}

/** Reads one bucket. It must not hold other buckets, and the keys in the bucket `key` have to be revisions. */
export function readBucket(
  tree: Tree,
  { name, value }: BucketElement,
  littleEndian: boolean,
): Result<Bucket> {
  const bucket = name.toString();
  if (value.length < BUCKET_HEADER_BYTES) return toDamageResult({ bucket, code: 'bucket' });
  const root = readPageId(toFileSlice(value, 0).view, 0, littleEndian);
  if (root !== 0) return readLeaves(tree, bucket, root);
  const inline = value.subarray(BUCKET_HEADER_BYTES);
  const index = indexInline(inline, littleEndian);
  if (index === undefined) return toDamageResult({ bucket, code: 'bucket' });
  const onePage = { first: 0, pages: 1, index, free: new Uint8Array(1), reached: new Uint8Array(1) };
  const read = readLeaves(onePage, bucket, 0);
  if (!read.ok) return toDamageResult({ bucket, code: read.damage.code });
  return { ok: true, value: { ...read.value, leaves: new Uint32Array(0), inline } };
}

const MAX_INLINE_INDEX_BYTES = 2 ** 18;

/** Reads the only page of an inline bucket, which has the number 0. Undefined if there is none. */
function indexInline(bytes: Buffer, littleEndian: boolean): PageIndex | undefined {
  if (bytes.length < PAGE_HEADER_BYTES) return undefined;
  const slice = toFileSlice(bytes, 0);
  const header = readPageHeader(slice, 0, 0, littleEndian);
  const index = createPageIndex(1, MAX_INLINE_INDEX_BYTES);
  if (header?.flags !== LEAF_PAGE || header.overflow !== 0 || index === undefined) return undefined;
  const end = bytes.length;
  const result = readPage(index, slice, { header, start: 0, firstEnd: end, end, littleEndian });
  return result === undefined ? index : undefined;
}

function readLeaves(tree: Tree, bucket: string, root: number): Result<Bucket> {
  const { kinds, counts, overflows, lastMains } = tree.index;
  const isKeySpace = bucket === 'key';
  const leaves = new Uint32Array(isKeySpace ? tree.pages : 0);
  const values = new Map<string, Buffer>();
  let [keys, leafPages, lastRevision, lastGap, leafCount] = [0, 0, 0, 0, 0];
  let unreadable: Damage | undefined;
  const damage = walk(tree, root, (page, text) => {
    keys += counts[page] ?? 0;
    leafPages += 1 + (overflows[page] ?? 0);
    const code = findUnreadable(bucket, kinds[page], text);
    if (code !== undefined) unreadable ??= { page, code };
    else if (isKeySpace) {
      lastGap = findGap(tree.index, leaves[leafCount - 1], page) ?? lastGap;
      leaves[leafCount] = page;
      leafCount += 1;
      lastRevision = lastMains[page] ?? 0;
    } else for (const [name, value] of text?.values ?? []) values.set(name, value);
  });
  const first = damage ?? unreadable;
  if (first !== undefined) return toDamageResult({ bucket, ...first });
  return {
    ok: true,
    value: { keys, leafPages, leaves: leaves.slice(0, leafCount), lastRevision, lastGap, values },
  };
}

/**
 * etcd numbers its transactions from 2, and the changes in each of them from 0.
 * @returns the newest revision that is missing between a leaf and the previous one
 */
function findGap(index: PageIndex, previous: number | undefined, page: number): number | undefined {
  const [main = 0, suffix = 0] = [index.firstMains[page], index.firstSuffixes[page]];
  const [lastMain = 0, lastSuffix = 0] =
    previous === undefined ? [1, 0] : [index.lastMains[previous], index.lastSuffixes[previous]];
  const sub = getSubRevision({ main, suffix });
  if (sub === 0) return main > lastMain + 1 ? main - 1 : undefined;
  return main === lastMain && sub === getSubRevision({ main, suffix: lastSuffix }) + 1 ? undefined : main;
}

/** Returns the damage that would crash etcd when it reads this leaf of the bucket. */
function findUnreadable(bucket: string, kind: number | undefined, text?: TextPage): DamageCode | undefined {
  if (kind === BUCKET_LEAF) return 'element-kind';
  if (bucket === 'key' && kind !== REVISION_LEAF) return 'no-revision';
  if (bucket === 'lease' && text?.areLeases !== true) return 'no-lease';
  if (bucket === 'alarm' && text?.areAlarms !== true) return 'no-alarm';
  return undefined;
}

/** Deeper than the tree of any file, even if each branch has only two children. */
const MAX_LEVELS = 64;

/**
 * Walks through the tree below a page, and calls `onLeaf` for each leaf in the order of its keys. Like bbolt's Check
 * (tx_check.go), but stricter: see `createOrderChecker`. @returns the first damage
 */
function walk(
  tree: Tree,
  root: number,
  onLeaf: (page: number, text: TextPage | undefined) => void,
): Damage | undefined {
  const { index } = tree;
  const order = createOrderChecker(index);
  /** The branches above the current page, each with its next element. */
  const levels: { page: number; next: number }[] = [];
  const wrongRoot = enter(root);
  if (wrongRoot !== undefined) return { page: root, code: wrongRoot };
  for (let level = levels.at(-1); level !== undefined; level = levels.at(-1)) {
    const { page, next } = level;
    if (next === index.counts[page]) {
      levels.pop();
      continue;
    }
    level.next += 1;
    if (!order.acceptsElement(page, next)) return { page, code: 'out-of-place' };
    const child = getChild(index, page, next);
    const code = enter(child);
    if (code !== undefined) return { page: child, code };
  }
  return undefined;

  function enter(page: number): DamageCode | undefined {
    const code = markReached(tree, page) ?? getDamage(index, page);
    if (code !== undefined) return code;
    switch (index.kinds[page] ?? NO_PAGE) {
      case REVISION_BRANCH:
      case TEXT_BRANCH:
        levels.push({ page, next: 0 });
        return levels.length > MAX_LEVELS ? 'too-deep' : undefined;
      case REVISION_LEAF:
      case TEXT_LEAF:
      case BUCKET_LEAF:
        if (!order.acceptsLeaf(page)) return 'out-of-place';
        onLeaf(page, index.textPages.get(page));
        return undefined;
      case EMPTY_LEAF: // bbolt removes an empty page unless it is the root
        return levels.length === 0 ? undefined : 'out-of-place';
      default: // the freelist, or no page
        return 'no-page';
    }
  }
}

function getChild(index: PageIndex, page: number, element: number): number {
  if (index.kinds[page] === REVISION_BRANCH) return getBranchElement(index, page, element).child;
  return index.textPages.get(page)?.children[element] ?? 0;
}

/** Marks a page and its overflow pages as reached. @returns the damage, if there is any */
export function markReached(
  { first, pages, index, free, reached }: Tree,
  page: number,
): DamageCode | undefined {
  if (page < first || page >= pages) return 'outside';
  const last = page + (index.overflows[page] ?? 0);
  for (let one = page; one <= last; one += 1) {
    const bit = 1 << (one & 7);
    const byte = reached[one >> 3] ?? 0;
    if ((byte & bit) !== 0) return 'twice';
    reached[one >> 3] = byte | bit;
    if (isFree(free, one)) return 'free-and-used';
  }
  return undefined;
}

export function countReached({ reached }: Tree): number {
  let count = 0;
  for (const byte of reached) for (let bits = byte; bits !== 0; bits &= bits - 1) count += 1;
  return count;
}

/** Finds a page that was neither reached nor is free. An intact file with a freelist has none. */
export function findLostPage({ first, pages, free, reached }: Tree): number | undefined {
  for (let page = first; page < pages; page += 1)
    if (((reached[page >> 3] ?? 0) & (1 << (page & 7))) === 0 && !isFree(free, page)) return page;
  return undefined;
}

/**
 * Checks that the keys of a tree are in order, that either all or none of them are revisions, and that each page begins
 * with the key that its branch has for it.
 *
 * bbolt's Check accepts a page that begins with a later key. But bbolt always writes exactly that key, and uses it to
 * find the page in its branch at the next write (node.go, spill). With another key, the branch would lead to both the old
 * and the new page, and etcd crashes at its first change there.
 */
function createOrderChecker(index: PageIndex) {
  const { kinds, firstMains, firstSuffixes, lastMains, lastSuffixes, textPages } = index;
  let isText: boolean | undefined;
  /** The last key of the last leaf. */
  let last = { main: -1, suffix: 0 };
  let lastText: Buffer | undefined;
  /** The key with which the next page has to begin; undefined at the root. */
  let first: { main: number; suffix: number } | undefined;
  let firstText: Buffer | undefined;

  function hasKeyKind(kind: 'text' | 'revisions'): boolean {
    isText ??= kind === 'text';
    return isText === (kind === 'text');
  }

  function isRevisionInOrder(main: number, suffix: number, element: number): boolean {
    if (compareRevisions(main, suffix, last.main, last.suffix) <= 0) return false;
    if (first === undefined) return true;
    const order = compareRevisions(main, suffix, first.main, first.suffix);
    return element === 0 ? order === 0 : order > 0;
  }

  function isTextInOrder(key: Buffer, element: number): boolean {
    if (lastText !== undefined && Buffer.compare(key, lastText) <= 0) return false;
    if (firstText === undefined) return true;
    const order = Buffer.compare(key, firstText);
    return element === 0 ? order === 0 : order > 0;
  }

  return {
    /** Checks an element of a branch, before its child is entered. */
    acceptsElement(page: number, element: number): boolean {
      if (kinds[page] === REVISION_BRANCH) {
        const { main, suffix } = getBranchElement(index, page, element);
        if (!hasKeyKind('revisions') || !isRevisionInOrder(main, suffix, element)) return false;
        first = { main, suffix };
        return true;
      }
      const key = textPages.get(page)?.keys[element];
      if (key === undefined || !hasKeyKind('text') || !isTextInOrder(key, element)) return false;
      firstText = key;
      return true;
    },
    acceptsLeaf(page: number): boolean {
      if (kinds[page] === REVISION_LEAF) {
        if (
          !hasKeyKind('revisions') ||
          !isRevisionInOrder(firstMains[page] ?? 0, firstSuffixes[page] ?? 0, 0)
        )
          return false;
        last = { main: lastMains[page] ?? 0, suffix: lastSuffixes[page] ?? 0 };
        return true;
      }
      const { keys = [] } = textPages.get(page) ?? {};
      const [key] = keys;
      if (key === undefined || !hasKeyKind('text') || !isTextInOrder(key, 0)) return false;
      lastText = keys.at(-1);
      return true;
    },
  };
}
