import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, test } from 'node:test';
import { createSnapshotVerifier } from '../../../src/backup/verify.ts';
import { viewBytes, type BorrowedChunk, toBorrowedChunk } from '../../../src/util/streams.ts';
import { SEED } from '../../runner/seed.ts';
import { createRandom } from '../../support/util/random.ts';
import { buildBoltFile, META, appendChecksum } from '../../support/bolt/file.ts';
import {
  splitInTwo,
  flipBit,
  splitRandomly,
  sampleOffsets,
  sha256,
  fakeSnapshot,
  toStream,
} from '../../support/util/chunks.ts';
import { isBackupFailure } from '../../support/stores/file-store.ts';
import { MIB } from '../../support/util/units.ts';

const NOT_INTACT = isBackupFailure(/the snapshot is incomplete \(.* \d+ bytes\)/);
const NO_DATABASE = isBackupFailure(/the snapshot is not an etcd database: /);
const DAMAGED = isBackupFailure(/the snapshot does not match etcd's own checksum/);

const SHORTER = isBackupFailure(
  /the snapshot is incomplete \(it has \d+ bytes, and its database (?:says|ends within)/,
);

/** The first pages of a database that says it has more, with the checksum of what is there. */
const cutFile = (pages: number, left: number): Buffer =>
  appendChecksum(buildBoltFile({ pages }).subarray(0, left * 512));
const longerFile = (): Buffer =>
  appendChecksum(Buffer.concat([buildBoltFile({ pages: 3 }), Buffer.alloc(512)]));
const withoutSector = (snapshot: Buffer, sector: number): Buffer =>
  Buffer.concat([snapshot.subarray(0, sector * 512), snapshot.subarray((sector + 1) * 512)]);
const hex = (bytes: Buffer): string => bytes.toString('hex');

/** Passes the chunks through the verifier, and returns it with its output. */
async function watched(...chunks: Buffer[]) {
  const proof = createSnapshotVerifier();
  const passed: Buffer[] = [];
  for await (const chunk of proof.verify(toStream(...chunks))) passed.push(viewBytes(chunk));
  return { proof, passed };
}

function assertVerified({ proof, passed }: Awaited<ReturnType<typeof watched>>, snapshot: Buffer): void {
  assert.ok(Buffer.concat(passed).equals(snapshot));
  const file = snapshot.subarray(0, -32);
  assert.deepEqual(proof.getRawDigest(), { size: file.length, sha256: hex(sha256(file)) });
  assert.deepEqual(proof.getStreamDigest(), { size: snapshot.length, sha256: hex(sha256(snapshot)) });
}

describe('the snapshot verifier', () => {
  const small = fakeSnapshot(3);

  test('a snapshot is verified in one chunk', async () => assertVerified(await watched(small), small));

  test('a snapshot is verified when it is split in two anywhere', async () => {
    for (const parts of splitInTwo(small)) assertVerified(await watched(...parts), small);
  });

  test('a snapshot is verified byte by byte', async () => {
    assertVerified(await watched(...Array.from(small, (byte) => Buffer.from([byte]))), small);
  });

  test('a snapshot is verified in random chunks, including empty ones', async () => {
    const random = createRandom(SEED);
    for (let round = 0; round < 50; round += 1) {
      const snapshot = fakeSnapshot(3 + random.below(5));
      assertVerified(await watched(...splitRandomly(snapshot, 1 + random.below(199))), snapshot);
    }
  });

  test('a snapshot is verified in chunks of 1 MiB, with a last chunk of any size', async () => {
    for (const sectors of [2048, 2049, 4095, 4096]) {
      const snapshot = fakeSnapshot(sectors);
      assertVerified(await watched(snapshot.subarray(0, MIB), snapshot.subarray(MIB)), snapshot);
    }
  });

  test('the snapshot verifier passes chunks through without copying them', async () => {
    const parts = [small.subarray(0, 100), small.subarray(100)];
    const { passed } = await watched(...parts);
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

  /** The fields of a meta page's header that bbolt reads, its number and its flags, end at this offset. */
  const META_COUNT = 10;

  test('a snapshot is refused when a bit is flipped anywhere', async () => {
    for (const byte of sampleOffsets(small.length)) {
      const bit = byte * 8 + (byte % 8);
      const at = byte % 512;
      const isRead = (at >= META.magic && at < META.checksum + 8) || at < META_COUNT;
      const inMeta = bit < 2 * 512 * 8 && isRead;
      await assert.rejects(watched(flipBit(small, bit)), inMeta ? NO_DATABASE : DAMAGED, `bit ${bit}`);
    }
  });

  test('a snapshot is refused when it is truncated anywhere', async () => {
    const snapshot = fakeSnapshot(4);
    for (const length of [...sampleOffsets(snapshot.length), 512 + 32, 1024 + 32]) {
      const refusal = length > 32 && length % 512 === 32 ? DAMAGED : NOT_INTACT;
      await assert.rejects(
        watched(...splitRandomly(snapshot.subarray(0, length), 400)),
        refusal,
        `${length} bytes`,
      );
    }
  });

  const rows: [name: string, bytes: Buffer, refusal: (error: unknown) => true][] = [
    ['it is empty', Buffer.alloc(0), NOT_INTACT],
    ['it is a checksum of nothing', sha256(Buffer.alloc(0)), NOT_INTACT],
    ['it has no checksum', fakeSnapshot(4).subarray(0, -32), NOT_INTACT],
    ['something follows', Buffer.concat([fakeSnapshot(3), Buffer.from([0])]), NOT_INTACT],
    ['it comes twice', Buffer.concat([fakeSnapshot(3), fakeSnapshot(3)]), NOT_INTACT],
    ['its first sector is missing', fakeSnapshot(4).subarray(512), NO_DATABASE],
    ['its last sector is missing', withoutSector(fakeSnapshot(5), 4), DAMAGED],
    ['it is noise of the right size', randomBytes(544), NO_DATABASE],
    ['it is all zeros', Buffer.alloc(544), NO_DATABASE],
    ['it is zeros and their checksum', appendChecksum(Buffer.alloc(512)), NO_DATABASE],
    ['it is an empty file and its checksum', appendChecksum(Buffer.alloc(0)), NOT_INTACT],
    ['its pages end before the database does, by a checksum that fits', cutFile(5, 4), SHORTER],
    ['its database ends before its pages do, by a checksum that fits', longerFile(), SHORTER],
    ['it ends within its second page, by a checksum that fits', cutFile(3, 1), SHORTER],
  ];
  for (const [name, bytes, refusal] of rows) {
    test(`a snapshot is refused when ${name}`, () => assert.rejects(watched(bytes), refusal));
  }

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
