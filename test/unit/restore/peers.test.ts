import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { listenForPeers, surveyPeers } from '../../../src/restore/cluster/peers.ts';
import type { Target } from '../../../src/restore/target.ts';
import { freePort } from '../../support/util/free-port.ts';

async function createNode(name: string) {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- only these fields are used
  const target = { member: { name, peerUrls: url }, signal: new AbortController().signal } as Target;
  return { port, target, peer: { name, peerUrls: [url] } };
}

test('a restore that listens for peers is no running member, but any other server on that port may be', async () => {
  const [own, restoring, proxied] = [await createNode('a'), await createNode('b'), await createNode('c')];
  await using proxy = createServer((_, response) => response.writeHead(503).end());
  await once(proxy.listen(proxied.port, '127.0.0.1'), 'listening');

  const listening = listenForPeers(restoring.target);
  const { clusters } = await surveyPeers(own.target, [restoring.peer, proxied.peer]);
  await listening;
  assert.deepEqual(
    clusters.map(({ running }) => running.map(({ name }) => name)),
    [['c']],
  );
});
