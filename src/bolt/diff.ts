import {
  createKeyBudget,
  createKeyHasher,
  formatKey,
  createMemoryBudget,
  createKeyIds,
  withKeyIds,
} from './keys.ts';
import type { Entry, EntryVisitor } from './leaves.ts';

/** How a key changed. A key that was deleted and created again counts as changed. */
export type Change = 'created' | 'changed' | 'deleted';
export const CHANGES: readonly Change[] = ['created', 'changed', 'deleted'];

export type Difference =
  | {
      kind: 'one-history';
      /** The names of the keys, sorted. */
      keys: Record<Change, string[]>;
      leftOut: Record<Change, number>;
    }
  /** The two databases do not have the same writes. `revision` is the first one that certainly differs. */
  | { kind: 'other-history'; revision: number };

/** The databases have more keys, or more of them changed, than there is memory for. */
export class TooManyKeys extends Error {}

interface ComparisonOptions {
  /** The revision up to which each database is compared. It has only some of the later writes. */
  revisions: { older: number; newer: number };
  /** Whether a key is counted, but not named. */
  isLeftOut: (entry: Entry) => boolean;
  /** Whether a key is neither counted nor named. */
  isIgnored: (entry: Entry) => boolean;
  /** For two histories, whose revisions are unrelated: a key is unchanged only if its value and its revision are the same. */
  isByValue?: boolean;
  maxBytes?: number;
}

/** The revision up to which history may be gone, for each database. */
type Compacted = Record<'older' | 'newer', number>;

/** The same memory budget as for the structure check. */
const MAX_BYTES = 128 * 2 ** 20;

/**
 * Compares two databases of one cluster by the revisions of their keys, each in one pass over its entries.
 *
 * The newer database comes first. It gives for each key the newest revision as of the older backup, and the newest one since then;
 * so only keys that were written since then need a name. The older database is then compared with that: a key that the newer
 * one does not have was deleted, and if it has another revision, the two do not share one history.
 */
export function createComparison(options: ComparisonOptions) {
  const { revisions, isLeftOut, isIgnored, isByValue = false, maxBytes = MAX_BYTES } = options;
  const keys = createComparedKeys(maxBytes, isLeftOut, isByValue);
  /** The first revision that only the older one has. */
  let diverged = Infinity;

  function createVisitor(heldBytes: number, revision: number, visit: (entry: Entry) => void): EntryVisitor {
    keys.hold(heldBytes);
    const entry = (one: Entry): void => {
      keys.check(one.keyId);
      if (one.main <= revision && !isIgnored(one)) visit(one);
    };
    return withKeyIds(keys.ids, [{ entry }]);
  }

  return {
    /**
     * Returns the visitor for the newer database, which comes first.
     * @param heldBytes memory that is in use elsewhere meanwhile, and counts towards the limit
     * @throws TooManyKeys
     */
    visitNewer: (heldBytes: number): EntryVisitor =>
      createVisitor(heldBytes, revisions.newer, (entry) =>
        visitNewer(keys, isByValue ? 0 : revisions.older, entry),
      ),
    /** Returns the visitor for the older database. @throws TooManyKeys */
    visitOlder: (heldBytes: number): EntryVisitor =>
      createVisitor(heldBytes, revisions.older, (entry) => {
        diverged = Math.min(diverged, visitOlder(keys, entry));
      }),
    /** Call this after both databases were visited. */
    getDifference(compacted: Compacted): Difference {
      if (isByValue) return listChanges(keys);
      const revision = Math.min(diverged, findFirstMissing(keys, revisions.older, compacted));
      return revision < Infinity ? { kind: 'other-history', revision } : listChanges(keys);
    },
  };
}

function visitNewer(keys: ComparedKeys, older: number, entry: Entry): void {
  if (entry.main <= older) {
    keys.before.add(entry);
    return;
  }
  keys.since.add(entry);
  keys.keepName(entry);
}

/**
 * Visits an entry of the older database. @returns its revision if the newer database wrongly lacks it; otherwise Infinity
 */
