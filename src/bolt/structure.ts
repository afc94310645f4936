import { type Meta, createMetaReader } from './file/layout.ts';
import { type Damage, FREELIST, createPageIndex, type PageIndex } from './file/page-index.ts';
import { type FreePages, createPagesReader } from './file/pages.ts';
import {
  type Bucket,
  countReached,
  ETCD_BUCKETS,
  findLostPage,
  markReached,
  readBucket,
  readRoot,
  type Tree,
} from './file/tree.ts';
import { createRevisionKey, readRevisionKey } from './file/values.ts';

/**
 * Start here. This directory reads etcd's database, a file of bbolt, while it streams. Nothing can seek in it, so it is read
 * twice.
 *
 * 1. This file checks the structure, and finds the pages that are in use. What it calls, in this order:
 *    - `file/layout.ts`: the meta pages at the beginning of the file;
 *    - `file/pages.ts`: cuts the stream into pages;
 *    - `file/page-reader.ts`, `page-keys.ts`, `values.ts`: a page, its keys, and what etcd wrote into them;
 *    - `file/page-index.ts`: what is kept of each page, and the list of all kinds of damage;
 *    - `file/tree.ts`: at the end, the walk from the root through the pages in use and etcd's buckets.
 * 2. `leaves.ts` reads the revisions in those pages, and passes them to visitors: `usage/` counts what fills the database,
 *    `diff.ts` finds what changed between two, `hash.ts` computes etcd's HashKV, `repack.ts` predicts the size after a
 *    defragmentation. `keys.ts` gives each key a number, and has the memory budget that they share.
 *
 * For a snapshot that is not stored, `scan.ts` does both in one pass: for `digest.ts` and `size.ts`.
 */

/** What the structure check finds in an intact database. */
export interface Structure {
  meta: Meta;
  /** The number of keys in all buckets, as `etcdutl snapshot status` of etcd 3.5 counts them. */
  keys: number;
  /** The newest revision. */
  revision: number;
  /** History up to this revision is gone; -1 before the first compaction, as in HashKV. */
  compactRevision: number;
  /** The revision of a compaction that has not finished; undefined if there is none. */
  compactingTo?: number;
  /**
   * Describes a gap in the history after the last compaction: the file has lost pages, although etcd starts on it. A member with
   * such a file is damaged, but a backup of it can still be restored.
   */
  loss?: string;
  /** The last entry of the raft log that is in the file; 0 if the file does not say. */
  consistentIndex: number;
  /** The number of leases, and the size of their pages. */
  leases: { count: number; bytes: number };
  /** The number of current members. */
  memberCount: number;
  /** The IDs of the current and the removed members. The database has no cluster ID. */
  memberIds: string[];
  /** The pages of the leaves in the bucket `key`, in the order of their revisions. */
  leaves: Uint32Array;
  /** The number of pages that those leaves take, with their overflow pages. */
  leafPages: number;
  /** The number of all pages in use. */
  usedPages: number;
  /** The only leaf of the bucket `key`, if that is so small that it lies within the root. */
  inlineLeaf?: Buffer;
}

/** Returns the revision up to which history is gone, or may be gone during an unfinished compaction. */
export const getCompactRevision = ({ compactRevision, compactingTo = compactRevision }: Structure): number =>
  compactingTo;

/** The result of the structure check. `not-checked`: it exceeded the memory budget, so nothing is known about the file. */
export type StructureCheck =
  { kind: 'intact'; structure: Structure } | { kind: 'damaged'; damage: Damage } | { kind: 'not-checked' };

/** The memory budget for the page index, and afterwards for the data about the keys. */
export const MAX_STRUCTURE_BYTES = 128 * 2 ** 20;

/** Reads the structure of a database while it streams. */
export function createStructureReader(maxBytes = MAX_STRUCTURE_BYTES) {
  const metas = createMetaReader();
  let pages: Pages | undefined;
  let isOverBudget = false;
  let position = 0;
  return {
    /** Takes the next bytes of the file. @throws NotADatabase as early as possible */
    take(bytes: Buffer): void {
      metas.take(bytes);
      const meta = metas.getMeta();
      if (meta !== undefined && !isOverBudget) {
        pages ??= startPages(meta, maxBytes);
        isOverBudget = pages === undefined || pages.take(bytes, position) === 'over-budget';
        if (isOverBudget) pages = undefined; // frees its memory
      }
      position += bytes.length;
    },
    /** Call this once, at the end of the file. Missing pages count as damaged. */
    check(): StructureCheck {
      const meta = metas.getMeta();
      if (meta === undefined || position < meta.pages * meta.pageSize)
        return toDamagedCheck({
          page: Math.floor(position / (meta?.pageSize ?? position + 1)),
          code: 'missing',
        });
      if (pages === undefined) return { kind: 'not-checked' };
      const { index, free } = pages;
      pages = undefined;
      return checkTree(meta, index, free);
    },
  };
}

