import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, test } from 'node:test';
import { setTimeout as wait } from 'node:timers/promises';
import { decode, encode } from '../../../src/backup/codec.ts';
import { type Chunks, type BorrowedChunk, toBorrowedChunk } from '../../../src/util/streams.ts';
import { toStream } from '../../support/util/chunks.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { CODECS, type Codec, drain, type Format, applyCodec } from './formats.ts';
import { MIB } from '../../support/util/units.ts';

/** Long enough that not everything has passed before the first of it comes out. */
const SAMPLE = randomBytes(3 * MIB);

/** What the codec is fed in the tests below, in parts of 64 KiB. */
async function input(codec: Codec, form: Format): Promise<Buffer[]> {
  const bytes = codec === decode ? await applyCodec(encode, form, SAMPLE) : SAMPLE;
  return Array.from({ length: Math.ceil(bytes.length / 65_536) }, (_, at) =>
    bytes.subarray(at * 65_536, (at + 1) * 65_536),
  );
}

for (const [name, codec, form] of CODECS) {
  describe(`${name} reports failures immediately, and releases everything`, async () => {
    const chunks = await input(codec, form);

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
      test(`${name} fails when the sink fails ${when}`, { timeout: 5_000 }, async () => {
        const full = new Error('no space left');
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

    test(`${name} fails when the sink fails while the source hangs`, { timeout: 5_000 }, async () => {
      const full = new Error('no space left');
      const hung = Promise.withResolvers<void>();
      async function* hanging(): AsyncGenerator<BorrowedChunk, void> {
        yield* chunks.slice(0, 1).map(toBorrowedChunk);
        hung.resolve();
        await new Promise(() => {});
      }
      const sink = async (passed: Chunks) => {
        drain(passed).catch(() => undefined); // it waits for more, while what it wrote fails
        await hung.promise;
        throw full;
      };
      await assert.rejects(codec(hanging(), form, sink, neverAbort()), (error) => error === full);
    });

    test(`${name} does not read the source if the signal is already aborted`, async () => {
      const reason = new Error('ended');
      const source = toStream(...chunks);
      const ended = codec(source, form, drain, AbortSignal.abort(reason));
      await assert.rejects(ended, (error) => error === reason);
      assert.equal((await source.next()).value, chunks[0]);
    });

    test(`${name} can be aborted while the source is slow`, { timeout: 5_000 }, async () => {
      const end = new AbortController();
      const reason = new Error('ended');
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

    test(`${name} can be aborted while the source hangs`, { timeout: 5_000 }, async () => {
      const end = new AbortController();
      const reason = new Error('ended');
      setTimeout(() => end.abort(reason), 20);
      await assert.rejects(
        codec(hangingAfter(chunks.slice(0, 2)), form, drain, end.signal),
        (error) => error === reason,
      );
    });

    test(`${name}, aborted while the sink writes, waits for the sink and gives it nothing more`, async () => {
      const end = new AbortController();
      const reason = new Error('ended');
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

    test(`${name} ignores an abort after it has finished`, async () => {
      const end = new AbortController();
      await codec(toStream(...chunks), form, drain, end.signal);
      end.abort(new Error('ended'));
    });
  });
}

/** Gives the chunks, and then neither another one nor an end. */
async function* hangingAfter(chunks: readonly Buffer[]): AsyncGenerator<BorrowedChunk, void> {
  yield* chunks.map(toBorrowedChunk);
  await new Promise(() => {});
}
