import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, test } from 'node:test';
import { crc32 } from 'node:zlib';
import {
  describeDifference,
  createDigest,
  createChecksum,
  createFingerprint,
} from '../../../src/backup/digest.ts';
import { createSnapshotVerifier } from '../../../src/backup/verify.ts';
import { formatError } from '../../../src/errors.ts';
import { viewBytes, type BorrowedChunk, toBorrowedChunk } from '../../../src/util/streams.ts';
import { SEED } from '../../runner/seed.ts';
import { buildBoltFile, appendChecksum } from '../../support/bolt/file.ts';
import {
  splitInTwo,
  flipBit,
  splitRandomly,
  sampleOffsets,
  sha256,
  fakeSnapshot,
  toStream,
} from '../../support/util/chunks.ts';
import { createRandom } from '../../support/util/random.ts';
import { MIB } from '../../support/util/units.ts';
import { backupFailure } from './formats.ts';

const DAMAGED = backupFailure('snapshot-damaged');

/** The first pages of a database that says it has more, with the checksum of what is there. */
const cutFile = (pages: number, left: number): Buffer =>
  appendChecksum(buildBoltFile({ pages }).subarray(0, left * 512));
const longerFile = (): Buffer =>
  appendChecksum(Buffer.concat([buildBoltFile({ pages: 3 }), Buffer.alloc(512)]));
const withoutSector = (snapshot: Buffer, sector: number): Buffer =>
  Buffer.concat([snapshot.subarray(0, sector * 512), snapshot.subarray((sector + 1) * 512)]);
const hex = (bytes: Buffer): string => bytes.toString('hex');

/** Passes the chunks through the verifier, and returns it with its output. */
async function verifyChunks(...chunks: Buffer[]) {
  const proof = createSnapshotVerifier();
  const passed: Buffer[] = [];
  for await (const chunk of proof.verify(toStream(...chunks))) passed.push(viewBytes(chunk));
  return { proof, passed };
}

function assertVerified({ proof, passed }: Awaited<ReturnType<typeof verifyChunks>>, snapshot: Buffer): void {
  assert.ok(Buffer.concat(passed).equals(snapshot));
  const file = snapshot.subarray(0, -32);
  assert.deepEqual(proof.getRawDigest(), { size: file.length, sha256: hex(sha256(file)) });
  assert.deepEqual(proof.getStreamDigest(), { size: snapshot.length, sha256: hex(sha256(snapshot)) });
}

