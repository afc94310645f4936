import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test, describe } from 'node:test';
import { combineCrcs, computeCrc, type ComputedHash, createHashKVReader } from '../../../src/bolt/hash.ts';
import { createMemoryBudget, createKeyIds, withKeyIds } from '../../../src/bolt/keys.ts';
import type { Entry } from '../../../src/bolt/leaves.ts';
import { SEED } from '../../runner/seed.ts';
import { createRandom, type Random } from '../../support/util/random.ts';
import { MIB } from '../../support/util/units.ts';

test('computeCrc is CRC-32C', () => {
  // The check value of every catalogue of CRCs, and two of RFC 3720.
  assert.equal(computeCrc(Buffer.from('123456789')), 0xe3069283);
  assert.equal(computeCrc(Buffer.alloc(32)), 0x8a9136aa);
  assert.equal(computeCrc(Buffer.alloc(32, 0xff)), 0x62a8ab43);
});

test('computeCrc continues from an earlier CRC', () => {
  assert.equal(computeCrc(Buffer.from('56789'), computeCrc(Buffer.from('1234'))), 0xe3069283);
});

test('combineCrcs gives the CRC of two joined segments of any lengths', () => {
  const lengths = [0, 1, 2, 31, 4095, 4096, 4097, 16 * MIB - 1, 16 * MIB, 17 * MIB + 5];
  const second = randomBytes(18 * MIB);
  const first = Buffer.from('what stands before');
  for (const length of lengths) {
    const chunk = second.subarray(0, length);
    assert.equal(
      combineCrcs(computeCrc(first), computeCrc(chunk), length),
      computeCrc(chunk, computeCrc(first)),
      `${length} bytes`,
    );
  }
});

test('combineCrcs gives the CRC of many joined segments', () => {
  const random = createRandom(SEED);
  const whole = randomBytes(100_000);
  let crc = 0;
  for (let at = 0; at < whole.length;) {
    const chunk = whole.subarray(at, at + random.below(3000));
    crc = combineCrcs(crc, computeCrc(chunk), chunk.length);
    at += chunk.length;
  }
  assert.equal(crc, computeCrc(whole));
});

/** A revision of a key, and the bytes of both its own key and its value. */
interface Written extends Pick<Entry, 'main' | 'sub' | 'isTombstone'> {
  key: string;
  record: Buffer;
}

function written(main: number, key: string, isTombstone = false, sub = 0): Written {
  // Nothing of it is read but the key, so it need not be as etcd has it.
  const value = isTombstone ? '' : '#'.repeat((main * 37) % 90);
  return { main, sub, isTombstone, key, record: Buffer.from(`${key}@${main}.${sub}${value}`) };
}

/** What a compaction leaves of each key, and where it would be at that revision (etcd's index: `Keep`). */
function keptAt(all: readonly Written[], revision: number): Set<Written> {
  const newest = new Map<string, Written>();
  for (const entry of all) if (entry.main <= revision) newest.set(entry.key, entry);
  return new Set([...newest.values()].filter(({ isTombstone }) => !isTombstone));
}

/** Word for word as etcd does it (its server/storage/mvcc/hash.go). */
function hashByRev(all: readonly Written[], revision: number, compactRevision: number): number {
  const keep = keptAt(all, revision);
  let crc = computeCrc(Buffer.from('key'));
  for (const entry of all) {
    if (entry.main > revision) continue;
    if (entry.main <= compactRevision && keep.size > 0 && !keep.has(entry)) continue;
    if (entry.main === compactRevision && entry.isTombstone) continue;
    crc = computeCrc(entry.record, crc);
  }
  return crc;
}

interface Seen {
  maxBytes?: number;
  /** Reorders the ranks. By default they stay in order. */
  shuffle?: (ranks: number[]) => number[];
  /** Defaults to 4. */
  perLeaf?: number;
}

function computeHash(
  all: readonly Written[],
  revision: number,
  compactRevision: number,
  seen: Seen = {},
): ComputedHash {
  const { shuffle = (ranks) => ranks, perLeaf = 4, maxBytes = 2 ** 20 } = seen;
  const leaves = Array.from({ length: Math.ceil(all.length / perLeaf) }, (_, rank) =>
    all.slice(rank * perLeaf, (rank + 1) * perLeaf),
  );
  const structure = { leaves: new Uint32Array(leaves.length), keys: all.length };
  const budget = createMemoryBudget(maxBytes);
  const keyIds = createKeyIds(budget, structure.keys);
  const reader = createHashKVReader({ revision, compactRevision, structure, keyIds, budget });
  const visitor = withKeyIds(keyIds, [reader]);
  for (const rank of shuffle([...leaves.keys()])) {
    const leaf = leaves[rank] ?? [];
    const bytes = Buffer.concat([Buffer.alloc(16), ...leaf.map(({ record }) => record)]);
    let recordAt = 16;
    visitor.leaf?.(rank, leaf.length);
    for (const { record, key, ...entry } of leaf) {
      const recordEnd = recordAt + record.length;
      const itsKey = { keyId: -1, keyAt: recordAt, keyLength: key.length, valueLength: 0 };
      visitor.entry({ ...entry, bytes, recordAt, recordEnd, ...itsKey });
      recordAt = recordEnd;
    }
    bytes.fill(0); // they were lent
  }
  return reader.getHash();
}

