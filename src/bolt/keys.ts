import { isUtf8 } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import {
  LOCK_KEY,
  NODES_PREFIX,
  PAUSES_KEY,
  RESTORE_PREFIX,
  STORES_PREFIX,
  TIMELINE_KEY,
} from '../util/etcd-keys.ts';
import type { Entry, EntryVisitor } from './leaves.ts';

/** The position of a user's key in a buffer. */
type KeyBytes = Pick<Entry, 'bytes' | 'keyAt' | 'keyLength'>;

export const hasKeyPrefix = ({ bytes, keyAt, keyLength }: KeyBytes, prefix: Buffer): boolean =>
  keyLength >= prefix.length && prefix.compare(bytes, keyAt, keyAt + prefix.length) === 0;

const OWN_PREFIXES = [LOCK_KEY, NODES_PREFIX, PAUSES_KEY, RESTORE_PREFIX, STORES_PREFIX, TIMELINE_KEY].map(
  (prefix) => Buffer.from(prefix),
);
const OWN_FIRST_BYTE = LOCK_KEY.charCodeAt(0);

/**
 * Whether a key is left out of all counts: the keys of etcd-upkeep itself, and the empty key that
 * `etcdutl snapshot restore --bump-revision` writes.
 */
export const isIgnoredKey = (key: KeyBytes): boolean =>
  key.keyLength === 0 || (key.bytes[key.keyAt] === OWN_FIRST_BYTE && isOwnKey(key));

const isOwnKey = (key: KeyBytes): boolean => OWN_PREFIXES.some((prefix) => hasKeyPrefix(key, prefix));

export type MemoryBudget = ReturnType<typeof createMemoryBudget>;

/** Creates a memory budget that all readers of a database share. */
export function createMemoryBudget(maxBytes: number) {
  let reserved = 0;
  return {
    /** Reserves memory. @returns false, and reserves nothing, if there is not enough */
    reserve(bytes: number): boolean {
      if (reserved + bytes > maxBytes) return false;
      reserved += bytes;
      return true;
    },
    release(bytes: number): void {
      reserved -= bytes;
    },
    getReserved: (): number => reserved,
    getAvailable: (): number => Math.max(0, maxBytes - reserved),
  };
}

/** Tracks one reader's share of a budget, so that the reader can give up and release all of it. */
export function createBudgetShare(budget: MemoryBudget): MemoryBudget & { releaseAll(): void } {
  let reserved = 0;
  function release(bytes: number): void {
    reserved -= bytes;
    budget.release(bytes);
  }
  return {
    reserve(bytes) {
      if (!budget.reserve(bytes)) return false;
      reserved += bytes;
      return true;
    },
    release,
    releaseAll: () => release(reserved),
    getReserved: () => reserved,
    getAvailable: () => budget.getAvailable(),
  };
}

/**
 * Reserves `keyBytes` for each new key.
 * @returns a function that returns false if a key has no ID, or if the budget is used up
 */
export function createKeyBudget(budget: MemoryBudget, keyBytes: number): (keyId: number) => boolean {
  let keys = 0;
  return (keyId) => {
    if (keyId < keys) return keyId >= 0;
    if (!budget.reserve((keyId + 1 - keys) * keyBytes)) return false;
    keys = keyId + 1;
    return true;
  };
}

/** A cell of the index has a key's ID plus 1, and eight bits of its fingerprint: they save most comparisons. */
const ID_MASK = 0xff_ffff;
const TAG_MASK = 0xff00_0000;
const FIRST_CELLS = 2 ** 10;
const CELL_BYTES = 4;
const FINGERPRINT_BYTES = 8;
/** The load factor above which the index doubles. */
const MAX_LOAD = 7 / 8;
/** The minimum bytes per key. */
const KEY_BYTES = FINGERPRINT_BYTES + CELL_BYTES / MAX_LOAD;

/** Gives each key an ID, so that data about it can be kept in typed arrays. */
export type KeyIds = ReturnType<typeof createKeyIds>;

/**
 * Gives keys the IDs 0, 1, 2, ... as they come, and the same key always the same ID.
 *
 * Only fingerprints of keys are kept, which takes 8 bytes a key, and 4.6 to 9.1 for the index. Two keys with one fingerprint
 * would get one ID: among three million keys the chance of that is one in four million.
 * @param columnBytes the minimum bytes that the caller needs per key
 */
export function createKeyIds(budget: MemoryBudget, keyLimit: number, columnBytes = 0) {
  const fitting = Math.floor(budget.getAvailable() / (KEY_BYTES + columnBytes));
  const maxKeys = Math.min(keyLimit, fitting, ID_MASK - 1);
  const hasher = createKeyHasher();
  // The system provides memory only for what is written to, so this can be as long as there could be keys.
  const fingerprints = new Uint32Array(2 * maxKeys);
  let index = new Uint32Array(0);
  let count = 0;

  function insert(id: number): void {
    const mask = index.length - 1;
    let cell = (fingerprints[2 * id] ?? 0) & mask;
    while (index[cell] !== 0) cell = (cell + 1) & mask;
    index[cell] = ((fingerprints[2 * id + 1] ?? 0) & TAG_MASK) | (id + 1);
  }

  /** Doubles the index. It frees the old one first, without waiting for V8: the fingerprints are enough to rebuild it. */
  function grow(): boolean {
    const cells = Math.max(FIRST_CELLS, index.length * 2);
    if (!budget.reserve((cells - index.length) * CELL_BYTES)) return false;
    index.buffer.transfer(0);
    index = new Uint32Array(cells);
    for (let id = 0; id < count; id += 1) insert(id);
    return true;
  }

  function add(low: number, high: number): number {
    if (
      count === maxKeys ||
      (count >= index.length * MAX_LOAD && !grow()) ||
      !budget.reserve(FINGERPRINT_BYTES)
    )
      return -1;
    const id = count;
    count += 1;
    fingerprints[2 * id] = low;
    fingerprints[2 * id + 1] = high;
    insert(id);
    return id;
  }

  return {
    /** The maximum number of IDs, and so the length for typed arrays with data about each key. */
    maxKeys,
    getCount: (): number => count,
    /** The ID of a key; -1 if there is no memory for another one. */
    getId(bytes: Uint8Array, at: number, length: number): number {
      hasher.update(bytes, at, length);
      const { low, high } = hasher;
      const mask = index.length - 1;
      for (let cell = low & mask; ; cell = (cell + 1) & mask) {
        const found = index[cell] ?? 0;
        if (found === 0) return add(low, high);
        if (((found ^ high) & TAG_MASK) !== 0) continue;
        const id = (found & ID_MASK) - 1;
        if (fingerprints[2 * id] === low && fingerprints[2 * id + 1] === high) return id;
      }
    },
  };
}

