// The layout of a bbolt file: the header of each page (internal/common/page.go, inode.go and bucket.go), and the two meta
// pages at the beginning (internal/common/meta.go).

export const PAGE_HEADER_BYTES = 16;
/** The offset of the number of elements in a page header. */
export const ELEMENT_COUNT_OFFSET = 10;
/** The size of an element, in a branch and in a leaf. */
export const ELEMENT_BYTES = 16;
/** The size of the header before an inline bucket's page. The value of any other bucket is only this header. */
export const BUCKET_HEADER_BYTES = 16;
/** bbolt refuses longer keys. */
export const MAX_KEY_BYTES = 32_768;

export const BRANCH_PAGE = 0x01;
export const LEAF_PAGE = 0x02;
export const FREELIST_PAGE = 0x10;

/** The flag of a leaf's element whose value is a bucket. */
export const BUCKET_ELEMENT = 0x01;

const TWO_TO_32 = 2 ** 32;

/** A part of the file, with its position. */
export interface FileSlice {
  view: DataView;
  /** The file offset of the first byte. */
  from: number;
  /** The file offset after the last byte. */
  to: number;
}

export const toFileSlice = (bytes: Buffer, from: number): FileSlice => ({
  view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length),
  from,
  to: from + bytes.length,
});

export interface PageHeader {
  page: number;
  flags: number;
  /** The number of elements. */
  count: number;
  /** The number of overflow pages that follow the first page. */
  overflow: number;
}

/** Reads the header at the offset `start`. Undefined if it does not name this page, for example in the middle of a value. */
export function readPageHeader(
  { view, from }: FileSlice,
  page: number,
  start: number,
  littleEndian: boolean,
): PageHeader | undefined {
  const at = start - from;
  if (readPageId(view, at, littleEndian) !== page) return undefined;
  return {
    page,
    flags: view.getUint16(at + 8, littleEndian),
    count: view.getUint16(at + ELEMENT_COUNT_OFFSET, littleEndian),
    overflow: view.getUint32(at + 12, littleEndian),
  };
}

/** Reads a page's number. It is exact up to 2^53, and no file has more pages. */
export const readPageId = (view: DataView, at: number, littleEndian: boolean): number => {
  const first = view.getUint32(at, littleEndian);
  const second = view.getUint32(at + 4, littleEndian);
  return littleEndian ? second * TWO_TO_32 + first : first * TWO_TO_32 + second;
};

/** The bytes are not a database of etcd. The message says why, and continues "the snapshot is not an etcd database: ". */
export class NotADatabase extends Error {}

/** What the meta pages say about the file. */
export interface Meta {
  /** The page size in bytes. */
  pageSize: number;
  /** The high-water mark: bbolt has not used any page from here on. */
  pages: number;
  /** The page of the root bucket. */
  root: number;
  /** The first page of the freelist; undefined if the file has none, as etcd writes it on Linux. */
  freelist?: number;
  /** The byte order of all numbers except those in etcd's own keys: that of the machine which wrote the file. */
  littleEndian: boolean;
}

/** The offset of each field of a meta page, after the page header. */
const AT = {
  magic: 0,
  version: 4,
  pageSize: 8,
  root: 16,
  freelist: 32,
  pages: 40,
  transaction: 48,
  checksum: 56,
};
const MAGIC = 0xed0cdaed;
const VERSION = 2;
const META_FLAG = 0x04;
const META_BYTES = 64;
const META_END = PAGE_HEADER_BYTES + META_BYTES;
/** bbolt takes the page size of the machine on which the database was created. */
const MIN_PAGE_BYTES = 512;
const MAX_PAGE_BYTES = 64 * 1024;
const NO_FREELIST = 0xffff_ffff_ffff_ffffn;

/** Reads the meta pages of a database while it streams. */
export function createMetaReader() {
  const start = Buffer.allocUnsafe(MAX_PAGE_BYTES + META_END);
  let filled = 0;
  let found: Meta | undefined;
  return {
    /** Takes the next bytes of the file, in chunks of any size. @throws NotADatabase as early as possible */
    take(bytes: Buffer): void {
      if (found !== undefined) return;
      filled += bytes.copy(start, filled);
      found = parseSnapshotMetas(start.subarray(0, filled));
    },
    /** Returns undefined until both meta pages have arrived. */
    getMeta: (): Meta | undefined => found,
    /** Returns the file's size in bytes according to its meta pages. */
    getDatabaseBytes: (): number | undefined => found && found.pages * found.pageSize,
  };
}

/**
 * Parses the two meta pages of a snapshot; undefined if they have not both arrived. bbolt's `Tx.WriteTo` writes the meta
 * page of its transaction, and a copy with the previous transaction number.
 */
function parseSnapshotMetas(start: Buffer): Meta | undefined {
  if (start.length < META_END) return undefined;
  const first = readMetaPage(start, 0, 0);
  const { pageSize, pages, root, freelist, transaction, littleEndian } = first;
  if (start.length < pageSize + META_END) return undefined;
  const second = readMetaPage(start, pageSize, 1);
  if (
    second.pageSize !== pageSize ||
    second.pages !== pages ||
    second.root !== root ||
    second.freelist !== freelist
  )
    throw new NotADatabase('its two meta pages do not belong together');
  if (second.transaction !== transaction - 1n)
    throw new NotADatabase('its two meta pages are not those of a snapshot');
  return {
    pageSize,
    pages: Number(pages),
    root: Number(root),
    ...(freelist !== NO_FREELIST && { freelist: Number(freelist) }),
    littleEndian,
  };
}

