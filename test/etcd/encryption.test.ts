import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { after, test } from 'node:test';
import { createRedactor } from '../../src/util/redact.ts';
import { decryptWithAge, createAgeKey, readAgeIdentity } from '../support/backups/age.ts';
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

for (const [compression, suffix, flag, stanza] of [
  ['zstd', '.db.zst.age', '-pq', 'mlkem768x25519'],
  ['none', '.db.age', '-pq=false', 'X25519'],
] as const) {
  test(`only the operator's identities decrypt a backup, and the key that verified it leaves no trace (${compression}, ${stanza})`, async () => {
    await using keys = await scratchFolder('keys');
    const key = await createAgeKey(keys.path, 'operator', flag);
    const other = await createAgeKey(keys.path, 'colleague', flag);
    const stranger = await createAgeKey(keys.path, 'stranger', flag);
    const recipients = [key.recipient, other.recipient];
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
    assert.deepEqual(
      header.match(/(?<=^-> )\S+/gm),
      [stanza, stanza, stanza],
      "two of the operator's, and the run's own",
    );
    const output = [result.stdout, result.terminationMessage, JSON.stringify(manifest)].join('\n');
    assert.doesNotMatch(output, /AGE-SECRET-KEY/i);
    assert.deepEqual(new Set(output.match(/age1[a-z0-9]{58,}/g)), new Set(recipients));
    const identity = await readAgeIdentity(key);
    assert.equal(createRedactor([]).text(identity), '***');
  });
}

test('keys of both types are refused together, and each age-keygen command in the error makes a key that fits', async () => {
  const modern = await createAgeKey(cluster.folder, 'modern', '-pq');
  const classic = await createAgeKey(cluster.folder, 'classic', '-pq=false');
  const run = (...keys: { recipient: string }[]) =>
    runInNewStore({ ...cluster.env, BACKUP_AGE_RECIPIENTS: keys.map(({ recipient }) => recipient).join() });
  const { configuration } = assertRunEnded(await run(modern, classic), 2, 'failed', 'config-invalid');
  const flags = configuration?.[0]?.message.match(/(?<=age-keygen )\S+/g) ?? [];
  for (const [at, kept] of [modern, classic].entries()) {
    const added = await createAgeKey(cluster.folder, `added-${at}`, flags[at] ?? assert.fail('no advice'));
    assertRunEnded(await run(kept, added), 0, 'nothing-needed');
  }
});

const sha256 = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');
