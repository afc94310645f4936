import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { assertBackupFails, isBackupRetry } from '../support/run/failing-backup.ts';
import { fill } from '../support/etcd/fill.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { startTcpProxiedCluster, type TcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';
import type { TcpProxy } from '../support/proxies/tcp-proxy.ts';

describe('a backup that fails leaves nothing in the store and changes nothing', () => {
  let proxied: TcpProxiedCluster;
  let dbSize: number;

  before(async () => {
    proxied = await startTcpProxiedCluster();
    await fill(proxied.cluster, { keys: 100, valueBytes: 16_384, overwrites: 4 });
    dbSize = await waitForStableSize(proxied.cluster);
  });

  beforeEach(async () => {
    await Promise.all(proxied.proxies.map((proxy) => proxy.reset()));
  });

  after(() => proxied[Symbol.asyncDispose]());

  const everywhere = (fault: (proxy: TcpProxy) => void) => proxied.proxies.forEach(fault);

  test('the backup fails if the snapshot stream is cut at 99 %', async () => {
    everywhere((proxy) => proxy.cutAfter(Math.floor(dbSize * 0.99)));
    const { reason, result } = await assertBackupFails(proxied.cluster);
    assert.match(
      reason,
      /the backup of m\d .* before the response was complete.*\. The second attempt, from m\d/,
    );
    assert.equal(result.lines.filter(isBackupRetry).length, 1);
  });

  for (const compression of ['none', 'zstd']) {
    test(`the backup fails if one bit of the data is flipped on the wire (${compression})`, async () => {
      everywhere((proxy) => proxy.flipBitAt(Math.floor(dbSize / 2)));
      const { reason } = await assertBackupFails(proxied.cluster, { BACKUP_COMPRESSION: compression });
      assert.match(reason, /does not match etcd's own checksum/);
    });
  }
});
