import assert from 'node:assert/strict';
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type AgeKey, readAgeIdentity, createAgeKey } from '../../support/backups/age.ts';
import { type BackedUpCluster, startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { readKeys } from '../../support/etcd/read-keys.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runJson,
  runCommand,
} from '../../support/process/run-command.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';

let backedUp: BackedUpCluster;
let out: Scratch;
let key: AgeKey;
let other: AgeKey;
let name: string;

before(async () => {
  backedUp = await startBackedUpCluster();
  out = await scratchFolder('out');
  key = await createAgeKey(out.path, 'key');
  other = await createAgeKey(out.path, 'other');
  await fill(backedUp.cluster, { keys: 50, valueBytes: 10_000 });
  name = await backedUp.backUp({ BACKUP_AGE_RECIPIENTS: key.recipient });
});

after(async () => {
  await backedUp[Symbol.asyncDispose]();
  await out[Symbol.asyncDispose]();
});

const withKey = ({ file }: AgeKey): Record<string, string> => ({
  ...backedUp.env,
  BACKUP_AGE_IDENTITY_FILE: file,
});

test('list marks an encrypted backup without needing a key', async () => {
  const { backups } = await runJson(['list'], backedUp.env);
  assert.deepEqual(
    backups.map((backup: Record<string, unknown>) => [backup.name, backup.encrypted, backup.complete]),
    [[name, true, true]],
  );
  assert.match(
    assertCommandEnded(await runCommand(['list'], backedUp.env), 0).stdout,
    /\.db\.zst\.age .* yes$/m,
  );
});

test('an encrypted backup is verified and fetched with its identity', async () => {
  assert.equal((await runJson(['verify'], withKey(key))).backups[0].whole, true);
  const file = join(out.path, 'snapshot.db');
  await runJson(['fetch', 'latest', file], withKey(key));
  await using restored = await restoreSnapshot(file);
  assert.deepEqual(await readKeys(restored, '/registry/'), await readKeys(backedUp.cluster, '/registry/'));
});

test('a missing or wrong age identity is reported, and nothing is written', async () => {
  const folder = await scratchFolder('nothing');
  const fetch = ['fetch', 'latest', join(folder.path, 'snapshot.db')];
  const cases: [Record<string, string>, RegExp][] = [
    [backedUp.env, new RegExp(`it is encrypted \\(for ${key.recipient}\\).*BACKUP_AGE_IDENTITY_FILE`)],
    [withKey(other), /the given identity does not decrypt it/],
  ];
  for (const [env, problem] of cases) {
    const { backups } = await runJson(['verify'], env, 2);
    assert.match(backups[0].problem, problem);
    await assertCommandRefused(fetch, env, 2, problem);
  }
  assert.deepEqual(await readdir(folder.path), []);
  await folder[Symbol.asyncDispose]();
});

test('an unusable identity file is a configuration error, and no secret is printed', async () => {
  const missing = { ...backedUp.env, BACKUP_AGE_IDENTITY_FILE: join(out.path, 'missing') };
  await assertCommandRefused(['verify'], missing, 2, /BACKUP_AGE_IDENTITY_FILE is .*does not exist/);
  await runJson(['list'], missing);
  const identity = await readAgeIdentity(key);
  const cut = join(out.path, 'cut');
  await writeFile(cut, identity.slice(0, -1));
  for (const given of [cut, identity]) {
    const { stderr } = assertCommandEnded(
      await runCommand(['verify'], { ...backedUp.env, BACKUP_AGE_IDENTITY_FILE: given }),
      2,
    );
    assert.ok(!stderr.includes(identity.slice(20, 40)), 'the key is in the message');
  }
});
