import { crc32c } from '@node-rs/crc32';
import { createKeyBudget, createBudgetShare, type KeyIds, type MemoryBudget } from './keys.ts';
import type { Entry } from './leaves.ts';
import type { Structure } from './structure.ts';

/** HashKV's three numbers. */
export interface KeySpaceHash {
  hash: number;
  /** Later revisions are left out. */
  revision: number;
  /** What a compaction to this revision removes is left out; -1 if there was no compaction. */
  compactRevision: number;
}

/**
 * `too-large`: the memory budget is exceeded. `no-keys`: no key exists at that revision. Then etcd includes whatever
 * its compaction has not removed yet, and two members can differ (its mvcc/hash.go: `len(h.keep) > 0`).
 */
export type ComputedHash =
  ({ kind: 'computed' } & KeySpaceHash) | { kind: 'not-computed'; why: 'too-large' | 'no-keys' };

export interface HashOptions extends Omit<KeySpaceHash, 'hash'> {
  structure: Pick<Structure, 'leaves' | 'inlineLeaf' | 'keys'>;
  /** The source of each entry's `keyId`. */
  keyIds: KeyIds;
  budget: MemoryBudget;
}

/** The bytes per key in addition to its ID: its newest revision. */
export const HASH_KEY_BYTES = 8;

/** etcd's hash begins with the name of the bucket. */
const BUCKET = Buffer.from('key');
/** The tag of a segment that is always included. */
const ALWAYS = 0;

/**
 * Computes etcd's HashKV from a database (its server/storage/mvcc/hash.go): the CRC of the records of all revisions up to
 * one, in their order. Of those up to the compact revision it includes only what a compaction keeps: the newest of each key
 * that exists. So the hash stays the same while a compaction runs.
 *
 * Leaves come in any order. Each yields segments with a CRC of their own, which are combined at the end. All records of a leaf
 * that are newer than the compact revision are one segment. Each older record is a segment of its own, because another leaf may
 * have a newer revision of its key.
 */
export function createHashKVReader(options: HashOptions) {
  const { revision, compactRevision } = options;
  const budget = createBudgetShare(options.budget);
  let computing: Computing | undefined = startComputing(options, budget);
  /** The number of entries that are left in the current leaf. */
  let left = 0;

  /** Releases the memory for the other visitors. */
  function giveUp(): void {
    computing = undefined;
    budget.releaseAll();
  }

  return {
    leaf(rank: number, entries: number): void {
      left = entries;
      if (computing?.segments.hasRoom(entries)) computing.segments.startLeaf(rank);
      else giveUp();
    },
    entry(entry: Entry): void {
      if (computing === undefined) return;
      if (entry.main <= revision && !add(computing, compactRevision, entry)) {
        giveUp();
        return;
      }
      left -= 1;
      if (left === 0) computing.run.end(); // the next leaf may come in the same bytes
    },
    /** Call this after the last entry. */
    getHash(): ComputedHash {
      // If there is no leaf, nothing has reserved room yet.
      if (!computing?.segments.hasRoom(0)) return { kind: 'not-computed', why: 'too-large' };
      const { segments, keys } = computing;
      segments.keep((tag) => tag === ALWAYS || keys.isKept(tag));
      if (compactRevision > 0 && !keys.hasLiveKeys()) return { kind: 'not-computed', why: 'no-keys' };
      return { kind: 'computed', hash: segments.combineAfter(computeCrc(BUCKET)), revision, compactRevision };
    },
  };
}

type Computing = ReturnType<typeof startComputing>;

function startComputing({ structure, compactRevision, keyIds }: HashOptions, budget: MemoryBudget) {
  const leaves = structure.inlineLeaf === undefined ? structure.leaves.length : 1;
  const segments = createSegmentList(leaves, structure.keys, budget); // these are the keys of all buckets, so more than there are
  const keys = createKeyStates(keyIds, compactRevision > 0 ? keyIds.maxKeys : 0, budget);
  return { segments, keys, run: createRecordRun(segments) };
}

/** Adds an entry to the hash. @returns false if there is no memory for its key */
function add({ keys, run }: Computing, compactRevision: number, entry: Entry): boolean {
  if (compactRevision > 0 && !keys.hasRoom(entry.keyId)) return false;
  if (entry.main > compactRevision) {
    if (compactRevision > 0) keys.supersede(entry);
    run.add(entry, ALWAYS);
    return true;
  }
  run.end();
  run.add(entry, keys.toTag(entry));
  run.end();
  return true;
}

/** Joins adjacent records into one segment: a call for each record would cost more than its CRC. */
function createRecordRun(segments: Segments) {
  let bytes: Buffer = BUCKET;
  let at = 0;
  let end = 0;
  let runTag = ALWAYS;
  function endRun(): void {
    if (end > at) segments.add(computeCrc(bytes.subarray(at, end)), end - at, runTag);
    at = 0;
    end = 0;
  }
  return {
    add(entry: Entry, tag: number): void {
      if (entry.recordAt !== end) {
        endRun();
        at = entry.recordAt;
      }
      bytes = entry.bytes;
      end = entry.recordEnd;
      runTag = tag;
    },
    end: endRun,
  };
}