const is = (hash: number, revision: number, compactRevision: number): ComputedHash => ({
  kind: 'computed',
  hash,
  revision,
  compactRevision,
});

function randomHistory({ below, next: random }: Random): Written[] {
  const alive = new Set<string>();
  const all: Written[] = [];
  const revisions = 20 + below(120);
  for (let main = 2; main <= revisions; main += 1) {
    const keys = new Set(Array.from({ length: 1 + below(3) }, () => `key-${below(12)}`));
    for (const [sub, key] of [...keys].entries()) {
      const isTombstone = alive.has(key) && random() < 0.4;
      if (isTombstone) alive.delete(key);
      else alive.add(key);
      all.push(written(main, key, isTombstone, sub));
    }
  }
  return all;
}

describe('the computed HashKV', () => {
  test('the computed HashKV equals that of etcd at any revision, for any leaf order and any compaction progress', () => {
    let compared = 0;
    for (let seed = SEED; seed < SEED + 300; seed += 1) {
      const random = createRandom(seed);
      const all = randomHistory(random);
      const last = all.at(-1)?.main ?? 0;
      const compactRevision = random.next() < 0.2 ? -1 : random.below(last + 1);
      const revision = compactRevision + random.below(last + 3 - compactRevision);
      // A compaction deletes the oldest first.
      const reached = random.below(compactRevision + 2) - 1;
      const keep = keptAt(all, compactRevision);
      const left = all.filter((it) => it.main > reached || keep.has(it));
      const found = computeHash(left, revision, compactRevision, {
        shuffle: (ranks) => random.shuffle(ranks),
        perLeaf: 1 + random.below(9),
      });
      if (keptAt(all, revision).size === 0 && compactRevision > 0) {
        assert.deepEqual(found, { kind: 'not-computed', why: 'no-keys' }, `seed ${seed}`);
        continue;
      }
      const expected = hashByRev(all, revision, compactRevision);
      assert.deepEqual(found, is(expected, revision, compactRevision), `seed ${seed}`);
      compared += 1;
    }
    assert.ok(compared > 250, `${compared}`);
  });

  test('the HashKV of an empty database is the CRC of the bucket name', () => {
    assert.deepEqual(computeHash([], 1, -1), is(computeCrc(Buffer.from('key')), 1, -1));
  });

  test('HashKV includes only the deletion of a key that was deleted later', () => {
    const all = [written(2, 'a'), written(3, 'b'), written(4, 'a', true)];
    const expected = computeCrc(
      Buffer.concat([Buffer.from('key'), ...all.slice(1).map(({ record }) => record)]),
    );
    assert.deepEqual(computeHash(all, 4, 3), is(expected, 4, 3));
  });

  test('HashKV excludes a deletion at the compact revision, which older versions of etcd have removed', () => {
    const all = [written(2, 'a'), written(3, 'b'), written(4, 'a', true), written(5, 'c')];
    const without = all.filter(({ isTombstone }) => !isTombstone);
    assert.deepEqual(computeHash(all, 5, 4), computeHash(without.slice(1), 5, 4));
  });

  test('HashKV is not computed after a compaction if no key exists, because etcd then hashes what is left so far', () => {
    const all = [written(2, 'a'), written(3, 'a', true)];
    assert.deepEqual(computeHash(all, 3, 2), { kind: 'not-computed', why: 'no-keys' });
    assert.deepEqual(computeHash(all, 3, -1), is(hashByRev(all, 3, -1), 3, -1));
  });

  test('HashKV is not computed if it exceeds the memory budget', () => {
    const all = Array.from({ length: 200 }, (_, index) => written(index + 2, `key-${index}`));
    const tooLarge = { kind: 'not-computed', why: 'too-large' };
    assert.deepEqual(computeHash(all, 300, 200, { maxBytes: 4000 }), tooLarge);
    assert.deepEqual(computeHash(all, 300, -1, { maxBytes: 4000 }), is(hashByRev(all, 300, -1), 300, -1));
    for (const maxBytes of [300, 0, -1]) assert.deepEqual(computeHash(all, 300, -1, { maxBytes }), tooLarge);
    assert.deepEqual(computeHash(all, 300, 200), is(hashByRev(all, 300, 200), 300, 200));
  });
});
