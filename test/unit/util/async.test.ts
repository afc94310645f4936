import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type RetryPolicy, retry, mapConcurrently, poll, withTimeout } from '../../../src/util/async.ts';
import { limitBytes, readBounded, readHead, TooManyBytes } from '../../../src/util/bounded.ts';
import {
  viewBytes,
  copyBytes,
  rechunk,
  SMALL_FILE_BYTES,
  type BorrowedChunk,
  toBorrowedChunk,
} from '../../../src/util/streams.ts';

const always = { shouldRetry: () => true };

/** Retries work that succeeds at attempt `successAt`, and returns the attempts and the outcome. */
async function runRetry(successAt: number, policy: RetryPolicy) {
  const seen: number[] = [];
  const work = async (attempt: number): Promise<string> => {
    seen.push(attempt);
    if (attempt < successAt) throw new Error(`try ${attempt}`);
    return 'done';
  };
  const end = await retry(work, policy).catch((error: Error) => error.message);
  return { seen, end };
}

describe('retry', () => {
  test('retry stops at the first success', async () => {
    assert.deepEqual(await runRetry(3, { attempts: 5, ...always }), { seen: [1, 2, 3], end: 'done' });
    assert.deepEqual(await runRetry(1, { attempts: 5, ...always }), { seen: [1], end: 'done' });
  });

  test('retry makes the given number of attempts, and throws the last failure', async () => {
    assert.deepEqual(await runRetry(9, { attempts: 3, ...always }), { seen: [1, 2, 3], end: 'try 3' });
    assert.deepEqual(await runRetry(9, { attempts: 1, ...always }), { seen: [1], end: 'try 1' });
  });

  test('retry repeats only errors that shouldRetry accepts', async () => {
    const policy: RetryPolicy = { attempts: 5, shouldRetry: ({ message }) => message === 'try 1' };
    assert.deepEqual(await runRetry(9, policy), { seen: [1, 2], end: 'try 2' });
  });

  test('retry doubles its pauses up to a maximum', async () => {
    const began = performance.now();
    await runRetry(9, { attempts: 4, pauseMs: 20, maxPauseMs: 40, ...always });
    const took = performance.now() - began;
    assert.ok(took >= 95, `20, 40 and 40 ms: ${took}`);
  });

  test('the signal aborts retry, also during a pause', async () => {
    const end = new Error('the end');
    const controller = new AbortController();
    setTimeout(() => controller.abort(end), 20);
    const policy = { attempts: 2, pauseMs: 3_600_000, signal: controller.signal, ...always };
    assert.deepEqual(await runRetry(9, policy), { seen: [1], end: 'the end' });
    assert.deepEqual(await runRetry(1, policy), { seen: [], end: 'the end' });
  });

  test('retry never repeats a bug', async () => {
    const bug = new TypeError('undefined is not a function');
    const work = (): Promise<never> => Promise.reject(bug);
    await assert.rejects(retry(work, { attempts: 5, ...always }), bug);
  });
});

const numbers = Array.from({ length: 40 }, (_, number) => number);

test('mapConcurrently processes all items, a few at a time, and returns the results in order', async () => {
  let now = 0;
  let most = 0;
  const results = await mapConcurrently(numbers, 8, async (number) => {
    now += 1;
    most = Math.max(most, now);
    await sleep((number * 7) % 5);
    now -= 1;
    return number * 2;
  });
  assert.deepEqual(
    results,
    numbers.map((number) => number * 2),
  );
  assert.equal(most, 8);
  assert.deepEqual(await mapConcurrently([], 8, () => assert.fail('there is nothing to do')), []);
});

