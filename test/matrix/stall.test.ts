import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { fill } from '../support/etcd/fill.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { encodeFrames } from '../support/etcd/snapshot-frames.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { waitForTemporaryFile } from '../support/stores/temporary-file.ts';
import { MIB } from '../support/util/units.ts';
import { startTcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';
import { assertMentions } from '../support/util/mentions.ts';

// Both wait for minutes and need no CPU meanwhile.
describe('a snapshot that stalls', { concurrency: 2 }, () => {
  test('a stalled snapshot times out after a minute without a byte, long before BACKUP_TIMEOUT', async () => {
    await using proxied = await startTcpProxiedCluster({ size: 1 });
    const [proxy = assert.fail()] = proxied.proxies;
    await using store = await scratchFolder('store');
    await fill(proxied.cluster, { keys: 100, valueBytes: 16_384, overwrites: 4 });
    proxy.throttle(3 * MIB);
    const env = {
      ...proxied.cluster.env,
      ETCDCTL_COMMAND_TIMEOUT: '5s',
      BACKUP_STORE: `file://${store.path}`,
    };
    const running = runJob(env, { timeoutMs: 300_000 });
    await waitForTemporaryFile(store.path, MIB);
    proxy.hang();
    const report = assertRunEnded(await running, 4, 'failed', 'member-unreachable');
    assertSteps(report, { backup: 'failed', compact: 'skipped', defragment: 'skipped' });
    assertMentions(report.error, '60 s');
    assert.deepEqual(await listFiles(store.path), []);
  });

  test('a snapshot of only empty messages, as from a member that cannot read its file, also times out', async () => {
    await using proxied = await startProxiedCluster();
    proxied.before('Maintenance/Snapshot', () => (stream) => {
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' });
      stream.on('error', () => undefined); // the job gives up
      const more = setInterval(() => stream.write(encodeFrames({ remaining_bytes: 4096 })), 500);
      stream.on('close', () => clearInterval(more));
    });
    const report = assertRunEnded(await runJob(proxied.env(), { timeoutMs: 300_000 }), 4, 'failed');
    assert.equal(report.error?.match(/\b60 s/g)?.length, 2, report.error);
  });
});
