import assert from 'node:assert/strict';
import { open } from 'node:fs/promises';
import { after, before, beforeEach, describe, test } from 'node:test';
import { assertBackupFails, isBackupRetry } from '../support/run/failing-backup.ts';
import { fill } from '../support/etcd/fill.ts';
import { flipBitAfter } from '../support/proxies/flip-bit.ts';
import type { Job } from '../support/process/run-job.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { startTcpProxiedCluster, type TcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';
import type { TcpProxy } from '../support/proxies/tcp-proxy.ts';
import { waitForTemporaryFile } from '../support/stores/temporary-file.ts';
import { waitUntil } from '../support/util/wait.ts';
import { MIB } from '../support/util/units.ts';

describe('a backup that fails leaves nothing in the store and changes nothing', () => {
  let proxied: TcpProxiedCluster;

  before(async () => {
    proxied = await startTcpProxiedCluster();
    await fill(proxied.cluster, { keys: 100, valueBytes: 16_384, overwrites: 4 });
    await waitForStableSize(proxied.cluster);
    // The markers below need the storage version in the stream. A member can set it up to 4 s after its start.
    await waitUntil('every member has a storage version', async () => {
      const status = await proxied.cluster.etcdctl('endpoint', 'status', '--write-out=fields');
      return status.match(/"StorageVersion" : "3\.6/g)?.length === proxied.proxies.length;
    });
  });

  beforeEach(async () => {
    await Promise.all(proxied.proxies.map((proxy) => proxy.reset()));
  });

  after(() => proxied[Symbol.asyncDispose]());

  const everywhere = (fault: (proxy: TcpProxy) => void) => proxied.proxies.forEach(fault);

  /** The member that the run said it would take the snapshot from. */
  async function chosenBy(job: Job) {
    const { backupReason } = await job.waitForLine(({ msg }) => msg === 'plan');
    const name = /\bm\d\b/.exec(String(backupReason))?.[0];
    const member = proxied.cluster.members.find((one) => one.name === name);
    const proxy = proxied.proxies[member?.index ?? -1];
    assert.ok(member && proxy, `no member in: ${String(backupReason)}`);
    return { member, proxy };
  }

  // How etcd 3.6 sends a snapshot: HTTP/2 frames with a 9-byte header carry messages with a 5-byte header, whose last 4
  // bytes are the length. A message has `10` and the remaining bytes (4 bytes long here), `1a`, the blob's length and
  // the blob, and `22 05 "3.6.0"`, the version. In the last message the blob is the checksum, and no bytes remain.
  const version = '2205332e362e30';
  const wire = {
    "etcd's checksum": {
      marker: '00000000291a20',
      offset: 7 + 16,
      reason: /does not match etcd's own checksum/,
    },
    "a blob's length": { marker: version, offset: 7 + 9 + 5 + 1 + 4 + 1, reason: /in the snapshot stream/ },
    "a message's length": { marker: version, offset: 7 + 9 + 4, reason: /in the snapshot stream/ },
    "a frame's length": { marker: version, offset: 7 + 2, reason: /connection failed|the snapshot stream/ },
    "a frame's kind": { marker: version, offset: 7 + 3, reason: /connection failed|the snapshot stream/ },
  };
  for (const [what, { marker, offset, reason }] of Object.entries(wire)) {
    test(`the backup fails if one bit of ${what} is flipped on the wire`, async () => {
      everywhere((proxy) => proxy.tamper(flipBitAfter(Buffer.from(marker, 'hex'), offset)));
      const failure = await assertBackupFails(proxied.cluster);
      assert.match(failure.reason, reason);
    });
  }

  test('the backup fails within BACKUP_TIMEOUT if the connection hangs in the middle', async () => {
    everywhere((proxy) => proxy.throttle(3 * MIB));
    const { reason, ms, result } = await assertBackupFails(
      proxied.cluster,
      { BACKUP_COMPRESSION: 'none', BACKUP_TIMEOUT: '3s' },
      async (job, folder) => {
        const { proxy } = await chosenBy(job);
        await waitForTemporaryFile(folder, MIB);
        proxy.hang();
      },
      async () => everywhere((proxy) => void proxy.reset()),
    );
    assert.match(reason, /longer than BACKUP_TIMEOUT \(3 s\)/);
    assert.ok(!result.lines.some(isBackupRetry), 'no time is left for it');
    assert.ok(ms >= 3_000 && ms < 20_000, `${ms} ms`);
  });

  test('the backup fails within BACKUP_TIMEOUT if the member hangs before the first byte', async () => {
    everywhere((proxy) => proxy.delay(100));
    const { reason, ms } = await assertBackupFails(
      proxied.cluster,
      { BACKUP_TIMEOUT: '2s', ETCDCTL_COMMAND_TIMEOUT: '30s' },
      async (job) => {
        const { proxy } = await chosenBy(job);
        await job.waitForLine(({ step }) => step === 'lock');
        proxy.hang();
        setTimeout(() => void proxy.reset(), 2_500).unref(); // for what is read at the end of the run
      },
    );
    assert.match(reason, /longer than BACKUP_TIMEOUT \(2 s\)/);
    assert.ok(ms >= 2_000 && ms < 20_000, `${ms} ms`);
  });

  test('the backup fails if it takes longer than BACKUP_TIMEOUT', async () => {
    everywhere((proxy) => proxy.throttle(MIB));
    const { reason, ms } = await assertBackupFails(proxied.cluster, { BACKUP_TIMEOUT: '2s' });
    assert.match(reason, /longer than BACKUP_TIMEOUT \(2 s\)/);
    assert.ok(ms >= 2_000 && ms < 20_000, `${ms} ms`);
  });

  for (const compression of ['none', 'zstd']) {
    test(`the backup fails if the store returns other bytes than were written (${compression})`, async () => {
      everywhere((proxy) => proxy.throttle(5 * MIB));
      const { reason, result } = await assertBackupFails(
        proxied.cluster,
        { BACKUP_COMPRESSION: compression },
        async (_, folder) => {
          const part = await waitForTemporaryFile(folder, MIB);
          await flipByte(part, 500_000);
        },
      );
      assert.match(reason, /damaged in the store|reads back differently/);
      assert.ok(!result.lines.some(isBackupRetry), 'no other member can mend the store');
    });
  }
});

/** Corrupts a byte as a failing disk would, while the run is still writing the file. */
async function flipByte(path: string, position: number): Promise<void> {
  await using file = await open(path, 'r+');
  const byte = Buffer.alloc(1);
  await file.read(byte, 0, 1, position);
  byte.writeUInt8(byte.readUInt8(0) ^ 1);
  await file.write(byte, 0, 1, position);
}
