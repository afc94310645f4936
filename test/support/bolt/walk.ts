import assert from 'node:assert/strict';
import type { Entry, EntryVisitor } from '../../../src/bolt/leaves.ts';
import { META, PAGE_HEADER_BYTES } from './file.ts';

/** The content of an etcd database, read from a complete file in memory without the checks of src/bolt. */
export interface WalkedDatabase {
  /** The positions of the leaves of the bucket `key`, in revision order. */
  leaves: number[];
  /** The number of entries in those leaves. */
  entries: number;
  /** The last revision in the database. */
  revision: number;
  /** The revision of the last finished compaction, or -1. */
  finishedCompactRevision: number;
  /** The revision of the last scheduled compaction, or -1. */
  scheduledCompactRevision: number;
  /** Calls the visitor for every entry. `ranks` gives the order of the leaves; by default they are in file order. */
  visit(visitor: EntryVisitor, ranks?: readonly number[]): void;
}

const BRANCH_FLAG = 1;
const ELEMENT_BYTES = 16;
const BUCKET_HEAD_BYTES = 16;
const REVISION_BYTES = 17;
const TOMBSTONE_BYTES = 18;
/** The protobuf tags of the fields `key` and `value` in etcd's `KeyValue`. */
const KEY_TAG = 0x0a;
const VALUE_TAG = 0x2a;

interface Item {
  key: Buffer;
  value: Buffer;
  /** The file offset of the key. The value follows it. */
  at: number;
}

/** Reads a snapshot as `etcdctl snapshot save` writes it, with or without its checksum. */
export function walkDatabase(file: Buffer): WalkedDatabase {
  const buckets = byName(file, findLeavesBelow(file, readNumber(file, META.root)));
  const findLeaves = (bucket: string) =>
    findBucketLeaves(file, buckets.get(bucket)).filter((leaf) => file.readUInt16LE(leaf + 10) > 0);
  const meta = byName(file, findLeaves('meta'));
  const leaves = findLeaves('key');
  const counts = leaves.map((leaf) => file.readUInt16LE(leaf + 10));
  const last = leaves.length === 0 ? undefined : readItems(file, leaves.at(-1) ?? 0).at(-1);
  const readRevision = (name: string) => {
    const item = meta.get(name);
    return item === undefined ? -1 : readNumberBe(item.value, 0);
  };
  const inFileOrder = () =>
    leaves.map((_, rank) => rank).toSorted((a, b) => (leaves[a] ?? 0) - (leaves[b] ?? 0));
  return {
    leaves,
    entries: counts.reduce((sum, count) => sum + count, 0),
    revision: last === undefined ? 1 : readNumberBe(last.key, 0),
    finishedCompactRevision: readRevision('finishedCompactRev'),
    scheduledCompactRevision: readRevision('scheduledCompactRev'),
    visit(visitor, ranks = inFileOrder()) {
      for (const rank of ranks) visitLeaf(file, leaves[rank] ?? 0, rank, visitor);
    },
  };
}

function visitLeaf(file: Buffer, leaf: number, rank: number, visitor: EntryVisitor): void {
  const items = readItems(file, leaf);
  const start = leaf;
  const last = items.at(-1);
  // Copies the leaf as the streaming reader does: into another buffer, at another offset.
  const bytes = Buffer.from(
    file.subarray(start, last === undefined ? start : last.at + last.key.length + last.value.length),
  );
  visitor.leaf?.(rank, items.length);
  for (const item of items) visitor.entry(toEntry(item, bytes, start));
  bytes.fill(0);
}

function toEntry({ key, value, at }: Item, bytes: Buffer, start: number): Entry {
  assert.ok(key.length === REVISION_BYTES || key.length === TOMBSTONE_BYTES);
  const recordAt = at - start;
  const valueAt = recordAt + key.length;
  const entry: Entry = {
    main: readNumberBe(key, 0),
    sub: readNumberBe(key, 9),
    isTombstone: key.length === TOMBSTONE_BYTES,
    bytes,
    keyAt: valueAt,
    keyLength: 0,
    keyId: -1,
    valueLength: 0,
    recordAt,
    recordEnd: valueAt + value.length,
  };
  for (let next = 0; next < value.length;) {
    const tag = value[next] ?? 0;
    const first = readVarint(value, next + 1);
    if (tag === KEY_TAG) Object.assign(entry, { keyAt: valueAt + first.end, keyLength: first.number });
    if (tag === VALUE_TAG) entry.valueLength = first.number;
    next = (tag & 7) === 2 ? first.end + first.number : first.end;
  }
  return entry;
}

const byName = (file: Buffer, leaves: number[]): Map<string, Item> =>
  new Map(leaves.flatMap((leaf) => readItems(file, leaf)).map((item) => [item.key.toString(), item]));

/** The only page of an inline bucket follows the bucket header, inside its parent. */
function findBucketLeaves(file: Buffer, bucket: Item | undefined): number[] {
  if (bucket === undefined) return [];
  const { at, key, value } = bucket;
  const root = readNumber(value, 0);
  return root === 0 ? [at + key.length + BUCKET_HEAD_BYTES] : findLeavesBelow(file, root);
}

function findLeavesBelow(file: Buffer, page: number): number[] {
  const at = page * file.readUInt32LE(META.pageSize);
  if ((file.readUInt16LE(at + 8) & BRANCH_FLAG) === 0) return [at];
  const count = file.readUInt16LE(at + 10);
  return Array.from({ length: count }, (_, index) =>
    findLeavesBelow(file, readNumber(file, at + PAGE_HEADER_BYTES + index * ELEMENT_BYTES + 8)),
  ).flat();
}

function readItems(file: Buffer, leaf: number): Item[] {
  return Array.from({ length: file.readUInt16LE(leaf + 10) }, (_, index) => {
    const element = leaf + PAGE_HEADER_BYTES + index * ELEMENT_BYTES;
    const at = element + file.readUInt32LE(element + 4);
    const valueAt = at + file.readUInt32LE(element + 8);
    const end = valueAt + file.readUInt32LE(element + 12);
    return { key: file.subarray(at, valueAt), value: file.subarray(valueAt, end), at };
  });
}

const readNumber = (bytes: Buffer, at: number): number => Number(bytes.readBigUInt64LE(at));
const readNumberBe = (bytes: Buffer, at: number): number => Number(bytes.readBigUInt64BE(at));

function readVarint(bytes: Buffer, at: number): { number: number; end: number } {
  let number = 0;
  for (let next = at, scale = 1; ; next += 1, scale *= 128) {
    const byte = bytes[next] ?? 0;
    number += (byte & 127) * scale;
    if (byte < 128) return { number, end: next + 1 };
  }
}
