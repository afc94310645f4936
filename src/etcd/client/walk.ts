import {
  FIRST_KEY,
  getNextKey,
  getPrefixEnd,
  isBelow,
  type KeyRange,
  type Page,
  type ReadPage,
} from './keys.ts';

// The one walk over many keys. For each request, etcd counts all keys of the range, whatever the limit, and writes wait meanwhile
// (`Revisions` in mvcc/index.go). So the rest of a large range is not requested again, but divided. Each key is then counted once or
// twice for each place where the keys branch before it, instead of once for each page or group before it.

/** A rest of this many pages is not divided: that would cost more requests than it saves. */
const UNDIVIDED_PAGES = 8;

interface Walk {
  read: ReadPage;
  pageSize: number;
  /** Sees each page, and may consume more of its range than the page has. */
  consume: (page: Page, range: KeyRange) => Promise<Position> | Position;
  /** Whether a rest with this many keys is left out. */
  skips?: (count: number) => boolean;
}

interface Position {
  /** The number of keys that were consumed. */
  count: number;
  /** Where the rest begins. */
  from: Buffer;
  /** A prefix of the last key. The first part of a divided rest ends with this prefix. */
  near: Buffer;
}

/** Yields the pages of a range in order. @returns the number of its keys */
async function* walkRange(walk: Walk, range: KeyRange): AsyncGenerator<Page['keys'], number> {
  const page = await walk.read(range, walk.pageSize);
  if (page.count === 0 || walk.skips?.(page.count)) return page.count;
  const position = await walk.consume(page, range);
  yield page.keys;
  let [from, left] = [position.from, page.count - position.count];
  if (left === 0) return page.count;
  for (const cut of listCuts(position.near, range.below)) {
    if (left <= UNDIVIDED_PAGES * walk.pageSize || walk.skips?.(left)) break;
    if (!isBelow(from, cut)) continue;
    left -= yield* walkRange(walk, { from, below: cut });
    from = cut;
  }
  // Even if nothing seems to be left: new keys may have been counted instead of the last ones.
  if (!walk.skips?.(left)) yield* walkRange(walk, { from, below: range.below });
  return page.count;
}

const ALL_BYTES = Uint8Array.from({ length: 256 }, (_, byte) => byte);
/** What most names consist of. If a key has one of these, each run of other bytes is probably empty, and gets only one request. */
const USUAL_BYTES = Buffer.from('-./0123456789abcdefghijklmnopqrstuvwxyz');

/** Where to divide the keys after `near`: at the end of each of its prefixes, and then at each byte that follows the range's own prefix. */
function* listCuts(near: Buffer, below: Buffer): Generator<Buffer> {
  let depth = near.length;
  for (; depth > 0; depth -= 1) {
    const cut = getPrefixEnd(near.subarray(0, depth));
    if (cut.equals(FIRST_KEY) || !isBelow(cut, below)) break;
    yield cut;
  }
  const current = near[depth];
  for (const byte of current === undefined || USUAL_BYTES.includes(current) ? USUAL_BYTES : ALL_BYTES) {
    const cut = Buffer.from([...near.subarray(0, depth), byte]);
    if (byte > 0 && isBelow(cut, below)) yield cut;
  }
}

/** The most keys in one page. etcd reads their values too, so a larger page would take too much of its memory. */
const MAX_PAGE_SIZE = 1000;

/** Lists the keys of a range in pages. etcd could sort them by age, but would read all their values into memory for it. */
export const listPages = (
  read: ReadPage,
  range: KeyRange,
  pageSize = MAX_PAGE_SIZE,
): AsyncIterable<Page['keys']> =>
  walkRange({ read, pageSize: Math.min(MAX_PAGE_SIZE, pageSize), consume: consumePage }, range);

/** For keys that are listed several times. Later listings request the pages of the first one, so etcd counts each key once. */
export function createLister(
  read: ReadPage,
  range: KeyRange,
  pageSize: number,
): () => AsyncIterable<Page['keys']> {
  let cuts: Buffer[] = [];
  return async function* list() {
    const ends: Buffer[] = [];
    for (const [index, from] of [range.from, ...cuts].entries())
      for await (const keys of listPages(read, { from, below: cuts[index] ?? range.below }, pageSize)) {
        ends.push(...keys.slice(-1).map(({ key }) => getNextKey(key)));
        yield keys;
      }
    cuts = ends.slice(0, -1);
  };
}

function consumePage({ keys }: Page): Position {
  const [first = FIRST_KEY, last = FIRST_KEY] = [keys[0]?.key, keys.at(-1)?.key];
  // Longer prefixes probably have less than a page.
  const shared = last.findIndex((byte, at) => byte !== first[at]);
  return {
    count: keys.length,
    from: getNextKey(last),
    near: shared < 0 ? last : last.subarray(0, shared + 1),
  };
}

/** Consecutive keys that belong together. */
export interface Group {
  first: Buffer;
  /** Undefined for a single key that is in no group. */
  prefix: Buffer | undefined;
  count: number;
}

/** One request passes several small groups, and loads few values. */
export const GROUP_PAGE_SIZE = 16;

/**
 * Counts the keys of a range by group, in order. `read` must stay at one revision.
 * @param findPrefix returns the prefix of the group that begins with a key
 * @param maxGroups after this many, the walk only looks for a group with most of the keys
 */
export async function* countGroups(
  read: ReadPage,
  range: KeyRange,
  findPrefix: (key: Buffer) => Buffer | undefined,
  maxGroups: number,
): AsyncGenerator<Group, void> {
  let [total, found] = [0, 0];
  let groups: Group[] = [];

  async function consume(page: Page, { below }: KeyRange): Promise<Position> {
    total ||= page.count;
    groups = groupKeys(page, findPrefix);
    found += groups.length;
    const last = groups.at(-1);
    if (last?.prefix === undefined || page.keys.length === page.count) return consumePage(page);
    const end = getPrefixEnd(last.prefix);
    const from = end.equals(FIRST_KEY) || !isBelow(end, below) ? below : end;
    const before = page.keys.length - last.count;
    last.count = (await read({ from: last.first, below: from }, GROUP_PAGE_SIZE)).count;
    return { count: before + last.count, from, near: last.prefix };
  }

  const skips = (count: number): boolean => count <= (found < maxGroups ? 0 : total / 2);
  for await (const _page of walkRange({ read, pageSize: GROUP_PAGE_SIZE, consume, skips }, range))
    yield* groups;
}

function groupKeys({ keys }: Page, findPrefix: (key: Buffer) => Buffer | undefined): Group[] {
  const groups: Group[] = [];
  for (const { key } of keys) {
    const last = groups.at(-1);
    if (last?.prefix?.equals(key.subarray(0, last.prefix.length))) last.count += 1;
    else groups.push({ first: key, prefix: findPrefix(key), count: 1 });
  }
  return groups;
}
