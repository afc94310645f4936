import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { createComparison, TooManyKeys } from '../../../../src/bolt/diff.ts';
import type { Entry } from '../../../../src/bolt/leaves.ts';
import { SEED } from '../../../runner/seed.ts';
import { type Random, createRandom } from '../../../support/util/random.ts';
import { compactHistory, toEntries, getStateAt, type Write, extendHistory } from './fake-history.ts';

/** A database as it was backed up. */
interface Backup {
  revision: number;
  compacted: number;
  writes: readonly Write[];
}

const keyOf = ({ bytes, keyAt, keyLength }: Entry): string =>
  bytes.toString('utf8', keyAt, keyAt + keyLength);

/** Room for all that is compared here. */
const SOME_BYTES = 2 ** 16;

interface Choice {
  leftOut?: RegExp;
  ignored?: RegExp;
  maxBytes?: number;
}

function computeDifference(
  older: Backup,
  newer: Backup,
  { leftOut, ignored, maxBytes = SOME_BYTES }: Choice = {},
) {
  const compare = createComparison({
    revisions: { older: older.revision, newer: newer.revision },
    isLeftOut: (entry) => leftOut?.test(keyOf(entry)) ?? false,
    isIgnored: (entry) => ignored?.test(keyOf(entry)) ?? false,
    maxBytes,
  });
  const newerVisitor = compare.visitNewer(0);
  for (const entry of toEntries(newer.writes)) newerVisitor.entry(entry);
  const olderVisitor = compare.visitOlder(0);
  for (const entry of toEntries(older.writes)) olderVisitor.entry(entry);
  return compare.getDifference({ older: older.compacted, newer: newer.compacted });
}

function listChangedKeys(older: Backup, newer: Backup, choice?: Choice) {
  const difference = computeDifference(older, newer, choice);
  return difference.kind === 'one-history' ? difference.keys : assert.fail(JSON.stringify(difference));
}

const put = (key: string, main: number, sub = 0): Write => ({ key, main, sub, isTombstone: false });
const deleted = (key: string, main: number, sub = 0): Write => ({ key, main, sub, isTombstone: true });
const backup = (revision: number, writes: readonly Write[], compactedTo = -1): Backup => ({
  revision,
  writes,
  compacted: compactedTo,
});
const NOTHING = { created: [], changed: [], deleted: [] };

describe('the changes between two databases', () => {
  const cases: [what: string, older: Backup, newer: Backup, expected: Partial<typeof NOTHING> | object][] = [
    ['nothing, at one revision', backup(3, [put('a', 3)]), backup(3, [put('a', 3)]), {}],
    [
      'a key that was made',
      backup(2, [put('a', 2)]),
      backup(3, [put('a', 2), put('b', 3)]),
      { created: ['b'] },
    ],
    [
      'one that was written over',
      backup(2, [put('a', 2)]),
      backup(3, [put('a', 2), put('a', 3)]),
      { changed: ['a'] },
    ],
    [
      'one that was deleted',
      backup(2, [put('a', 2)]),
      backup(3, [put('a', 2), deleted('a', 3)]),
      { deleted: ['a'] },
    ],
    [
      'one whose tombstone is gone',
      backup(2, [put('a', 2)]),
      backup(4, [put('b', 4)], 3),
      { created: ['b'], deleted: ['a'] },
    ],
    [
      'one that was deleted and made again',
      backup(2, [put('a', 2)]),
      backup(4, [put('a', 2), deleted('a', 3), put('a', 4)]),
      { changed: ['a'] },
    ],
    [
      'the same, all but the last compacted away',
      backup(2, [put('a', 2)]),
      backup(4, [put('a', 4)], 4),
      { changed: ['a'] },
    ],
    [
      'one that came and went',
      backup(2, [put('a', 2)]),
      backup(4, [put('a', 2), put('b', 3), deleted('b', 4)]),
      {},
    ],
    [
      'one that was gone before',
      backup(3, [put('a', 2), deleted('a', 3)]),
      backup(4, [put('a', 2), deleted('a', 3), put('a', 4)]),
      { created: ['a'] },
    ],
    [
      'one that was gone before, and its tombstone now',
      backup(3, [put('a', 2), deleted('a', 3)]),
      backup(4, [put('b', 4)], 3),
      { created: ['b'] },
    ],
    [
      'one whose tombstone is gone, made again while the newer one was taken',
      backup(3, [put('a', 2), put('b', 3)]),
      backup(5, [put('a', 2), put('b', 6)], 4),
      { deleted: ['b'] },
    ],
    [
      'what was written while the newer one was taken',
      backup(2, [put('a', 2)]),
      backup(2, [put('a', 2), put('b', 3)]),
      {},
    ],
    [
      'what was written while the older one was taken',
      backup(2, [put('a', 2), put('b', 3)]),
      backup(3, [put('a', 2), put('b', 3)]),
      { created: ['b'] },
    ],
  ];
  for (const [what, older, newer, expected] of cases)
    test(what, () => assert.deepEqual(listChangedKeys(older, newer), { ...NOTHING, ...expected }));
});

