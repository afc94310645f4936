import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { assertBackupFails, isBackupRetry } from '../support/run/failing-backup.ts';
import { getReport } from '../support/run/report.ts';
import { fill } from '../support/etcd/fill.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { startTcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';

// assertBackupFails checks that nothing is stored and nothing is changed.

const proxied = await startTcpProxiedCluster();
after(() => proxied[Symbol.asyncDispose]());
await fill(proxied.cluster, { keys: 100, valueBytes: 16_384, overwrites: 1 });
await waitForStableSize(proxied.cluster);
// The members' files can differ in size, because each member commits at its own times.
const sizes = (await proxied.cluster.status()).map(({ dbSize }) => dbSize);
const getOffset = (member: number, share: number): number => Math.floor((sizes[member] ?? 0) * share);
afterEach(() => Promise.all(proxied.proxies.map((proxy) => proxy.reset())));

test('the backup fails after one retry if the snapshot stream is cut at 99 %', async () => {
  for (const [member, proxy] of proxied.proxies.entries()) proxy.cutAfter(getOffset(member, 0.99));
  const { result } = await assertBackupFails(proxied.cluster);
  assert.equal(result.lines.filter(isBackupRetry).length, 1);
  assert.ok(getReport(result).warningCodes.includes('snapshot-damaged'));
});

for (const BACKUP_COMPRESSION of ['none', 'zstd'])
  test(`the backup fails if one bit of the data is flipped on the wire (${BACKUP_COMPRESSION})`, async () => {
    for (const [member, proxy] of proxied.proxies.entries()) proxy.flipBitAt(getOffset(member, 0.5));
    assert.equal((await assertBackupFails(proxied.cluster, { BACKUP_COMPRESSION })).code, 'snapshot-damaged');
  });
