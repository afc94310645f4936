import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { after, test } from 'node:test';
import { decryptWithAge, createAgeKey } from '../support/backups/age.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { decompress } from '../support/etcd/restored-cluster.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup, restoreBackup } from '../support/backups/stored-backup.ts';
import { runInNewStore } from '../support/run/new-store.ts';

const KEYS = 200;
const MARK = 'nobody-should-read-this';

const cluster = await startCluster();
after(() => cluster[Symbol.asyncDispose]());
await fill(cluster, { prefix: `/registry/secrets/${MARK}/`, keys: KEYS, valueBytes: 4096, overwrites: 2 });
const key = await createAgeKey(cluster.folder, 'operator');
const other = await createAgeKey(cluster.folder, 'colleague');
const stranger = await createAgeKey(cluster.folder, 'stranger');
const recipients = [key.recipient, other.recipient];

for (const [compression, suffix] of [
  ['zstd', '.db.zst.age'],
  ['none', '.db.age'],
] as const) {
  test(`only the operator's identities decrypt a backup, and the key that verified it leaves no trace (${compression})`, async () => {
    await using home = await scratchFolder('home');
    const env = {
      BACKUP_AGE_RECIPIENTS: recipients.join(),
      BACKUP_COMPRESSION: compression,
      LOG_LEVEL: 'trace',
    };
    const result = await runInNewStore({ ...cluster.env, ...env, HOME: home.path, TMPDIR: home.path });
    assertRunEnded(result, 0, 'nothing-needed');
    const { file, manifest } = await readSingleBackup(result.store);
    assert.ok(file.endsWith(suffix), file);
    assert.deepEqual([manifest.encryption.recipients, manifest.compression], [recipients, compression]);
    const stored = await readFile(file);
    assert.deepEqual(manifest.stored, { size: stored.length, sha256: sha256(stored) });
    assert.ok(!stored.includes(MARK), 'nothing of its content can be read');

    const plain = await decryptWithAge(file, other);
    const raw = await readFile(compression === 'zstd' ? await decompress(plain) : plain);
    assert.ok(raw.includes(MARK));
    assert.equal(sha256(raw.subarray(0, -32)), manifest.raw.sha256);
    await using restored = await restoreBackup({ file: plain });
    assert.equal((await readKeys(restored, '/registry/secrets/')).size, KEYS);
    await assert.rejects(decryptWithAge(file, stranger), /no identity matched/);

    assert.deepEqual(await readdir(home.path), [], 'no file but the backup');
    const header = stored.toString('latin1').split('\n--- ', 1).join();
    assert.equal(header.match(/^-> X25519 /gm)?.length, 3, "two of the operator's, and the run's own");
    const output = [result.stdout, result.terminationMessage, JSON.stringify(manifest)].join('\n');
    assert.doesNotMatch(output, /AGE-SECRET-KEY/i);
    assert.deepEqual(new Set(output.match(/age1[a-z0-9]{58}/g)), new Set(recipients));
  });
}

const sha256 = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');
