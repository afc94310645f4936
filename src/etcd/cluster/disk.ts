import { stat } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { type Diagnostic, formatError, getErrorCode, withCode } from '../../errors.ts';
import { readFreeBytes } from '../../util/fs.ts';
import type { ClusterStatus, ListedMember, MemberDisk } from '../types.ts';
import { readWalState, type WalState, withDiskTimeout } from './data-directory.ts';
import type { ClusterClient } from './discover.ts';

/** What is known from the data directory on this machine. */
type DiskFinding = Pick<ClusterStatus, 'disk' | 'diskNote'>;

/**
 * Finds the member whose data is in a directory, and the free space of its disk.
 * @returns no disk if the directory has no database of this cluster, or cannot be measured; `warnings` says why
 */
export async function findDisk(
  dataDir: string,
  client: Pick<ClusterClient, 'id' | 'members'>,
  warnings: Diagnostic[],
): Promise<DiskFinding> {
  try {
    return await withDiskTimeout(async () => {
      // There is no WAL here if etcd runs with --wal-dir, and only etcd's user can read it.
      const owner = await readWalState(dataDir).catch(toError);
      if (owner === undefined || owner instanceof Error) return measureWithoutWal(dataDir, client, owner);
      return { disk: await measure(locate(dataDir, owner, client)) };
    });
  } catch (error) {
    warnings.push(
      withCode(
        'etcd-disk-unknown',
        `the free space of etcd's disk is not known: ETCD_DATA_DIR (${dataDir}) is not the data directory ` +
          `of a member of this cluster, or cannot be read (${formatError(error)})`,
      ),
    );
    return {};
  }
}

const toError = (cause: unknown): Error => (cause instanceof Error ? cause : new Error(String(cause)));

/** Some file systems store times in whole seconds. */
const TIME_RESOLUTION_MS = 1000;

/**
 * Like `findDisk`, for a directory that is only a guess. It is ignored unless a member of this cluster uses it, or it belongs to
 * another user, as the CIS benchmark asks for etcd's.
 * @param writtenSince a time since which every member that responds has written to its WAL. An older WAL was left behind when
 *   the member's data was moved
 */
export function findGuessedDisk(
  dataDir: string,
  cluster: Pick<ClusterClient, 'id' | 'members'>,
  writtenSince: Date | undefined,
): Promise<DiskFinding> {
  return withDiskTimeout(async (): Promise<DiskFinding> => {
    const wal = await readWalState(dataDir).catch(toError);
    if (wal instanceof Error && getErrorCode(wal) === 'EACCES')
      return measureWithoutWal(dataDir, cluster, wal, true);
    if (wal === undefined || wal instanceof Error) throw wal ?? new Error('it has no WAL');
    const found = locate(dataDir, wal, cluster);
    const isOld = wal.writtenAt.getTime() + TIME_RESOLUTION_MS < (writtenSince?.getTime() ?? 0);
    if (isOld && cluster.members.find(({ id }) => id === wal.memberId)?.problem === undefined)
      throw new Error('it is an old copy of the data');
    return { disk: await measure({ ...found, isGuess: true }) };
  }).catch((error: unknown) => ({
    diskNote: `ETCD_DEFAULT_DATA_DIR (${dataDir}) is ignored: ${formatError(error)}. To check etcd's disk, set ETCD_DATA_DIR (in the chart: etcd.dataDir)`,
  }));
}

/** @throws if the WAL is not of a member of this cluster */
function locate(
  dataDir: string,
  { clusterId, memberId, files }: WalState,
  cluster: Pick<ClusterClient, 'id' | 'members'>,
): Omit<MemberDisk, 'device' | 'free'> {
  if (clusterId !== cluster.id || !cluster.members.some(({ id }) => id === memberId))
    throw new Error(`it belongs to member ${memberId} of cluster ${clusterId}`);
  return { memberId, folder: join(dataDir, 'member', 'snap'), walFiles: files };
}

async function measureWithoutWal(
  dataDir: string,
  { members }: Pick<ClusterClient, 'members'>,
  error: Error | undefined,
  isGuess = false,
): Promise<DiskFinding> {
  const folder = await findDatabaseDirectory(dataDir);
  const why = error ? `Its WAL cannot be read (${formatError(error)})` : 'It has no WAL';
  return {
    disk: await measure({ memberId: findLocalMember(members), folder, isGuess }),
    diskNote: `${why}, so if this node's member is down, a run cannot find the others there. See docs/install.md#the-data-directory`,
  };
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
  const [{ dev }, free] = [await stat(disk.folder), await readFreeBytes(disk.folder)];
  if (free === undefined) throw new Error('its file system reports no size');
  return { ...disk, device: dev, free };
}
