import { stat } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { type Diagnostic, formatError, getErrorCode, withCode } from '../../errors.ts';
import { readFreeBytes } from '../../util/fs.ts';
import type { ListedMember, MemberDisk } from '../types.ts';
import { readWalState, withDiskTimeout } from './data-directory.ts';
import type { ClusterClient } from './discover.ts';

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
      const owner = await readWalState(dataDir).catch(() => undefined);
      if (owner === undefined)
        return measure({
          memberId: findLocalMember(client.members),
          folder: await findDatabaseDirectory(dataDir),
        });
      const { clusterId, memberId } = owner;
      if (clusterId !== client.id || !client.members.some(({ id }) => id === memberId))
        throw new Error(`it belongs to member ${memberId} of cluster ${clusterId}`);
      return measure({ memberId, folder: join(dataDir, 'member', 'snap'), walFiles: owner.files });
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

/** Some file systems store times in whole seconds. */
const TIME_RESOLUTION_MS = 1000;

/**
 * Like `findDisk`, for a directory that is only a guess. Without proof that a member of this cluster uses it, it is ignored.
 * @param writtenSince a time since which every member that responds has written to its WAL. An older WAL was left behind when
 *   the member's data was moved
 */
export function findGuessedDisk(
  dataDir: string,
  cluster: Pick<ClusterClient, 'id' | 'members'>,
  writtenSince: Date | undefined,
): Promise<MemberDisk | undefined> {
  return withDiskTimeout(async () => {
    const wal = await readWalState(dataDir);
    const member = cluster.members.find(({ id }) => id === wal?.memberId);
    if (wal?.clusterId !== cluster.id || member === undefined) return undefined;
    const isOld = wal.writtenAt.getTime() + TIME_RESOLUTION_MS < (writtenSince?.getTime() ?? 0);
    if (isOld && member.problem === undefined) return undefined;
    const folder = join(dataDir, 'member', 'snap');
    return measure({ memberId: member.id, folder, walFiles: wal.files, isGuess: true });
  }).catch(() => undefined);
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
export const measureAgain = (disk: MemberDisk): Promise<MemberDisk | undefined> =>
  withDiskTimeout(() => measure(disk)).catch(() => undefined);

async function measure(disk: Omit<MemberDisk, 'device' | 'free'>): Promise<MemberDisk> {
  const [{ dev }, free] = await Promise.all([stat(disk.folder), readFreeBytes(disk.folder)]);
  if (free === undefined) throw new Error('its file system reports no size');
  return { ...disk, device: dev, free };
}
