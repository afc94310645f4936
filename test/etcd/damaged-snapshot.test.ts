import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { TRAILER_BYTES } from '../../src/backup/verify.ts';
import { VALUE_DAMAGES } from '../support/bolt/damage/content.ts';
import { damagePointer, getNth } from '../support/bolt/damage/parts.ts';
import { appendChecksum } from '../support/bolt/file.ts';
import { type Tree, parseTree } from '../support/bolt/tree.ts';
import type { Responder } from '../support/proxies/call-proxy.ts';
import { fill } from '../support/etcd/fill.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { encodeFrames } from '../support/etcd/snapshot-frames.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { assertBackupFails } from '../support/run/failing-backup.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** The chunk size that etcd uses. */
const CHUNK_BYTES = 32_768;
const SNAPSHOT = 'Maintenance/Snapshot';
const VALUE = 'the value that is the same everywhere';
const ROTTEN = 'the value that is the s_me everywhere';

/** A corruption that a member applies to its database before it computes the checksum and sends it. */
type Damage = (tree: Tree) => unknown;

const twice = damagePointer('', 'twice', (_, { elements }) => getNth(elements, 0).child ?? 0);

const DAMAGES: Record<string, Damage> = {
  'leads twice to one page': (tree) => twice.damage(tree),
  'holds an invalid value': (tree) => getNth(VALUE_DAMAGES, 0).damage(tree),
  'holds another value': ({ file }) => {
    // Old pages have it too.
    for (let at = file.indexOf(VALUE); at >= 0; at = file.indexOf(VALUE, at)) file.write(ROTTEN, at);
  },
};

const proxied = await startProxiedCluster({ size: 3 });
after(() => proxied[Symbol.asyncDispose]());
await fill(proxied.cluster, { keys: 400, valueBytes: 1000, overwrites: 2 });
await proxied.cluster.etcdctl('put', '/registry/marker', VALUE);

/** Makes the first `count` requested members send a damaged snapshot with a valid checksum. Returns all requested names. */
function damageSnapshots(damage: Damage, count: number): string[] {
  const requested: string[] = [];
  proxied.before(SNAPSHOT, async (name) => {
    if (requested.push(name) > count) return undefined;
    const path = join(proxied.cluster.folder, 'snapshot.db');
    await proxied.cluster.members.find((member) => member.name === name)?.etcdctl('snapshot', 'save', path);
    const file = (await readFile(path)).subarray(0, -TRAILER_BYTES);
    damage(parseTree(file));
    return respondWith(file);
  });
  return requested;
}

for (const [name, damage] of Object.entries(DAMAGES)) {
  test(`another member is backed up, with a warning, if the snapshot ${name}`, async () => {
    const requested = damageSnapshots(damage, 1);
    const result = await runInNewStore(proxied.env(BACKUP_ONLY));
    const report = assertRunEnded(result, 0, 'nothing-needed');
    assert.deepEqual([requested.length, report.warningCodes], [2, ['database-damaged']]);
    assertMentions(report.warnings[0], ...requested);
    const { manifest } = await readSingleBackup(result.store);
    assert.equal(manifest.member.name, requested[1]);
    assert.ok(manifest.usage && manifest.hashKV);
  });
}

test('the backup fails and nothing is changed if the snapshots of two members are damaged', async () => {
  const requested = damageSnapshots((tree) => twice.damage(tree), 2);
  assert.equal((await assertBackupFails(proxied.cluster)).code, 'database-damaged');
  assert.equal(new Set(requested).size, 2);
});

/** Sends a snapshot as etcd does: in chunks, with the checksum last. */
function respondWith(file: Buffer): Responder {
  return (stream) => {
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    for (let at = 0; at < file.length; at += CHUNK_BYTES) {
      const blob = file.subarray(at, at + CHUNK_BYTES);
      stream.write(encodeFrames({ remaining_bytes: file.length - at - blob.length, blob }));
    }
    stream.end(encodeFrames({ remaining_bytes: 0, blob: appendChecksum(file).subarray(-TRAILER_BYTES) }));
  };
}
