import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { describe, test } from 'node:test';
import { type Report, buildReport } from '../../../src/run/report.ts';
import { createRunState } from '../../../src/run/state.ts';
import { sendHeartbeat } from '../../../src/sinks/heartbeat.ts';
import { buildUsage } from '../../support/bolt/usage.ts';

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
    signal: AbortSignal.timeout(10_000),
    proxies,
  });
  return Promise.all(received);
}

test('a heartbeat has the usage by resource, without keys or namespaces', async () => {
  const usage = buildUsage({ secrets: [500, 20] }, ['/registry/secrets/default/payment']);
  const report = { ...REPORT, usage };
  const [{ body } = { body: '' }] = await receivedAt('http://monitor/ping', report);
  const { total, resources } = usage;
  assert.deepEqual(JSON.parse(body), JSON.parse(JSON.stringify({ ...report, usage: { total, resources } })));
});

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
