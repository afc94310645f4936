import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { encodeFrames } from '../support/etcd/snapshot-frames.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { startTcpProxy, type TcpProxy } from '../support/proxies/tcp-proxy.ts';
import { waitForTemporaryFile } from '../support/stores/temporary-file.ts';
import { MIB } from '../support/util/units.ts';

// Both wait for minutes and need no CPU meanwhile.
describe('a snapshot that stalls', { concurrency: 2 }, () => {
  test('a stalled snapshot times out after a minute without a byte, long before BACKUP_TIMEOUT', async () => {
    const proxies: TcpProxy[] = [];
    await using cluster = await startCluster({
      advertise: async ({ clientUrl }) => {
        const proxy = await startTcpProxy(clientUrl);
        proxies.push(proxy);
        return proxy.url;
      },
    });
    await using proxy = proxies[0];
    assert.ok(proxy);
    await using store = await scratchFolder('store');
    await fill(cluster, { keys: 100, valueBytes: 16_384, overwrites: 4 });
    await waitForStableSize(cluster);
    proxy.throttle(3 * MIB);
    await using job = await startJob({
      ...cluster.env,
      ETCDCTL_COMMAND_TIMEOUT: '2s',
      BACKUP_STORE: `file://${store.path}`,
    });
    await waitForTemporaryFile(store.path, MIB);
    proxy.hang();
    const report = assertRunEnded(await job.finished, 4, 'failed');
    assertSteps(report, { backup: 'failed', compact: 'skipped', defragment: 'skipped' });
    assert.match(
      report.steps.backup.reason,
      /no snapshot data was received for 60 s\b.*\. Nothing was changed/,
    );
    assert.ok(report.steps.backup.durationMs < 70_000);
    assert.deepEqual(await listFiles(store.path), []);
  });

  test('a snapshot of only empty messages, as from a member that cannot read its file, also times out', async () => {
    await using place = await startProxiedCluster();
    place.before('Maintenance/Snapshot', () => (stream) => {
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' });
      stream.on('error', () => undefined); // the job gives up
      const more = setInterval(() => stream.write(encodeFrames({ remaining_bytes: 4096 })), 500);
      stream.on('close', () => clearInterval(more));
    });
    const result = await runJob(place.env(), { timeoutMs: 180_000 });
    const report = assertRunEnded(result, 4, 'failed');
    assert.match(
      report.steps.backup.reason,
      /no snapshot data was received for 60 s\. The second attempt, .* 60 s\. Nothing/,
    );
    assert.ok(report.steps.backup.durationMs < 140_000);
  });
});
