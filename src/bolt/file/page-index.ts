import type { RevisionKey } from './values.ts';

/**
 * What is kept of each page until the end of the file. Only then is it known which pages are in use, so every page that
 * looks like a tree page is kept. It uses typed arrays, because there can be millions of pages.
 */
export type PageIndex = NonNullable<ReturnType<typeof createPageIndex>>;

/** Kinds of pages. The keys of `REVISION_*` pages are revisions, as in the bucket `key`. */
export const NO_PAGE = 0;
export const REVISION_LEAF = 1;
export const REVISION_BRANCH = 2;
/** A leaf whose keys are not revisions. */
export const TEXT_LEAF = 3;
export const TEXT_BRANCH = 4;
/** A leaf whose values are buckets. */
export const BUCKET_LEAF = 5;
export const EMPTY_LEAF = 6;
export const FREELIST = 7;
/** A branch that cannot be read. */
export const BROKEN = 8;

/** Kind 1, damage 1, count 2, overflow 4, start of a branch's elements 4, and two revisions of 12 bytes each. */
const BYTES_PER_PAGE = 36;

/** Creates an empty page index. @returns undefined if the pages need more memory than `maxBytes` */
export function createPageIndex(pages: number, maxBytes: number) {
  let available = maxBytes - pages * BYTES_PER_PAGE;
  if (available < 0) return undefined;
  const blocks: BranchBlock[] = [];
  return {
    kinds: new Uint8Array(pages),
    /** The first damage in each page: its index in `DAMAGE_CODES` plus 1, or 0 if there is none. */
    damages: new Uint8Array(pages),
    /** The number of elements in each page. */
    counts: new Uint16Array(pages),
    /** The number of overflow pages of each page. */
    overflows: new Uint32Array(pages),
    /** The first and the last revision of a page, in two columns each. */
    firstMains: new Float64Array(pages),
    firstSuffixes: new Uint32Array(pages),
    lastMains: new Float64Array(pages),
    lastSuffixes: new Uint32Array(pages),
    /** The position of each branch's first element. See `getBranchElement`. */
    branchStarts: new Uint32Array(pages),
    blocks,
    /** The number of elements in the last block. */
    blockUsed: BLOCK_ELEMENTS,
    /** The pages whose keys are not revisions. */
    textPages: new Map<number, TextPage>(),
    /** Reserves memory. @returns false if the budget is exceeded */
    reserve(bytes: number): boolean {
      available -= bytes;
      return available >= 0;
    },
  };
}

/** A page whose keys are not revisions: there are few of them. */
export interface TextPage {
  /** All keys of a branch; the first and the last of a leaf. */
  keys: Buffer[];
  children: number[];
  buckets: BucketElement[];
  /** The values of etcd's bucket `meta` that are used, by key, and an empty value for each member ID. */
  values: Map<string, Buffer>;
  /** Whether etcd can read each value of the leaf as a lease. */
  areLeases: boolean;
  areAlarms: boolean;
}

/** A bucket's name and value in its parent's page. */
export interface BucketElement {
  name: Buffer;
  value: Buffer;
}

/** Elements of branches. They are stored in blocks, so that growing copies nothing. */
interface BranchBlock {
  children: Uint32Array;
  mains: Float64Array;
  suffixes: Uint32Array;
}

/** More elements than one branch can have. */
const BLOCK_ELEMENTS = 2 ** 16;
const BYTES_PER_BLOCK = BLOCK_ELEMENTS * 16;
const MAX_CHILD = 2 ** 32 - 1;

/** Adds an element to a branch whose keys are revisions, in order. @returns false if there is not enough memory */
export function addBranchElement(
  index: PageIndex,
  page: number,
  element: number,
  child: number,
  { main, suffix }: RevisionKey,
): boolean {
  if (element === 0 && !startBranch(index, page)) return false;
  const at = (index.branchStarts[page] ?? 0) + element;
  const block = index.blocks[Math.floor(at / BLOCK_ELEMENTS)];
  if (block === undefined) return false;
  const offset = at % BLOCK_ELEMENTS;
  block.children[offset] = Math.min(child, MAX_CHILD); // no file has that many pages either
  block.mains[offset] = main;
  block.suffixes[offset] = suffix;
  return true;
}