/** Tracks for each key whether a compaction keeps one of its revisions at or below the compact revision. */
function createKeyStates(keyIds: KeyIds, maxKeys: number, budget: MemoryBudget) {
  /** The newest revision so far, negative if it is a tombstone; 0 if there was none. */
  const newest = new Float64Array(maxKeys);
  return {
    hasRoom: createKeyBudget(budget, HASH_KEY_BYTES),
    /** Notes a revision above the compact revision: older ones of its key are not kept. */
    supersede({ keyId, main, isTombstone }: Entry): void {
      if (main > Math.abs(newest[keyId] ?? 0)) newest[keyId] = isTombstone ? -main : main;
    },
    /** Encodes an entry's key ID, and whether it is a tombstone, in one number. */
    toTag: ({ keyId, isTombstone }: Entry): number => 2 * keyId + (isTombstone ? 2 : 1),
    /** Whether a segment is the newest of its key and not a tombstone. Call this from the newest segment to the oldest. */
    isKept(tag: number): boolean {
      const keyId = (tag - 1) >>> 1;
      if (newest[keyId] !== 0) return false;
      const exists = (tag & 1) === 1;
      newest[keyId] = exists ? 1 : -1;
      return exists;
    },
    /** Whether any key exists. Call this after `isKept` was called for every segment. */
    hasLiveKeys: (): boolean => newest.subarray(0, keyIds.getCount()).some((revision) => revision > 0),
  };
}

type Segments = ReturnType<typeof createSegmentList>;

/** The memory per leaf. */
const LEAF_BYTES = 8;
const SEGMENT_BYTES = 12;

/** Stores the segments whose CRCs make up the hash, leaf by leaf in any order. */
function createSegmentList(leaves: number, segmentLimit: number, budget: MemoryBudget) {
  const hasLeaves = budget.reserve(leaves * LEAF_BYTES);
  const maxSegments = Math.min(segmentLimit, Math.floor(budget.getAvailable() / SEGMENT_BYTES));
  const crcs = new Uint32Array(maxSegments);
  const lengths = new Uint32Array(maxSegments);
  const tags = new Uint32Array(maxSegments);
  /** The first segment of each leaf, by the leaf's rank. */
  const firsts = new Uint32Array(leaves);
  const ends = new Uint32Array(leaves);
  let count = 0;
  /** The number of segments for which memory is reserved. */
  let reserved = 0;
  let leaf = 0;
  return {
    /** Reserves room for `more` segments, if possible. Call this first: nothing checks the bounds of the arrays later. */
    hasRoom(more: number): boolean {
      const missing = Math.max(0, count + more - reserved);
      if (!hasLeaves || reserved + missing > maxSegments || !budget.reserve(missing * SEGMENT_BYTES))
        return false;
      reserved += missing;
      return true;
    },
    /** Starts the segments of the leaf with this rank. */
    startLeaf(rank: number): void {
      leaf = rank;
      firsts[leaf] = count;
    },
    add(crc: number, length: number, tag: number): void {
      crcs[count] = crc;
      lengths[count] = length;
      tags[count] = tag;
      count += 1;
      ends[leaf] = count;
    },
    /** Calls `isKept` for each segment, from the last in order to the first, and empties the others. */
    keep(isKept: (tag: number) => boolean): void {
      for (let rank = leaves - 1; rank >= 0; rank -= 1) {
        const first = firsts[rank] ?? 0;
        for (let at = (ends[rank] ?? 0) - 1; at >= first; at -= 1) {
          if (isKept(tags[at] ?? 0)) continue;
          crcs[at] = 0;
          lengths[at] = 0;
        }
      }
    },
    /** Returns the CRC of all segments in their order, after bytes whose CRC is `before`. */
    combineAfter(before: number): number {
      let crc = before;
      for (let rank = 0; rank < leaves; rank += 1) {
        const end = ends[rank] ?? 0;
        for (let at = firsts[rank] ?? 0; at < end; at += 1)
          crc = combineCrcs(crc, crcs[at] ?? 0, lengths[at] ?? 0);
      }
      return crc;
    },
  };
}

/** Computes CRC-32C (Castagnoli), continuing from the CRC `before`. */
export const computeCrc = (bytes: Uint8Array, before = 0): number => crc32c(bytes, before);

/** The polynomial as CRCs have it: the highest power in the lowest bit. */
const POLYNOMIAL = 0x82f63b78;
const ONE = 0x8000_0000;
/** x^8: what one more byte does to a CRC. */
const BYTE = 0x0080_0000;

/** A length is split into digits of this many bits. Most lengths have one digit. */
const DIGIT_BITS = 12;
const DIGITS = 3;
const DIGIT = 2 ** DIGIT_BITS;

/**
 * Computes the CRC of two concatenated segments from their CRCs and the length of the second, like zlib's crc32_combine.
 * The second has at most 64 GiB.
 */
export function combineCrcs(first: number, second: number, secondLength: number): number {
  powers ??= buildPowers();
  let crc = first;
  let rest = secondLength;
  for (let row = 0; rest > 0; row += 1) {
    const digit = rest % DIGIT;
    if (digit > 0) crc = multiply(crc, powers[row * DIGIT + digit] ?? ONE);
    rest = (rest - digit) / DIGIT;
  }
  return (crc ^ second) >>> 0;
}

/** The product of two polynomials modulo CRC-32C's. */
function multiply(a: number, b: number): number {
  let product = 0;
  let shifted = b;
  for (let rest = a; rest !== 0; rest <<= 1) {
    product ^= shifted & (rest >> 31);
    shifted = (shifted >>> 1) ^ (POLYNOMIAL & -(shifted & 1));
  }
  return product;
}

/** x^(8 * digit * DIGIT^row), at row * DIGIT + digit. Built on first use, not when the program starts. */
let powers: Uint32Array | undefined;

function buildPowers(): Uint32Array {
  const table = new Uint32Array(DIGITS * DIGIT);
  let step = BYTE;
  for (let row = 0; row < DIGITS; row += 1) {
    let power = ONE;
    for (let digit = 0; digit < DIGIT; digit += 1) {
      table[row * DIGIT + digit] = power;
      power = multiply(power, step);
    }
    step = power;
  }
  return table;
}
