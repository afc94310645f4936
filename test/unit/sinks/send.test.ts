import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { formatError } from '../../../src/errors.ts';
import { post } from '../../../src/sinks/send.ts';
import { MIB } from '../../support/util/units.ts';
import { type Responder, respondRepeatedly, respondEndlessly, startHostileServer } from './hostile-server.ts';

/** The bytes that a server may send before the client closes: the kernel's buffers on both sides hold several MiB. */
const MAX_SENT_BYTES = 32 * MIB;
const MAX_GROWTH_BYTES = 96 * MIB;

interface Sent {
  /** Undefined if the request was accepted. */
  error: string | undefined;
  seconds: number;
  sentBytes: number;
  grownBytes: number;
}

/** Posts to a misbehaving server, for at most four seconds. */
async function postTo(answer: Responder, signal = AbortSignal.timeout(4_000)): Promise<Sent> {
  await using server = await startHostileServer(answer);
  const before = process.memoryUsage.rss();
  const began = performance.now();
  let peak = before;
  const sampler = setInterval(() => {
    peak = Math.max(peak, process.memoryUsage.rss());
  }, 50);
  const error = await post(
    { url: new URL(server.url), body: '{}', contentType: 'application/json' },
    { signal },
  ).then(() => undefined, formatError);
  clearInterval(sampler);
  return {
    error,
    seconds: (performance.now() - began) / 1000,
    sentBytes: server.sent(),
    grownBytes: Math.max(peak, process.memoryUsage.rss()) - before,
  };
}

function assertBounded({ sentBytes, grownBytes }: Sent): void {
  assert.ok(sentBytes < MAX_SENT_BYTES, `${sentBytes} bytes were sent`);
  assert.ok(grownBytes < MAX_GROWTH_BYTES, `the process grew by ${grownBytes} bytes`);
}

/** Decompresses to a gigabyte, because concatenated gzip files form one stream. */
const packed = gzipSync(Buffer.alloc(16 * MIB));
const bomb = Buffer.concat(Array.from({ length: 64 }, () => packed));

describe('a sink', () => {
  for (const head of ['HTTP/1.1 400 No', 'HTTP/1.1 302 Elsewhere\r\nlocation: http://other.example/']) {
    test(`an endless ${head.slice(9, 12)} response from a sink is not read to its end`, async () => {
      const sent = await postTo(respondEndlessly(head));
      assert.match(sent.error ?? '', /returned 400: xxx|redirects to other\.example/);
      assert.ok(sent.seconds < 2, `${sent.seconds} s`);
      assertBounded(sent);
    });
  }

  test('an endless 200 response from a sink counts as success', async () => {
    const sent = await postTo(respondEndlessly('HTTP/1.1 200 OK'));
    assert.equal(sent.error, undefined);
    assert.ok(sent.seconds < 2, `${sent.seconds} s`);
    assertBounded(sent);
  });

  for (const status of [200, 400]) {
    test(`a ${status} response from a sink is bounded even if it is an unrequested gzip bomb`, async () => {
      const head = `HTTP/1.1 ${status} X\r\ncontent-encoding: gzip\r\ncontent-length: ${bomb.length}\r\n\r\n`;
      const sent = await postTo(async (write) => {
        await write(head);
        await write(bomb);
      });
      assert.equal(sent.error === undefined, status === 200);
      assert.ok(sent.seconds < 2, `${sent.seconds} s`);
      assertBounded(sent);
    });
  }

  test('a slow error response from a sink does not exceed the timeout', async () => {
    const sent = await postTo(async (write) => {
      await write('HTTP/1.1 400 No\r\n\r\n');
      await respondRepeatedly('x', 100)(write);
    }, AbortSignal.timeout(1_000));
    assert.match(sent.error ?? '', /returned 400/);
    assert.ok(sent.seconds < 2, `${sent.seconds} s`);
  });

  for (const [what, text, problem] of [
    ['headers', 'x-more: yes\r\n', /Header overflow/],
    ['answers before the answer', 'HTTP/1.1 103 Early Hints\r\nlink: <x>\r\n\r\n', /interim responses/],
  ] as const) {
    test(`a sink that sends ${what} endlessly is abandoned immediately`, async () => {
      const sent = await postTo(async (write) => {
        await write('HTTP/1.1 103 Early Hints\r\n');
        if (what !== 'headers') await write('\r\n');
        await respondRepeatedly(text.repeat(1000))(write);
      });
      assert.match(sent.error ?? '', problem);
      assertBounded(sent);
    });
  }

  test('a terminated run does not wait for a sink', async () => {
    const ending = new AbortController();
    setTimeout(() => ending.abort(new Error('SIGTERM')), 200);
    const sent = await postTo(() => Promise.resolve(), ending.signal);
    assert.match(sent.error ?? '', /did not respond before the run had to end/);
    assert.ok(sent.seconds < 2, `${sent.seconds} s`);
  });
});
