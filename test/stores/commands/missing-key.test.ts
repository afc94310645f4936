import assert from 'node:assert/strict';
import { cp, readdir, readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { generateIdentity } from 'age-encryption';
import { ENCRYPTED, PLAIN, RELEASED_IDENTITY, RELEASED_STORE } from '../../support/backups/released-store.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runJson,
  runCommand,
} from '../../support/process/run-command.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';

describe('an encrypted backup without its key is not verified, and not called damaged', () => {
  const STORE = { BACKUP_STORE: `file://${RELEASED_STORE}` };
  let scratch: Scratch;
  let environments: Record<string, string>[];

  before(async () => {
    scratch = await scratchFolder('keys');
    const other = join(scratch.path, 'other');
    await writeFile(other, await generateIdentity());
    environments = [STORE, { ...STORE, BACKUP_AGE_IDENTITY_FILE: other }];
  });
  after(() => scratch[Symbol.asyncDispose]());

  const words = /it is encrypted \(for age1\w+\).*: set BACKUP_AGE_IDENTITY_FILE/;

  test('verify ends with 2 for an encrypted backup without its key', async () => {
    for (const env of environments) {
      const { backups } = await runJson(['verify', 'all'], env, 2);
      const [encrypted, ...others] = backups;
      assert.deepEqual([encrypted.name, encrypted.whole, encrypted.notVerified], [ENCRYPTED, false, true]);
      assert.match(encrypted.problem, words);
      for (const { whole, notVerified } of others) assert.deepEqual([whole, notVerified], [true, undefined]);
      const { stdout, stderr } = assertCommandEnded(await runCommand(['verify'], env), 2);
      assert.match(stdout, /not verified: it is encrypted/);
      assert.match(stderr, /1 of 1 backups are encrypted .*: set BACKUP_AGE_IDENTITY_FILE/);
      assert.doesNotMatch(stdout + stderr, /damaged/);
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
        await assertCommandRefused(args, env, 2, new RegExp(`the backup ${ENCRYPTED} cannot be used`), words);
    }
    assert.deepEqual(await readdir(scratch.path), ['other']);
  });

  test('list, usage and history need no key for an encrypted backup', async () => {
    const { stderr } = assertCommandEnded(await runCommand(['list'], STORE), 0);
    assert.match(stderr, /1 is encrypted: .*BACKUP_AGE_IDENTITY_FILE/);
    assert.equal((await runJson(['usage', ENCRYPTED], STORE)).source, 'manifest');
    assert.equal((await runJson(['history'], STORE)).nights.length, 3);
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
    // The second line of a recipient is the file's key, sealed for it.
    const changed = text.replace(
      /(-> X25519 \S+\n)(.)/g,
      (_, head, first) => `${head}${first === 'A' ? 'B' : 'A'}`,
    );
    await writeFile(path, changed, 'latin1');
    const env = { BACKUP_STORE: `file://${damaged.path}`, BACKUP_AGE_IDENTITY_FILE: RELEASED_IDENTITY };
    const { backups } = await runJson(['verify', ENCRYPTED], env, 4);
    assert.match(backups[0].problem, /its age header was damaged in the store/);
  });
});
