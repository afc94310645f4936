import { ELEMENT_BYTES, PAGE_HEADER_BYTES } from './file/layout.ts';
import type { Entry } from './leaves.ts';
import type { Structure } from './structure.ts';

// A defragmentation copies the revisions into new leaves, which can take more or fewer pages than the current ones. This file
// follows etcd's `defragdb` (server/storage/backend/backend.go) and bbolt's `splitIndex` (node.go).

/** A leaf ends before the record that would pass this part of a page. */
const FILL = 0.9;
/** A leaf has at least this many records, however large they are. So two records of 2.1 kB take 8 KiB. */
const MIN_RECORDS = 2;

/**
 * etcd packs the records in revision order, but the leaves arrive in file order. Records of different times would fit together
 * better than real neighbors do. So each section of the revision order is packed by itself.
 */
const MAX_SECTIONS = 2 ** 14;
const MIN_SECTION_LEAVES = 32;

/** The new file has the page size of etcd's host, usually this one. A restored file can have another. */
const USUAL_PAGE_BYTES = 4096;

/**
 * Creates a visitor that packs the records into leaves as a defragmentation does. Its memory is constant. Records that arrive in
 * revision order need no call of `leaf`.
 */
export function createRepacker({
  meta,
  leaves,
  leafPages,
}: Pick<Structure, 'meta' | 'leaves' | 'leafPages'>) {
  const { pageSize } = meta;
  const room = Math.floor(FILL * pageSize) - PAGE_HEADER_BYTES;
  const sectionLeaves = Math.max(MIN_SECTION_LEAVES, Math.ceil(leaves.length / MAX_SECTIONS));
  /** The leaf that is being filled, for each section. */
  const open = { bytes: new Uint32Array(MAX_SECTIONS), records: new Uint16Array(MAX_SECTIONS) };
  const full = { bytes: 0, pages: 0 };
  let [section, bytes, records] = [0, 0, 0];
  return {
    leaf(rank: number): void {
      section = Math.floor(rank / sectionLeaves);
      bytes = open.bytes[section] ?? 0;
      records = open.records[section] ?? 0;
    },
    entry({ recordAt, recordEnd }: Pick<Entry, 'recordAt' | 'recordEnd'>): void {
      const size = ELEMENT_BYTES + recordEnd - recordAt;
      if (records >= MIN_RECORDS && bytes + size > room) {
        full.bytes += bytes;
        full.pages += Math.ceil((PAGE_HEADER_BYTES + bytes) / pageSize);
        bytes = 0;
        records = 0;
      }
      open.bytes[section] = bytes += size;
      open.records[section] = records += 1;
    },
    /** The bytes that a defragmentation would add to the size in use; negative if the new leaves take fewer pages. */
    getGrowth(): number {
      if (full.pages === 0) return 0;
      // etcd continues each open leaf with the next section, so it has the usual overhead, but less than a page of it.
      const overhead = (full.pages * pageSize) / full.bytes;
      const rest = open.bytes.reduce((sum, one) => sum + Math.min(one * overhead, one + pageSize), 0);
      const growth = (full.pages + Math.round(rest / pageSize) - leafPages) * pageSize;
      return pageSize === USUAL_PAGE_BYTES ? growth : Math.max(0, growth);
    },
  };
}
