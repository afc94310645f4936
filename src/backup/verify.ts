import { createHash } from 'node:crypto';
import { createMetaReader, NotADatabase } from '../bolt/file/layout.ts';
import { describeDamage } from '../bolt/file/page-index.ts';
import { MAX_STRUCTURE_BYTES, type Structure, createStructureReader } from '../bolt/structure.ts';
import { Failure } from '../errors.ts';
import type { PendingFile } from '../storage/store.ts';
import { limitBytes } from '../util/bounded.ts';
import { viewBytes, type Chunks, type BorrowedChunk, tapChunks, toBorrowedChunk } from '../util/streams.ts';
import { decode, type Encoding, type Sink } from './codec.ts';
import {
  type Checksum,
  type Digest,
  createDigest,
  type Fingerprint,
  createChecksum,
  createFingerprint,
  FINGERPRINT_KEY,
  isFipsMode,
  requireSame,
} from './digest.ts';
import type { Manifest } from './manifest.ts';

/** A backup that was read back from its store and is intact. Only `verifyStored` creates its proof. */
export interface VerifiedBackup {
  readonly kind: 'verified';
  readonly proof: ReadBack;
  readonly manifest: Manifest;
}

/** Not exported, so that only `verifyStored` can create a `ReadBack`. */
const READ_BACK = Symbol('read back');

interface ReadBack {
  readonly [READ_BACK]: true;
}

/** The digests of a backup at the time it was written. */
export interface WrittenDigests {
  /** Everything that etcd sent. */
  snapshot: Fingerprint;
  /** The database, without etcd's trailer. */
  raw: Digest;
  stored: Checksum;
  /** The stored file's digest, if the snapshot is stored unchanged. Otherwise it is computed during the read-back. */
  storedDigest?: Digest;
}

/** Returns the manifest's fields that identify a backup that was just written. */
export function toManifestDigests(
  { snapshot, raw, stored: { crc32 } }: WrittenDigests,
  stored: Digest,
): Pick<Manifest, 'raw' | 'stored' | 'fingerprints'> {
  if (isFipsMode()) return { raw, stored };
  const key = FINGERPRINT_KEY;
  return {
    raw,
    stored,
    fingerprints: { key, snapshot: snapshot.mac, hashes: computeHashesMac(key, { raw, stored }), crc32 },
  };
}

/**
 * Returns what `requireAsWritten` compares. Undefined if the manifest has no fingerprints, if they do not match its
 * hashes, and in FIPS mode.
 */
export function toWrittenDigests({ raw, stored, fingerprints }: Manifest) {
  if (fingerprints === undefined || isFipsMode()) return undefined;
  const { key, snapshot, hashes, crc32 } = fingerprints;
  if (hashes !== computeHashesMac(key, { raw, stored })) return undefined;
  return {
    key,
    snapshot: { size: raw.size + TRAILER_BYTES, mac: snapshot },
    stored: { size: stored.size, crc32 },
  };
}

function computeHashesMac(key: string, { raw, stored }: Pick<Manifest, 'raw' | 'stored'>): string {
  const fingerprint = createFingerprint(key);
  fingerprint.add(
    toBorrowedChunk(Buffer.from([raw, stored].map(({ size, sha256 }) => `${size} ${sha256}\n`).join(''))),
  );
  return fingerprint.end().mac;
}

/**
 * Reads the stored file again, decodes it, and compares it with what was written. The snapshot is compared by its
 * fingerprint. The stored bytes are compared too, because the same snapshot can be stored in other bytes (for example if an
 * unused bit of zstd's format changed). The chunks for `onChunk` are unverified until this resolves.
 * @returns the stored file's digest, and the proof
 * @throws Failure `backup` if anything differs
 */
export async function verifyStored(
  pending: PendingFile,
  written: WrittenDigests & Encoding,
  signal: AbortSignal,
  onChunk: (chunk: BorrowedChunk) => void = () => undefined,
): Promise<{ proof: ReadBack; stored: Digest }> {
  const { storedDigest } = written;
  const digest = createDigest();
  const file = storedDigest ? pending.read() : tapChunks(pending.read(), (chunk) => digest.add(chunk));
  await requireAsWritten(file, written, readBackMismatchError, signal, (chunks) =>
    drain(tapChunks(chunks, onChunk)),
  ).catch((error: unknown) => {
    // The file was just written, so the remedy is to check the store, not to use another backup.
    if (!(error instanceof Failure) || error.errorCode !== 'backup-damaged') throw error;
    throw new Failure('backup', 'store-damages-data', error.message, { cause: error });
  });
  return { proof: { [READ_BACK]: true }, stored: storedDigest ?? digest.end() };
}