/** Looks up the ID of each entry's key once, and then passes the entry to all visitors. */
export function withKeyIds(keyIds: KeyIds, visitors: readonly EntryVisitor[]): EntryVisitor {
  const getId = ({ bytes, keyAt, keyLength }: Entry): number => keyIds.getId(bytes, keyAt, keyLength);
  return {
    leaf(rank, entries) {
      for (const visitor of visitors) visitor.leaf?.(rank, entries);
    },
    entry(entry) {
      entry.keyId = getId(entry);
      for (const visitor of visitors) {
        // The previous visitor may have given up for lack of an ID, and released its memory.
        if (entry.keyId < 0) entry.keyId = getId(entry);
        visitor.entry(entry);
      }
    },
  };
}

/**
 * Creates a hasher for 64-bit fingerprints of keys, in two halves. This is HalfSipHash-1-3, as Linux uses it for its hash
 * tables. The seed is new in each process: otherwise anyone who can write to etcd could choose two keys with the same
 * fingerprint.
 */
export function createKeyHasher(seed: Uint8Array = randomBytes(8)) {
  const k0 = readWord(seed, 0);
  const k1 = readWord(seed, 4);
  return {
    /** The low half of the fingerprint of the key that was last passed to `update`. */
    low: 0,
    high: 0,
    update(bytes: Uint8Array, at: number, length: number): void {
      let v0 = k0;
      let v1 = k1 ^ 0xee;
      let v2 = 0x6c796765 ^ k0;
      let v3 = 0x74656462 ^ k1;
      const words = (length >>> 2) + 1;
      // One round for each word, and then three for each half.
      for (let round = 0; round < words + 6; round += 1) {
        let word = 0;
        if (round < words - 1) word = readWord(bytes, at + 4 * round);
        else if (round === words - 1) word = readLastWord(bytes, at, length);
        else if (round === words) v2 ^= 0xee;
        else if (round === words + 3) {
          this.low = (v1 ^ v3) >>> 0;
          v1 ^= 0xdd;
        }
        v3 ^= word;
        v0 = (v0 + v1) | 0;
        v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
        v0 = (v0 << 16) | (v0 >>> 16);
        v2 = (v2 + v3) | 0;
        v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
        v0 = (v0 + v3) | 0;
        v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
        v2 = (v2 + v1) | 0;
        v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
        v2 = (v2 << 16) | (v2 >>> 16);
        v0 ^= word;
      }
      this.high = (v1 ^ v3) >>> 0;
    },
  };
}

const readWord = (bytes: Uint8Array, at: number): number =>
  (bytes[at] ?? 0) |
  ((bytes[at + 1] ?? 0) << 8) |
  ((bytes[at + 2] ?? 0) << 16) |
  ((bytes[at + 3] ?? 0) << 24);

/** Builds the last word from the bytes that do not fill a word, and the length. */
function readLastWord(bytes: Uint8Array, at: number, length: number): number {
  let word = length << 24;
  for (let next = length & ~3; next < length; next += 1) word |= (bytes[at + next] ?? 0) << (8 * (next & 3));
  return word;
}

/** Longer keys are truncated. Those of Kubernetes have up to 650 characters. */
const MAX_KEY_TEXT = 1024;
/** The bytes of a key that `formatKey` needs: one more than the longest key that is not truncated. */
export const KEY_TEXT_BYTES = MAX_KEY_TEXT + 1;
const ELLIPSIS = '...';

/** A byte that is not UTF-8 becomes this lone surrogate plus the byte. No other string has it, and JSON can write it. */
const NO_UTF8 = 0xdc00;

/** Formats a key for people and JSON. Above `MAX_KEY_TEXT` characters it is truncated, and ends in three dots. */
export function formatKey(key: Buffer): string {
  if (key.length <= MAX_KEY_TEXT) return decodeKey(key);
  let end = MAX_KEY_TEXT - ELLIPSIS.length;
  for (let back = 0; back < 3 && isContinuation(key, end); back += 1) end -= 1;
  return `${decodeKey(key.subarray(0, end))}${ELLIPSIS}`;
}

/** Whether the byte at this offset is not the first one of its character in UTF-8. */
const isContinuation = (key: Buffer, at: number): boolean => ((key[at] ?? 0) & 0xc0) === 0x80;

function decodeKey(key: Buffer): string {
  if (isUtf8(key)) return key.toString();
  let text = '';
  for (let at = 0; at < key.length;) {
    const length = [1, 2, 3, 4].find((bytes) => isUtf8(key.subarray(at, at + bytes)));
    text +=
      length === undefined
        ? String.fromCharCode(NO_UTF8 + (key[at] ?? 0))
        : key.toString('utf8', at, at + length);
    at += length ?? 1;
  }
  return text;
}
