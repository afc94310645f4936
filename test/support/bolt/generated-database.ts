import { buildBoltFile, META } from './file.ts';
import {
  type BranchElement,
  countBranchKeys,
  encodeBucket,
  encodeInlineBucket,
  type LeafElement,
  writeBranch,
  writeLeaf,
  writeStale,
} from './pages.ts';

/**
 * An etcd database of any size, generated chunk by chunk on demand, so it is never completely on disk or in memory.
 * Every key is written once per round, with zeros as its value, and nothing is compacted. The leaves of the bucket
 * `key` form groups, which are shuffled in the file. The last leaf of a group has overflow pages, with its second key
 * on one of them, and is followed by an unreachable page.
 */
export interface GeneratedDatabase {
  bytes: number;
  pages: number;
  keys: number;
  revisions: number;
  /** The newest revision. */
  revision: number;
  /** The content of the file. Each chunk is overwritten when the next one is requested. */
  chunks(): Generator<Buffer, void>;
}

const PAGE_BYTES = 4096;
const ROOT = 2;
const FIRST_GROUP = 3;
const LEAVES_IN_GROUP = 64;
const OVERFLOW_PAGES = 15;
const GROUP_PAGES = LEAVES_IN_GROUP + OVERFLOW_PAGES + 1;
const ENTRIES_IN_LEAF = 2;
const VALUE_BYTES = 1900;
const LARGE_VALUE_BYTES = OVERFLOW_PAGES * PAGE_BYTES;
/** The distance between logically adjacent groups: a prime that divides no group count used here. */
const STRIDE = 1_000_003;
const FIRST_REVISION = 2;
const REVISION_BYTES = 17;
const FANOUT = countBranchKeys(PAGE_BYTES, REVISION_BYTES);
const RESOURCES = ['configmaps', 'events', 'pods', 'secrets'];
const NAMESPACES = 250;

const IN_META: LeafElement[] = [
  { key: Buffer.from('consistent_index'), value: Buffer.from('000000003b9aca00', 'hex') },
  { key: Buffer.from('storageVersion'), value: Buffer.from('3.6.0') },
  { key: Buffer.from('term'), value: Buffer.from('0000000000000002', 'hex') },
];

/** One level of the tree's branch pages, those next to the leaves first. */
interface Level {
  firstPage: number;
  pages: number;
  /** The number of leaves below one page of this level. */
  leaves: number;
}

/** @param about the approximate size in bytes; the file has at least two groups, all complete */
export function generateDatabase(about: number, keys: number): GeneratedDatabase {
  const groups = Math.max(2, Math.ceil(about / (GROUP_PAGES * PAGE_BYTES)));
  const leaves = groups * LEAVES_IN_GROUP;
  const revisions = leaves * ENTRIES_IN_LEAF;
  const branches = FIRST_GROUP + groups * GROUP_PAGES;
  const levels = buildLevels(leaves, branches);
  const pages = branches + levels.reduce((sum, level) => sum + level.pages, 0);
  const positions = locateGroups(groups);
  const getPage = (leaf: number): number =>
    FIRST_GROUP +
    Number(positions[Math.floor(leaf / LEAVES_IN_GROUP)]) * GROUP_PAGES +
    (leaf % LEAVES_IN_GROUP);

  function* chunks(): Generator<Buffer, void> {
    yield buildHead(pages);
    const group = Buffer.alloc(GROUP_PAGES * PAGE_BYTES);
    for (let position = 0; position < groups; position += 1) {
      group.fill(0);
      writeGroup(group, FIRST_GROUP + position * GROUP_PAGES, (position * STRIDE) % groups, keys);
      yield group;
    }
    const page = Buffer.alloc(PAGE_BYTES);
    for (const [depth, level] of levels.entries()) {
      const below = levels[depth - 1];
      const getChild = (leaf: number): number =>
        below === undefined ? getPage(leaf) : below.firstPage + leaf / below.leaves;
      for (let number = 0; number < level.pages; number += 1) {
        page.fill(0);
        const first = number * level.leaves;
        const elements = buildBranchElements(
          first,
          Math.min(leaves, first + level.leaves),
          below?.leaves ?? 1,
          getChild,
        );
        writeBranch(page, level.firstPage + number, elements);
        yield page;
      }
    }
  }

  return {
    bytes: pages * PAGE_BYTES,
    pages,
    keys,
    revisions,
    revision: FIRST_REVISION + revisions - 1,
    chunks,
  };
}