const readBackMismatchError = (what: string, difference: string): Failure =>
  new Failure(
    'backup',
    'store-damages-data',
    `${what} reads back differently than it was written (${difference}). The store damages data: check its disk or ` +
      'network share',
  );

/**
 * Decodes a stored file, and compares it and the snapshot in it with what was written. `sink` gets the snapshot, which is
 * unverified until this resolves.
 * @param createError gets the name of what differs, and the difference
 * @throws Failure `backup` if it cannot be decoded; the result of `createError`; the error of `source` or the signal
 */
export async function requireAsWritten(
  source: Chunks,
  written: Pick<WrittenDigests, 'snapshot' | 'stored'> & Encoding & { key?: string },
  createError: (what: string, difference: string) => Failure,
  signal: AbortSignal,
  sink: Sink,
): Promise<void> {
  const { stored, snapshot, key } = written;
  const [file, decoded] = [createChecksum(), createFingerprint(key)];
  const surplus: Bounds['surplus'] = (what, bytes) => createError(what, `more than ${bytes} bytes`);
  const read = tapChunks(limitSize(source, 'the stored file', stored.size, surplus), (chunk) =>
    file.add(chunk),
  );
  const verified: Sink = (chunks) =>
    sink(
      tapChunks(limitSize(chunks, 'the decoded snapshot', snapshot.size, surplus), (chunk) =>
        decoded.add(chunk),
      ),
    );
  await decode(read, written, verified, signal);
  requireSame('the stored file', file.getChecksum(), stored, createError);
  requireSame('the decoded snapshot', decoded.end(), snapshot, createError);
}

const limitSize = (chunks: Chunks, what: string, bytes: number, surplus: Bounds['surplus']): Chunks =>
  limitBytes(chunks, bytes, () => surplus(what, bytes));

/** The expected sizes of a stored file and of the database in it, and the error for more bytes than that. */
export interface Bounds {
  stored: Pick<Digest, 'size'>;
  raw: Pick<Digest, 'size'>;
  surplus: (what: string, bytes: number) => Error;
}

/**
 * Computes the digests of a stored file and of the snapshot in it. `sink` gets the snapshot, which is unverified until
 * this resolves. Bytes beyond the bounds are not read, hashed or passed to the sink.
 * @throws Failure `backup` if it cannot be decoded or is not an intact snapshot; `bounds.surplus`; the error of `source`
 *   or the signal
 */
export async function digestStored(
  source: Chunks,
  encoding: Encoding,
  bounds: Bounds,
  signal: AbortSignal,
  sink: Sink = drain,
): Promise<{ stored: Digest; raw: Digest }> {
  const isPlain = encoding.compression === 'none' && encoding.decrypt === undefined;
  const snapshot = createSnapshotVerifier(damagedInStoreError);
  const digest = createDigest();
  const bounded = limitSize(source, 'the stored file', bounds.stored.size, bounds.surplus);
  // A plain file is the snapshot itself, which is hashed anyway.
  const file = isPlain ? bounded : tapChunks(bounded, (chunk) => digest.add(chunk));
  const decoded = (chunks: Chunks): Chunks =>
    limitSize(chunks, 'the snapshot in it', bounds.raw.size + TRAILER_BYTES, bounds.surplus);
  await decode(file, encoding, (chunks) => sink(snapshot.verify(decoded(chunks))), signal);
  return { stored: isPlain ? snapshot.getStreamDigest() : digest.end(), raw: snapshot.getRawDigest() };
}

const damagedInStoreError = (problem: string): Failure =>
  new Failure('backup', 'backup-damaged', `${problem}: it was damaged in the store`);

/** Reads a stream to its end and does nothing else. */
export async function drain(chunks: Chunks): Promise<void> {
  for await (const _ of chunks);
}

/** A member sent a snapshot that is not intact. The store is fine, and another member may be. */
export class WrongSnapshot extends Failure {
  /** @param advice only if the damage is in the member's own database */
  constructor(problem: string, advice?: string) {
    const code = advice === undefined ? 'snapshot-damaged' : 'database-damaged';
    super('backup', code, `${problem}: ${advice ?? 'the member or the network damaged it, so check both'}`);
  }
}

