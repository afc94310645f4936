import { createHash } from 'node:crypto';
import { createDigestReader, type StreamedDigest } from '../../bolt/digest.ts';
import { NotADatabase } from '../../bolt/file/layout.ts';
import { viewBytes } from '../../util/streams.ts';
import type { Connection } from '../client/connection.ts';
import { readLocalRange } from '../client/keys.ts';
import {
  COMPACT_REV_KEY,
  readCompactRevision,
  readCompactRevKey,
  readHashKV,
} from '../client/maintenance.ts';
import { readMetrics } from '../client/status.ts';
import { accessDeniedError, ignoreEtcdError, toEtcdError } from '../errors.ts';
import { openSnapshot, type SnapshotStream } from '../snapshot/snapshot.ts';
import type { HashKV, Identity } from '../types.ts';

// Two ways to get a member's hash without blocking its writes. They can show that the members agree, but only HashKV reports a
// difference.

/** kube-apiserver compacts every five minutes, and one compaction can take longer than the previous one. */
const MAX_COMPACTION_AGE_MS = 6 * 60_000;
/** The Unix time at which the member finished its last compaction; 0 after a restart. */
const LAST_COMPACTION_METRIC = 'etcd_debugging_mvcc_db_compaction_last';

/**
 * Reads the hash that a member computed during kube-apiserver's last compaction but one. For the last compaction, a member without
 * the hash would compute it, but for an earlier one it refuses.
 * @returns undefined unless kube-apiserver has just compacted: a member keeps its hashes until it restarts, however old they are
 */
export async function readCompactionHash(connection: Connection): Promise<HashKV | undefined> {
  try {
    const last = await readCompactRevision(connection);
    const key = await readCompactRevKey(connection);
    // The time of another client's compaction says nothing about the age of kube-apiserver's.
    if (key.kind !== 'known' || key.value !== last) return undefined;
    const finishedAt = (await readMetrics(connection)).get(LAST_COMPACTION_METRIC) ?? 0;
    if (Math.abs(new Date().getTime() - finishedAt * 1000) > MAX_COMPACTION_AGE_MS) return undefined;
    const { kvs } = await readLocalRange(connection, { key: COMPACT_REV_KEY, revision: String(last) });
    const revision = Number(kvs[0]?.value);
    if (!(Number.isInteger(revision) && revision > 0 && revision < last)) return undefined;
    return await readHashKV(connection, revision, connection.settings.commandTimeoutMs);
  } catch (error) {
    return ignoreEtcdError(error);
  }
}

/** `interrupted`: the snapshot did not arrive intact, so the member's file may not be in its page cache. */
export type MemberDigest = StreamedDigest | { kind: 'interrupted' };

/** The backup waits for the comparison, so a stream may take only a minute, or as long as it needs at 10 MiB/s. */
const computeStreamTimeoutMs = (dbSize: number): number =>
  Math.max(60, Math.ceil(dbSize / (10 * 2 ** 20))) * 1000;

/**
 * Streams a snapshot without storing it. etcd reads its file sequentially for that, which also loads it into the page cache.
 * @param limit ends the stream before its own timeout
 * @throws Failure `configuration` if etcd refuses the permission
 */
export async function readDigest(
  connection: Connection,
  identity: Identity,
  { revision, dbSize, limit }: { revision: number; dbSize: number; limit?: AbortSignal | undefined },
): Promise<MemberDigest> {
  const timeout = AbortSignal.timeout(computeStreamTimeoutMs(dbSize));
  const signal = AbortSignal.any([connection.signal, timeout, ...(limit ? [limit] : [])]);
  try {
    const snapshot = await openSnapshot(connection, identity, signal);
    return await digestSnapshot(snapshot, revision).finally(() => snapshot.close());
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
async function digestSnapshot(
  { chunks, announcedBytes }: SnapshotStream,
  revision: number,
): Promise<MemberDigest> {
  const reader = createDigestReader(revision);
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
