import {
  createCipheriv,
  createDecipheriv,
  createSecretKey,
  hkdfSync,
  type KeyObject,
  randomBytes,
  type webcrypto,
} from 'node:crypto';
import { Decrypter, Encrypter, generateHybridIdentity, identityToRecipient } from 'age-encryption';
import { isPostQuantum } from '../config/age.ts';
import { Failure, formatError } from '../errors.ts';
import {
  viewBytes,
  type Chunks,
  type BorrowedChunk,
  createBufferRing,
  toBorrowedChunk,
} from '../util/streams.ts';
import { type Layer, MissingKey, withHead } from './codec.ts';
import { isFipsMode } from './digest.ts';

// Encryption with age (https://age-encryption.org/v1). Import this file lazily: age's libraries are slow to load. The
// library writes and reads the header, which has the file key once for each recipient. This file handles the payload.

/** Enough for hundreds of recipients of up to 1,600 bytes each. The search for the header's end stops here. */
const MAX_HEADER_BYTES = 2 ** 20;
/** The last line of a header: its authentication code in base64. */
const HEADER_END = /\n--- [A-Za-z0-9+/]{43}\n/;

/** A secret key: a string (`AGE-SECRET-KEY-1...`), or a key object. */
type Identity = string | webcrypto.CryptoKey;

/**
 * Creates the keys of one backup: the file key, for all recipients, and a temporary identity with which only this process
 * can read the backup back.
 * @throws Failure `configuration` if a recipient cannot be used, and in FIPS mode
 */
export async function createEncryption(
  recipients: readonly string[],
): Promise<{ encrypt: Layer; decrypt: Layer }> {
  refuseFipsMode(
    'BACKUP_AGE_RECIPIENTS cannot be used',
    "Unset it and BACKUP_FILES, and use the store's own encryption",
  );
  const identity = await createTemporaryIdentity(recipients);
  const { header, fileKey } = await createHeader(recipients, identity);

  async function* encrypt(plain: Chunks): AsyncGenerator<BorrowedChunk, void> {
    // A new nonce makes a new payload key, so that no two streams are encrypted with the same one.
    const nonce = randomBytes(NONCE_BYTES);
    yield toBorrowedChunk(Buffer.concat([header, nonce]));
    yield* encryptPayload(plain, fileKey, nonce);
  }

  return {
    encrypt,
    decrypt: createDecryption([identity], () =>
      cannotDecryptError('the key of this run does not decrypt it, so its header was damaged'),
    ),
  };
}

/** @throws Failure `configuration` in FIPS mode */
function refuseFipsMode(problem: string, advice: string): void {
  if (!isFipsMode()) return;
  const why = 'Node runs in FIPS mode, which forbids the cipher of age, ChaCha20-Poly1305';
  throw new Failure('configuration', 'config-invalid', `${problem}: ${why}. ${advice}`);
}

/**
 * A file is only as strong as its weakest recipient, so the identity has the type of the operator's keys. A classic one is a key
 * object that cannot be exported. The library has post-quantum ones only as strings, which the redactor recognizes.
 */
async function createTemporaryIdentity(recipients: readonly string[]): Promise<Identity> {
  if (recipients.some(isPostQuantum)) return generateHybridIdentity();
  const extractable = false;
  const pair = await crypto.subtle.generateKey('X25519', extractable, ['deriveBits']);
  if (!('privateKey' in pair)) throw new Error('a key pair was requested');
  return pair.privateKey;
}

/**
 * Decrypts with identities (`AGE-SECRET-KEY-1...`) of an operator.
 * @param recipients the public keys that the file is encrypted for, by its manifest
 * @throws Failure `configuration` in FIPS mode
 * @throws (while it streams) MissingKey if no identity belongs to a recipient; Failure `backup` if the file is damaged or
 *   not an age file
 */
