import type { Structure } from '../bolt/structure.ts';
import { Failure } from '../errors.ts';
import type { Store } from '../storage/store.ts';
import { tapChunks } from '../util/streams.ts';
import { type Layer, MissingKey, type Sink } from './codec.ts';
import type { Manifest } from './manifest.ts';
import { requireSame } from './digest.ts';
import {
  digestStored,
  drain,
  requireAsWritten,
  createStructureVerifier,
  toWrittenDigests,
} from './verify.ts';

interface ReadOptions {
  store: Store;
  manifest: Manifest;
  /** The age secret keys, for an encrypted backup. */
  identities: readonly string[];
  signal: AbortSignal;
  /** Called with the number of stored bytes that were just read. */
  onRead: (bytes: number) => void;
  /** Whether to check the structure of the database, too. */
  checkStructure: boolean;
  /** Receives the snapshot as `etcdctl snapshot save` would write it. It is unverified until `readBackup` resolves. */
  sink?: Sink;
}

/**
 * Reads a backup to its end and verifies it: the stored bytes and the snapshot in them match the manifest, and the
 * database's structure is intact. It compares the manifest's fingerprints, or SHA-256 if there are no valid ones.
 * @returns the structure; undefined if it was not checked
 * @throws Failure `backup` if it cannot be read or is damaged; MissingKey if no identity opens it; the first error of the
 *   sink or the signal
 */
export async function readBackup(options: ReadOptions): Promise<Structure | undefined> {
  const { store, manifest, identities, signal, onRead, checkStructure, sink = drain } = options;
  const verifier = checkStructure ? createStructureVerifier(damagedDatabaseError) : undefined;
  const both: Sink = verifier ? (chunks) => sink(tapChunks(chunks, (chunk) => verifier.add(chunk))) : sink;
  const { compression } = manifest;
  const encoding = { compression, decrypt: await loadDecryption(manifest, identities) };
  const stored = tapChunks(store.read(manifest.name), (chunk) => onRead(chunk.length));
  const written = toWrittenDigests(manifest);
  if (written)
    await requireAsWritten(stored, { ...encoding, ...written }, manifestMismatchError, signal, both);
  else {
    // The manifest's sizes limit the decoding: a few KiB can decompress to fill any disk.
    const found = await digestStored(stored, encoding, { ...manifest, surplus: surplusError }, signal, both);
    requireSame('the stored file', found.stored, manifest.stored, manifestMismatchError);
    requireSame('the database in it', found.raw, manifest.raw, manifestMismatchError);
  }
  const structure = verifier?.getStructure();
  if (structure !== undefined && structure.revision < manifest.revision)
    throw new Failure(
      'backup',
      'backup-damaged',
      `the database in it ends at revision ${structure.revision}, but its manifest says ${manifest.revision}: it is another ` +
        'database',
    );
  return structure;
}

/** Loads the decryption for a backup; undefined if it is not encrypted. */
async function loadDecryption(
  { encryption }: Manifest,
  identities: readonly string[],
): Promise<Layer | undefined> {
  if (encryption.recipients.length === 0) return undefined;
  const { recipients } = encryption;
  if (identities.length === 0) throw new MissingKey(recipients);
  return (await import('./age.ts')).decryptWith(identities, recipients);
}

const surplusError = (what: string, bytes: number): Failure =>
  manifestMismatchError(what, `more than ${bytes} bytes`);

const manifestMismatchError = (what: string, difference: string): Failure =>
  new Failure(
    'backup',
    'backup-damaged',
    `${what} differs from its manifest (${difference}): one of the two was damaged or replaced in the store`,
  );

const damagedDatabaseError = (damage: string): Failure =>
  new Failure(
    'backup',
    'backup-damaged',
    `the database in it is damaged, although its checksums match (${damage}): the member sent it like this, or the ` +
      'backup and its manifest were replaced',
  );
