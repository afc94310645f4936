import { KEY_TEXT_BYTES, formatKey } from '../keys.ts';

/**
 * The data about each key, by its ID. The arrays have room for the maximum number of keys: the system provides memory
 * only for the parts that are written to.
 */
export type KeyColumns = ReturnType<typeof createKeyColumns>;

/** The bytes per key in `KeyColumns`. */
export const USAGE_KEY_BYTES = 24;
/** The value length that marks a tombstone. */
export const TOMBSTONE = 0xffff_ffff;
/** The number of bits of a group's number. Each bit above them is a flag. */
export const GROUP_BITS = 28;
const GROUP_MASK = 2 ** GROUP_BITS - 1;

export const createKeyColumns = (maxKeys: number) => ({
  /** The newest revision so far. */
  mains: new Float64Array(maxKeys),
  subs: new Uint32Array(maxKeys),
  /** The length of the newest value, or `TOMBSTONE`. */
  lengths: new Uint32Array(maxKeys),
  /** The number of revisions so far; 0 if the key was not seen. */
  revisions: new Uint32Array(maxKeys),
  /** The group's number, and flags. */
  groups: new Uint32Array(maxKeys),
});

/** Adds a revision with the length of its value, or `TOMBSTONE`. @returns whether it is the newest so far */
export function addRevision(
  columns: KeyColumns,
  keyId: number,
  main: number,
  sub: number,
  length: number,
): boolean {
  const { mains, subs, lengths, revisions } = columns;
  const newest = mains[keyId] ?? 0; // no revision is 0
  revisions[keyId] = getRevisionCount(columns, keyId) + 1;
  if (main < newest || (main === newest && sub < (subs[keyId] ?? 0))) return false;
  mains[keyId] = main;
  subs[keyId] = sub;
  lengths[keyId] = length;
  return true;
}

export const getRevisionCount = ({ revisions }: KeyColumns, keyId: number): number => revisions[keyId] ?? 0;

/** The length of the newest value so far; -1 if that is a tombstone. */
export function getValueLength({ lengths }: KeyColumns, keyId: number): number {
  const length = lengths[keyId] ?? TOMBSTONE;
  return length === TOMBSTONE ? -1 : length;
}

export const getGroup = ({ groups }: KeyColumns, keyId: number): number => (groups[keyId] ?? 0) & GROUP_MASK;

interface Ranking {
  /** The maximum number of keys to keep. */
  maxKeys: number;
  columns: KeyColumns;
  /** The flag in `groups` that marks a key whose name is kept. */
  flag: number;
  /** Keys with this score or less do not take part. */
  minScore: number;
  getScore: (columns: KeyColumns, keyId: number) => number;
}

/**
 * Keeps the names of the keys that may have the highest scores. A key's name is there only while one of its revisions is
 * read, and what comes later is not known then.
 *
 * The name of every key whose score is above a threshold is kept. If there is no room for another name, the lower half is
 * dropped, and the threshold rises to the median of their scores.
 *
 * So the result is exact for scores above the last threshold. A score that only rises (the number of revisions) leaves more
 * names than any caller requests. A score that can fall (the size of the newest value) can leave fewer, and then a name may be
 * missing. But half of `maxKeys` keys once had a value of the threshold's size, so the missing value is smaller than that
 * part of all values in the database. (Fewer names are kept if keys are much longer than usual.)
 */
export function trackHighestScores({ maxKeys, columns, flag, minScore, getScore }: Ranking) {
  const { groups } = columns;
  const names = createNameList(maxKeys);
  let threshold = minScore;

  function dropHalf(): void {
    const scores = Float64Array.from({ length: names.getCount() }, (_, index) =>
      getScore(columns, names.getKeyId(index)),
    );
    const kept = scores.length >>> 1;
    const sorted = scores.toSorted();
    threshold = Math.max(threshold, sorted[scores.length - kept - 1] ?? minScore);
    let equals = kept - sorted.length + findFirstAbove(sorted, threshold);
    names.keep((keyId, index) => {
      const score = scores[index] ?? minScore;
      if (score > threshold || (score === threshold && equals-- > 0)) return true;
      groups[keyId] = (groups[keyId] ?? 0) & ~flag;
      return false;
    });
  }

  return {
    /** Reports a key's current score. Its name is in `bytes`. */
    offer(keyId: number, score: number, bytes: Buffer, from: number, to: number): void {
      if (score <= threshold || ((groups[keyId] ?? 0) & flag) !== 0) return;
      while (!names.add(keyId, bytes, from, to)) {
        dropHalf();
        if (score <= threshold) return;
      }
      groups[keyId] = (groups[keyId] ?? 0) | flag;
    },
    /** Lists the keys with the highest current scores. Equal scores are in etcd's key order. */
    listTop: (count: number): { key: string; score: number }[] =>
      Array.from({ length: names.getCount() }, (_, index) => ({
        score: getScore(columns, names.getKeyId(index)),
        name: names.getName(index),
      }))
        .filter(({ score }) => score > minScore)
        .toSorted((a, b) => b.score - a.score || Buffer.compare(a.name, b.name))
        .slice(0, count)
        .map(({ name, score }) => ({ key: formatKey(name), score })),
  };
}

function findFirstAbove(sorted: Float64Array, threshold: number): number {
  const found = sorted.findIndex((score) => score > threshold);
  return found < 0 ? sorted.length : found;
}

/** Keys of Kubernetes have 60 to 100 bytes. */
const NAME_BYTES = 128;
/** Estimates the memory of `trackHighestScores`: for each key its name, start, length and ID. */
export const estimateNameBytes = (maxKeys: number): number => maxKeys * (NAME_BYTES + 10);

/** Stores the names of keys, in the order in which they were added. */
function createNameList(maxKeys: number) {
  const names = Buffer.allocUnsafeSlow(maxKeys * NAME_BYTES);
  const keys = new Uint32Array(maxKeys);
  const starts = new Uint32Array(maxKeys);
  const lengths = new Uint16Array(maxKeys);
  let count = 0;
  let used = 0;

  function getName(index: number): Buffer {
    const start = starts[index] ?? 0;
    return names.subarray(start, start + (lengths[index] ?? 0));
  }

  function add(keyId: number, bytes: Buffer, from: number, to: number): boolean {
    const length = Math.min(to - from, KEY_TEXT_BYTES);
    if (count === maxKeys || used + length > names.length) return false;
    bytes.copy(names, used, from, from + length);
    keys[count] = keyId;
    starts[count] = used;
    lengths[count] = length;
    count += 1;
    used += length;
    return true;
  }

  return {
    getCount: (): number => count,
    /** Adds a name. @returns false if there is no room */
    add,
    getKeyId: (index: number): number => keys[index] ?? 0,
    /** Returns a view that is valid until names are added or dropped. */
    getName,
    /** Calls `isKept` once for each name, in their order, and drops the others. */
    keep(isKept: (keyId: number, index: number) => boolean): void {
      const before = count;
      count = 0;
      used = 0;
      for (let index = 0; index < before; index += 1) {
        const keyId = keys[index] ?? 0;
        const name = getName(index);
        // This writes after the names that are already kept, and never overwrites a later one.
        if (isKept(keyId, index)) add(keyId, name, 0, name.length);
      }
    },
  };
}