export function decryptWith(identities: readonly string[], recipients: readonly string[]): Layer {
  refuseFipsMode('the backup cannot be decrypted', 'Repeat the command without FIPS mode');
  return createDecryption(identities, async () => {
    const own = await Promise.all(identities.map((identity) => identityToRecipient(identity)));
    if (own.some((recipient) => recipients.includes(recipient)))
      return cannotDecryptError('its age header was damaged in the store');
    const which =
      own.length === 1
        ? 'the given identity does not decrypt it'
        : `none of the ${own.length} given identities decrypts it`;
    return new MissingKey(recipients, `, and ${which}`);
  });
}

/** Creates the error for a file that none of the identities opens. */
type CreateNoMatchError = () => Failure | Promise<Failure>;

const cannotDecryptError = (problem: string, cause?: unknown): Failure =>
  new Failure('backup', 'backup-damaged', `the stored file cannot be decrypted: ${problem}`, { cause });

function createDecryption(identities: readonly Identity[], createNoMatchError: CreateNoMatchError): Layer {
  return (encrypted) =>
    withHead(
      encrypted,
      (head) => hasHeader(head) || head.length > MAX_HEADER_BYTES,
      async function* (head, readFrom) {
        if (!hasHeader(head))
          throw cannotDecryptError(
            'it does not begin with an age header, so it was truncated or damaged in the store',
          );
        const length = findHeaderLength(head);
        const fileKey = await decryptFileKey(head.subarray(0, length), identities, createNoMatchError);
        const payload = length + NONCE_BYTES;
        yield* decryptPayload(readFrom(payload), fileKey, head.subarray(length, payload));
      },
    );
}

/** Creates the header for the recipients and the identity. The library reveals the file key only by decrypting it. */
async function createHeader(
  recipients: readonly string[],
  identity: Identity,
): Promise<{ header: Buffer; fileKey: Uint8Array }> {
  const [writer, reader] = [new Encrypter(), new Decrypter()];
  try {
    for (const recipient of [...recipients, await identityToRecipient(identity)])
      writer.addRecipient(recipient);
    reader.addIdentity(identity);
    const empty = Buffer.from(await writer.encrypt(new Uint8Array()));
    const header = empty.subarray(0, findHeaderLength(empty));
    return { header, fileKey: await reader.decryptHeader(header) };
  } catch (error) {
    throw new Failure(
      'configuration',
      'config-invalid',
      `BACKUP_AGE_RECIPIENTS cannot be used to encrypt (${formatError(error)}). Check where these keys come from`,
      { cause: error },
    );
  }
}

/** Returns the length of the age header; 0 if it is incomplete. */
function findHeaderLength(bytes: Buffer): number {
  const end = HEADER_END.exec(bytes.toString('latin1'));
  return end === null ? 0 : end.index + end[0].length;
}

/** Whether these bytes have a complete header, and the nonce that follows it. */
function hasHeader(bytes: Buffer): boolean {
  const length = findHeaderLength(bytes);
  return length > 0 && bytes.length >= length + NONCE_BYTES;
}

async function decryptFileKey(
  header: Buffer,
  identities: readonly Identity[],
  createNoMatchError: CreateNoMatchError,
): Promise<Uint8Array> {
  const reader = new Decrypter();
  for (const identity of identities) reader.addIdentity(identity);
  try {
    return await reader.decryptHeader(header);
  } catch (error) {
    const why = formatError(error);
    // The library reports this case only in its message.
    if (why.includes('no identity matched')) throw await createNoMatchError();
    throw cannotDecryptError(`its age header was damaged in the store (${why})`, error);
  }
}

// The payload of an age file: a nonce, then chunks of 64 KiB, each encrypted with ChaCha20-Poly1305. This uses Node's own
// cipher, because the library's is written in JavaScript and is ten times slower.

const CIPHER = 'chacha20-poly1305';
const TAG_BYTES = 16;
const CHUNK_BYTES = 2 ** 16;
const ENCRYPTED_BYTES = CHUNK_BYTES + TAG_BYTES;
/** The number of encrypted chunks that are yielded together, because each yield costs time. */
const CHUNKS_PER_BATCH = 4;

const NONCE_BYTES = 16;

