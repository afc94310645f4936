import assert from 'node:assert/strict';
import { randomBytes, type webcrypto } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { inspect } from 'node:util';
import { serialize } from 'node:v8';
import { decryptWith, createEncryption } from '../../../../src/backup/age.ts';
import { type Layer, MissingKey } from '../../../../src/backup/codec.ts';
import { Failure } from '../../../../src/errors.ts';
import { copyBytes } from '../../../../src/util/streams.ts';
import {
  type AgeKey,
  decryptWithAge,
  encryptWithAge,
  readAgeIdentity,
  createAgeKey,
} from '../../../support/backups/age.ts';
import { splitRandomly, toStream } from '../../../support/util/chunks.ts';
import { collect, isBackupFailure } from '../../../support/stores/file-store.ts';
import { type Scratch, scratchFolder } from '../../../support/util/scratch-folder.ts';
import { MIB } from '../../../support/util/units.ts';

const CHUNK = 65_536;
const TAG = 16;
/** Sizes around one and two chunks, where a mistake with the last chunk would show. */
const SIZES = [0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK - 1, 2 * CHUNK, 2 * CHUNK + 1, 5 * MIB + 3];

let scratch: Scratch;
let key: AgeKey;
let second: AgeKey;
let stranger: AgeKey;

before(async () => {
  scratch = await scratchFolder('age');
  key = await createAgeKey(scratch.path, 'key');
  second = await createAgeKey(scratch.path, 'second');
  stranger = await createAgeKey(scratch.path, 'stranger');
});

after(() => scratch[Symbol.asyncDispose]());

const through = (layer: Layer, ...chunks: Buffer[]): Promise<Buffer> => collect(layer(toStream(...chunks)));

const readPayload = (file: Buffer): number => file.indexOf('\n', file.indexOf('\n--- ') + 1) + 1;

describe('age encryption', () => {
  test('the age command decrypts an encrypted backup with either identity, and with no other', async () => {
    const { encrypt } = await createEncryption([key.recipient, second.recipient]);
    for (const size of SIZES) {
      const bytes = randomBytes(size);
      const file = join(scratch.path, `encrypted-${size}.age`);
      await writeFile(file, await through(encrypt, ...splitRandomly(bytes, 100_000)));
      for (const one of [key, second])
        assert.ok((await readFile(await decryptWithAge(file, one))).equals(bytes), `${size}`);
      await assert.rejects(decryptWithAge(file, stranger), /no identity matched/);
    }
  });

  test("an encrypted backup can be decrypted by the process that encrypted it, and with an operator's identity", async () => {
    const { encrypt, decrypt } = await createEncryption([key.recipient]);
    for (const size of SIZES) {
      const bytes = randomBytes(size);
      const encrypted = await through(encrypt, ...splitRandomly(bytes, 100_000));
      assert.ok((await through(decrypt, ...splitRandomly(encrypted, 100_000))).equals(bytes));
      const identities = [await readAgeIdentity(stranger), await readAgeIdentity(key)];
      assert.ok((await through(decryptWith(identities, []), encrypted)).equals(bytes));
    }
  });

  test('encryption adds the header, and 16 bytes for every 64 KiB', async () => {
    const { encrypt } = await createEncryption([key.recipient]);
    const encrypted = await through(encrypt, randomBytes(MIB));
    assert.equal(encrypted.length, readPayload(encrypted) + 16 + MIB + 16 * TAG);
    assert.equal(
      encrypted.toString('latin1').match(/^-> X25519 /gm)?.length,
      2,
      "the operator's key and the run's own",
    );
  });

  test('encryption never reuses a payload key, even with the same key pair', async () => {
    const { encrypt } = await createEncryption([key.recipient]);
    const [one, two] = [await through(encrypt, Buffer.alloc(99)), await through(encrypt, Buffer.alloc(99))];
    assert.notDeepEqual(one.subarray(readPayload(one) + 16), two.subarray(readPayload(two) + 16));
    const other = await createEncryption([key.recipient]);
    await assert.rejects(
      through(other.decrypt, one),
      isBackupFailure(/the key of this run does not decrypt it/),
    );
  });
});

