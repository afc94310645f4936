import { stat } from 'node:fs/promises';
import type { Config } from '../../config/config.ts';
import type { StoreConfig } from '../../config/stores/store.ts';
import { Failure } from '../../errors.ts';
import { wasAtNoSpace } from '../../etcd/alarms.ts';
import { type ClusterStatus, formatMember } from '../../etcd/types.ts';
import { runBlocking } from '../../util/blocking.ts';
import { FREE_UP_SPACE, type PendingFile, type Store } from '../../storage/store.ts';
import { formatBytes, formatPercent } from '../../util/format.ts';
import { HEADROOM, readSpace } from '../../util/fs.ts';
import { computeDiskReserve } from '../plan/defragment.ts';

/** What a backup leaves free on the disk of its store. */
export interface Reserve {
  bytes: number;
  /** Completes "are reserved". */
  reason: string;
}

export interface Reserves {
  /** A backup fails instead of using it. */
  hard: Reserve;
  /** Set if etcd or kubelet shares the disk. It includes `hard`, and limits how many backups are kept. */
  soft?: Reserve | undefined;
}

interface Target {
  cluster: ClusterStatus;
  config: Pick<Config, 'isInKubernetes' | 'terminationLog' | 'evictionThreshold'>;
}

interface Sizes {
  snapshotBytes: number;
  /** What the backups on that disk take. */
  ownBytes?: number;
  /** Whether the backup is needed to end an outage. By default, at NOSPACE. */
  isUrgent?: boolean;
}

/** What the disk of a store has to keep free: for any backup, for etcd, and for kubelet. */
export async function findReserves(
  { cluster, config }: Target,
  store: StoreConfig,
  { snapshotBytes, ownBytes = 0, isUrgent = wasAtNoSpace({ cluster }) }: Sizes,
): Promise<Reserves> {
  const headroom = { bytes: Math.ceil(snapshotBytes * HEADROOM), reason: 'for other writes' };
  const disk = store.kind === 'file' ? await readDisk(store.directory) : undefined;
  const etcd = disk && findEtcdReserves(cluster, disk, isUrgent);
  const kubelet = disk && (await findKubeletReserve(config, disk, ownBytes));
  const hard = findLargest(headroom, etcd?.hard);
  return { hard, soft: etcd || kubelet ? findLargest(hard, etcd?.soft, kubelet) : undefined };
}

const findLargest = (first: Reserve, ...others: (Reserve | undefined)[]): Reserve =>
  others.reduce<Reserve>((most, one) => (one && one.bytes > most.bytes ? one : most), first);

interface Disk {
  device: number;
  size: number;
  free: number;
}

/** Undefined if the path cannot be measured. A store reports that itself. */
const readDisk = (path: string): Promise<Disk | undefined> =>
  runBlocking(async () => {
    const { dev: device } = await stat(path);
    const space = await readSpace(path);
    return space && { device, ...space };
  }, path).catch(() => undefined);

/** etcd allocates its WAL in files of this size, and exits if the next one does not fit. */
const WAL_FILE_BYTES = 64_000_000;
/** etcd keeps five files and allocates one in advance. It deletes the oldest only after it has allocated another. */
const USUAL_WAL_FILES = 7;
/** etcd keeps more files until its next Raft snapshot. */
const MIN_SPARE_WAL_FILES = 2;

function findEtcdReserves(
  { members, disk }: ClusterStatus,
  store: Disk,
  isUrgent: boolean,
): Reserves | undefined {
  if (disk?.device !== store.device) return undefined;
  const member = members.find(({ id }) => id === disk.memberId);
  // A member that is unknown or does not respond holds as much as the others.
  const copy = Math.max(...(member?.status ? [member] : members).map((one) => computeDiskReserve(one)));
  const walFiles = Math.max(MIN_SPARE_WAL_FILES, USUAL_WAL_FILES - (disk.walFiles ?? USUAL_WAL_FILES));
  const wal = (isUrgent ? 1 : walFiles) * WAL_FILE_BYTES;
  const name = member ? formatMember(member) : 'a member';
  return {
    hard: { bytes: wal, reason: `for etcd, because ${name} uses this disk, too, and stops if it is full` },
    soft: {
      bytes: wal + copy,
      reason: `for the WAL and a defragmentation of ${name}, which uses this disk, too`,
    },
  };
}

/** kubelet's default for the node's disk if the images have their own, and that of k3s and RKE2. */
const LOWER_THRESHOLDS = [0.1, 0.05];
/** The manifest and BACKUP_FILES are written after the last check. */
const SMALL_FILES_BYTES = 2 ** 20;
const KUBELET_DIRECTORY = '/var/lib/kubelet';

/**
 * A pod cannot read kubelet's settings. A threshold that the disk would be below even without the backups is evidently not in
 * use, or has done its harm.
 */
async function findKubeletReserve(
  { isInKubernetes, terminationLog, evictionThreshold }: Target['config'],
  store: Disk,
  ownBytes: number,
): Promise<Reserve | undefined> {
  // kubelet mounts a pod's termination log from its own directory.
  const kubelet = await readDisk(isInKubernetes ? terminationLog : KUBELET_DIRECTORY);
  // A directory with a quota reports the quota as its size.
  if (kubelet?.device !== store.device || kubelet.size !== store.size) return undefined;
  const threshold =
    [evictionThreshold, ...LOWER_THRESHOLDS].find((share) => store.free + ownBytes >= share * store.size) ??
    0;
  return {
    bytes: threshold && Math.ceil(threshold * store.size) + SMALL_FILES_BYTES,
    reason: `for kubelet, which can evict pods if less than ${formatPercent(threshold)} of this disk is free`,
  };
}

export const describeReserve = ({ bytes, reason }: Reserve): string =>
  `${formatBytes(bytes)} are reserved ${reason}`;

/**
 * @returns how many bytes can be written before the reserve
 * @throws Failure `backup` if that is less than `moreBytes`
 */
export async function checkReserve(store: Store, reserve: Reserve, moreBytes: number): Promise<number> {
  const free = (await store.readFreeBytes()) ?? Infinity;
  if (free - moreBytes >= reserve.bytes) return free - reserve.bytes;
  throw new Failure(
    'backup',
    'store-full',
    `not enough space in ${store.location}: ${formatBytes(free)} free, and ${describeReserve(reserve)}` +
      `${free > reserve.bytes ? `, so ${formatBytes(moreBytes)} more do not fit` : ''}. ${FREE_UP_SPACE}. Or set BACKUP_STORE to another disk`,
  );
}

/** Other processes write to the disk, too, so a check holds only for this many bytes. */
const CHECK_EVERY_BYTES = 2 ** 22;

/** Wraps a file so that no write uses the reserve. */
export function withReserve(pending: PendingFile, store: Store, reserve: Reserve): PendingFile {
  let allowed = 0;
  return {
    write: async (bytes) => {
      if (bytes.byteLength > allowed)
        allowed = Math.min(CHECK_EVERY_BYTES, await checkReserve(store, reserve, bytes.byteLength));
      allowed -= bytes.byteLength;
      await pending.write(bytes);
    },
    flush: () => pending.flush(),
    read: () => pending.read(),
    publish: () => pending.publish(),
    discard: () => pending.discard(),
  };
}