describe('the snapshot verifier', () => {
  const small = fakeSnapshot(3);

  test('a snapshot is verified in one chunk', async () => assertVerified(await verifyChunks(small), small));

  test('a snapshot is verified when it is split in two anywhere', async () => {
    for (const parts of splitInTwo(small)) assertVerified(await verifyChunks(...parts), small);
  });

  test('a snapshot is verified byte by byte', async () => {
    assertVerified(await verifyChunks(...Array.from(small, (byte) => Buffer.from([byte]))), small);
  });

  test('a snapshot is verified in random chunks, including empty ones', async () => {
    const random = createRandom(SEED);
    for (let round = 0; round < 50; round += 1) {
      const snapshot = fakeSnapshot(3 + random.below(5));
      assertVerified(await verifyChunks(...splitRandomly(snapshot, 1 + random.below(199))), snapshot);
    }
  });

  test('a snapshot is verified in chunks of 1 MiB, with a last chunk of any size', async () => {
    for (const sectors of [2048, 2049, 4095, 4096]) {
      const snapshot = fakeSnapshot(sectors);
      assertVerified(await verifyChunks(snapshot.subarray(0, MIB), snapshot.subarray(MIB)), snapshot);
    }
  });

  test('the snapshot verifier passes chunks through without copying them', async () => {
    const parts = [small.subarray(0, 100), small.subarray(100)];
    const { passed } = await verifyChunks(...parts);
    assert.ok(passed.every((chunk, at) => chunk === parts[at]));
  });

  test('a snapshot is verified although each chunk is overwritten when the next is requested', async () => {
    async function* reusing(): AsyncGenerator<BorrowedChunk, void> {
      for (const part of splitRandomly(small, 90)) {
        const chunk = Buffer.from(part);
        yield toBorrowedChunk(chunk);
        chunk.fill(0xee);
      }
    }
    const proof = createSnapshotVerifier();
    for await (const _ of proof.verify(reusing()));
    assert.equal(proof.getRawDigest().sha256, hex(sha256(small.subarray(0, -32))));
  });

  test('a snapshot is refused when a bit is flipped anywhere', async () => {
    for (const byte of sampleOffsets(small.length))
      await assert.rejects(verifyChunks(flipBit(small, byte * 8 + (byte % 8))), DAMAGED, `byte ${byte}`);
  });

  test('a snapshot is refused when it is truncated anywhere', async () => {
    const snapshot = fakeSnapshot(4);
    for (const length of [...sampleOffsets(snapshot.length), 512 + 32, 1024 + 32]) {
      const chunks = splitRandomly(snapshot.subarray(0, length), 400);
      await assert.rejects(verifyChunks(...chunks), DAMAGED, `${length} bytes`);
    }
  });

  test('a malformed snapshot is refused with the reason', async (t) => {
    const snapshots = {
      empty: Buffer.alloc(0),
      'without a checksum': fakeSnapshot(4).subarray(0, -32),
      'with one more byte': Buffer.concat([small, Buffer.of(0)]),
      twice: Buffer.concat([small, small]),
      'without its first sector': fakeSnapshot(4).subarray(512),
      'without its last sector': withoutSector(fakeSnapshot(5), 4),
      noise: randomBytes(544),
      zeros: Buffer.alloc(544),
      'zeros with a valid checksum': appendChecksum(Buffer.alloc(512)),
      'nothing with a valid checksum': appendChecksum(Buffer.alloc(0)),
      'too few pages with a valid checksum': cutFile(5, 4),
      'too many pages with a valid checksum': longerFile(),
      'one page with a valid checksum': cutFile(3, 1),
    };
    const messages: Record<string, string> = {};
    for (const [name, bytes] of Object.entries(snapshots)) {
      const verifying = verifyChunks(bytes);
      await assert.rejects(verifying, DAMAGED, name);
      messages[name] = await verifying.then(String, formatError);
    }
    t.assert.snapshot(messages);
  });

  test('the snapshot verifier passes on a failure of its source', async () => {
    const broken = new Error('the member went away');
    async function* failing(): AsyncGenerator<BorrowedChunk, void> {
      yield toBorrowedChunk(small.subarray(0, 200));
      throw broken;
    }
    const drained = async () => {
      for await (const _ of createSnapshotVerifier().verify(failing()));
    };
    await assert.rejects(drained, (error) => error === broken);
  });
});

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

for (const chunkBytes of [1000, MIB, 3 * MIB])
  test(`a digest is the SHA-256 of all chunks of ${chunkBytes} bytes`, async () => {
    const digest = createDigest();
    for await (const chunk of borrow(bytes, chunkBytes)) digest.add(chunk);
    assert.deepEqual(digest.end(), { size: bytes.length, sha256: sha256(bytes).toString('hex') });
  });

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

test('describeDifference explains how checksums, fingerprints and digests differ', (t) => {
  const [checksum, fingerprint] = [
    { size: 3, crc32: 0xab },
    { size: 3, mac: 'aa' },
  ];
  for (const one of [checksum, fingerprint]) assert.equal(describeDifference(one, { ...one }), undefined);
  const differences = [
    describeDifference(checksum, { ...checksum, size: 4 }),
    describeDifference(fingerprint, { ...fingerprint, mac: 'bb' }),
    describeDifference(fingerprint, { ...fingerprint, size: 4 }),
    describeDifference({ size: 1, sha256: 'aa' }, { size: 1, sha256: 'bb' }),
  ];
  assert.ok(!differences.includes(undefined));
  t.assert.snapshot(differences);
});
