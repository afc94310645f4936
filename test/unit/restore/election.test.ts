import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { isHealthyCluster } from '../../../src/restore/cluster/client.ts';
import { fakeTarget } from './facts.ts';

// A real election is too short to meet reliably, so a server replays the responses of etcd's /health.

const NO_LEADER = '{"health":"false","reason":"RAFT NO LEADER"}';
const CORRUPT = '{"health":"false","reason":"ALARM CORRUPT"}';
const HEALTHY = '{"health":"true","reason":""}';

/** Checks a cluster in which two of three members run. The last response is repeated. */
async function checkCluster(responses: string[], electionMs?: number) {
  let requests = 0;
  await using server = createServer((_request, response) => {
    const body = responses[Math.min(requests++, responses.length - 1)];
    response.writeHead(body === HEALTHY ? 200 : 503).end(body);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const clientUrls = [`http://127.0.0.1:${Object(server.address()).port}`];
  const members = ['a', 'b', 'c'].map((id) => ({ id, name: id, peerUrls: [], clientUrls, isLearner: false }));
  const cluster = { id: '1', members, running: members.slice(1) };
  const isHealthy = await isHealthyCluster(fakeTarget(), cluster, electionMs);
  return { isHealthy, requests };
}

test('a cluster that elects a new leader after this member broke counts as healthy', async () => {
  assert.equal((await checkCluster([NO_LEADER, NO_LEADER, HEALTHY])).isHealthy, true);
});

test('a cluster that stays without a leader counts as unhealthy', async () => {
  assert.equal((await checkCluster([NO_LEADER], 100)).isHealthy, false);
});

test('a cluster with a CORRUPT alarm counts as unhealthy without a wait', async () => {
  assert.deepEqual(await checkCluster([CORRUPT]), { isHealthy: false, requests: 2 });
});