describe('age decryption', () => {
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
  test('the temporary age key cannot be exported', async () => {
    const made: webcrypto.CryptoKey[] = [];
    const { subtle } = crypto;
    const generateKey = subtle.generateKey.bind(subtle);
    // The only way to get hold of it at all: on its way from here into a closure.
    Object.defineProperty(subtle, 'generateKey', {
      configurable: true,
      value: async (...args: Parameters<typeof generateKey>) => {
        const pair = await generateKey(...args);
        if ('privateKey' in pair) made.push(pair.privateKey);
        return pair;
      },
    });
    try {
      await createEncryption([key.recipient]);
    } finally {
      Reflect.deleteProperty(subtle, 'generateKey');
    }
    const [secret] = made;
    assert.ok(secret);
    assert.equal(secret.extractable, false);
    await assert.rejects(subtle.exportKey('jwk', secret), /not extractable/);
    await assert.rejects(subtle.exportKey('pkcs8', secret), /not extractable/);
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
        await assert.rejects(
          reading,
          isBackupFailure(/^the stored file cannot be decrypted: /),
          `byte ${at}`,
        );
        const passed = Buffer.concat(out);
        assert.ok(passed.equals(bytes.subarray(0, passed.length)), `byte ${at}`);
      }
    }
  });

  test('decryption refuses a truncated file, even one that ends between two chunks', async () => {
    const { decrypt, file, start } = await encryptedFile();
    const ends = [0, 1, start - 20, start - 1, start, start + 1, start + 15, start + 16, start + CHUNK];
    const between = [1, 2].map((count) => start + count * (CHUNK + TAG));
    for (const end of [...ends, ...between, file.length - 1]) {
      await assert.rejects(
        through(decrypt, file.subarray(0, end)),
        isBackupFailure(/^the stored file cannot be decrypted: .*truncated or damaged/),
        `${end} bytes`,
      );
    }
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
    for (const parts of others)
      await assert.rejects(through(decrypt, ...parts), isBackupFailure(/chunk \d .*was changed/));
    assert.ok((await through(decrypt, head, one, two, last)).equals(bytes));
  });

  test('decryption explains a file that is not an age file, or is encrypted for other recipients', async () => {
    const { file, operator } = await encryptedFile();
    for (const other of [
      Buffer.alloc(0),
      Buffer.from('<html>'),
      randomBytes(2 * MIB),
      Buffer.alloc(3 * MIB),
    ]) {
      await assert.rejects(through(operator, other), isBackupFailure(/does not begin with an age header/));
    }
    const [one, two] = [await readAgeIdentity(stranger), await readAgeIdentity(second)];
    const { recipient } = key;
    await assert.rejects(through(decryptWith([one], [recipient]), file), (error) => {
      assert.ok(error instanceof MissingKey);
      assert.match(
        error.message,
        new RegExp(`encrypted \\(for ${recipient}\\), and the given identity does not`),
      );
      return true;
    });
    await assert.rejects(
      through(decryptWith([one, two], [recipient]), file),
      /none of the 2 given identities decrypts it: set BACKUP_AGE_IDENTITY_FILE/,
    );
    // Its key should fit, so the header is not what was written.
    await assert.rejects(
      through(decryptWith([one], [stranger.recipient]), file),
      isBackupFailure(/its age header was damaged/),
    );
  });
});

test('an unusable age recipient is a configuration error', async () => {
  // A point of low order: the checksum fits, but all the world can guess the key.
  const lowOrder = 'age1qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq5cu47z';
  for (const recipient of ['nonsense', lowOrder]) {
    await assert.rejects(createEncryption([key.recipient, recipient]), (error) => {
      assert.ok(error instanceof Failure);
      assert.equal(error.kind, 'configuration');
      assert.match(error.message, /^BACKUP_AGE_RECIPIENTS cannot be used to encrypt \(.+\)/);
      return true;
    });
  }
});
