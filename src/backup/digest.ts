import { createCipheriv, createHash, getFips, randomBytes } from 'node:crypto';
import { crc32 } from '@node-rs/crc32';
import type { Failure } from '../errors.ts';
import { viewBytes, type BorrowedChunk } from '../util/streams.ts';

/** The size and SHA-256 of a stream, as a manifest records them. */
export interface Digest {
  size: number;
  /** The hash in hex. */
  sha256: string;
}

/**
 * The size and Poly1305 MAC of a stream. It is much faster to compute than a digest on any CPU, but needs its key. In FIPS
 * mode it has the SHA-256 instead, and no manifest may record it.
 */
export interface Fingerprint {
  size: number;
  /** The MAC in hex. */
  mac: string;
}

/** The size and CRC-32 of a stream. It detects accidental changes, in half the time of a fingerprint. */
export interface Checksum {
  size: number;
  crc32: number;
}

export function createChecksum() {
  const found: Checksum = { size: 0, crc32: 0 };
  return {
    add(chunk: BorrowedChunk): void {
      found.crc32 = crc32(viewBytes(chunk), found.crc32);
      found.size += chunk.length;
    },
    getChecksum: (): Checksum => ({ ...found }),
  };
}

/** Whether OpenSSL is in FIPS mode, which forbids ChaCha20-Poly1305. */
export const isFipsMode = (): boolean => getFips() === 1;

/** The key of this run's fingerprints, in hex. It is random, so that damage can match only by chance. It is not secret. */
export const FINGERPRINT_KEY = randomBytes(32).toString('hex');
const NONCE = Buffer.alloc(12);
const TAG_BYTES = 16;

/** A MAC or a hash in progress. `digest` is called once. */
interface Mac {
  update(bytes: Buffer): unknown;
  digest(): Buffer;
}

/**
 * Starts Poly1305, a message authentication code. The chance that another file of 64 GiB has the
 * same one is 1 in 2^70 (n / 2^106 for n bytes). Node offers Poly1305 only as part of a cipher, which encrypts nothing
 * here: the bytes are its additional data (RFC 8439, section 2.8).
 */
function createPoly1305(key: string): Mac {
  const cipher = createCipheriv('chacha20-poly1305', Buffer.from(key, 'hex'), NONCE, {
    authTagLength: TAG_BYTES,
  });
  return {
    update: (bytes) => cipher.setAAD(bytes, { plaintextLength: 0 }),
    digest() {
      cipher.final();
      return cipher.getAuthTag();
    },
  };
}

export function createFingerprint(key = FINGERPRINT_KEY) {
  const mac: Mac = isFipsMode() ? createHash('sha256') : createPoly1305(key);
  let size = 0;
  return {
    add(chunk: BorrowedChunk): void {
      mac.update(viewBytes(chunk));
      size += chunk.length;
    },
    /** Call this once, after the last chunk. */
    end: (): Fingerprint => ({ size, mac: mac.digest().toString('hex') }),
  };
}

export function createDigest() {
  const hash = createHash('sha256');
  let size = 0;
  return {
    add(chunk: BorrowedChunk): void {
      hash.update(viewBytes(chunk));
      size += chunk.length;
    },
    /** Call this once, after the last chunk. */
    end: (): Digest => ({ size, sha256: hash.digest('hex') }),
  };
}

/** Compares two digests, fingerprints or checksums. @throws the result of `createError`, which gets the difference */
export function requireSame<T extends Digest | Fingerprint | Checksum>(
  what: string,
  found: T,
  expected: T,
  createError: (what: string, difference: string) => Failure,
): void {
  const difference = describeDifference(found, expected);
  if (difference !== undefined) throw createError(what, difference);
}

/** Describes how two digests, fingerprints or checksums differ; undefined if they are equal. */
export function describeDifference<T extends Digest | Fingerprint | Checksum>(
  found: T,
  expected: T,
): string | undefined {
  // A fingerprint is of no use to a reader.
  if ('mac' in found && 'mac' in expected && found.size === expected.size)
    return found.mac === expected.mac ? undefined : 'the size is the same, but the bytes differ';
  const [is, should] = [formatDigest(found), formatDigest(expected)];
  return is === should ? undefined : `${is}, instead of ${should}`;
}

function formatDigest(found: Digest | Fingerprint | Checksum): string {
  if ('sha256' in found) return `${found.size} bytes, SHA-256 ${found.sha256}`;
  if ('mac' in found) return `${found.size} bytes`;
  return `${found.size} bytes, CRC-32 ${found.crc32.toString(16).padStart(8, '0')}`;
}
