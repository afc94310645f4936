import assert from 'node:assert/strict';
import { cp, readdir, readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { generateIdentity } from 'age-encryption';
import {
  ENCRYPTED,
  PLAIN,
  RELEASED_IDENTITY,
  RELEASED_RECIPIENT,
  RELEASED_STORE,
} from '../../support/backups/released-store.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  getPrintedCode,
  runCommand,
  runJson,
} from '../../support/process/run-command.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { share } from '../fixtures.ts';

// An encrypted backup without its key is not verified, and is not called damaged.

const STORE = { BACKUP_STORE: `file://${RELEASED_STORE}` };
const KEY_VARIABLE = 'BACKUP_AGE_IDENTITY_FILE';
const scratch = share(await scratchFolder('keys'));
await writeFile(join(scratch.path, 'other'), await generateIdentity());
const environments = [STORE, { ...STORE, [KEY_VARIABLE]: join(scratch.path, 'other') }];

test('verify ends with 2 for an encrypted backup without its key', async () => {
  for (const env of environments) {
    const { backups } = await runJson(['verify', 'all'], env, 2);
    const [encrypted, ...others] = backups;
    assert.deepEqual([encrypted.name, encrypted.whole, encrypted.notVerified], [ENCRYPTED, false, true]);
    assertMentions(encrypted.problem, RELEASED_RECIPIENT, KEY_VARIABLE);
    for (const { whole, notVerified } of others) assert.deepEqual([whole, notVerified], [true, undefined]);
    assert.equal(getPrintedCode(await runCommand(['verify'], env)), 'backup-key-missing');
  }
});

test('fetch, usage and diff do not call a backup damaged if its key is missing', async () => {
  const file = join(scratch.path, 'snapshot.db');
  for (const env of environments) {
    for (const args of [
      ['fetch', ENCRYPTED, file],
      ['usage', ENCRYPTED, '--top', '1000'], // more than the manifest has
      ['diff', PLAIN, ENCRYPTED],
    ])
      await assertCommandRefused(args, env, 2, 'backup-key-missing', ENCRYPTED, KEY_VARIABLE);
  }
  assert.deepEqual(await readdir(scratch.path), ['other']);
});

test('list, usage and history need no key for an encrypted backup', async () => {
  const { stderr } = assertCommandEnded(await runCommand(['list'], STORE), 0);
  assertMentions(stderr, KEY_VARIABLE);
  assert.equal((await runJson(['usage', ENCRYPTED], STORE)).source, 'manifest');
  assert.equal((await runJson(['history'], STORE)).runs.length, 3);
});

test('verify ends with 4 for a damaged backup beside one without its key', async () => {
  await using damaged = await scratchFolder('damaged');
  await cp(RELEASED_STORE, damaged.path, { recursive: true });
  await truncate(join(damaged.path, 'prod', PLAIN), 100);
  const { backups } = await runJson(['verify', 'all'], { BACKUP_STORE: `file://${damaged.path}` }, 4);
  assert.deepEqual(
    backups.map(({ whole, notVerified }: Record<string, unknown>) => [whole, notVerified]),
    [
      [false, true],
      [true, undefined],
      [false, undefined],
    ],
  );
});

test('a backup with a damaged age header is called damaged if its key is set', async () => {
  await using damaged = await scratchFolder('damaged');
  await cp(RELEASED_STORE, damaged.path, { recursive: true });
  const path = join(damaged.path, 'prod', ENCRYPTED);
  const text = await readFile(path, 'latin1');
  // The second line of a recipient is the file's key, encrypted for it.
  const changed = text.replace(
    /(-> X25519 \S+\n)(.)/g,
    (_, head, first) => `${head}${first === 'A' ? 'B' : 'A'}`,
  );
  await writeFile(path, changed, 'latin1');
  const env = { BACKUP_STORE: `file://${damaged.path}`, BACKUP_AGE_IDENTITY_FILE: RELEASED_IDENTITY };
  const result = assertCommandEnded(await runCommand(['verify', ENCRYPTED], env), 4);
  assert.equal(getPrintedCode(result), 'backup-damaged');
});
