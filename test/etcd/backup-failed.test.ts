import assert from 'node:assert/strict';
import { open, readFile, writeFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { after, beforeEach, test } from 'node:test';
import { assertBackupFails, isBackupRetry } from '../support/run/failing-backup.ts';
import { createAgeKey } from '../support/backups/age.ts';
import { runWithStore } from '../support/backups/dated-store.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { fill } from '../support/etcd/fill.ts';
import { flipBitAfter } from '../support/proxies/flip-bit.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { startTcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';
import { waitForTemporaryFile } from '../support/stores/temporary-file.ts';
import { waitUntil } from '../support/util/wait.ts';
import { MIB } from '../support/util/units.ts';
import { readSingleBackup, restoreBackup } from '../support/backups/stored-backup.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { assertMentions } from '../support/util/mentions.ts';

const proxied = await startTcpProxiedCluster();
const { cluster, proxies } = proxied;
after(() => proxied[Symbol.asyncDispose]());
beforeEach(() => Promise.all(proxies.map((proxy) => proxy.reset())));
await fill(cluster, { keys: 100, valueBytes: 16_384, overwrites: 2 });
await waitForStableSize(cluster);
// The markers below need the storage version in the stream. A member can set it up to 4 s after its start.
await waitUntil('every member has a storage version', async () => {
  const status = await cluster.etcdctl('endpoint', 'status', '--write-out=fields');
  return status.match(/"StorageVersion" : "3\.6/g)?.length === proxies.length;
});

// How etcd 3.6 sends a snapshot: HTTP/2 frames with a 9-byte header carry messages with a 5-byte header, whose last 4
// bytes are the length. A message has `10` and the remaining bytes (4 bytes long here), `1a`, the blob's length and
// the blob, and `22 05 "3.6.0"`, the version. In the last message the blob is the checksum, and no bytes remain.
const VERSION = '2205332e362e30';
for (const [what, marker, offset] of [
  ["etcd's checksum", '00000000291a20', 7 + 16],
  ["a blob's length", VERSION, 7 + 9 + 5 + 1 + 4 + 1],
  ["a message's length", VERSION, 7 + 9 + 4],
  ["a frame's length", VERSION, 7 + 2],
  ["a frame's kind", VERSION, 7 + 3],
] as const) {
  test(`the backup fails if one bit of ${what} is flipped on the wire`, async () => {
    for (const proxy of proxies) proxy.tamper(flipBitAfter(Buffer.from(marker, 'hex'), offset));
    const { code, result } = await assertBackupFails(cluster);
    assert.ok(result.lines.some(isBackupRetry));
    // A damaged frame may break the connection instead.
    if (!what.includes('frame')) assert.equal(code, 'snapshot-damaged');
  });
}

test('the backup fails without a retry if it takes longer than BACKUP_TIMEOUT', async () => {
  for (const proxy of proxies) proxy.throttle(MIB);
  const { code, ms, result } = await assertBackupFails(cluster, { BACKUP_TIMEOUT: '2s' });
  assert.deepEqual([code, result.lines.some(isBackupRetry)], ['backup-timeout', false]);
  assert.ok(ms >= 2_000, `${ms} ms`);
});

for (const [form, env] of Object.entries({
  plain: { BACKUP_COMPRESSION: 'none' },
  encrypted: { BACKUP_AGE_RECIPIENTS: (await createAgeKey(cluster.folder, 'key')).recipient },
})) {
  test(`the backup fails without a retry if the store returns other bytes than were written (${form})`, async () => {
    for (const proxy of proxies) proxy.throttle(2 * MIB);
    const { code, result } = await assertBackupFails(cluster, env, async (_, folder) => {
      await using file = await open(await waitForTemporaryFile(folder, MIB), 'r+');
      const { buffer } = await file.read(Buffer.alloc(1), 0, 1, 500_000);
      await file.write(Buffer.from([buffer.readUInt8(0) ^ 1]), 0, 1, 500_000);
    });
    assert.deepEqual([code, result.lines.some(isBackupRetry)], ['store-damages-data', false]);
  });
}

test('a backup whose name another one takes is repeated, and overwrites nothing', async () => {
  await using store = await scratchFolder('store');
  for (const proxy of proxies) proxy.throttle(3 * MIB);
  const running = runWithStore(cluster, store);
  const name = (await waitForTemporaryFile(store.path, 0)).replace(/\.etcd-upkeep-.*\.part$/, '');
  await writeFile(name, 'other', { flag: 'wx' });
  const { backup } = assertRunEnded(await running, 0, 'nothing-needed');
  assert.notEqual(backup?.name, basename(name));
  assert.equal(await readFile(name, 'utf8'), 'other');
});

test('the backup is retried on another member if its member is killed in the middle of the snapshot', async () => {
  for (const proxy of proxies) proxy.throttle(3 * MIB);
  const limits = proxies.map(({ bytesFromServer }) => bytesFromServer + MIB);
  const findSource = () =>
    proxies.findIndex(({ bytesFromServer }, at) => bytesFromServer > (limits[at] ?? 0));
  const running = runInNewStore({ ...cluster.env, ...BACKUP_ONLY });
  await waitUntil('a member sends its snapshot', () => findSource() >= 0);
  const first = cluster.member(findSource());
  await first.kill();
  const result = await running;
  const report = assertRunEnded(result, 0, 'nothing-needed');
  const stored = await readSingleBackup(result.store);
  const { member } = stored.manifest;
  assert.notEqual(member.id, first.id);
  assert.deepEqual([report.backup?.member, report.warningCodes], [member, ['snapshot-damaged']]);
  assertMentions(report.warnings[0], first.id, member.id);
  assertMentions(String(result.lines.find(isBackupRetry)?.member), first.id);
  await using restored = await restoreBackup(stored);
  assert.equal((await readKeys(restored, '/registry/')).size, 100);
});

test('the backup of a single member is retried on the same member', async () => {
  await using single = await startTcpProxiedCluster({ size: 1 });
  await fill(single.cluster, { keys: 100, valueBytes: 16_384 });
  single.proxies[0]?.cutAfter(MIB);
  const result = await runInNewStore({ ...single.cluster.env, ...BACKUP_ONLY });
  assert.deepEqual(assertRunEnded(result, 0, 'nothing-needed').warningCodes, ['snapshot-damaged']);
  await readSingleBackup(result.store);
});