type Pages = NonNullable<ReturnType<typeof startPages>>;

function startPages(meta: Meta, maxBytes: number) {
  const bitmapBytes = Math.ceil(meta.pages / 8);
  const index = createPageIndex(meta.pages, maxBytes - 2 * bitmapBytes);
  if (index === undefined) return undefined;
  const free: FreePages = new Uint8Array(meta.freelist === undefined ? 0 : bitmapBytes);
  return { index, free, take: createPagesReader(meta, index, free) };
}

const toDamagedCheck = (damage: Damage): StructureCheck => ({ kind: 'damaged', damage });

function checkTree(meta: Meta, index: PageIndex, free: FreePages): StructureCheck {
  const { pages, freelist, root, littleEndian } = meta;
  const tree: Tree = { first: 2, pages, index, free, reached: new Uint8Array(Math.ceil(pages / 8)) };
  if (freelist !== undefined) {
    const isReadable = index.kinds[freelist] === FREELIST && index.damages[freelist] === 0;
    const code = isReadable ? markReached(tree, freelist) : 'freelist';
    if (code !== undefined) return toDamagedCheck({ page: freelist, code });
  }
  const elements = readRoot(tree, root);
  if (!elements.ok) return toDamagedCheck(elements.damage);
  const buckets = new Map<string, Bucket>();
  for (const element of elements.value) {
    const bucket = readBucket(tree, element, littleEndian);
    if (!bucket.ok) return toDamagedCheck(bucket.damage);
    buckets.set(element.name.toString(), bucket.value);
  }
  const lost = freelist === undefined ? undefined : findLostPage(tree);
  if (lost !== undefined) return toDamagedCheck({ page: lost, code: 'lost' });
  return checkBuckets(meta, buckets, tree.first + countReached(tree));
}

function checkBuckets(meta: Meta, buckets: ReadonlyMap<string, Bucket>, usedPages: number): StructureCheck {
  const missing = ETCD_BUCKETS.find((name) => !buckets.has(name));
  const keySpace = buckets.get('key');
  const values = buckets.get('meta')?.values;
  if (missing !== undefined || keySpace === undefined || values === undefined)
    return toDamagedCheck({ bucket: missing ?? 'key', code: 'no-bucket' });
  const consistentIndex = values.get('consistent_index');
  // etcd before 3.5 writes it together with the first key.
  if (consistentIndex === undefined ? keySpace.keys > 0 : consistentIndex.length !== 8)
    return toDamagedCheck({ bucket: 'meta', code: 'no-consistent-index' });
  const term = values.get('term'); // etcd before 3.5 does not write it
  if (term !== undefined && term.length !== 8) return toDamagedCheck({ bucket: 'meta', code: 'no-term' });
  const finished = parseCompactRevision(values.get('finishedCompactRev'));
  const scheduled = parseCompactRevision(values.get('scheduledCompactRev'));
  if (Number.isNaN(finished + scheduled))
    return toDamagedCheck({ bucket: 'meta', code: 'no-compact-revision' });
  return {
    kind: 'intact',
    structure: {
      meta,
      keys: [...buckets.values()].reduce((sum, { keys }) => sum + keys, 0),
      revision: Math.max(1, keySpace.lastRevision, finished, scheduled),
      compactRevision: finished,
      ...(scheduled > finished && { compactingTo: scheduled }),
      ...(keySpace.lastGap > Math.max(0, finished, scheduled) && {
        loss: `revision ${keySpace.lastGap} is missing, although it was not compacted`,
      }),
      consistentIndex: Number(consistentIndex?.readBigUInt64BE() ?? 0),
      leases: measureLeases(meta, buckets.get('lease')),
      memberCount: buckets.get('members')?.keys ?? 0,
      memberIds: ['members', 'members_removed'].flatMap((name) => [
        ...(buckets.get(name)?.values.keys() ?? []),
      ]),
      leaves: keySpace.leaves,
      leafPages: keySpace.leafPages,
      usedPages,
      ...(keySpace.inline !== undefined && keySpace.keys > 0 && { inlineLeaf: keySpace.inline }),
    },
  };
}

function measureLeases({ pageSize }: Meta, bucket: Bucket | undefined): Structure['leases'] {
  if (bucket === undefined || bucket.keys === 0) return { count: 0, bytes: 0 };
  return { count: bucket.keys, bytes: bucket.inline?.length ?? bucket.leafPages * pageSize };
}

/** Parses a compact revision. @returns -1 if there was no compaction, NaN if it cannot be read */
function parseCompactRevision(value: Buffer | undefined): number {
  if (value === undefined) return -1;
  const revision = createRevisionKey();
  const view = new DataView(value.buffer, value.byteOffset, value.length);
  return readRevisionKey(view, 0, value.length, revision) ? revision.main : Number.NaN;
}
