import { constants } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { openDatabase } from '../../bolt/database.ts';
import { runBlocking } from '../../util/blocking.ts';
import { withTimeout } from '../../util/async.ts';
import { openRegular } from '../../util/bounded.ts';
import { getAt, getList, getString } from '../../util/json.ts';
import { readFields } from '../../util/protobuf.ts';
import type { ClusterMember } from '../admin.ts';
import type { Identity } from '../types.ts';
import { LENGTH_BYTES, readFrame, RECORD } from '../wal-frame.ts';

// Reads whose data a directory has, without etcd.

/** A file system that does not respond must not block a run. */
const TIMEOUT_MS = 5_000;

export const withDiskTimeout = <T>(work: () => Promise<T>): Promise<T> =>
  withTimeout(
    TIMEOUT_MS,
    () => new Error(`it did not respond within ${TIMEOUT_MS / 1000} s`),
    () => runBlocking(work, 'etcd/data'), // as one store, so that it cannot take every thread
  );

/** Reads the members that the database of a stopped member lists. */
export async function readListedMembers(dataDir: string): Promise<ClusterMember[]> {
  await using database = await openDatabase(join(dataDir, 'member', 'snap', 'db'));
  return [...(await database.readBucket('members')).values()].flatMap((json) => parseMembers(String(json)));
}

/** Parses etcd's JSON of one member or of a list. IDs have 64 bits, so they are taken from the source text. */
export function parseMembers(json: string): ClusterMember[] {
  const parsed: unknown = JSON.parse(json, (key, value: unknown, context?: { source?: string }) =>
    key === 'id' ? BigInt(context?.source ?? 0).toString(16) : value,
  );
  return [parsed ?? []].flat().map((member) => ({
    id: getString(member, 'id'),
    name: getString(member, 'name'),
    peerUrls: getList(member, 'peerURLs').map(String),
    clientUrls: getList(member, 'clientURLs').map(String),
    isLearner: getAt(member, 'isLearner') === true,
  }));
}

/** The owner of a write-ahead log, and the state of its files. */
export interface WalState extends Identity {
  writtenAt: Date;
  files: number;
}

/** Enough for the first records of a WAL segment. */
const HEAD_BYTES = 4096;

/**
 * Reads the IDs of a data directory's member and cluster from etcd's write-ahead log. The database size cannot identify a
 * member, because members often have equal sizes.
 */
export async function readWalState(dataDir: string): Promise<WalState | undefined> {
  const directory = join(dataDir, 'member', 'wal');
  const names = (await readdir(directory)).toSorted();
  const newest = names.findLast((name) => name.endsWith('.wal'));
  if (newest === undefined) return undefined;
  await using log = await openRegular(join(directory, newest), constants.O_RDONLY);
  const { buffer, bytesRead } = await log.read(Buffer.alloc(HEAD_BYTES), 0, HEAD_BYTES, 0);
  const owner = parseWalIdentity(buffer.subarray(0, bytesRead));
  return owner && { ...owner, writtenAt: (await log.stat()).mtime, files: names.length };
}

/** Finds the member ID and the cluster ID in the first records of a WAL segment. */
export function parseWalIdentity(head: Buffer): Identity | undefined {
  for (let at = 0; at + LENGTH_BYTES <= head.length;) {
    const { length, frameBytes } = readFrame(head, at);
    const record = mapFields(head.subarray(at + LENGTH_BYTES).subarray(0, length));
    const data = record.get(3);
    if (record.get(1) === BigInt(RECORD.metadata) && Buffer.isBuffer(data)) {
      const [memberId, clusterId] = [1, 2].map((field) => mapFields(data).get(field));
      if (typeof memberId !== 'bigint' || typeof clusterId !== 'bigint') return undefined;
      return { memberId: memberId.toString(16), clusterId: clusterId.toString(16) };
    }
    at += frameBytes;
  }
  return undefined;
}

/** Maps the fields of a protobuf message to their values, up to the first damage. */
const mapFields = (message: Buffer): Map<number, bigint | Buffer> =>
  new Map(
    [...readFields(message)].map(({ id, bytes, varint }) => [
      id,
      varint === undefined ? bytes : BigInt(varint),
    ]),
  );