/** The first bytes of a file that contain both meta pages, whatever the page size is. */
export const META_PAGES_BYTES = 2 * MAX_PAGE_BYTES;

/**
 * Finds the meta page that bbolt uses in a member's database. bbolt writes the two pages alternately, and after a crash
 * one of them can be damaged.
 * @throws NotADatabase
 */
export function findCurrentMeta(start: Buffer) {
  const found: (ReturnType<typeof readMetaPage> & { offset: number })[] = [];
  let problem: NotADatabase | undefined;
  const tryPage = (offset: number, page: number): void => {
    try {
      if (offset + META_END <= start.length) found.push({ ...readMetaPage(start, offset, page), offset });
    } catch (error) {
      if (!(error instanceof NotADatabase)) throw error;
      problem ??= error;
    }
  };
  tryPage(0, 0);
  for (let size = MIN_PAGE_BYTES; size <= MAX_PAGE_BYTES && found.length < 2; size *= 2) tryPage(size, 1);
  const [newest] = found.toSorted((a, b) => Number(b.transaction - a.transaction));
  if (newest === undefined) throw problem ?? new NotADatabase('it is too short');
  return { ...newest, isOtherDamaged: found.length < 2 };
}

/** Builds the first two pages of a snapshot from the first bytes of a database, as bbolt's `Tx.WriteTo` does. */
export function buildSnapshotMetas(start: Buffer): Buffer {
  const { offset, pageSize, transaction, littleEndian } = findCurrentMeta(start);
  const pages = Buffer.alloc(2 * pageSize);
  for (const page of [0, 1]) {
    const at = page * pageSize;
    start.copy(pages, at, offset, offset + META_END);
    new DataView(pages.buffer, pages.byteOffset + at).setBigUint64(0, BigInt(page), littleEndian);
    const meta = new DataView(pages.buffer, pages.byteOffset + at + PAGE_HEADER_BYTES, META_BYTES);
    meta.setBigUint64(AT.transaction, transaction - BigInt(page), littleEndian);
    meta.setBigUint64(AT.checksum, computeChecksum(meta), littleEndian);
  }
  return pages;
}

/** Parses one meta page. @throws NotADatabase if bbolt would refuse it */
function readMetaPage(start: Buffer, offset: number, page: number) {
  const header = new DataView(start.buffer, start.byteOffset + offset, PAGE_HEADER_BYTES);
  const view = new DataView(start.buffer, start.byteOffset + offset + PAGE_HEADER_BYTES, META_BYTES);
  const littleEndian = isLittleEndian(view);
  const version = view.getUint32(AT.version, littleEndian);
  if (version !== VERSION) throw new NotADatabase(`it has the bbolt format ${version} instead of ${VERSION}`);
  if (view.getBigUint64(AT.checksum, littleEndian) !== computeChecksum(view))
    throw new NotADatabase('the checksum of a meta page is wrong');
  // The checksum does not cover the header.
  if (
    header.getBigUint64(0, littleEndian) !== BigInt(page) ||
    header.getUint16(8, littleEndian) !== META_FLAG
  )
    throw new NotADatabase('a meta page has a wrong type');
  const meta = {
    pageSize: view.getUint32(AT.pageSize, littleEndian),
    root: view.getBigUint64(AT.root, littleEndian),
    freelist: view.getBigUint64(AT.freelist, littleEndian),
    pages: view.getBigUint64(AT.pages, littleEndian),
    transaction: view.getBigUint64(AT.transaction, littleEndian),
    littleEndian,
  };
  checkSizes(meta);
  return meta;
}

function isLittleEndian(view: DataView): boolean {
  for (const littleEndian of [true, false])
    if (view.getUint32(AT.magic, littleEndian) === MAGIC) return littleEndian;
  throw new NotADatabase("a meta page does not begin with bbolt's magic number");
}

/** Checks the sizes in a meta page. A faulty writer can produce wrong numbers with a correct checksum. */
function checkSizes({ pageSize, root, pages }: { pageSize: number; root: bigint; pages: bigint }): void {
  if (pageSize < MIN_PAGE_BYTES || pageSize > MAX_PAGE_BYTES || (pageSize & (pageSize - 1)) !== 0)
    throw new NotADatabase(`its page size is ${pageSize} bytes`);
  if (pages > BigInt(Math.floor(Number.MAX_SAFE_INTEGER / pageSize)))
    throw new NotADatabase(`its number of pages is ${pages}`);
  // There are at least the two meta pages and the root.
  if (root < 2n || root >= pages) throw new NotADatabase(`its root is page ${root} of ${pages}`);
}

const FNV_OFFSET = 0xcbf29ce484222325n;
const FNV_PRIME = 0x100000001b3n;

/** FNV-1a with 64 bits, over all fields in front of the checksum. */
function computeChecksum(meta: DataView): bigint {
  let hash = FNV_OFFSET;
  for (let at = 0; at < AT.checksum; at += 1)
    hash = BigInt.asUintN(64, (hash ^ BigInt(meta.getUint8(at))) * FNV_PRIME);
  return hash;
}
