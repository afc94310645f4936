import { constants } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { type Diagnostic, formatError, getErrorCode, withCode } from '../../errors.ts';
import { openRegular } from '../../util/bounded.ts';
import { withTimeout } from '../../util/async.ts';
import { readFreeBytes } from '../../util/fs.ts';
import { readFields } from '../../util/protobuf.ts';
import type { Identity, ListedMember, MemberDisk } from '../types.ts';
import type { ClusterClient } from './discover.ts';

/** A file system that does not respond must not block a run. */
const TIMEOUT_MS = 5_000;

/**
 * Finds the member whose data is in a directory, and the free space of its disk.
 * @returns undefined if the directory has no database of this cluster, or cannot be measured; `warnings` says why
 */
export async function findDisk(
  dataDir: string,
  client: Pick<ClusterClient, 'id' | 'members'>,
  warnings: Diagnostic[],
): Promise<MemberDisk | undefined> {
  try {
    return await withDiskTimeout(async () => {
      // There is no WAL here if etcd runs with --wal-dir, and only etcd's user can read it.
      const owner = await readWalIdentity(dataDir).catch(() => undefined);
      if (owner === undefined)
        return measure(findLocalMember(client.members), await findDatabaseDirectory(dataDir));
      const { clusterId, memberId } = owner;
      if (clusterId !== client.id || !client.members.some(({ id }) => id === memberId))
        throw new Error(`it belongs to member ${memberId} of cluster ${clusterId}`);
      return measure(memberId, join(dataDir, 'member', 'snap'));
    });
  } catch (error) {
    warnings.push(
      withCode(
        'etcd-disk-unknown',
        `the free space of etcd's disk is not known: ETCD_DATA_DIR (${dataDir}) is not the data directory ` +
          `of a member of this cluster, or cannot be read (${formatError(error)})`,
      ),
    );
    return undefined;
  }
}

/**
 * The directory of the database. If this user may not enter the data directory, that directory itself: its free space can
 * still be read.
 * @throws if there is no database
 */
async function findDatabaseDirectory(dataDir: string): Promise<string> {
  const directory = join(dataDir, 'member', 'snap');
  try {
    await stat(join(directory, 'db'));
    return directory;
  } catch (error) {
    if (getErrorCode(error) === 'EACCES') return dataDir;
    throw error;
  }
}

/**
 * The ID of the only member, or of the only one that advertises an address of this machine. Loopback addresses do not
 * count, because every machine has them.
 */
export function findLocalMember(
  members: readonly Pick<ListedMember, 'id' | 'clientUrls'>[],
  interfaces = Object.values(networkInterfaces()).flatMap((list) => list ?? []),
): string | undefined {
  const hosts = new Set(
    interfaces.flatMap(({ address, internal }) => (internal ? [] : [address, `[${address}]`])),
  );
  const isLocal = (url: string): boolean => hosts.has(URL.parse(url)?.hostname ?? '');
  const local = members.filter(({ clientUrls }) => members.length === 1 || clientUrls.some(isLocal));
  return local.length === 1 ? local[0]?.id : undefined;
}

/** Reads the free space again; undefined if that fails. */
export const measureAgain = ({ memberId, folder }: MemberDisk): Promise<MemberDisk | undefined> =>
  withDiskTimeout(() => measure(memberId, folder)).catch(() => undefined);

const withDiskTimeout = <T>(work: () => Promise<T>): Promise<T> =>
  withTimeout(TIMEOUT_MS, () => new Error(`it did not respond within ${TIMEOUT_MS / 1000} s`), work);

async function measure(memberId: string | undefined, folder: string): Promise<MemberDisk> {
  const [{ dev }, free] = await Promise.all([stat(folder), readFreeBytes(folder)]);
  if (free === undefined) throw new Error('its file system reports no size');
  return { memberId, folder, device: dev, free };
}

/** Enough for the first records of a WAL segment. */
const HEAD_BYTES = 4096;

/**
 * Reads the IDs of a data directory's member and cluster from etcd's write-ahead log. The database size cannot identify a
 * member, because members often have equal sizes.
 */
async function readWalIdentity(dataDir: string): Promise<Identity | undefined> {
  const directory = join(dataDir, 'member', 'wal');
  const logs = (await readdir(directory)).filter((name) => name.endsWith('.wal')).toSorted();
  const newest = logs.at(-1);
  if (newest === undefined) return undefined;
  await using log = await openRegular(join(directory, newest), constants.O_RDONLY);
  const { buffer, bytesRead } = await log.read(Buffer.alloc(HEAD_BYTES), 0, HEAD_BYTES, 0);
  return parseWalIdentity(buffer.subarray(0, bytesRead));
}

const METADATA_RECORD = 1n;
const LENGTH_BITS = (1n << 56n) - 1n;

/**
 * Finds the member ID and the cluster ID in the first records of a WAL segment. Each record is preceded by its length,
 * and padded with zeros to a multiple of 8 bytes (etcd's server/storage/wal, `encoder.go`; the same in 3.4 to 3.7).
 */
export function parseWalIdentity(head: Buffer): Identity | undefined {
  for (let at = 0; at + 8 <= head.length; ) {
    const length = Number(head.readBigUInt64LE(at) & LENGTH_BITS);
    const record = mapFields(head.subarray(at + 8, at + 8 + length));
    const data = record.get(3);
    if (record.get(1) === METADATA_RECORD && Buffer.isBuffer(data)) {
      const [memberId, clusterId] = [1, 2].map((field) => mapFields(data).get(field));
      if (typeof memberId !== 'bigint' || typeof clusterId !== 'bigint') return undefined;
      return { memberId: memberId.toString(16), clusterId: clusterId.toString(16) };
    }
    at += 8 + Math.ceil(length / 8) * 8;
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