function visitOlder(keys: ComparedKeys, entry: Entry): number {
  const { before } = keys;
  const { keyId } = entry;
  if (before.getMain(keyId) === 0) keys.set(keyId, ONLY_IN_OLDER);
  keys.set(keyId, IN_OLDER);
  if (keys.has(keyId, ONLY_IN_OLDER)) {
    before.add(entry);
    // The key may exist here, and its tombstone may be compacted away in the newer one.
    keys.keepName(entry);
    return Infinity;
  }
  const order = before.compare(entry);
  if (order >= 0) keys.set(keyId, MATCHED);
  // The newer one has an earlier revision of the key, and a compaction removes the earlier ones first.
  return order > 0 ? entry.main : Infinity;
}

/** Lists the names of the changed keys, and counts those that are left out. */
function listChanges(compared: ComparedKeys): Difference {
  const keys: Record<Change, string[]> = { created: [], changed: [], deleted: [] };
  const leftOut: Record<Change, number> = { created: 0, changed: 0, deleted: 0 };
  for (let keyId = 0; keyId < compared.ids.getCount(); keyId += 1) {
    const change = getChange(compared, keyId);
    if (change === undefined) continue;
    if (compared.has(keyId, LEFT_OUT)) leftOut[change] += 1;
    else keys[change].push(compared.getName(keyId));
  }
  for (const change of CHANGES) keys[change].sort();
  return { kind: 'one-history', keys, leftOut };
}

function getChange({ before, since, has }: ComparedKeys, keyId: number): Change | undefined {
  const isWritten = since.getMain(keyId) > 0;
  if (!isWritten && !has(keyId, ONLY_IN_OLDER)) return undefined;
  const existed = before.getMain(keyId) > 0 && !before.isTombstone(keyId);
  const exists = isWritten && !since.isTombstone(keyId);
  if (existed && exists && before.getDigest(keyId) === since.getDigest(keyId)) return undefined;
  if (existed) return exists ? 'changed' : 'deleted';
  return exists ? 'created' : undefined;
}

/** The first revision as of the older backup that one of the two should have and does not; Infinity if there is none. */
function findFirstMissing(keys: ComparedKeys, revision: number, compacted: Compacted): number {
  let first = Infinity;
  for (let keyId = 0; keyId < keys.ids.getCount(); keyId += 1)
    if (isMissing(keys, keyId, revision, compacted)) first = Math.min(first, keys.before.getMain(keyId));
  return first;
}

/**
 * Whether only one of the two has a key's newest revision as of the older backup, though both should. A compaction removes
 * that only if there is a later one, or if it is a tombstone.
 */
function isMissing(
  { before, has }: ComparedKeys,
  keyId: number,
  revision: number,
  { older, newer }: Compacted,
): boolean {
  const main = before.getMain(keyId);
  if (main === 0 || has(keyId, MATCHED)) return false;
  if (has(keyId, ONLY_IN_OLDER)) return before.isTombstone(keyId) ? newer < main : newer <= revision;
  return has(keyId, IN_OLDER) || !before.isTombstone(keyId) || older < main;
}

// Flags of a key.
/** The older database has a revision of the key. */
const IN_OLDER = 1;
/** The older database has the newest revision that the newer one has as of then, or a later one, which was reported. */
const MATCHED = 2;
/** The newer database has no revision of the key as of then: what is known of that time comes from the older one. */
const ONLY_IN_OLDER = 4;
/** The key is counted, but not named. */
const LEFT_OUT = 8;

/** The bytes per key in addition to its ID: two revisions and the flags. */
const KEY_BYTES = 2 * 12 + 1;
/** The bytes per key for two digests. */
const DIGEST_BYTES = 2 * 8;
/** The overhead of a name, as a string and in a map. */
const NAME_BYTES = 64;

type ComparedKeys = ReturnType<typeof createComparedKeys>;