test('after a failure, mapConcurrently starts no more work and waits for the work in progress', async () => {
  const broken = new Error('the server went away');
  const begun: number[] = [];
  const ended: number[] = [];
  const work = async (number: number) => {
    begun.push(number);
    if (number !== 2) await sleep(1);
    else await Promise.resolve();
    if (number === 2) throw broken;
    ended.push(number);
  };
  await assert.rejects(mapConcurrently(numbers, 4, work), (error) => error === broken);
  assert.deepEqual(begun, [0, 1, 2, 3]);
  assert.deepEqual(ended, [0, 1, 3]);
});

const late = () => new Error('late');

async function countAttempts(policy: Parameters<typeof poll>[0]): Promise<number> {
  let count = 0;
  for await (const { attempt } of poll(policy)) count = attempt;
  return count;
}

test('poll makes at least one attempt, and doubles its pauses until the timeout', async () => {
  assert.equal(await countAttempts({ timeoutMs: 0, pauseMs: 3_600_000 }), 1);
  const began = performance.now();
  const attempts = await countAttempts({ timeoutMs: 50, pauseMs: 5, maxPauseMs: 20 });
  assert.ok(performance.now() - began >= 50);
  assert.ok(attempts <= 6, `5, 10, 20 and 20 ms: ${attempts} attempts`);
});

test('the signal aborts the pause of poll with its reason', async () => {
  const end = new Error('the end');
  await assert.rejects(countAttempts({ pauseMs: 3_600_000, signal: AbortSignal.abort(end) }), end);
});

test('withTimeout aborts the signal of work that takes too long', async () => {
  const began = performance.now();
  let ended: AbortSignal | undefined;
  const work = (signal: AbortSignal) => {
    ended = signal;
    return sleep(3_600_000, undefined, { signal });
  };
  await assert.rejects(withTimeout(200, late, work), /^Error: late$/);
  assert.ok(ended?.aborted);
  const ms = performance.now() - began;
  assert.ok(ms >= 190, `${ms}`);
});

test('withTimeout does not count the time in which the process was suspended', async () => {
  assert.equal(await withTimeout(500, late, workWithStop), 'done');
});

async function workWithStop(): Promise<string> {
  await sleep(1);
  stopFor(1_000);
  // What has arrived meanwhile takes some rounds of the event loop.
  for (let round = 0; round < 3; round += 1) await sleep(5);
  return 'done';
}

/** Nothing else happens in this process meanwhile. */
const stopFor = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

const never = new AbortController().signal;

/** An endless source that records when it is closed. */
function endless() {
  const seen = { chunks: 0, closed: false };
  async function* chunks(): AsyncGenerator<Buffer, void> {
    try {
      for (;;) {
        seen.chunks += 1;
        yield Buffer.from('1234567890');
      }
    } finally {
      seen.closed = true;
    }
  }
  return { source: chunks(), seen };
}

const hanging = (): Readable => new Readable({ read() {} });

describe('bounded reads', () => {
  test('reads what fits, to the last byte', async () => {
    const source = Readable.from([Buffer.from('abc'), Buffer.from('de')]);
    assert.equal(String(await readBounded(source, 5, never)), 'abcde');
  });

  test('gives up an endless source at the first byte too many, and closes it', async () => {
    const { source, seen } = endless();
    await assert.rejects(readBounded(source, 35, never), new TooManyBytes(35));
    assert.deepEqual(seen, { chunks: 4, closed: true });
  });

  test('throws what it is told to, before the chunk that goes beyond is passed on', async () => {
    const { source } = endless();
    const passed: number[] = [];
    const reading = (async () => {
      for await (const chunk of limitBytes(source, 25, () => new Error('a bomb'))) passed.push(chunk.length);
    })();
    await assert.rejects(reading, /^Error: a bomb$/);
    assert.deepEqual(passed, [10, 10]);
  });

  test('takes the head alone of an endless source, and closes it', async () => {
    const { source, seen } = endless();
    assert.equal(String(await readHead(source, 12, never)), '123456789012');
    assert.deepEqual(seen, { chunks: 2, closed: true });
  });

  test('takes a head that is shorter as it is', async () => {
    assert.equal(String(await readHead(Readable.from([Buffer.from('ab')]), 12, never)), 'ab');
  });

  for (const read of [readBounded, readHead]) {
    test(`ends with the signal while nothing comes (${read.name})`, async () => {
      const source = hanging();
      await assert.rejects(read(source, 10, AbortSignal.timeout(20)), { name: 'TimeoutError' });
      source.destroy();
    });
  }
});

