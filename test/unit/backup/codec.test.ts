import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, test } from 'node:test';
import { setImmediate as setImmediately, setTimeout as wait } from 'node:timers/promises';
import { zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { decode, encode } from '../../../src/backup/codec.ts';
import {
  viewBytes,
  type Chunks,
  copyBytes,
  type BorrowedChunk,
  toBorrowedChunk,
} from '../../../src/util/streams.ts';
import {
  splitInTwo,
  flipBit,
  generateCompressible,
  splitRandomly,
  toStream,
} from '../../support/util/chunks.ts';
import { isBackupFailure, neverAbort } from '../../support/stores/file-store.ts';
import { type Codec, FORMATS, type Format, NONE, applyCodec, ZSTD } from './formats.ts';
import { MIB } from '../../support/util/units.ts';

/** Yields the bytes in two alternating buffers, which is the least that the stores and the snapshot stream guarantee. */
async function* overwriting(bytes: Buffer, size: number): AsyncGenerator<BorrowedChunk, void> {
  const ring = [Buffer.alloc(size), Buffer.alloc(size)];
  for (let turn = 0; turn * size < bytes.length; turn += 1) {
    const chunk = ring[turn % 2] ?? assert.fail();
    const length = bytes.copy(chunk, 0, turn * size, (turn + 1) * size);
    yield toBorrowedChunk(chunk.subarray(0, length));
  }
}

/** Collects the output like a backup's sink, which still writes one chunk when it requests the next. */
async function oneBehind(codec: Codec, form: Format, source: Chunks): Promise<Buffer> {
  const written: Buffer[] = [];
  const sink = async (chunks: Chunks) => {
    let writing = Promise.resolve();
    for await (const chunk of chunks) {
      await writing;
      writing = setImmediately().then(() => void written.push(copyBytes(chunk)));
    }
    await writing;
  };
  await codec(source, form, sink, neverAbort());
  return Buffer.concat(written);
}

for (const [name, form] of FORMATS) {
  describe(`encoding and decoding with ${name}`, () => {
    for (const size of [0, 1, 2, 3, 15, 16, 17, 31, 32, 33, 40, MIB - 1, MIB, MIB + 1]) {
      test(`${name} round-trips ${size} bytes`, async () => {
        for (const bytes of [Buffer.alloc(size), generateCompressible(size)]) {
          const stored = await applyCodec(encode, form, bytes);
          assert.ok((await applyCodec(decode, form, stored)).equals(bytes));
        }
      });
    }

    test(`${name} round-trips wherever the stream is split`, async () => {
      const bytes = generateCompressible(60);
      const stored = await applyCodec(encode, form, bytes);
      for (const parts of splitInTwo(bytes)) {
        const again = await applyCodec(encode, form, ...parts);
        assert.deepEqual(await applyCodec(decode, form, again), bytes);
      }
      for (const parts of splitInTwo(stored)) {
        assert.deepEqual(await applyCodec(decode, form, ...parts), bytes);
      }
      const single = Array.from(stored, (byte) => Buffer.from([byte]));
      assert.deepEqual(await applyCodec(decode, form, ...single), bytes);
    });

    test(`${name} round-trips in chunks of random sizes`, async () => {
      const bytes = generateCompressible(3 * MIB + 17);
      const stored = await applyCodec(encode, form, ...splitRandomly(bytes, 300_000));
      assert.ok((await applyCodec(decode, form, ...splitRandomly(stored, 300_000))).equals(bytes));
    });

    for (const size of [10, 1_000, 65_536, MIB]) {
      test(`${name} round-trips borrowed chunks of ${size} bytes that are overwritten after two more requests`, async () => {
        const bytes = randomBytes(Math.min(500 * size, 4 * MIB));
        const stored = await oneBehind(encode, form, overwriting(bytes, size));
        const restored = await oneBehind(decode, form, overwriting(stored, size));
        assert.ok(restored.equals(bytes));
      });
    }

    test(`${name} applies backpressure from a slow sink, and buffers only a few MiB`, async () => {
      let asked = 0;
      let taken = 0;
      let most = 0;
      async function* endless(): AsyncGenerator<BorrowedChunk, void> {
        for (; asked < 12; asked += 1) {
          most = Math.max(most, asked - taken / MIB);
          yield toBorrowedChunk(randomBytes(MIB));
        }
      }
      const slow = async (chunks: Chunks) => {
        for await (const chunk of chunks) {
          await wait(2);
          taken += chunk.length;
        }
      };
      await encode(endless(), form, slow, neverAbort());
      assert.ok(taken >= 12 * MIB);
      assert.ok(most <= 4, `${most} MiB were held`);
    });
  });
}

test('without compression, encode passes chunks through without copying them', async () => {
  const chunks = [randomBytes(9), randomBytes(1)];
  const passed: Buffer[] = [];
  const sink = async (source: Chunks) => {
    for await (const chunk of source) passed.push(viewBytes(chunk));
  };
  await encode(toStream(...chunks), NONE, sink, neverAbort());
  assert.equal(passed.length, 2);
  assert.ok(passed.every((chunk, at) => chunk === chunks[at]));
});

test('our zstd files are compatible with other zstd implementations, in both directions', async () => {
  const bytes = generateCompressible(2 * MIB + 3);
  const stored = await applyCodec(encode, ZSTD, bytes);
  assert.ok(stored.length < 0.6 * bytes.length);
  assert.ok(zstdDecompressSync(stored).equals(bytes));
  assert.equal(stored.readUInt8(4) & 4, 4, 'and it has the checksum by which `zstd -t` finds damage');
  assert.ok((await applyCodec(decode, ZSTD, zstdCompressSync(bytes))).equals(bytes));
});

describe('a damaged zstd file', () => {
  const bytes = generateCompressible(300);

  test('decode refuses a file that is truncated anywhere, in chunks of any size', async () => {
    const stored = await applyCodec(encode, ZSTD, bytes);
    for (let length = 0; length < stored.length; length += 1) {
      const cut = stored.subarray(0, length);
      await assert.rejects(
        applyCodec(decode, ZSTD, cut),
        isBackupFailure(/cannot be decompressed/, /truncated or damaged/),
      );
      await assert.rejects(
        applyCodec(decode, ZSTD, ...splitRandomly(cut, 50)),
        isBackupFailure(/cannot be decompressed/),
      );
    }
  });

  test('decode refuses a file with a flipped bit, or yields the same data', async () => {
    const stored = await applyCodec(encode, ZSTD, bytes);
    let refused = 0;
    for (let bit = 0; bit < stored.length * 8; bit += 1) {
      try {
        assert.deepEqual(await applyCodec(decode, ZSTD, flipBit(stored, bit)), bytes, `bit ${bit}`);
      } catch (error) {
        isBackupFailure(/cannot be decompressed/)(error);
        refused += 1;
      }
    }
    assert.ok(refused > stored.length * 8 * 0.9, `${refused} of ${stored.length * 8} were refused`);
  });

  test('decode refuses a file that is not zstd', async () => {
    for (const other of [Buffer.from('<html>'), Buffer.alloc(600), randomBytes(600), bytes]) {
      await assert.rejects(applyCodec(decode, ZSTD, other), isBackupFailure(/cannot be decompressed \(.+\)/));
    }
  });
});