/** Encrypts the payload. */
async function* encryptPayload(
  source: Chunks,
  fileKey: Uint8Array,
  nonce: Buffer,
): AsyncGenerator<BorrowedChunk, void> {
  const key = derivePayloadKey(fileKey, nonce);
  const getNextBuffer = createBufferRing(ENCRYPTED_BYTES * CHUNKS_PER_BATCH);
  let out = getNextBuffer();
  let used = 0;
  for await (const { chunk, number, last } of splitPayload(source, CHUNK_BYTES)) {
    const cipher = createCipheriv(CIPHER, key, buildChunkNonce(number, last), { authTagLength: TAG_BYTES });
    used += cipher.update(chunk).copy(out, used);
    cipher.final();
    used += cipher.getAuthTag().copy(out, used);
    if (!last && used < out.length) continue;
    yield toBorrowedChunk(out.subarray(0, used));
    out = getNextBuffer();
    used = 0;
  }
}

/**
 * Decrypts the payload. Every chunk is authenticated before it is yielded.
 * @throws Failure `backup` if a chunk is not as it was encrypted, or the end is missing
 */
async function* decryptPayload(
  source: Chunks,
  fileKey: Uint8Array,
  nonce: Buffer,
): AsyncGenerator<BorrowedChunk, void> {
  const key = derivePayloadKey(fileKey, nonce);
  for await (const { chunk, number, last } of splitPayload(source, ENCRYPTED_BYTES)) {
    const plain = decryptChunk(chunk, key, buildChunkNonce(number, last), number);
    // Only an empty payload has an empty chunk. After other chunks it is a forgery.
    if (plain.length === 0 && number > 0) throw damagedChunkError(number, 'is empty');
    yield toBorrowedChunk(plain);
  }
}

function decryptChunk(encrypted: Buffer, key: KeyObject, nonce: Buffer, number: number): Buffer {
  if (encrypted.length < TAG_BYTES) throw damagedChunkError(number, 'is truncated');
  const decipher = createDecipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES });
  decipher.setAuthTag(encrypted.subarray(-TAG_BYTES));
  const plain = decipher.update(encrypted.subarray(0, -TAG_BYTES));
  try {
    decipher.final();
  } catch (error) {
    throw damagedChunkError(number, 'was changed', error);
  }
  return plain;
}

const damagedChunkError = (number: number, problem: string, cause?: unknown): Failure =>
  cannotDecryptError(
    `chunk ${number + 1} (64 KiB each) ${problem}, so the file was truncated or damaged in the store`,
    cause,
  );

/**
 * Derives the payload key as a key object. With a buffer, the checks and copies for each chunk take longer than its
 * encryption.
 */
const derivePayloadKey = (fileKey: Uint8Array, nonce: Buffer): KeyObject =>
  createSecretKey(Buffer.from(hkdfSync('sha256', fileKey, nonce, 'payload', 32)));

/** Builds a chunk's nonce: eleven bytes with its number, counted from 0, and one byte that is 1 for the last chunk. */
function buildChunkNonce(number: number, last: boolean): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUInt32BE(number, 7); // throws at 256 TiB, where the count would start again
  nonce.writeUInt8(Number(last), 11);
  return nonce;
}

interface PayloadChunk {
  chunk: Buffer;
  /** The chunk's number, counted from 0. */
  number: number;
  last: boolean;
}

/**
 * Splits a stream into chunks of one size. The last may be shorter, and is empty only if the stream is. All share one
 * buffer, so each is valid only until the next.
 */
async function* splitPayload(source: Chunks, size: number): AsyncGenerator<PayloadChunk, void> {
  const chunk = Buffer.allocUnsafeSlow(size);
  let used = 0;
  let number = 0;
  for await (const borrowed of source) {
    const input = viewBytes(borrowed);
    for (let at = 0; at < input.length;) {
      // Only now is it certain that this one is not the last.
      if (used === size) {
        yield { chunk, number, last: false };
        number += 1;
        used = 0;
      }
      const taken = input.copy(chunk, used, at);
      used += taken;
      at += taken;
    }
  }
  yield { chunk: chunk.subarray(0, used), number, last: true };
}