describe('databases with different histories', () => {
  const cases: [what: string, older: Backup, newer: Backup, revision: number][] = [
    [
      'a key that the newer one had before',
      backup(5, [put('a', 2)]),
      backup(9, [put('a', 2), put('b', 4)]),
      4,
    ],
    ['one that it should have', backup(5, [put('a', 2), put('b', 4)]), backup(9, [put('a', 2)]), 4],
    ['one that it has with an earlier revision', backup(5, [put('a', 4)]), backup(9, [put('a', 2)], 5), 4],
    ['one that it has with a later revision', backup(5, [put('a', 2)]), backup(9, [put('a', 4)], 8), 4],
    [
      'one that is of another place in the transaction',
      backup(5, [put('a', 4)]),
      backup(9, [put('a', 4, 1)]),
      4,
    ],
    ['one that was deleted in one of them', backup(5, [put('a', 4)]), backup(9, [deleted('a', 4)]), 4],
    [
      'a deletion that the older one should have',
      backup(5, [put('b', 2)], 2),
      backup(9, [put('b', 2), deleted('a', 4)]),
      4,
    ],
    [
      'a deletion before which the older one has a put',
      backup(5, [put('a', 2)], 5),
      backup(9, [deleted('a', 4)]),
      4,
    ],
    [
      'a deletion that the newer one should have',
      backup(5, [deleted('a', 4)]),
      backup(9, [put('b', 9)], 3),
      4,
    ],
    [
      'the first of several',
      backup(9, [put('a', 4), put('b', 5), put('c', 6)]),
      backup(9, [put('a', 4), put('b', 6), put('c', 7)]),
      6,
    ],
  ];
  for (const [what, older, newer, revision] of cases)
    test(`diff detects different histories by ${what}`, () =>
      assert.deepEqual(computeDifference(older, newer), { kind: 'other-history', revision }));

  test('a tombstone that may have been compacted away does not prove different histories', () => {
    assert.deepEqual(listChangedKeys(backup(5, [], 4), backup(9, [deleted('a', 4)], 3)), NOTHING);
    assert.deepEqual(listChangedKeys(backup(5, [deleted('a', 4)], 3), backup(9, [], 4)), NOTHING);
  });
});

test('diff counts keys that are left out, but not ignored keys', () => {
  const older = backup(4, [put('events/a', 2), put('events/b', 3), put('lock', 4)]);
  const newer = backup(9, [
    ...older.writes,
    deleted('events/a', 5),
    put('events/c', 6),
    deleted('lock', 7),
    put('a', 8),
  ]);
  const compactedAway = backup(9, [put('events/b', 3), put('events/c', 6), put('a', 8)], 7);
  for (const one of [newer, compactedAway])
    assert.deepEqual(computeDifference(older, one, { leftOut: /^events/, ignored: /^lock$/ }), {
      kind: 'one-history',
      keys: { ...NOTHING, created: ['a'] },
      leftOut: { created: 1, changed: 0, deleted: 1 },
    });
});