function buildLevels(leaves: number, firstPage: number): Level[] {
  const levels: Level[] = [];
  let below = 1;
  let first = firstPage;
  do {
    below *= FANOUT;
    const level: Level = { firstPage: first, pages: Math.ceil(leaves / below), leaves: below };
    levels.push(level);
    first += level.pages;
  } while (below < leaves);
  return levels;
}

/** The position of each group in the file: the inverse of the mapping from position to group. */
function locateGroups(groups: number): Uint32Array {
  const positions = new Uint32Array(groups);
  for (let position = 0; position < groups; position += 1) positions[(position * STRIDE) % groups] = position;
  return positions;
}

/** The two meta pages and the root. As in etcd, all buckets but one are inline. */
function buildHead(pages: number): Buffer {
  const head = buildBoltFile({
    pages: FIRST_GROUP,
    pageBytes: PAGE_BYTES,
    change: (meta) => void meta.writeBigUInt64LE(BigInt(pages), META.pages),
  });
  writeLeaf(head.subarray(ROOT * PAGE_BYTES), ROOT, [
    ...['alarm', 'auth', 'authRoles', 'authUsers', 'cluster'].map((name) => buildBucket(name)),
    buildBucket('key', encodeBucket(pages - 1)),
    ...['lease', 'members', 'members_removed'].map((name) => buildBucket(name)),
    buildBucket('meta', encodeInlineBucket(IN_META)),
  ]);
  return head;
}

const buildBucket = (name: string, value = encodeInlineBucket([])): LeafElement => ({
  key: Buffer.from(name),
  value,
  isBucket: true,
});

function writeGroup(bytes: Buffer, firstPage: number, group: number, keys: number): void {
  const last = LEAVES_IN_GROUP - 1;
  for (let leaf = 0; leaf < LEAVES_IN_GROUP; leaf += 1) {
    const first = (group * LEAVES_IN_GROUP + leaf) * ENTRIES_IN_LEAF;
    const elements = [
      buildEntry(first, keys, leaf === last ? LARGE_VALUE_BYTES : VALUE_BYTES),
      buildEntry(first + 1, keys, VALUE_BYTES),
    ];
    writeLeaf(
      bytes.subarray(leaf * PAGE_BYTES),
      firstPage + leaf,
      elements,
      leaf === last ? OVERFLOW_PAGES : 0,
    );
  }
  const stale = GROUP_PAGES - 1;
  writeStale(bytes.subarray(stale * PAGE_BYTES), firstPage + stale);
}

/** The branch elements of the nodes whose first leaves are `first`, `first + step`, ... below `end`. */
function buildBranchElements(
  first: number,
  end: number,
  step: number,
  getPage: (leaf: number) => number,
): BranchElement[] {
  const elements: BranchElement[] = [];
  for (let leaf = first; leaf < end; leaf += step)
    elements.push({ key: encodeRevisionKey(leaf * ENTRIES_IN_LEAF), page: getPage(leaf) });
  return elements;
}

/** The write with that number, counted from 0, as etcd's bucket `key` has it. */
function buildEntry(number: number, keys: number, valueBytes: number): LeafElement {
  const key = number % keys;
  const name = Buffer.from(
    `/registry/${RESOURCES[key % RESOURCES.length]}/namespace-${key % NAMESPACES}/object-${key}`,
  );
  const head = Buffer.alloc(name.length + 40);
  let at = encodeBytesField(head, 0, 1, name.length);
  at += name.copy(head, at);
  at = encodeNumberField(head, at, 2, FIRST_REVISION + key);
  at = encodeNumberField(head, at, 3, FIRST_REVISION + number);
  at = encodeNumberField(head, at, 4, Math.floor(number / keys) + 1);
  at = encodeBytesField(head, at, 5, valueBytes);
  return { key: encodeRevisionKey(number), value: head.subarray(0, at), zeros: valueBytes };
}

function encodeRevisionKey(number: number): Buffer {
  const key = Buffer.alloc(REVISION_BYTES);
  key.writeUInt32BE(FIRST_REVISION + number, 4);
  key.write('_', 8);
  return key;
}

const encodeNumberField = (bytes: Buffer, at: number, field: number, value: number): number =>
  writeVarint(bytes, writeVarint(bytes, at, field * 8), value);

const encodeBytesField = (bytes: Buffer, at: number, field: number, length: number): number =>
  writeVarint(bytes, writeVarint(bytes, at, field * 8 + 2), length);

/** Writes a protobuf varint of up to 32 bits, and returns the offset of the next byte. */
function writeVarint(bytes: Buffer, at: number, value: number): number {
  let rest = value;
  let end = at;
  while (rest > 127) {
    bytes[end++] = (rest & 127) | 128;
    rest >>>= 7;
  }
  bytes[end++] = rest;
  return end;
}
