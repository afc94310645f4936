import { stat } from 'node:fs/promises';
import type { Config } from '../../../config/config.ts';
import { Failure } from '../../../errors.ts';
import { type ClusterStatus, formatMember } from '../../../etcd/types.ts';
import { computeDiskReserve } from '../../plan/defragment.ts';
import { runBlocking } from '../../../storage/file/blocking.ts';
import type { PendingFile, Store } from '../../../storage/store.ts';
import { formatMebibytes } from '../../../util/format.ts';

/** What a backup leaves free on a disk that etcd needs as well. */
interface Reserve {
  bytes: number;
  /** The member that keeps its data on that disk. */
  member: string;
}

/** The reserve on the disk of a store; undefined if etcd is not known to keep its data there. */
export async function findReserve(
  { members, disk }: Pick<ClusterStatus, 'members' | 'disk'>,
  store: Config['backup']['store'],
): Promise<Reserve | undefined> {
  if (disk === undefined || store.kind !== 'file') return undefined;
  const directory = await runBlocking(() => stat(store.directory)).catch(() => undefined); // the store itself reports what is wrong with it
  if (directory?.dev !== disk.device) return undefined;
  const member = members.find(({ id }) => id === disk.memberId);
  // A member that is unknown or does not respond holds as much as the others.
  const bytes = member?.status
    ? computeDiskReserve(member)
    : Math.max(...members.map((one) => computeDiskReserve(one)));
  return { bytes, member: member ? formatMember(member) : 'ETCD_DATA_DIR' };
}

/** @throws Failure `backup` if `moreBytes` would use up the reserve */
export async function checkReserve(store: Store, reserve: Reserve, moreBytes: number): Promise<void> {
  const free = await store.readFreeBytes();
  if (free === undefined || free - moreBytes >= reserve.bytes) return;
  throw new Failure(
    'backup',
    'store-full',
    `${store.location} does not have enough space for ${formatMebibytes(moreBytes)}: it is on the disk of ${reserve.member}, of ` +
      `which ${formatMebibytes(free)} are free and ${formatMebibytes(reserve.bytes)} are reserved for etcd, which stops if its ` +
      'disk is full. Free space there, or keep the backups on another disk (BACKUP_STORE)',
  );
}

/** Wraps a file so that each write checks the reserve first: other processes write to that disk, too. */
export const withReserve = (pending: PendingFile, store: Store, reserve: Reserve): PendingFile => ({
  write: async (bytes) => {
    await checkReserve(store, reserve, bytes.byteLength);
    await pending.write(bytes);
  },
  flush: () => pending.flush(),
  read: () => pending.read(),
  publish: () => pending.publish(),
  discard: () => pending.discard(),
});
