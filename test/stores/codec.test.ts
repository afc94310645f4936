import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { getEventListeners } from 'node:events';
import { describe, test } from 'node:test';
import { setImmediate as setImmediately, setTimeout as wait } from 'node:timers/promises';
import { zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { decode, encode } from '../../src/backup/codec.ts';
import {
  viewBytes,
  type Chunks,
  copyBytes,
  type BorrowedChunk,
  toBorrowedChunk,
} from '../../src/util/streams.ts';
import { neverAbort } from '../support/stores/file-store.ts';
import {
  splitInTwo,
  flipBit,
  generateCompressible,
  splitRandomly,
  toStream,
  sampleOffsets,
} from '../support/util/chunks.ts';
import { MIB } from '../support/util/units.ts';
import {
  type Codec,
  FORMATS,
  type Format,
  NONE,
  applyCodec,
  ZSTD,
  CODECS,
  drain,
  backupFailure,
} from '../unit/backup/formats.ts';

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
async function collectOneBehind(codec: Codec, form: Format, source: Chunks): Promise<Buffer> {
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
    for (const size of [0, 1, 15, 16, 17, 32, 33, MIB - 1, MIB, MIB + 1]) {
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
      // Each stream costs age a key exchange.
      const sample = (splits: Buffer[][]) => splits.filter((_, at) => !form.encrypt || at % 5 === 0);
      for (const parts of sample(splitInTwo(bytes)))
        assert.deepEqual(await applyCodec(decode, form, await applyCodec(encode, form, ...parts)), bytes);
      for (const parts of sample(splitInTwo(stored)))
        assert.deepEqual(await applyCodec(decode, form, ...parts), bytes);
      const single = Array.from(stored, (byte) => Buffer.from([byte]));
      assert.deepEqual(await applyCodec(decode, form, ...single), bytes);
    });

    test(`${name} round-trips in chunks of random sizes`, async () => {
      const bytes = generateCompressible(2 * MIB + 17);
      const stored = await applyCodec(encode, form, ...splitRandomly(bytes, 300_000));
      assert.ok((await applyCodec(decode, form, ...splitRandomly(stored, 300_000))).equals(bytes));
    });

    for (const size of [10, 1_000, 65_536, MIB]) {
      test(`${name} round-trips borrowed chunks of ${size} bytes that are overwritten after two more requests`, async () => {
        const bytes = randomBytes(Math.min(100 * size, 4 * MIB));
        const stored = await collectOneBehind(encode, form, overwriting(bytes, size));
        const restored = await collectOneBehind(decode, form, overwriting(stored, size));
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
  const damaged = backupFailure('backup-damaged');

  test('decode refuses a file that is truncated anywhere, in chunks of any size', async () => {
    const stored = await applyCodec(encode, ZSTD, bytes);
    for (const length of sampleOffsets(stored.length)) {
      const cut = stored.subarray(0, length);
      for (const chunks of [[cut], splitRandomly(cut, 50)])
        await assert.rejects(applyCodec(decode, ZSTD, ...chunks), damaged);
    }
  });

  test('decode refuses a file with a flipped bit, or yields the same data', async () => {
    const stored = await applyCodec(encode, ZSTD, bytes);
    let refused = 0;
    for (let at = 0; at < stored.length; at += 1) {
      try {
        assert.deepEqual(
          await applyCodec(decode, ZSTD, flipBit(stored, at * 8 + (at % 8))),
          bytes,
          `byte ${at}`,
        );
      } catch (error) {
        assert.partialDeepStrictEqual({ ...Object(error) }, damaged);
        refused += 1;
      }
    }
    assert.ok(refused > stored.length * 0.9, `${refused} of ${stored.length} were refused`);
  });

  test('decode refuses a file that is not zstd', async () => {
    for (const other of [Buffer.from('<html>'), Buffer.alloc(600), randomBytes(600), bytes])
      await assert.rejects(applyCodec(decode, ZSTD, other), damaged);
  });
});

/** Long enough that not everything has passed before the first of it comes out. */
const SAMPLE = randomBytes(3 * MIB);

/** What the codec is fed in the tests below, in parts of 64 KiB. */
async function splitInput(codec: Codec, form: Format): Promise<Buffer[]> {
  const bytes = codec === decode ? await applyCodec(encode, form, SAMPLE) : SAMPLE;
  return Array.from({ length: Math.ceil(bytes.length / 65_536) }, (_, at) =>
    bytes.subarray(at * 65_536, (at + 1) * 65_536),
  );
}

for (const [name, codec, form] of CODECS) {
  describe(`${name} reports failures immediately, and releases everything`, async () => {
    const chunks = await splitInput(codec, form);
    const [full, reason] = [new Error('no space left'), new Error('ended')];

    for (const at of [0, 1, chunks.length - 1, chunks.length]) {
      test(`${name} fails when the source fails after ${at} of ${chunks.length} chunks`, async () => {
        const broken = new Error('the member went away');
        async function* failing(): AsyncGenerator<BorrowedChunk, void> {
          yield* chunks.slice(0, at).map(toBorrowedChunk);
          throw broken;
        }
        await assert.rejects(codec(failing(), form, drain, neverAbort()), (error) => error === broken);
      });
    }

    for (const when of ['before it takes anything', 'at the first chunk', 'at the last'] as const) {
      test(`${name} fails when the sink fails ${when}`, { timeout: 60_000 }, async () => {
        const closed = Promise.withResolvers<void>();
        let begun = false;
        async function* source(): AsyncGenerator<BorrowedChunk, void> {
          begun = true;
          try {
            yield* chunks.map(toBorrowedChunk);
          } finally {
            closed.resolve();
          }
        }
        const sink = async (passed: Chunks) => {
          if (when !== 'before it takes anything') {
            for await (const _ of passed) if (when === 'at the first chunk') throw full;
          }
          throw full;
        };
        await assert.rejects(codec(source(), form, sink, neverAbort()), (error) => error === full);
        // The source closes only after its pending chunk has arrived, and decrypting age's header takes a while.
        if (begun) await closed.promise;
        assert.ok(begun || when !== 'at the last'); // the first chunk may be age's header, for which no source is asked
      });
    }

    test(`${name} fails when the sink fails while the source hangs`, { timeout: 60_000 }, async () => {
      const hung = Promise.withResolvers<void>();
      const sink = async (passed: Chunks) => {
        drain(passed).catch(() => undefined); // it waits for more, while what it wrote fails
        await hung.promise;
        throw full;
      };
      await assert.rejects(
        codec(hangingAfter(chunks.slice(0, 1), hung.resolve), form, sink, neverAbort()),
        (error) => error === full,
      );
    });

    test(`${name} does not read the source if the signal is already aborted`, async () => {
      const source = toStream(...chunks);
      const ended = codec(source, form, drain, AbortSignal.abort(reason));
      await assert.rejects(ended, (error) => error === reason);
      assert.equal((await source.next()).value, chunks[0]);
    });

    test(`${name} can be aborted while the source is slow`, { timeout: 60_000 }, async () => {
      const end = new AbortController();
      let asked = 0;
      async function* slow(): AsyncGenerator<BorrowedChunk, void> {
        for (const chunk of chunks) {
          asked += 1;
          if (asked === 3) end.abort(reason);
          await wait(20);
          yield toBorrowedChunk(chunk);
        }
      }
      await assert.rejects(codec(slow(), form, drain, end.signal), (error) => error === reason);
      await wait(50);
      assert.equal(asked, 3);
    });

    test(`${name} can be aborted while the source hangs`, { timeout: 60_000 }, async () => {
      const end = new AbortController();
      setTimeout(() => end.abort(reason), 20);
      await assert.rejects(
        codec(hangingAfter(chunks.slice(0, 2)), form, drain, end.signal),
        (error) => error === reason,
      );
    });

    test(`${name}, aborted while the sink writes, waits for the sink and gives it nothing more`, async () => {
      const end = new AbortController();
      let writes = 0;
      let written = 0;
      const sink = async (passed: Chunks) => {
        for await (const _ of passed) {
          writes += 1;
          end.abort(reason);
          await wait(30);
          written += 1;
        }
      };
      await assert.rejects(codec(toStream(...chunks), form, sink, end.signal), (error) => error === reason);
      assert.deepEqual([writes, written], [1, 1]);
    });

    test(`${name} leaves no listener on the signal after it has finished`, async () => {
      const end = new AbortController();
      await codec(toStream(...chunks), form, drain, end.signal);
      assert.deepEqual(getEventListeners(end.signal, 'abort'), []);
    });
  });
}

/** Gives the chunks, and then neither another one nor an end. */
async function* hangingAfter(
  chunks: readonly Buffer[],
  onHang?: () => void,
): AsyncGenerator<BorrowedChunk, void> {
  yield* chunks.map(toBorrowedChunk);
  onHang?.();
  await new Promise(() => {});
}
