import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { describe, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { formatError } from '../../../src/errors.ts';
import { sendHeartbeat } from '../../../src/sinks/heartbeat.ts';
import { post } from '../../../src/sinks/send.ts';
import { type Report, buildReport } from '../../../src/run/report.ts';
import { createRunState } from '../../../src/run/state.ts';
import { MIB } from '../../support/util/units.ts';
import { type Responder, respondRepeatedly, respondEndlessly, startHostileServer } from './hostile-server.ts';
import { assertMentions } from '../../support/util/mentions.ts';

/** The bytes that a server may send before the client closes: the kernel's buffers on both sides hold several MiB. */
const MAX_SENT_BYTES = 32 * MIB;

/** Posts to a misbehaving server, and asserts that its response is not read to its end. Returns the error message. */
async function postTo(respond: Responder, signal = AbortSignal.timeout(60_000)): Promise<string | undefined> {
  await using server = await startHostileServer(respond);
  const message = { url: new URL(server.url), body: '{}', contentType: 'application/json' };
  const error = await post(message, { signal }).then(() => undefined, formatError);
  assert.ok(server.sent() < MAX_SENT_BYTES, `${server.sent()} bytes were sent`);
  return error;
}

test('an endless response from a sink is not read to its end, and only its status counts', async () => {
  assertMentions(await postTo(respondEndlessly('HTTP/1.1 400 No')), 400, 'xxx');
  const redirect = 'HTTP/1.1 302 Elsewhere\r\nlocation: http://other.example/';
  assertMentions(await postTo(respondEndlessly(redirect)), 302, 'other.example');
  assert.equal(await postTo(respondEndlessly('HTTP/1.1 200 OK')), undefined);
});

test('a response from a sink is never decompressed, because it could be a gzip bomb', async () => {
  const body = gzipSync('UNPACKED'.repeat(1000));
  for (const status of [200, 400]) {
    const head = `HTTP/1.1 ${status} X\r\ncontent-encoding: gzip\r\ncontent-length: ${body.length}\r\n\r\n`;
    const error = await postTo((write) => write(Buffer.concat([Buffer.from(head), body])));
    assert.equal(error === undefined, status === 200);
    assert.doesNotMatch(String(error), /UNPACKED/);
  }
});

test('a slow error response from a sink ends with the timeout, and is reported by its status', async () => {
  const timeout = new AbortController();
  const error = await postTo(async (write) => {
    await write('HTTP/1.1 400 No\r\n\r\n');
    setTimeout(() => timeout.abort(), 300);
    await respondRepeatedly('x', 100)(write);
  }, timeout.signal);
  assertMentions(error, 400);
});

for (const [what, start, lines] of [
  ['headers', 'HTTP/1.1 103 Early Hints\r\n', 'x-more: yes\r\n'],
  ['interim responses', '', 'HTTP/1.1 103 Early Hints\r\nlink: <x>\r\n\r\n'],
] as const)
  test(`a sink that sends ${what} endlessly is abandoned before the timeout`, async (t) => {
    const error = await postTo(async (write) => {
      await write(start);
      await respondRepeatedly(lines.repeat(1000))(write);
    });
    t.assert.snapshot((error ?? assert.fail()).replace(/:\d+/, ':PORT'));
  });

test('a terminated run does not wait for a sink', async (t) => {
  const ending = new AbortController();
  const error = await postTo(async () => ending.abort(new Error('SIGTERM')), ending.signal);
  t.assert.snapshot((error ?? assert.fail()).replace(/:\d+/, ':PORT'));
});

const NOW = new Date('2026-03-04T01:00:00Z');
const REPORT = buildReport(createRunState('1.2.3', NOW), NOW);

interface Received {
  request: string;
  body: string;
}

/**
 * The requests that a monitor receives for a run. Public services are recognized by their host name, so this server
 * acts as their proxy, and the request goes nowhere else.
 */
async function receivedAt(url: string, report: Report): Promise<Received[]> {
  const received: Promise<Received>[] = [];
  await using server = createServer((request, response) => {
    response.end();
    const line = `${request.method} ${request.url}`;
    received.push(text(request).then((body) => ({ request: line, body })));
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  if (address === null || typeof address === 'string') throw new Error('it listens on no port');
  const here = `http://127.0.0.1:${address.port}`;
  const proxies = { http: { variable: 'http_proxy', url: here }, https: undefined, direct: '127.0.0.1' };
  await sendHeartbeat(new URL(url.replace('http://monitor', here)), report, {
    signal: AbortSignal.timeout(60_000),
    proxies,
  });
  return Promise.all(received);
}

/** The URL -> the request after a run that exits with 0, and after one that exits with 4. */
const SERVICES: Record<string, [url: string, success: string, failure: string]> = {
  'healthchecks.io': ['http://monitor/ping/ID', 'POST /ping/ID', 'POST /ping/ID/fail'],
  'healthchecks.io with a run ID': ['http://monitor/ID/?rid=1', 'POST /ID/?rid=1', 'POST /ID/fail?rid=1'],
  'Uptime Kuma': [
    'http://monitor/api/push/TOKEN?status=up&msg=OK&ping=',
    'GET /api/push/TOKEN?status=up&msg=OK&ping=',
    'GET /api/push/TOKEN?status=down&msg=etcd-upkeep+exited+with+4&ping=',
  ],
  'Uptime Kuma below a path, without parameters': [
    'http://monitor/kuma/api/push/TOKEN',
    'GET /kuma/api/push/TOKEN',
    'GET /kuma/api/push/TOKEN?status=down&msg=etcd-upkeep+exited+with+4',
  ],
  Cronitor: [
    'http://cronitor.link/p/KEY/etcd?state=complete',
    'GET http://cronitor.link/p/KEY/etcd?state=complete',
    'GET http://cronitor.link/p/KEY/etcd?state=fail&message=etcd-upkeep+exited+with+4',
  ],
  'Cronitor in Europe': [
    'http://eu.cronitor.link/p/KEY/etcd?state=complete',
    'GET http://eu.cronitor.link/p/KEY/etcd?state=complete',
    'GET http://eu.cronitor.link/p/KEY/etcd?state=fail&message=etcd-upkeep+exited+with+4',
  ],
  "Dead Man's Snitch": [
    'http://nosnch.in/TOKEN',
    'GET http://nosnch.in/TOKEN',
    'GET http://nosnch.in/TOKEN?s=4&m=etcd-upkeep+exited+with+4',
  ],
};

describe('a failure is reported as the service expects it', () => {
  for (const [service, [url, success, failure]] of Object.entries(SERVICES)) {
    test(`the heartbeat reports a failure in the format of ${service}`, async () => {
      for (const [exitCode, expected] of [
        [0, success],
        [4, failure],
      ] as const) {
        const received = await receivedAt(url, { ...REPORT, exitCode });
        assert.deepEqual(
          received.map(({ request }) => request),
          [expected],
        );
        assert.equal(received[0]?.body === '', expected.startsWith('GET'), 'only a POST has the report');
      }
      assert.deepEqual(await receivedAt(url, { ...REPORT, exitCode: 6 }), [], 'the other run will report');
    });
  }
});