test('a borrowed chunk is the buffer itself, and copyBytes returns a copy', () => {
  const buffer = Buffer.from('first');
  const chunk = toBorrowedChunk(buffer);
  const copy = copyBytes(chunk);
  assert.equal(viewBytes(chunk), buffer);
  assert.equal(chunk.length, 5);
  buffer.fill('x'); // as its owner does when two more were asked for
  assert.equal(viewBytes(chunk).toString(), 'xxxxx');
  assert.equal(copy.toString(), 'first');
});

test('keeping a borrowed chunk as a Buffer does not compile', () => {
  const chunk: BorrowedChunk = toBorrowedChunk(Buffer.from('bytes'));
  const kept: Buffer[] = [];
  // @ts-expect-error it would be overwritten
  kept.push(chunk);
  // @ts-expect-error the same
  Buffer.concat([chunk]);
  kept.push(copyBytes(chunk));
  assert.equal(kept.length, 2);
});

describe('rechunk', () => {
  const all = Buffer.from(Array.from({ length: 100 }, (_, index) => index));
  async function* yieldChunks(bytes: number, source = all): AsyncGenerator<BorrowedChunk, void> {
    for (let at = 0; at < source.length; at += bytes)
      yield toBorrowedChunk(Buffer.from(source.subarray(at, at + bytes)));
  }

  for (const from of [1, 7, 10, 33, 100, 1000]) {
    for (const to of [1, 3, 10, 50, 100, 101]) {
      test(`rechunk from ${from} to ${to} bytes keeps the bytes, and only the last chunk is shorter`, async () => {
        const chunks: Buffer[] = [];
        for await (const chunk of rechunk(yieldChunks(from), to)) chunks.push(copyBytes(chunk));
        assert.deepEqual(Buffer.concat(chunks), all);
        assert.ok(chunks.slice(0, -1).every(({ length }) => length === to));
        assert.equal(chunks.length, Math.ceil(all.length / to));
      });
    }
  }

  for (const size of [SMALL_FILE_BYTES - 1, SMALL_FILE_BYTES, SMALL_FILE_BYTES + 1, 9 * SMALL_FILE_BYTES])
    test(`rechunk keeps ${size} bytes, although its first buffer is smaller than a chunk`, async () => {
      const [bytes, chunkBytes] = [randomBytes(size), 4 * SMALL_FILE_BYTES];
      const chunks: Buffer[] = [];
      for await (const chunk of rechunk(yieldChunks(50_000, bytes), chunkBytes))
        chunks.push(copyBytes(chunk));
      assert.ok(Buffer.concat(chunks).equals(bytes));
      assert.equal(chunks.length, Math.ceil(size / chunkBytes));
    });

  test('a chunk of rechunk is valid until two more are requested', async () => {
    let before: BorrowedChunk | undefined;
    let expected: Buffer = Buffer.alloc(0);
    for await (const chunk of rechunk(yieldChunks(7), 10)) {
      if (before !== undefined) assert.deepEqual(viewBytes(before), expected);
      before = chunk;
      expected = copyBytes(chunk);
    }
    assert.deepEqual(expected, all.subarray(90));
  });

  test('rechunk throws what its source throws', async () => {
    const broken = new Error('broken');
    async function* failing(): AsyncGenerator<BorrowedChunk, void> {
      yield toBorrowedChunk(all);
      throw broken;
    }
    const read = async (): Promise<void> => {
      for await (const _ of rechunk(failing(), 1000));
    };
    await assert.rejects(read, (error) => error === broken);
  });
});
