import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import {
  createKeyBudget,
  createBudgetShare,
  createMemoryBudget,
  createKeyIds,
  withKeyIds,
  createKeyHasher,
  isIgnoredKey,
  formatKey,
} from '../../../src/bolt/keys.ts';
import type { EntryVisitor } from '../../../src/bolt/leaves.ts';
import { stringifyJson } from '../../../src/util/format.ts';

const key = (number: number): Buffer => Buffer.from(`/registry/pods/shop/web-${number}`);
const getKeyId = (keys: ReturnType<typeof createKeyIds>, number: number): number => {
  const bytes = Buffer.concat([Buffer.from('//'), key(number), Buffer.from('/x')]);
  return keys.getId(bytes, 2, bytes.length - 4);
};

describe('key IDs', () => {
  test('a new key gets the next ID and keeps it, including the empty key', () => {
    const keys = createKeyIds(createMemoryBudget(2 ** 20), 30_001);
    for (let number = 0; number < 30_000; number += 1) assert.equal(getKeyId(keys, number), number);
    for (let number = 29_999; number >= 0; number -= 7) assert.equal(getKeyId(keys, number), number);
    assert.equal(keys.getId(key(1), 5, 0), 30_000);
    assert.equal(keys.getId(Buffer.alloc(0), 0, 0), 30_000);
    assert.equal(keys.getCount(), 30_001);
  });

  test('keys beyond the limit get no ID, and earlier keys keep theirs', () => {
    const budget = createMemoryBudget(2 ** 20);
    for (const keys of [createKeyIds(budget, 2000), createKeyIds(createMemoryBudget(30_000), Infinity)]) {
      let count = 0;
      while (getKeyId(keys, count) >= 0) count += 1;
      assert.equal(keys.getCount(), count);
      assert.equal(getKeyId(keys, count + 1), -1);
      assert.equal(getKeyId(keys, count - 1), count - 1);
    }
    assert.equal(budget.getReserved(), 2000 * 8 + 4096 * 4);
  });

  test('key IDs are assigned again after a visitor releases its memory', () => {
    const budget = createMemoryBudget(40_000);
    const keys = createKeyIds(budget, Infinity);
    const share = createBudgetShare(budget);
    assert.ok(share.reserve(36_000 - 100));
    let count = 0;
    while (getKeyId(keys, count) >= 0) count += 1;
    assert.equal(count, 0);
    share.releaseAll();
    assert.equal(share.getReserved(), 0);
    for (; count < 1500; count += 1) assert.equal(getKeyId(keys, count), count);
  });
});

test('without memory for a key ID, the first visitor gives up and later ones continue', () => {
  const budget = createMemoryBudget(2 * 4096 + 8);
  const first = createBudgetShare(budget);
  assert.ok(first.reserve(4096));
  const seen: [who: string, key: number][] = [];
  const giving: EntryVisitor = {
    entry({ keyId: number }) {
      seen.push(['first', number]);
      if (number < 0) first.releaseAll();
    },
  };
  const going: EntryVisitor = { entry: ({ keyId: number }) => void seen.push(['second', number]) };
  const visitor = withKeyIds(createKeyIds(budget, Infinity), [giving, going]);
  for (const number of [1, 2]) {
    const bytes = key(number);
    const itsKey = { bytes, keyAt: 0, keyLength: bytes.length, keyId: -1, valueLength: 0 };
    visitor.entry({ ...itsKey, main: number, sub: 0, isTombstone: false, recordAt: 0, recordEnd: 0 });
  }
  assert.deepEqual(seen, [
    ['first', 0],
    ['second', 0],
    ['first', -1],
    ['second', 1],
  ]);
});

test('a key budget reserves memory as keys arrive, and has none for a key without an ID', () => {
  const budget = createMemoryBudget(100);
  const hasRoom = createKeyBudget(budget, 24);
  assert.deepEqual([hasRoom(-1), budget.getReserved()], [false, 0]);
  assert.deepEqual([hasRoom(2), hasRoom(0), hasRoom(-1), budget.getReserved()], [true, true, false, 72]);
  assert.deepEqual([hasRoom(4), hasRoom(3), budget.getReserved()], [false, true, 96]);
});

