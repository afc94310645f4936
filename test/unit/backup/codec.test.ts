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
import { cutInTwo, flipped, halfNoise, inParts, streamOf } from '../../support/util/chunks.ts';
import { failsWith, MIB, never } from '../../support/stores/file-store.ts';
import { type Codec, FORMS, type Form, NONE, through, ZSTD } from './forms.ts';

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
async function oneBehind(codec: Codec, form: Form, source: Chunks): Promise<Buffer> {
  const written: Buffer[] = [];
  const sink = async (chunks: Chunks) => {
    let writing = Promise.resolve();
    for await (const chunk of chunks) {
      await writing;
      writing = setImmediately().then(() => void written.push(copyBytes(chunk)));
    }
    await writing;
  };
  await codec(source, form, sink, never());
  return Buffer.concat(written);
}

for (const [name, form] of FORMS) {
  describe(`encoding and decoding with ${name}`, () => {
    for (const size of [0, 1, 2, 3, 15, 16, 17, 31, 32, 33, 40, MIB - 1, MIB, MIB + 1]) {
      test(`${name} round-trips ${size} bytes`, async () => {
        for (const bytes of [Buffer.alloc(size), halfNoise(size)]) {
          const stored = await through(encode, form, bytes);
          assert.ok((await through(decode, form, stored)).equals(bytes));
        }
      });
    }

    test(`${name} round-trips wherever the stream is split`, async () => {
      const bytes = halfNoise(60);
      const stored = await through(encode, form, bytes);
      for (const parts of cutInTwo(bytes)) {
        const again = await through(encode, form, ...parts);
        assert.deepEqual(await through(decode, form, again), bytes);
      }
      for (const parts of cutInTwo(stored)) {
        assert.deepEqual(await through(decode, form, ...parts), bytes);
      }
      const single = Array.from(stored, (byte) => Buffer.from([byte]));
      assert.deepEqual(await through(decode, form, ...single), bytes);
    });

    test(`${name} round-trips in chunks of random sizes`, async () => {
      const bytes = halfNoise(3 * MIB + 17);
      const stored = await through(encode, form, ...inParts(bytes, 300_000));
      assert.ok((await through(decode, form, ...inParts(stored, 300_000))).equals(bytes));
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
      await encode(endless(), form, slow, never());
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
  await encode(streamOf(...chunks), NONE, sink, never());
  assert.equal(passed.length, 2);
  assert.ok(passed.every((chunk, at) => chunk === chunks[at]));
});

test('our zstd files are compatible with other zstd implementations, in both directions', async () => {
  const bytes = halfNoise(2 * MIB + 3);
  const stored = await through(encode, ZSTD, bytes);
  assert.ok(stored.length < 0.6 * bytes.length);
  assert.ok(zstdDecompressSync(stored).equals(bytes));
  assert.equal(stored.readUInt8(4) & 4, 4, 'and it has the checksum by which `zstd -t` finds damage');
  assert.ok((await through(decode, ZSTD, zstdCompressSync(bytes))).equals(bytes));
});

describe('a damaged zstd file', () => {
  const bytes = halfNoise(300);

  test('decode refuses a file that is truncated anywhere, in chunks of any size', async () => {
    const stored = await through(encode, ZSTD, bytes);
    for (let length = 0; length < stored.length; length += 1) {
      const cut = stored.subarray(0, length);
      await assert.rejects(
        through(decode, ZSTD, cut),
        failsWith(/cannot be decompressed/, /truncated or damaged/),
      );
      await assert.rejects(through(decode, ZSTD, ...inParts(cut, 50)), failsWith(/cannot be decompressed/));
    }
  });

  test('decode refuses a file with a flipped bit, or yields the same data', async () => {
    const stored = await through(encode, ZSTD, bytes);
    let refused = 0;
    for (let bit = 0; bit < stored.length * 8; bit += 1) {
      try {
        assert.deepEqual(await through(decode, ZSTD, flipped(stored, bit)), bytes, `bit ${bit}`);
      } catch (error) {
        failsWith(/cannot be decompressed/)(error);
        refused += 1;
      }
    }
    assert.ok(refused > stored.length * 8 * 0.9, `${refused} of ${stored.length * 8} were refused`);
  });

  test('decode refuses a file that is not zstd', async () => {
    for (const other of [Buffer.from('<html>'), Buffer.alloc(600), randomBytes(600), bytes]) {
      await assert.rejects(through(decode, ZSTD, other), failsWith(/cannot be decompressed \(.+\)/));
    }
  });
});
