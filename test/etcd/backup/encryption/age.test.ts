import assert from 'node:assert/strict';
import { randomBytes, type webcrypto } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { inspect } from 'node:util';
import { serialize } from 'node:v8';
import { decryptWith, createEncryption } from '../../../../src/backup/age.ts';
import { type Layer, MissingKey } from '../../../../src/backup/codec.ts';
import type { Code } from '../../../../src/codes.ts';
import { Failure } from '../../../../src/errors.ts';
import { copyBytes } from '../../../../src/util/streams.ts';
import {
  decryptWithAge,
  encryptWithAge,
  readAgeIdentity,
  createAgeKey,
} from '../../../support/backups/age.ts';
import { splitRandomly, toStream } from '../../../support/util/chunks.ts';
import { collect } from '../../../support/stores/file-store.ts';
import { scratchFolder } from '../../../support/util/scratch-folder.ts';
import { MIB } from '../../../support/util/units.ts';

const CHUNK = 65_536;
const TAG = 16;
/** Sizes around one and two chunks, where a mistake with the last chunk would show. */
const SIZES = [0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK - 1, 2 * CHUNK, 2 * CHUNK + 1, MIB + 3];

const scratch = await scratchFolder('age');
after(() => scratch[Symbol.asyncDispose]());
// Classic keys have a short header. ../../encryption.test.ts and the tests of the commands use post-quantum ones.
const key = await createAgeKey(scratch.path, 'key', '-pq=false');
const second = await createAgeKey(scratch.path, 'second', '-pq=false');
const stranger = await createAgeKey(scratch.path, 'stranger', '-pq=false');
const DAMAGED = { kind: 'backup', errorCode: 'backup-damaged' };

const through = (layer: Layer, ...chunks: Buffer[]): Promise<Buffer> => collect(layer(toStream(...chunks)));

const readPayload = (file: Buffer): number => file.indexOf('\n', file.indexOf('\n--- ') + 1) + 1;

describe('age encryption', () => {
  test("the age command, the encrypting process and an operator's identity decrypt a backup, and no other key does", async () => {
    const { encrypt, decrypt } = await createEncryption([key.recipient, second.recipient]);
    for (const size of SIZES) {
      const bytes = randomBytes(size);
      const file = join(scratch.path, `encrypted-${size}.age`);
      const encrypted = await through(encrypt, ...splitRandomly(bytes, 100_000));
      await writeFile(file, encrypted);
      for (const one of [key, second])
        assert.ok((await readFile(await decryptWithAge(file, one))).equals(bytes), `${size}`);
      await assert.rejects(decryptWithAge(file, stranger), /no identity matched/);
      assert.ok((await through(decrypt, ...splitRandomly(encrypted, 100_000))).equals(bytes));
      const identities = [await readAgeIdentity(stranger), await readAgeIdentity(key)];
      assert.ok((await through(decryptWith(identities, []), encrypted)).equals(bytes));
    }
  });

  test('encryption adds the header, and 16 bytes for every 64 KiB', async () => {
    const { encrypt } = await createEncryption([key.recipient]);
    const encrypted = await through(encrypt, randomBytes(MIB));
    assert.equal(encrypted.length, readPayload(encrypted) + 16 + MIB + 16 * TAG);
    const stanzas = encrypted.toString('latin1').match(/^-> X25519 /gm);
    assert.equal(stanzas?.length, 2, "the operator's key and the run's own");
  });

  test('encryption never reuses a payload key, even with the same key pair', async () => {
    const { encrypt } = await createEncryption([key.recipient]);
    const [one, two] = [await through(encrypt, Buffer.alloc(99)), await through(encrypt, Buffer.alloc(99))];
    assert.notDeepEqual(one.subarray(readPayload(one) + 16), two.subarray(readPayload(two) + 16));
    const other = await createEncryption([key.recipient]);
    await assert.rejects(through(other.decrypt, one), DAMAGED);
  });

  test('a file that the age command encrypted can be decrypted', async () => {
    for (const size of SIZES) {
      const bytes = randomBytes(size);
      const file = join(scratch.path, `plain-${size}`);
      await writeFile(file, bytes);
      const encrypted = await readFile(await encryptWithAge(file, stranger, key));
      const decrypted = await through(
        decryptWith([await readAgeIdentity(key)], []),
        ...splitRandomly(encrypted, 100_000),
      );
      assert.ok(decrypted.equals(bytes), `${size}`);
    }
  });
});

describe('the temporary age key', () => {
  test('the temporary age key cannot be exported', async (t) => {
    // The key is otherwise only in a closure.
    const generateKey = t.mock.method(crypto.subtle, 'generateKey');
    await createEncryption([key.recipient]);
    const secret: webcrypto.CryptoKey = Object(await generateKey.mock.calls[0]?.result).privateKey;
    assert.equal(secret.extractable, false);
    await assert.rejects(crypto.subtle.exportKey('jwk', secret), /not extractable/);
    await assert.rejects(crypto.subtle.exportKey('pkcs8', secret), /not extractable/);
    assert.throws(() => serialize(secret));
    assert.doesNotMatch(inspect(secret, { depth: 9, showHidden: true }), /AGE-SECRET|[0-9a-f]{32}/);
  });

  test('createEncryption does not return the temporary age key', async () => {
    const encryption = await createEncryption([key.recipient]);
    assert.deepEqual(Object.keys(encryption).toSorted(), ['decrypt', 'encrypt']);
    assert.doesNotMatch(inspect(encryption, { depth: 9, showHidden: true }), /AGE-SECRET|CryptoKey/);
  });
});