/** What HalfSipHash's own program in C says of the bytes 0, 1, 2, ... with the seed 0 to 7, with 1 and 3 rounds. */
const VECTORS: [length: number, low: number, high: number][] = [
  [0, 0x21d0a576, 0x2af72023],
  [1, 0x8d74e887, 0x9733d36f],
  [2, 0xe11fee78, 0x32d73c5d],
  [3, 0xa339523e, 0x3e6cde6b],
  [4, 0xa0db24eb, 0x05ae8c71],
  [7, 0x0a2d053c, 0x8ff14cb2],
  [8, 0x31a8cd3d, 0x5f7aec1d],
  [63, 0x20c4123c, 0xc1c51419],
];

test('the key hasher is HalfSipHash-1-3', () => {
  const print = createKeyHasher(Uint8Array.from([0, 1, 2, 3, 4, 5, 6, 7]));
  const bytes = Buffer.from(Array.from({ length: 70 }, (_, index) => index - 5));
  for (const [length, low, high] of VECTORS) {
    print.update(bytes, 5, length);
    assert.deepEqual([print.low, print.high], [low, high], `${length} bytes`);
  }
});

test('each key hasher has a new seed', () => {
  const prints = Array.from({ length: 20 }, () => {
    const print = createKeyHasher();
    print.update(Buffer.from('key'), 0, 3);
    return `${print.low} ${print.high}`;
  });
  assert.equal(new Set(prints).size, prints.length);
});

test('the lock key, keys below it and the empty key are ignored', () => {
  const bytes = Buffer.from('x etcd-upkeep/lock/7 etcd-upkeep/loc');
  const isOf = (keyAt: number, end: number): boolean =>
    isIgnoredKey({ bytes, keyAt, keyLength: end - keyAt });
  assert.equal(isOf(2, 18), true);
  assert.equal(isOf(2, 20), true);
  assert.equal(isOf(2, 2), true);
  assert.equal(isOf(2, 17), false);
  assert.equal(isOf(21, bytes.length), false);
  assert.equal(isOf(0, 18), false);
});

describe('formatKey', () => {
  const texts: [what: string, key: Buffer | string, text: string][] = [
    ['UTF-8', '/registry/größe/✓/😀', '/registry/größe/✓/😀'],
    ['control characters', 'a\u0000\n\u001b[2J', 'a\u0000\n\u001b[2J'],
    ['bytes that are no UTF-8', Buffer.from([0x61, 0xff, 0xc3, 0xbc, 0xc3]), 'a\udcffü\udcc3'],
    ['a surrogate, which UTF-8 does not have', Buffer.from([0xed, 0xb3, 0xbf]), '\udced\udcb3\udcbf'],
    ['nothing', '', ''],
  ];
  for (const [what, bytes, text] of texts) {
    test(`formatKey formats ${what}`, () => {
      const formatted = formatKey(Buffer.from(bytes));
      assert.equal(formatted, text);
      assert.equal(JSON.parse(stringifyJson(formatted)), text);
    });
  }

  test('formatKey keeps up to 1,024 characters, and truncates between two characters', () => {
    assert.equal(formatKey(Buffer.from('x'.repeat(1024))), 'x'.repeat(1024));
    assert.equal(formatKey(Buffer.from('x'.repeat(1025))), `${'x'.repeat(1021)}...`);
    assert.equal(formatKey(Buffer.from(`${'x'.repeat(1019)}😀😀`)), `${'x'.repeat(1019)}...`);
    assert.equal(formatKey(Buffer.alloc(5000, 0xff)), `${'\udcff'.repeat(1021)}...`);
    assert.equal(formatKey(Buffer.alloc(5000, 0x80)).length, 1021);
  });
});