test('diff only reports an error if there are too many keys, or too many changed ones', () => {
  const many = Array.from({ length: 20_000 }, (_, index) => put(`key-${index}`, index + 2));
  const one = backup(30_000, many);
  assert.throws(() => computeDifference(one, one, { maxBytes: 2 ** 19 }), TooManyKeys);
  assert.deepEqual(listChangedKeys(one, one, { maxBytes: 1.5 * 2 ** 20 }), NOTHING);
  assert.throws(() => computeDifference(backup(1, []), one, { maxBytes: 1.5 * 2 ** 20 }), TooManyKeys);
  assert.throws(
    () => computeDifference(one, backup(30_000, [], 30_000), { maxBytes: 1.5 * 2 ** 20 }),
    TooManyKeys,
  );
});

test('memory that a database holds during a diff counts towards the limit', () => {
  const compare = createComparison({
    revisions: { older: 2, newer: 3 },
    isLeftOut: () => false,
    isIgnored: () => false,
    maxBytes: 2 ** 20,
  });
  assert.throws(() => compare.visitNewer(2 ** 20 + 1), TooManyKeys);
  const few = compare.visitNewer(2 ** 20 - 1000);
  const [entry = assert.fail()] = toEntries([put('a', 2)]);
  assert.throws(() => few.entry(entry), TooManyKeys);
  compare.visitOlder(0).entry(entry);
});

/** Computes the expected difference from the two states alone. */
function computeExpected(older: readonly Write[], newer: readonly Write[], [o, n]: [number, number]) {
  const before = getStateAt(older, o);
  const after = getStateAt(newer, n);
  const names = [...before.keys(), ...after.keys()].toSorted();
  const keysThat = (is: (key: string) => boolean) => [...new Set(names.filter(is))];
  return {
    created: keysThat((key) => !before.has(key)),
    changed: keysThat((key) => {
      const [was, is] = [before.get(key), after.get(key)];
      return was !== undefined && is !== undefined && (was.main !== is.main || was.sub !== is.sub);
    }),
    deleted: keysThat((key) => !after.has(key)),
  };
}

/** A backup of a history up to some of its last revisions, compacted to somewhere, in any order. */
function backUp(history: readonly Write[], leastCompacted: number, random: Random): Backup {
  const last = history.at(-1)?.main ?? 1;
  const revision = Math.max(leastCompacted, last - random.below(3));
  const to = leastCompacted + random.below(revision - leastCompacted + 1);
  const writes = compactHistory(history, to, random.next() < 0.5 ? 1 : random.next(), random);
  return { revision, compacted: to, writes: random.shuffle(writes) };
}

test('diff is correct for a thousand histories, in any order and at every stage of a compaction', () => {
  for (let seed = SEED; seed < SEED + 1000; seed += 1) {
    const random = createRandom(seed);
    const keys = 2 + random.below(12);
    const past = extendHistory([], 1 + random.below(20), keys, random);
    const older = backUp(past, 0, random);
    const history = extendHistory(past, random.below(20), keys, random);
    const newer = backUp(history, older.compacted, random);
    if (newer.revision < older.revision) continue;
    const expected = computeExpected(history, history, [older.revision, newer.revision]);
    assert.deepEqual(listChangedKeys(older, newer), expected, `seed ${seed}`);
  }
});

test('diff either detects diverging histories, or compares the two states correctly', () => {
  let parted = 0;
  for (let seed = SEED; seed < SEED + 1000; seed += 1) {
    const random = createRandom(seed);
    const keys = 2 + random.below(12);
    const past = extendHistory([], 1 + random.below(10), keys, random);
    const lost = extendHistory(past, 1 + random.below(10), keys, random);
    const older = backUp(lost, 0, random);
    const history = extendHistory(past, 1 + random.below(30), keys, random);
    const newer = backUp(history, random.below(5), random);
    if (newer.revision < older.revision) continue;
    const found = computeDifference(older, newer);
    if (found.kind === 'other-history') parted += 1;
    else
      assert.deepEqual(
        found.keys,
        computeExpected(lost, history, [older.revision, newer.revision]),
        `seed ${seed}`,
      );
  }
  assert.ok(parted > 333, `${parted} were seen`);
});