function startBranch(index: PageIndex, page: number): boolean {
  const count = index.counts[page] ?? 0;
  if (index.blockUsed + count > BLOCK_ELEMENTS) {
    if (!index.reserve(BYTES_PER_BLOCK)) return false;
    index.blocks.push({
      children: new Uint32Array(BLOCK_ELEMENTS),
      mains: new Float64Array(BLOCK_ELEMENTS),
      suffixes: new Uint32Array(BLOCK_ELEMENTS),
    });
    index.blockUsed = 0;
  }
  index.branchStarts[page] = (index.blocks.length - 1) * BLOCK_ELEMENTS + index.blockUsed;
  index.blockUsed += count;
  return true;
}

/** Returns an element of a branch whose keys are revisions. */
export function getBranchElement(
  { branchStarts, blocks }: PageIndex,
  page: number,
  element: number,
): RevisionKey & { child: number } {
  const at = (branchStarts[page] ?? 0) + element;
  const block = blocks[Math.floor(at / BLOCK_ELEMENTS)];
  const offset = at % BLOCK_ELEMENTS;
  return {
    child: block?.children[offset] ?? MAX_CHILD,
    main: block?.mains[offset] ?? 0,
    suffix: block?.suffixes[offset] ?? 0,
  };
}

/** What can be wrong with the structure of a database. Each message continues a sentence that begins with the page. */
const DAMAGES = {
  'no-page': 'the tree leads to it, but no page begins there',
  outside: 'the tree leads to it, but the file does not have it',
  twice: 'the tree leads to it twice',
  'overflow-outside': 'it continues after the end of the file',
  element: 'an element is not within the page, or not directly after the one before',
  'element-kind': 'an element has a wrong kind',
  'key-size': 'a key has an impossible length',
  'key-order': 'its keys are not in order',
  'out-of-place': 'its keys do not fit between those of the adjacent pages',
  'no-revision': 'a key is not a revision',
  'no-key-value': 'a value is not a KeyValue',
  'no-lease': 'a value is not a lease',
  'no-alarm': 'a key is not an alarm',
  'too-deep': 'the tree is deeper than that of any real database',
  'no-children': 'it is a branch without children',
  bucket: 'a bucket cannot be read',
  freelist: 'the list of free pages cannot be read',
  'free-and-used': 'it is in use, but also in the list of free pages',
  lost: 'it is neither in use nor in the list of free pages',
  'no-bucket': 'the bucket is missing',
  missing: 'the file ends within it',
  'no-term': 'the term cannot be read',
  'no-consistent-index': 'consistent_index cannot be read',
  'no-compact-revision': 'a compact revision cannot be read',
} as const;

export type DamageCode = keyof typeof DAMAGES;

/** Something that is wrong with a database, and where. */
export interface Damage {
  code: DamageCode;
  /** Undefined if the damage is not in a single page. */
  page?: number;
  /** Undefined if the damage is in the root bucket. */
  bucket?: string;
}

export function describeDamage({ code, page, bucket }: Damage): string {
  const where = [
    ...(page === undefined ? [] : [`page ${page}`]),
    ...(bucket === undefined ? [] : [`bucket ${bucket}`]),
  ].join(', ');
  return `${where}: ${DAMAGES[code]}`;
}

const isDamageCode = (text: string): text is DamageCode => text in DAMAGES;
const DAMAGE_CODES: readonly DamageCode[] = Object.keys(DAMAGES).filter(isDamageCode);

/** Records the damage of a page, unless it already has one. */
export function recordDamage({ damages }: PageIndex, page: number, code: DamageCode): void {
  if (damages[page] === 0) damages[page] = DAMAGE_CODES.indexOf(code) + 1;
}

export const getDamage = ({ damages }: PageIndex, page: number): DamageCode | undefined =>
  DAMAGE_CODES[(damages[page] ?? 0) - 1];
