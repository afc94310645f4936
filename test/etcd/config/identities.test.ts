import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { readIdentities } from '../../../src/config/age.ts';
import { encryptWithAge, readAgeIdentity, createAgeKey } from '../../support/backups/age.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const scratch = await scratchFolder('identities');
after(() => scratch[Symbol.asyncDispose]());
const key = await createAgeKey(scratch.path, 'key');
const secret = await readAgeIdentity(await createAgeKey(scratch.path, 'second'));

async function writeIdentities(text: string | Buffer): Promise<string> {
  const path = join(scratch.path, 'identities');
  await writeFile(path, text);
  return path;
}

function readRefusal(path: string): string {
  try {
    readIdentities(path);
  } catch (error) {
    const message = String(error);
    for (const at of [20, 35, 50])
      assert.ok(!message.toUpperCase().includes(secret.slice(at, at + 8)), message);
    return message.replaceAll(scratch.path, 'DIR');
  }
  return assert.fail('the file was accepted');
}

test('an identity file from age-keygen is accepted', async () => {
  const text = await readFile(key.file, 'utf8');
  const identity = await readAgeIdentity(key);
  assert.deepEqual(readIdentities(key.file), [identity]);
  assert.deepEqual(readIdentities(await writeIdentities(`\r\n# mine\r\n${identity}\r\n`)), [identity]);
  const several = await writeIdentities(`${text}\n\n${secret}\n# again\n${secret}`);
  assert.deepEqual(readIdentities(several), [identity, secret]);
});

test('an invalid identity file is refused with the number of the line, and without its content', async (t) => {
  const refusals: Record<string, string> = {
    missing: readRefusal(join(scratch.path, 'none')),
    'a directory': readRefusal(scratch.path),
    'the identity as the path': readRefusal(secret),
  };
  for (const [what, content] of Object.entries({
    encrypted: await readFile(await encryptWithAge(key.file, key)),
    'encrypted and armored': '-----BEGIN AGE ENCRYPTED FILE-----\nYWdl\n',
    empty: '',
    'only a comment': '# public key: age1...\n\n',
    'a public key': `# mine\n${secret}\n${key.recipient}`,
    truncated: `${secret}\n${secret.slice(0, -1)}`,
    mistyped: `${secret.slice(0, 30)}${secret[30] === 'Q' ? 'P' : 'Q'}${secret.slice(31)}`,
    lowercase: secret.toLowerCase(),
    'a comment after it': `${secret} # mine`,
    'a plugin': 'AGE-PLUGIN-YUBIKEY-1QQPQ',
    'post-quantum': 'AGE-SECRET-KEY-PQ-1QQPQ',
    SSH: '-----BEGIN OPENSSH PRIVATE KEY-----\nb3Bl',
    binary: Buffer.from([0xff, 0xfe, 0x41]),
  }))
    refusals[what] = readRefusal(await writeIdentities(content));
  t.assert.snapshot(refusals);
});
