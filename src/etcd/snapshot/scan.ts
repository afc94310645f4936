import { createHash } from 'node:crypto';
import { NotADatabase } from '../../bolt/file/layout.ts';
import { viewBytes } from '../../util/streams.ts';
import type { Connection } from '../client/connection.ts';
import { accessDeniedError, toEtcdError } from '../errors.ts';
import type { Identity } from '../types.ts';
import { openSnapshot, type SnapshotStream } from './snapshot.ts';

/** Computes a result from the bytes of a database. */
interface DatabaseReader<T> {
  take(chunk: Buffer): void;
  end(): T;
}

/** `interrupted`: the snapshot did not arrive intact, so the member's file may not be in its page cache. */
export type SnapshotScan<T> = T | { kind: 'unknown' } | { kind: 'interrupted' };

/** The run waits for the result, so a stream may take only a minute, or as long as it needs at 10 MiB/s. */
const computeStreamTimeoutMs = (dbSize: number): number =>
  Math.max(60, Math.ceil(dbSize / (10 * 2 ** 20))) * 1000;

/**
 * Streams a snapshot without storing it. etcd reads its file sequentially for that, which also loads it into the page cache.
 * @param limit ends the stream before its own timeout
 * @throws Failure `configuration` if etcd refuses the permission
 */
export async function scanSnapshot<T>(
  connection: Connection,
  identity: Identity,
  reader: DatabaseReader<T>,
  { dbSize, limit }: { dbSize: number; limit?: AbortSignal | undefined },
): Promise<SnapshotScan<T>> {
  const timeout = AbortSignal.timeout(computeStreamTimeoutMs(dbSize));
  const signal = AbortSignal.any([connection.signal, timeout, ...(limit ? [limit] : [])]);
  try {
    const snapshot = await openSnapshot(connection, identity, signal);
    return await readSnapshot(snapshot, reader).finally(() => snapshot.close());
  } catch (error) {
    connection.signal.throwIfAborted();
    if (error instanceof NotADatabase) return { kind: 'unknown' };
    const reason = timeout.aborted || limit?.aborted ? undefined : toEtcdError(error);
    if (reason?.code === 'access') throw accessDeniedError(connection.endpoint, reason);
    return { kind: 'interrupted' };
  }
}

const CHECKSUM_BYTES = 32;

/** The SHA-256 after the database tells damage on the member from damage in transit. */
async function readSnapshot<T>(
  { chunks, announcedBytes }: SnapshotStream,
  reader: DatabaseReader<T>,
): Promise<SnapshotScan<T>> {
  const hash = createHash('sha256');
  let checksum = Buffer.alloc(0);
  let left = announcedBytes;
  for await (const chunk of chunks) {
    const bytes = viewBytes(chunk);
    const database = bytes.subarray(0, left);
    left -= database.length;
    reader.take(database);
    hash.update(database);
    checksum = Buffer.concat([checksum, bytes.subarray(database.length)]);
    if (checksum.length > CHECKSUM_BYTES) break;
  }
  return hash.digest().equals(checksum) ? reader.end() : { kind: 'interrupted' };
}
