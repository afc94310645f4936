import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { buildSnapshotMetas, findCurrentMeta, META_PAGES_BYTES, NotADatabase } from '../bolt/file/layout.ts';
import { Failure, formatError } from '../errors.ts';
import { iterateUntilAborted } from '../util/async.ts';
import { openRegular } from '../util/bounded.ts';
import { viewBytes, type Chunks, copyBytes, toBorrowedChunk, tapChunks } from '../util/streams.ts';
import { type Sink, withHead } from './codec.ts';
import { isPacked, type LoadIdentities, readAt, unpack, UnpackError } from './unpack.ts';
import {
  drain,
  SECTOR_BYTES,
  STRUCTURE_NOT_CHECKED,
  createStructureVerifier,
  TRAILER_BYTES,
} from './verify.ts';

// Reads a file without a manifest: a snapshot or a copy of `member/snap/db`, which may be compressed or encrypted.

const NO_MANIFEST = 'there is no manifest, so the cluster and the time of the snapshot are not verified';
const NO_CHECKSUM = 'the database has no checksum from etcd, so a damaged value cannot be detected';
const NO_WAL = "a copy of a database does not include the writes that were only in the member's WAL";
const NO_STRUCTURE = 'the database is too large for a check of its structure';
const ONE_META = 'one of the two meta pages is damaged, so the last transaction may be missing';

export interface SnapshotFile {
  path: string;
  loadIdentities: LoadIdentities;
  /** What follows the path in an error about its content, for example "cannot be used". */
  refusal: string;
}

/**
 * Reads the size of the snapshot from the meta pages, which needs only the first unpacked bytes. `isSnapshot`: the file is
 * as `etcdctl snapshot save` wrote it.
 * @throws Failure, like `readSnapshotFile`
 */
export const inspectSnapshotFile = (source: SnapshotFile) =>
  withFile(source, (file) => inspect(file, source.loadIdentities));

const hasMetaPages = ({ length }: Buffer): boolean => length >= META_PAGES_BYTES;

async function inspect(file: FileHandle, loadIdentities: LoadIdentities) {
  let start: Buffer = Buffer.alloc(0);
  for await (const chunk of withHead(unpack(file, loadIdentities), hasMetaPages, (_, readFrom) =>
    readFrom(0),
  )) {
    start = copyBytes(chunk);
    break;
  }
  if (start.length === 0) throw new NotADatabase('it is empty');
  const { pages, pageSize } = findCurrentMeta(start);
  const bytes = Number(pages) * pageSize + TRAILER_BYTES;
  const head = await readAt(file, 0, 2 * pageSize);
  const { size } = await file.stat();
  return { head, bytes, storedBytes: size, isSnapshot: !isPacked(head) && size === bytes };
}

interface ReadOptions {
  signal: AbortSignal;
  /** Receives the snapshot as `etcdctl snapshot save` would write it. It is unverified until the read has ended. */
  sink?: Sink;
  checkStructure?: boolean;
  /** The result of `inspectSnapshotFile`. A change since then is refused, too. */
  inspected?: Awaited<ReturnType<typeof inspect>>;
}

/**
 * Reads a file to its end, and verifies what can be verified without a manifest. `notChecked` lists the rest.
 * @throws Failure `backup` if it is not a database or is damaged; `configuration` without a matching age identity
 */
export const readSnapshotFile = (
  source: SnapshotFile,
  { signal, sink = drain, checkStructure = true, inspected }: ReadOptions,
) =>
  withFile(source, async (file) => {
    const { head, bytes, storedBytes } = inspected ?? (await inspect(file, source.loadIdentities));
    const found: Findings = { sha256: '', notChecked: [NO_MANIFEST] };
    const verifier = checkStructure ? createStructureVerifier(damagedDatabaseError) : undefined;
    const converted = withHead(unpack(file, source.loadIdentities), hasMetaPages, (start, readFrom) =>
      convertToSnapshot(start, readFrom(0), found),
    );
    await sink(tapChunks(iterateUntilAborted(converted, signal), (chunk) => verifier?.add(chunk)));
    // bbolt overwrites pages of a transaction only after it has committed a later one, which changes a meta page.
    if (!(await readAt(file, 0, head.length)).equals(head))
      throw new Failure(
        'backup',
        'file-unusable',
        'it changed while it was read. If etcd is running on it, stop etcd, or use etcdctl snapshot save',
      );
    const structure = verifier?.getStructure();
    const { sha256, notChecked } = found;
    const hasChecksum = !notChecked.includes(NO_CHECKSUM);
    if (verifier && !structure) notChecked.push(hasChecksum ? STRUCTURE_NOT_CHECKED : NO_STRUCTURE);
    return { structure, raw: { size: bytes - TRAILER_BYTES, sha256 }, storedBytes, hasChecksum, notChecked };
  });

