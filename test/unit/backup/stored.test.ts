import assert from 'node:assert/strict';
import { readdir, readFile, truncate, unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { encode } from '../../../src/backup/codec.ts';
import { type Bounds, digestStored, verifyStored } from '../../../src/backup/verify.ts';
import { writeSnapshot } from '../../../src/backup/write.ts';
import type { PendingFile } from '../../../src/storage/store.ts';
import { type Chunks, type BorrowedChunk, toBorrowedChunk } from '../../../src/util/streams.ts';
import {
  flipBit,
  splitRandomly,
  sampleOffsets,
  sha256,
  fakeSnapshot,
  toStream,
} from '../../support/util/chunks.ts';
import { collect, isBackupFailure, NAME, neverAbort } from '../../support/stores/file-store.ts';
import {
  assertNoOpenFiles,
  type ScratchStore,
  createPreparedStore,
} from '../../support/stores/scratch-store.ts';
import { FORMATS, type Format, NONE, ZSTD } from './formats.ts';
import { MIB } from '../../support/util/units.ts';

/** No bounds. */
const ANY: Bounds = {
  stored: { size: Number.MAX_SAFE_INTEGER },
  raw: { size: Number.MAX_SAFE_INTEGER },
  surplus: () => assert.fail('nothing is larger'),
};

const hex = (bytes: Buffer): string => bytes.toString('hex');

interface Stored {
  place: ScratchStore;
  pending: PendingFile;
  /** The path of the file until it is published. */
  path: string;
  written: Parameters<typeof verifyStored>[1];
}

/** Writes the snapshot to a real store, as a backup does, and stops before the read-back. */
async function store(snapshot: Buffer, encoding: Format): Promise<Stored> {
  const place = await createPreparedStore();
  const pending = await place.store.create(NAME);
  const written = await writeSnapshot(toStream(...splitRandomly(snapshot, 2 * MIB)), encoding, pending, {
    announcedBytes: snapshot.length - 32,
    signal: neverAbort(),
    onChunk: () => undefined,
  });
  await pending.flush();
  const [file = ''] = await readdir(place.folder);
  return { place, pending, path: join(place.folder, file), written: { ...encoding, ...written } };
}

// Reading back without compression is no different where it is encrypted.
for (const [form, encoding] of FORMATS.filter(([name]) => name !== 'none and age')) {
  describe(`a backup that is stored with ${form}`, () => {
    const snapshot = fakeSnapshot(3);

    for (const sectors of [3, 4, 2047, 2048, 5000]) {
      test(`read-back verifies a backup of ${sectors} sectors (${form})`, async () => {
        const { place, pending, path, written } = await store(fakeSnapshot(sectors), encoding);
        await using _ = place;
        const file = await readFile(path);
        for (const time of ['first', 'second']) {
          const { proof, stored } = await verifyStored(pending, written, neverAbort());
          assert.ok(proof, time);
          assert.deepEqual(stored, { size: file.length, sha256: hex(sha256(file)) });
        }
        await pending.discard();
        await assertNoOpenFiles(place.folder);
      });
    }

    test(`read-back refuses a flipped bit anywhere in the file (${form})`, async () => {
      const { place, pending, path, written } = await store(snapshot, encoding);
      await using _ = place;
      const file = await readFile(path);
      for (const at of sampleOffsets(file.length)) {
        await writeFile(path, flipBit(file, at * 8 + (at % 8)));
        await assert.rejects(
          verifyStored(pending, written, neverAbort()),
          isBackupFailure(/./),
          `byte ${at}`,
        );
      }
      await writeFile(path, file);
      assert.ok(await verifyStored(pending, written, neverAbort()), 'the file itself is whole');
      await pending.discard();
    });

    test(`read-back refuses a file that is truncated anywhere (${form})`, async () => {
      const { place, pending, path, written } = await store(snapshot, encoding);
      await using _ = place;
      for (const length of sampleOffsets(written.stored.size).toReversed()) {
        await truncate(path, length);
        await assert.rejects(
          verifyStored(pending, written, neverAbort()),
          isBackupFailure(/./),
          `${length} bytes`,
        );
      }
      await pending.discard();
    });

    const replacements: [name: string, of: (file: Buffer) => Buffer | Promise<Buffer>, refusal: RegExp][] = [
      [
        'something follows it',
        (file) => Buffer.concat([file, Buffer.from([0])]),
        /is incomplete|reads back differently|cannot be decrypted/,
      ],
      [
        'something follows it that is whole too',
        (file) => Buffer.concat([file, file]),
        /is incomplete|reads back diff|cannot be decrypted/,
      ],
      [
        'it is another snapshot, as whole as this one',
        () => another(encoding),
        /stored file reads back differently/,
      ],
    ];
    for (const [name, of, refusal] of replacements) {
      test(`read-back refuses a backup when ${name} (${form})`, async () => {
        const { place, pending, path, written } = await store(snapshot, encoding);
        await using _ = place;
        await writeFile(path, await of(await readFile(path)));
        await assert.rejects(verifyStored(pending, written, neverAbort()), isBackupFailure(refusal));
        await pending.discard();
      });
    }

    test(`read-back refuses a file with the same content in different bytes (${form})`, async () => {
      const { place, pending, written } = await store(snapshot, encoding);
      await using _ = place;
      const wrong = [
        { ...written, snapshot: { ...written.snapshot, mac: 'a'.repeat(32) } },
        { ...written, snapshot: { ...written.snapshot, size: 1024 } },
        { ...written, stored: { ...written.stored, size: 1 } },
        { ...written, stored: { ...written.stored, crc32: written.stored.crc32 ^ 1 } },
      ];
      for (const claim of wrong) {
        await assert.rejects(
          verifyStored(pending, claim, neverAbort()),
          isBackupFailure(/reads back differently/, /The store damages data/),
        );
      }
      await pending.discard();
    });

    test(`read-back reports the error of the store if the file is gone (${form})`, async () => {
      const { place, pending, path, written } = await store(snapshot, encoding);
      await using _ = place;
      await unlink(path);
      await assert.rejects(
        verifyStored(pending, written, neverAbort()),
        isBackupFailure(/could not read .*it does not exist/),
      );
      await pending.discard();
    });

    test(`an aborted read-back verifies nothing, and closes the file (${form})`, async () => {
      const { place, pending, written } = await store(fakeSnapshot(8_000), encoding);
      await using _ = place;
      const end = new AbortController();
      const reason = new Error('ended');
      const proving = verifyStored(pending, written, end.signal);
      setImmediate(() => end.abort(reason));
      await assert.rejects(proving, (error) => error === reason);
      await pending.discard();
      await assertNoOpenFiles(place.folder);
    });
  });
}

async function another(encoding: Format): Promise<Buffer> {
  let stored: Buffer = Buffer.alloc(0);
  const sink = async (chunks: Chunks) => {
    stored = await collect(chunks);
  };
  await encode(toStream(fakeSnapshot(3)), encoding, sink, neverAbort());
  return stored;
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
    await assert.rejects(
      digestStored(toStream(damaged), NONE, ANY, neverAbort()),
      isBackupFailure(/^the snapshot does not match etcd's own checksum: it was damaged in the store$/),
    );
    await assert.rejects(
      digestStored(toStream(damaged), ZSTD, ANY, neverAbort()),
      isBackupFailure(/^the stored bytes cannot be decompressed \(.*\): .* in the store$/),
    );
  });

  test('digestStored accepts any intact snapshot: only the manifest identifies the correct one', async () => {
    const stored = await another(ZSTD);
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
      return error === broken || isBackupFailure(/cannot be decompressed/)(error);
    }
  });
});