describe('a damaged encrypted file', () => {
  const bytes = randomBytes(2 * CHUNK + 99);

  async function encryptedFile() {
    const { encrypt, decrypt } = await createEncryption([key.recipient]);
    const file = await through(encrypt, bytes);
    return {
      decrypt,
      file,
      operator: decryptWith([await readAgeIdentity(key)], [key.recipient]),
      start: readPayload(file) + 16,
    };
  }

  test('decryption refuses a changed byte anywhere, and yields no changed byte', async () => {
    const { decrypt, operator, file, start } = await encryptedFile();
    const places = [
      ...Array.from({ length: start + 20 }, (_, at) => at),
      ...Array.from({ length: 40 }, (_, at) => Math.floor(start + ((file.length - start - 1) * at) / 39)),
    ];
    for (const at of places) {
      const damaged = Buffer.from(file);
      damaged.writeUInt8(damaged.readUInt8(at) ^ 1, at);
      for (const layer of [decrypt, operator]) {
        const out: Buffer[] = [];
        const reading = (async () => {
          for await (const chunk of layer(toStream(damaged))) out.push(copyBytes(chunk));
        })();
        await assert.rejects(reading, DAMAGED, `byte ${at}`);
        const passed = Buffer.concat(out);
        assert.ok(passed.equals(bytes.subarray(0, passed.length)), `byte ${at}`);
      }
    }
  });

  test('decryption refuses a truncated file, even one that ends between two chunks', async () => {
    const { decrypt, file, start } = await encryptedFile();
    const ends = [0, 1, start - 20, start - 1, start, start + 1, start + 15, start + 16, start + CHUNK];
    const between = [1, 2].map((count) => start + count * (CHUNK + TAG));
    for (const end of [...ends, ...between, file.length - 1])
      await assert.rejects(through(decrypt, file.subarray(0, end)), DAMAGED, `${end} bytes`);
  });

  test('decryption refuses swapped, missing or appended chunks', async () => {
    const { decrypt, file, start } = await encryptedFile();
    const size = CHUNK + TAG;
    const [head, one, two, last] = [
      file.subarray(0, start),
      file.subarray(start, start + size),
      file.subarray(start + size, start + 2 * size),
      file.subarray(start + 2 * size),
    ];
    const others = [
      [head, two, one, last],
      [head, one, last],
      [head, one, one, two, last],
      [head, one, two, last, last],
      [head, one, two, last, Buffer.from([0])],
    ];
    for (const parts of others) await assert.rejects(through(decrypt, ...parts), DAMAGED);
    assert.ok((await through(decrypt, head, one, two, last)).equals(bytes));
  });

  test('decryption explains a file that is not an age file, or is encrypted for other recipients', async (t) => {
    const { file, operator } = await encryptedFile();
    const [one, two] = [await readAgeIdentity(stranger), await readAgeIdentity(second)];
    const foreign = [Buffer.alloc(0), Buffer.from('<html>'), randomBytes(2 * MIB), Buffer.alloc(3 * MIB)];
    const cases: [Layer, Buffer, Code][] = [
      ...foreign.map((input): [Layer, Buffer, Code] => [operator, input, 'backup-damaged']),
      [operator, file.subarray(0, -1), 'backup-damaged'],
      [decryptWith([one], [key.recipient]), file, 'backup-key-missing'],
      [decryptWith([one, two], [key.recipient]), file, 'backup-key-missing'],
      // The manifest names this identity's recipient, so the header must have changed.
      [decryptWith([one], [stranger.recipient]), file, 'backup-damaged'],
    ];
    const messages = new Set<string>();
    for (const [layer, input, code] of cases) {
      const error: unknown = await through(layer, input).catch((thrown: unknown) => thrown);
      assert.ok(error instanceof Failure);
      assert.deepEqual([error.errorCode, error instanceof MissingKey], [code, code === 'backup-key-missing']);
      messages.add(error.message.replace(key.recipient, 'RECIPIENT'));
    }
    t.assert.snapshot([...messages]);
  });
});

test('an unusable age recipient is a configuration error', async () => {
  // A point of low order: the checksum is valid, but anyone can guess the key.
  const lowOrder = 'age1qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq5cu47z';
  const refusal = { kind: 'configuration', errorCode: 'config-invalid', message: /BACKUP_AGE_RECIPIENTS/ };
  for (const recipient of ['nonsense', lowOrder])
    await assert.rejects(createEncryption([key.recipient, recipient]), refusal);
});
