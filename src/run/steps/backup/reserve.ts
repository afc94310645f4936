import { stat } from 'node:fs/promises';
import type { Config } from '../../../config/config.ts';
import type { StoreConfig } from '../../../config/stores/store.ts';
import { Failure } from '../../../errors.ts';
import { type ClusterStatus, formatMember } from '../../../etcd/types.ts';
import { runBlocking } from '../../../storage/file/blocking.ts';
import { FREE_UP_SPACE, type PendingFile, type Store } from '../../../storage/store.ts';
import { formatBytes, formatPercent } from '../../../util/format.ts';
import { readSpace } from '../../../util/fs.ts';
import { computeDiskReserve } from '../../plan/defragment.ts';
import { filterAlarms } from '../../plan/health.ts';

/** What a backup leaves free on the disk of its store. */
export interface Reserve {
  bytes: number;
  /** Completes "are reserved". */
  reason: string;
}

interface Target {
  cluster: ClusterStatus;
  config: Pick<Config, 'isInKubernetes' | 'terminationLog'>;
}

/** Of the snapshot's size: for the manifest, the file system itself, and other writes meanwhile. */
const HEADROOM = 0.15;

/** The largest reserve that the disk of a store needs: for any backup, for etcd, or for kubelet. */
export async function findReserve(
  { cluster, config }: Target,
  store: StoreConfig,
  snapshotBytes: number,
): Promise<Reserve> {
  const least = { bytes: Math.ceil(snapshotBytes * HEADROOM), reason: 'for other writes' };
  const disk = store.kind === 'file' ? await readDisk(store.directory) : undefined;
  if (disk === undefined) return least;
  // An outage is worse than an eviction, or than a defragmentation that this node cannot do.
  const isOutage = filterAlarms(cluster, 'NOSPACE').length > 0;
  const others = [
    findEtcdReserve(cluster, disk, isOutage),
    isOutage ? undefined : await findKubeletReserve(config, disk),
  ];
  return others.reduce<Reserve>((most, one) => (one && one.bytes > most.bytes ? one : most), least);
}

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

function findEtcdReserve(
  { members, disk }: ClusterStatus,
  store: Disk,
  isOutage: boolean,
): Reserve | undefined {
  if (disk?.device !== store.device) return undefined;
  const member = members.find(({ id }) => id === disk.memberId);
  // A member that is unknown or does not respond holds as much as the others.
  const copy = Math.max(...(member?.status ? [member] : members).map((one) => computeDiskReserve(one)));
  const walFiles = Math.max(MIN_SPARE_WAL_FILES, USUAL_WAL_FILES - (disk.walFiles ?? USUAL_WAL_FILES));
  return {
    bytes: isOutage ? WAL_FILE_BYTES : copy + walFiles * WAL_FILE_BYTES,
    reason: `for etcd, because ${member ? formatMember(member) : 'a member'} uses this disk, too, and stops if it is full`,
  };
}

/** kubelet's defaults for the disk of the images and for that of the node, and those of k3s and RKE2. Highest first. */
const EVICTION_THRESHOLDS = [0.15, 0.1, 0.05];
/** The manifest and BACKUP_FILES are written after the last check. */
const SMALL_FILES_BYTES = 2 ** 20;
const KUBELET_DIRECTORY = '/var/lib/kubelet';

/** A pod cannot read kubelet's settings. A threshold that the disk is already below is evidently not in use, or has done its harm. */
async function findKubeletReserve(config: Target['config'], store: Disk): Promise<Reserve | undefined> {
  // kubelet mounts a pod's termination log from its own directory.
  const kubelet = await readDisk(config.isInKubernetes ? config.terminationLog : KUBELET_DIRECTORY);
  // A directory with a quota reports the quota as its size.
  if (kubelet?.device !== store.device || kubelet.size !== store.size) return undefined;
  const threshold = EVICTION_THRESHOLDS.find((share) => store.free >= share * store.size);
  if (threshold === undefined) return undefined;
  return {
    bytes: Math.ceil(threshold * store.size) + SMALL_FILES_BYTES,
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
