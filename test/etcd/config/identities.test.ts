import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { readIdentities } from '../../../src/config/age.ts';
import { type AgeKey, encryptWithAge, readAgeIdentity, createAgeKey } from '../../support/backups/age.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';

let scratch: Scratch;
let key: AgeKey;
/** Another identity. */
let secret: string;

before(async () => {
  scratch = await scratchFolder('identities');
  key = await createAgeKey(scratch.path, 'key');
  secret = await readAgeIdentity(await createAgeKey(scratch.path, 'second'));
});

after(() => scratch[Symbol.asyncDispose]());

async function fileOf(text: string | Buffer): Promise<string> {
  const path = join(scratch.path, 'identities');
  await writeFile(path, text);
  return path;
}

async function refuses(text: string | Buffer, message: RegExp): Promise<void> {
  const path = await fileOf(text);
  assert.throws(
    () => readIdentities(path),
    (error) => {
      assert.ok(error instanceof Error);
      assert.match(error.message, message);
      const shown = [20, 35, 50].filter((at) =>
        error.message.toUpperCase().includes(secret.slice(at, at + 8)),
      );
      assert.deepEqual(shown, [], error.message);
      return true;
    },
  );
}

describe('an age identity file', () => {
  test('an identity file from age-keygen is accepted', async () => {
    const text = await readFile(key.file, 'utf8');
    const identity = await readAgeIdentity(key);
    assert.deepEqual(readIdentities(key.file), [identity]);
    assert.deepEqual(readIdentities(await fileOf(`\r\n# mine\r\n${identity}\r\n`)), [identity]);
    const several = await fileOf(`${text}\n\n${secret}\n# again\n${secret}`);
    assert.deepEqual(readIdentities(several), [identity, secret]);
  });

  test('an identity file is refused if it is missing or not a regular file', () => {
    assert.throws(
      () => readIdentities(join(scratch.path, 'none')),
      /^Error: should be a file, but does not exist/,
    );
    assert.throws(() => readIdentities(scratch.path), /should be a file, but is a directory/);
    assert.throws(
      () => readIdentities(secret),
      /should be the path of a file of age identities, not its content/,
    );
  });

  test('an identity file is refused if it is itself encrypted', async () => {
    const path = await fileOf(await readFile(await encryptWithAge(key.file, key)));
    assert.throws(() => readIdentities(path), /is encrypted; /);
    await refuses('-----BEGIN AGE ENCRYPTED FILE-----\nYWdl\n', /is encrypted; /);
  });

  test('an identity file is refused if it has no identity', async () => {
    await refuses('', /contains no identity; it should contain AGE-SECRET-KEY-1/);
    await refuses('# public key: age1...\n\n', /contains no identity/);
  });

  test('an invalid line of an identity file is reported with its number and without its content', async () => {
    await refuses(`# mine\n${secret}\n${key.recipient}`, /^contains a public key in line 3; /);
    await refuses(
      `${secret}\n${secret.slice(0, -1)}`,
      /^contains an identity that is truncated or mistyped in line 2/,
    );
    await refuses(
      `${secret.slice(0, 30)}${secret.slice(31, 32)}${secret.slice(30, 31)}${secret.slice(32)}`,
      /truncated or mistyped in line 1/,
    );
    await refuses(secret.toLowerCase(), /mistyped in line 1/);
    await refuses(`${secret} # mine`, /mistyped in line 1/);
    await refuses('AGE-PLUGIN-YUBIKEY-1QQPQ', /a plugin identity, which is not supported, in line 1/);
    await refuses('AGE-SECRET-KEY-PQ-1QQPQ', /an unsupported type of identity in line 1/);
    await refuses('-----BEGIN OPENSSH PRIVATE KEY-----\nb3Bl', /a different type of private key/);
    await refuses(Buffer.from([0xff, 0xfe, 0x41]), /something that is not an identity in line 1/);
  });
});