/** etcd ends a snapshot with the SHA-256 of all preceding bytes (etcd's server/etcdserver/api/v3rpc/maintenance.go). */
export const TRAILER_BYTES = 32;
/** bbolt's smallest unit: the length of a database file is a multiple of it. */
export const SECTOR_BYTES = 512;

/**
 * Verifies a snapshot while it streams: it is an etcd database, it has the size that its meta pages state, and etcd's
 * trailer matches the bytes before it. Only the end of the stream shows where the trailer begins, so the last 32 bytes
 * are always held back from the hash.
 */
export function createSnapshotVerifier(
  createError: (problem: string) => Failure = (problem) => new WrongSnapshot(problem),
) {
  const metas = createMetaReader();
  const hash = createHash('sha256');
  let tail: Buffer = Buffer.alloc(0);
  let size = 0;

  function add(chunk: Buffer): void {
    size += chunk.length;
    if (chunk.length < TRAILER_BYTES) {
      const joined = Buffer.concat([tail, chunk]);
      const cut = Math.max(0, joined.length - TRAILER_BYTES);
      hash.update(joined.subarray(0, cut));
      tail = joined.subarray(cut);
      return;
    }
    const cut = chunk.length - TRAILER_BYTES;
    hash.update(tail);
    hash.update(chunk.subarray(0, cut));
    tail = Buffer.from(chunk.subarray(cut)); // a copy, because the chunk will be overwritten
  }

  function readMeta(chunk: Buffer): void {
    try {
      metas.take(chunk);
    } catch (error) {
      if (!(error instanceof NotADatabase)) throw error;
      throw createError(`the snapshot is not an etcd database: ${error.message}`);
    }
  }

  function findProblemAtEnd(): string | undefined {
    if (size <= TRAILER_BYTES || (size - TRAILER_BYTES) % SECTOR_BYTES !== 0)
      return `the snapshot is incomplete (a database with its checksum cannot have ${size} bytes)`;
    if (!hash.copy().digest().equals(tail)) return "the snapshot does not match etcd's own checksum";
    const expected = metas.getDatabaseBytes();
    if (size - TRAILER_BYTES === expected) return undefined;
    const own = expected === undefined ? 'ends within its first two pages' : `says ${expected}`;
    return `the snapshot is incomplete (it has ${size - TRAILER_BYTES} bytes, and its database ${own})`;
  }

  return {
    /** Yields the snapshot, and throws at its end if it is not intact. */
    async *verify(source: Chunks): AsyncGenerator<BorrowedChunk, void> {
      for await (const chunk of source) {
        readMeta(viewBytes(chunk));
        add(viewBytes(chunk));
        yield chunk;
      }
      const problem = findProblemAtEnd();
      if (problem !== undefined) throw createError(problem);
    },
    /** Returns the digest of the database without the trailer. Call this after `verify` has ended. */
    getRawDigest: (): Digest => ({ size: size - TRAILER_BYTES, sha256: tail.toString('hex') }),
    /** Returns the digest of the stream including the trailer, without hashing it a second time. */
    getStreamDigest: (): Digest => ({ size, sha256: hash.copy().update(tail).digest('hex') }),
  };
}

/** A note for people if a backup was verified without its structure. */
export const STRUCTURE_NOT_CHECKED = `the structure of the database was not checked, because that needs more than ${MAX_STRUCTURE_BYTES / 2 ** 20} MiB of memory; its checksums match`;

/**
 * Checks the structure of a database while it streams.
 * @param createError gets a description of the damage
 */
export function createStructureVerifier(createError: (damage: string) => Failure) {
  const reader = createStructureReader();
  return {
    add: (chunk: BorrowedChunk): void => reader.take(viewBytes(chunk)),
    /**
     * Call this after the snapshot's checksum was verified: until then, the damage may have happened in transit. Returns
     * undefined if the check would have exceeded its memory budget.
     */
    getStructure(): Structure | undefined {
      const checked = reader.check();
      if (checked.kind === 'damaged') throw createError(describeDamage(checked.damage));
      return checked.kind === 'not-checked' ? undefined : checked.structure;
    },
  };
}