/** Tracks what the two databases have of each key, by the key's ID. */
function createComparedKeys(maxBytes: number, isLeftOut: (entry: Entry) => boolean, isByValue: boolean) {
  const keyBytes = KEY_BYTES + (isByValue ? DIGEST_BYTES : 0);
  const digest = isByValue ? createDigester() : undefined;
  const budget = createMemoryBudget(maxBytes);
  const ids = createKeyIds(budget, Infinity, keyBytes);
  const hasRoom = createKeyBudget(budget, keyBytes);
  const flags = new Uint8Array(ids.maxKeys);
  const names = new Map<number, string>();
  let held = 0;
  const has = (keyId: number, flag: number): boolean => ((flags[keyId] ?? 0) & flag) !== 0;
  const set = (keyId: number, flag: number): void => {
    flags[keyId] = (flags[keyId] ?? 0) | flag;
  };
  const reserve = (bytes: number): void => {
    if (!budget.reserve(bytes)) throw new TooManyKeys();
  };
  return {
    ids,
    /** The newest revision as of the older backup. */
    before: trackNewestRevisions(ids.maxKeys, digest),
    /** The newest revision since then. */
    since: trackNewestRevisions(ids.maxKeys, digest),
    has,
    set,
    /** Sets how much memory is in use elsewhere from now on. @throws TooManyKeys */
    hold(bytes: number): void {
      reserve(bytes - held);
      held = bytes;
    },
    /** Call this first for every key. @throws TooManyKeys if the key has no ID, or there is no memory for it */
    check(keyId: number): void {
      if (!hasRoom(keyId)) throw new TooManyKeys();
    },
    /** Keeps the key's name, unless it is to be left out. @throws TooManyKeys */
    keepName(entry: Entry): void {
      const { keyId, bytes, keyAt, keyLength } = entry;
      if (has(keyId, LEFT_OUT) || names.has(keyId)) return;
      if (isLeftOut(entry)) {
        set(keyId, LEFT_OUT);
        return;
      }
      const name = formatKey(bytes.subarray(keyAt, keyAt + keyLength));
      reserve(name.length + NAME_BYTES);
      names.set(keyId, name);
    },
    /** Returns an empty string if the name was not kept. */
    getName: (keyId: number): string => names.get(keyId) ?? '',
  };
}

/** Returns a function that hashes an entry with its revision and its value into 53 bits, which a number holds exactly. */
function createDigester(): (entry: Entry) => number {
  const hasher = createKeyHasher();
  return ({ bytes, recordAt, recordEnd }) => {
    hasher.update(bytes, recordAt, recordEnd - recordAt);
    return (hasher.high >>> 11) * 2 ** 32 + hasher.low;
  };
}

/** Tracks the newest revision of each key, in 12 bytes per key, and 8 more with `digest`. */
function trackNewestRevisions(maxKeys: number, digest?: (entry: Entry) => number) {
  const digests = new Float64Array(digest ? maxKeys : 0);
  const mains = new Float64Array(maxKeys);
  /** Twice the index within the transaction, plus 1 for a tombstone. */
  const suffixes = new Uint32Array(maxKeys);
  /** Below 0 if the entry is older than the newest of its key, 0 if it is the same, otherwise above 0. */
  const compare = (entry: Entry): number =>
    entry.main - (mains[entry.keyId] ?? 0) || toSuffix(entry) - (suffixes[entry.keyId] ?? 0);
  return {
    add(entry: Entry): void {
      if (compare(entry) <= 0) return;
      mains[entry.keyId] = entry.main;
      suffixes[entry.keyId] = toSuffix(entry);
      if (digest) digests[entry.keyId] = digest(entry);
    },
    /** Returns NaN, which equals nothing, if there are no digests. */
    getDigest: (keyId: number): number => digests[keyId] ?? Number.NaN,
    /** Returns 0 if the key has no revision. No revision is 0. */
    getMain: (keyId: number): number => mains[keyId] ?? 0,
    isTombstone: (keyId: number): boolean => ((suffixes[keyId] ?? 0) & 1) === 1,
    compare,
  };
}

const toSuffix = ({ sub, isTombstone }: Entry): number => (2 * sub + (isTombstone ? 1 : 0)) >>> 0;
