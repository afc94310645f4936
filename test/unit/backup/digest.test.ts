import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import {
  describeDifference,
  createDigest,
  createChecksum,
  createFingerprint,
} from '../../../src/backup/digest.ts';
import { type BorrowedChunk, toBorrowedChunk } from '../../../src/util/streams.ts';
import { splitRandomly, sha256 } from '../../support/util/chunks.ts';
import { MIB } from '../../support/util/units.ts';

const bytes = randomBytes(5 * MIB + 7);

/** Overwrites each chunk after two more were requested, like the program's own sources. */
async function* borrow(all: Buffer, size: number): AsyncGenerator<BorrowedChunk, void> {
  const ring = [0, 1].map(() => Buffer.alloc(size));
  let turn = 0;
  for (const part of splitRandomly(all, size)) {
    const buffer = ring[turn++ % 2] ?? Buffer.alloc(0);
    yield toBorrowedChunk(buffer.subarray(0, part.copy(buffer)));
  }
}

for (const [where, inThread] of [
  ['here', false],
  ['in a thread', true],
] as const) {
  for (const chunkBytes of [1000, MIB, 3 * MIB]) {
    test(`a digest that is computed ${where} is the SHA-256 of all chunks of ${chunkBytes} bytes`, async () => {
      await using digest = await createDigest(2 ** 30, inThread);
      let size = 0;
      for await (const chunk of digest.tap(borrow(bytes, chunkBytes))) size += chunk.length;
      assert.equal(size, bytes.length);
      assert.deepEqual(await digest.end(), { size, sha256: sha256(bytes).toString('hex') });
    });
  }

  test(`a digest that is computed ${where} can be abandoned`, async () => {
    await using digest = await createDigest(2 ** 30, inThread);
    for await (const _ of digest.tap(borrow(bytes, MIB))) break;
  });
}

function computeFingerprint(all: Buffer, size: number) {
  const print = createFingerprint();
  for (const part of splitRandomly(all, size)) print.add(toBorrowedChunk(part));
  return print.end();
}

test('a fingerprint does not depend on the chunk size, and changes if a bit is flipped', () => {
  const expected = computeFingerprint(bytes, MIB);
  assert.equal(expected.size, bytes.length);
  for (const size of [1_000, 2 ** 16, bytes.length])
    assert.deepEqual(computeFingerprint(bytes, size), expected);
  for (const at of [0, MIB, bytes.length - 1]) {
    const other = Buffer.from(bytes);
    other[at] = (other[at] ?? 0) ^ 1;
    assert.notDeepEqual(computeFingerprint(other, MIB), expected);
  }
});

test('a checksum is the size and the CRC-32 of all that was added, at any time', () => {
  const checksum = createChecksum();
  const empty = checksum.getChecksum();
  assert.deepEqual(empty, { size: 0, crc32: 0 });
  checksum.add(toBorrowedChunk(Buffer.from('ab')));
  checksum.add(toBorrowedChunk(Buffer.from('c')));
  assert.deepEqual(checksum.getChecksum(), { size: 3, crc32: crc32('abc') });
  assert.deepEqual(empty, { size: 0, crc32: 0 }, 'one that was asked for earlier stays');
});

test('describeDifference explains how checksums, fingerprints and digests differ', () => {
  const found = { size: 3, crc32: 0xab };
  assert.equal(describeDifference(found, { ...found }), undefined);
  assert.equal(
    describeDifference(found, { size: 4, crc32: 0xab }),
    '3 bytes, CRC-32 000000ab, instead of 4 bytes, CRC-32 000000ab',
  );
  const print = { size: 3, mac: 'aa' };
  assert.equal(describeDifference(print, { ...print }), undefined);
  assert.equal(
    describeDifference(print, { size: 3, mac: 'bb' }),
    'the size is the same, but the bytes differ',
  );
  assert.equal(describeDifference(print, { size: 4, mac: 'aa' }), '3 bytes, instead of 4 bytes');
  assert.equal(
    describeDifference({ size: 1, sha256: 'aa' }, { size: 1, sha256: 'bb' }),
    '1 bytes, SHA-256 aa, instead of 1 bytes, SHA-256 bb',
  );
});
