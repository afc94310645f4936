import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { freePort } from '../support/util/free-port.ts';
import { type PeerProxy, startPeerProxy } from '../support/proxies/peer-proxy.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { listFiles, readSingleBackup, restoreBackup } from '../support/backups/stored-backup.ts';
import { runInNewStore } from '../support/run/new-store.ts';

test('if members are reachable only through a load balancer, only the inspected member is backed up', async () => {
  await using followers = await startUnequalFollowers();
  await using alternating = await startBalancer((turn) => followers.targets[turn % 2]);
  const result = await runInNewStore({ ETCDCTL_ENDPOINTS: alternating.url });
  const report = assertRunEnded(result, 5, 'partial');
  const backup = await readSingleBackup(result.store);
  assert.equal(backup.manifest.member.id, report.members.find(({ version }) => version !== undefined)?.id);
  await using restored = await restoreBackup(backup);
  assert.ok((await restored.member(0).status()).revision >= backup.manifest.revision);

  await using onlyOnce = await startBalancer((turn) => followers.targets[Math.min(turn, 1)]);
  const failed = await runInNewStore({ ETCDCTL_ENDPOINTS: onlyOnce.url });
  assertRunEnded(failed, 4, 'failed', 'etcd-endpoint-unusable');
  assert.deepEqual(await listFiles(failed.store), []);
});

test('a load balancer in front of reachable members is bypassed, so it cannot misdirect the snapshot', async () => {
  await using cluster = await startCluster({ size: 3 });
  const [follower, other] = await cluster.followers();
  const leader = await cluster.leader();
  await using balancer = await startBalancer((turn) => (turn === 0 ? follower : leader)?.clientUrl);
  // With one follower left, the backup is from the member that the balancer reached first.
  await other?.stop();
  const report = assertRunEnded(await runInNewStore({ ETCDCTL_ENDPOINTS: balancer.url }), 5, 'partial');
  assert.equal(report.backup?.member.id, follower?.id);
});

/** A follower that is up to date and one that lags; the URLs that the members advertise are dead. */
async function startUnequalFollowers(): Promise<AsyncDisposable & { targets: string[] }> {
  const stack = new AsyncDisposableStack();
  const peerProxies: PeerProxy[] = [];
  const cluster = stack.use(
    await startCluster({
      size: 3,
      advertise: async () => `http://127.0.0.1:${await freePort()}`,
      advertisePeer: async ({ peerUrl }) => {
        const proxy = stack.use(await startPeerProxy(peerUrl));
        peerProxies.push(proxy);
        return proxy.url;
      },
    }),
  );
  const [current, behind] = await cluster.followers();
  assert.ok(current && behind);
  for (const proxy of peerProxies) proxy.starve(behind.id);
  await fill(cluster, { keys: 5, valueBytes: 10_000, overwrites: 5 });
  const targets = [current.clientUrl, behind.clientUrl];
  return { targets, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

/** Routes each connection, counted from 0, to the target that `choose` returns. */
async function startBalancer(
  choose: (turn: number) => string | undefined,
): Promise<AsyncDisposable & { url: string }> {
  const sockets = new Set<Socket>();
  let connections = 0;
  const server = createServer((client) => {
    const target = new URL(choose(connections) ?? '');
    connections += 1;
    const upstream = connect(Number(target.port), target.hostname);
    for (const socket of [client, upstream]) {
      sockets.add(socket);
      socket.on('error', () => socket.destroy());
      socket.on('close', () => {
        client.destroy();
        upstream.destroy();
      });
    }
    client.pipe(upstream).pipe(client);
  });
  const port = await freePort();
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  return {
    url: `http://127.0.0.1:${port}`,
    [Symbol.asyncDispose]: async () => {
      server.close();
      for (const socket of sockets) socket.destroy();
      await once(server, 'close');
    },
  };
}
