import assert from 'node:assert/strict';
import { readdir, readFile, unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { encode } from '../../../src/backup/codec.ts';
import { type Bounds, digestStored, verifyStored, WrongSnapshot } from '../../../src/backup/verify.ts';
import { writeSnapshot, checkAnnouncedSize } from '../../../src/backup/write.ts';
import { Failure } from '../../../src/errors.ts';
import { type BorrowedChunk, toBorrowedChunk } from '../../../src/util/streams.ts';
import { collect, NAME, neverAbort, isStoreError } from '../../support/stores/file-store.ts';
import { assertNoOpenFiles, createPreparedStore } from '../../support/stores/scratch-store.ts';
import { flipBit, splitRandomly, sha256, fakeSnapshot, toStream } from '../../support/util/chunks.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { MIB } from '../../support/util/units.ts';
import { FORMATS, type Format, NONE, ZSTD, backupFailure, sampleSparsely, applyCodec } from './formats.ts';

/** No bounds. */
const ANY: Bounds = {
  stored: { size: Number.MAX_SAFE_INTEGER },
  raw: { size: Number.MAX_SAFE_INTEGER },
  surplus: () => assert.fail('nothing is larger'),
};

const hex = (bytes: Buffer): string => bytes.toString('hex');

/** Writes the snapshot to a real store, as a backup does, and stops before the read-back. */
async function storeSnapshot(snapshot: Buffer, encoding: Format) {
  const place = await createPreparedStore();
  const pending = await place.store.create(NAME);
  const writing = { announcedBytes: snapshot.length - 32, signal: neverAbort(), onChunk: () => undefined };
  const written = await writeSnapshot(
    toStream(...splitRandomly(snapshot, 2 * MIB)),
    encoding,
    pending,
    writing,
  );
  await pending.flush();
  const [file = ''] = await readdir(place.folder);
  return {
    path: join(place.folder, file),
    written,
    verify: (changes: Partial<typeof written> = {}, signal = neverAbort()) =>
      verifyStored(pending, { ...encoding, ...written, ...changes }, signal),
    async [Symbol.asyncDispose]() {
      await using _ = place;
      await pending.discard();
      await assertNoOpenFiles(place.folder);
    },
  };
}

const encodeAnother = (encoding: Format): Promise<Buffer> => applyCodec(encode, encoding, fakeSnapshot(3));

// Reading back without compression is no different where it is encrypted.
for (const [form, encoding] of FORMATS.filter(([name]) => name !== 'none and age')) {
  describe(`a backup that is stored with ${form}`, () => {
    const snapshot = fakeSnapshot(3);
    const damaged = backupFailure('store-damages-data');

    for (const sectors of [3, 2047, 2048, 5000]) {
      test(`read-back verifies a backup of ${sectors} sectors (${form})`, async () => {
        await using backup = await storeSnapshot(fakeSnapshot(sectors), encoding);
        const file = await readFile(backup.path);
        for (const time of ['first', 'second']) {
          const { proof, stored } = await backup.verify();
          assert.ok(proof, time);
          assert.deepEqual(stored, { size: file.length, sha256: hex(sha256(file)) });
        }
      });
    }

    test(`read-back refuses a file that has a flipped bit, is truncated, extended or replaced (${form})`, async () => {
      await using backup = await storeSnapshot(snapshot, encoding);
      const file = await readFile(backup.path);
      const changed = sampleSparsely(file.length).flatMap((at) => [
        flipBit(file, at * 8 + (at % 8)),
        file.subarray(0, at),
      ]);
      changed.push(
        Buffer.concat([file, Buffer.of(0)]),
        Buffer.concat([file, file]),
        await encodeAnother(encoding),
      );
      for (const [index, bytes] of changed.entries()) {
        await writeFile(backup.path, bytes);
        await assert.rejects(backup.verify(), damaged, `change ${index}`);
      }
      await writeFile(backup.path, file);
      assert.ok(await backup.verify(), 'the original file is intact');
    });

    test(`read-back compares both the file and the snapshot in it with what was written (${form})`, async () => {
      await using backup = await storeSnapshot(snapshot, encoding);
      const { written } = backup;
      for (const claim of [
        { snapshot: { ...written.snapshot, mac: 'a'.repeat(32) } },
        { snapshot: { ...written.snapshot, size: 1024 } },
        { stored: { ...written.stored, size: 1 } },
        { stored: { ...written.stored, crc32: written.stored.crc32 ^ 1 } },
      ])
        await assert.rejects(backup.verify(claim), damaged);
    });

    test(`read-back reports the error of the store if the file is gone (${form})`, async () => {
      await using backup = await storeSnapshot(snapshot, encoding);
      await unlink(backup.path);
      await assert.rejects(backup.verify(), isStoreError('not-found'));
    });

    test(`an aborted read-back verifies nothing, and closes the file (${form})`, async () => {
      await using backup = await storeSnapshot(fakeSnapshot(8_000), encoding);
      const end = new AbortController();
      const reason = new Error('ended');
      const verifying = backup.verify({}, end.signal);
      setImmediate(() => end.abort(reason));
      await assert.rejects(verifying, (error) => error === reason);
    });
  });
}

describe('digestStored', () => {
  test('digestStored returns the digests for the manifest', async () => {
    const snapshot = fakeSnapshot(3);
    const { stored, raw } = await digestStored(toStream(snapshot), NONE, ANY, neverAbort());
    assert.deepEqual(stored, { size: snapshot.length, sha256: hex(sha256(snapshot)) });
    assert.deepEqual(raw, { size: 1536, sha256: hex(snapshot.subarray(-32)) });
  });

  test('digestStored blames the store for damage, and not a member', async () => {
    const damaged = flipBit(fakeSnapshot(3), 99);
    for (const encoding of [NONE, ZSTD])
      await assert.rejects(
        digestStored(toStream(damaged), encoding, ANY, neverAbort()),
        backupFailure('backup-damaged'),
      );
  });

  test('digestStored accepts any intact snapshot: only the manifest identifies the correct one', async () => {
    const stored = await encodeAnother(ZSTD);
    const behind = Buffer.concat([stored, Buffer.from('x')]);
    const found = await digestStored(toStream(behind), ZSTD, ANY, neverAbort());
    assert.equal(found.stored.size, stored.length + 1, 'what zstd passes over is in the digest all the same');
  });

  test('digestStored passes a read error on unchanged', async () => {
    const broken = new Error('the share went away');
    async function* failing(): AsyncGenerator<BorrowedChunk, void> {
      yield toBorrowedChunk(fakeSnapshot(3).subarray(0, 99));
      throw broken;
    }
    for (const encoding of [NONE, ZSTD]) {
      const reading = digestStored(failing(), encoding, ANY, neverAbort());
      await assert.rejects(reading, encoding === NONE ? (error) => error === broken : isBrokenOrUndecodable);
    }
    function isBrokenOrUndecodable(error: unknown): boolean {
      return error === broken || (error instanceof Failure && error.errorCode === 'backup-damaged');
    }
  });
});

describe('checkAnnouncedSize', () => {
  const GIB = 1024 * MIB;
  const rows: [announced: number, dbSize: number, verdict: ReturnType<typeof checkAnnouncedSize>][] = [
    [20_480, 20_480, 'fits'],
    [20_480 + GIB, 20_480, 'fits'],
    [17 * GIB, 8 * GIB, 'fits'],
    [2 * GIB, 20_480, 'too-large'],
    [18 * GIB, 8 * GIB, 'too-large'],
    [Number.MAX_SAFE_INTEGER, 8 * GIB, 'too-large'],
    [20_479, 20_480, 'too-small'],
    [512, 8 * GIB, 'too-small'],
    [0, 0, 'too-small'],
    [-1, -1, 'too-small'],
  ];
  for (const [announced, dbSize, verdict] of rows) {
    test(`${announced} announced bytes for a database of ${dbSize}: ${verdict}`, () => {
      assert.equal(checkAnnouncedSize(announced, dbSize), verdict);
    });
  }
});

/** Writes a snapshot with this announced size, and reports how many bytes reached the store. */
async function write(announcedBytes: number, bytes: Buffer) {
  await using place = await createPreparedStore();
  const pending = await place.store.create(NAME);
  const writing = { announcedBytes, signal: neverAbort(), onChunk: () => undefined };
  const error: unknown = await writeSnapshot(toStream(...splitRandomly(bytes, 9_000)), NONE, pending, writing)
    .then(() => undefined)
    .catch((thrown: unknown) => thrown);
  await pending.flush();
  const stored = await collect(pending.read());
  await pending.discard();
  return { error, stored };
}

describe('writeSnapshot and the announced size', () => {
  const snapshot = fakeSnapshot(4000);
  const size = snapshot.length - 32;

  test('writeSnapshot stores a snapshot of the announced size', async () => {
    const { error, stored } = await write(size, snapshot);
    assert.equal(error, undefined);
    assert.ok(stored.equals(snapshot));
  });

  test('writeSnapshot refuses a snapshot that is shorter than announced', async () => {
    const { error } = await write(size + 512, snapshot);
    assert.ok(error instanceof WrongSnapshot);
    assert.equal(error.errorCode, 'snapshot-damaged');
    assertMentions(error.message, size, size + 512);
  });

  test('writeSnapshot refuses a longer snapshot immediately, and stores no extra byte', async () => {
    const { error, stored } = await write(MIB, snapshot);
    assert.ok(error instanceof WrongSnapshot);
    assertMentions(error.message, MIB);
    assert.ok(stored.length <= MIB + 32 && stored.length > MIB - 10_000, `${stored.length} bytes`);
  });
});