const damagedDatabaseError = (damage: string): Failure =>
  new Failure('backup', 'backup-damaged', `its database is damaged (${damage})`);

/** What `convertToSnapshot` knows at the end of the file. */
interface Findings {
  sha256: string;
  notChecked: string[];
}

/**
 * Turns a database into what etcd sends as a snapshot: both meta pages describe the last transaction, the preallocated
 * space is dropped, and the SHA-256 follows. A snapshot passes through unchanged, and its checksum is verified.
 */
async function* convertToSnapshot(start: Buffer, chunks: Chunks, found: Findings): Chunks {
  const { pages, pageSize, isOtherDamaged } = findCurrentMeta(start);
  const databaseBytes = Number(pages) * pageSize;
  const metas = buildSnapshotMetas(start);
  const hash = createHash('sha256').update(metas);
  let size = 0;
  let last: Buffer = Buffer.alloc(0);
  yield toBorrowedChunk(metas);
  for await (const borrowed of chunks) {
    const chunk = viewBytes(borrowed);
    const used = chunk.subarray(Math.max(0, metas.length - size), Math.max(0, databaseBytes - size));
    size += chunk.length;
    last = Buffer.concat([last, chunk.subarray(-TRAILER_BYTES)]).subarray(-TRAILER_BYTES);
    hash.update(used);
    if (used.length > 0) yield toBorrowedChunk(used);
  }
  const trailer = hash.digest();
  if (size === databaseBytes + TRAILER_BYTES) {
    if (!trailer.equals(last) || !metas.equals(start.subarray(0, metas.length)))
      throw new Failure('backup', 'backup-damaged', "it is damaged: it does not match etcd's own checksum");
  } else if (size < databaseBytes || size % SECTOR_BYTES !== 0)
    throw new Failure(
      'backup',
      'backup-damaged',
      `it is truncated or damaged: it has ${size} bytes, and its database has ${databaseBytes}`,
    );
  else found.notChecked.push(NO_CHECKSUM, NO_WAL, ...(isOtherDamaged ? [ONE_META] : []));
  found.sha256 = trailer.toString('hex');
  yield toBorrowedChunk(trailer);
}

/** Opens the file for `work`, and adds its path to errors about its content. */
async function withFile<T>(
  { path, refusal }: SnapshotFile,
  work: (file: FileHandle) => Promise<T>,
): Promise<T> {
  await using file = await openRegular(path, constants.O_RDONLY).catch((error: unknown) => {
    const advice = 'Nothing was changed. Specify a snapshot file, or member/snap/db of a data directory';
    throw new Failure('backup', 'file-unusable', `${path} cannot be read: ${formatError(error)}. ${advice}`, {
      cause: error,
    });
  });
  try {
    return await work(file);
  } catch (error) {
    const refusalError = (kind: Failure['kind'], why: string): Failure =>
      new Failure(
        kind,
        error instanceof Failure ? error.errorCode : 'backup-damaged',
        `${path} ${refusal}: ${why}`,
        { cause: error },
      );
    if (error instanceof NotADatabase)
      throw refusalError(
        'backup',
        `it is not an etcd database (${error.message}). Specify a snapshot or a copy of member/snap/db, plain, ` +
          'compressed (gzip, zip, zstd) or encrypted (age)',
      );
    if (error instanceof UnpackError) throw refusalError('backup', error.message);
    throw error instanceof Failure && error.kind !== 'interrupted'
      ? refusalError(error.kind, error.message)
      : error;
  }
}
