import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { readAt } from '../../backup/unpack.ts';
import { type Database, openDatabase } from '../../bolt/database.ts';
import { META_PAGES_BYTES, NotADatabase } from '../../bolt/file/layout.ts';
import { formatError, formatWarning, withCode } from '../../errors.ts';
import { type ClusterMember, type MemberState, parseAlarm } from '../../etcd/admin.ts';
import { parseMembers } from '../../etcd/cluster/data-directory.ts';
import { Message } from '../../etcd/grpc/message.ts';
import { type Alarm, RAISE_QUOTA } from '../../etcd/types.ts';
import { exists } from '../../util/fs.ts';
import { compareNames } from '../plan/members.ts';
import { type RaftSnapshot, readWal, type Wal, type WalIdentity } from './wal.ts';

/** What a member's database says about it. The IDs of the member and its cluster are only in the WAL. */
export interface StoredState extends Omit<MemberState, keyof WalIdentity> {
  /** The index of the last Raft entry in the data. */
  appliedIndex: number;
  clusterVersion: string;
  removedMembers: { id: string }[];
}

/** What the directory `member` holds. */
export interface MemberData extends StoredState, WalIdentity {
  wal: Wal;
}

/** The data from which a new cluster can start. */
export interface RecoverableData extends StoredState {
  /** The path of the newest database that passes the structure check. */
  database: string;
  /** Undefined if nothing is left of the WAL. */
  clusterId: string | undefined;
  memberId: string;
  /** Undefined if only the database can be used. `damage` then has the reason. */
  wal?: Wal;
  /** When etcd last wrote to its WAL, if that can be read. */
  modifiedAt?: Date;
  /** The snapshot from which etcd can apply the WAL. */
  start?: RaftSnapshot | undefined;
  /** Why etcd cannot run on the files as they are. Undefined if they look intact. */
  damage: string | undefined;
}

/** The member's data, or why a new cluster cannot start from it. */
export type OwnData = RecoverableData | string;

/** A member's data, or why it cannot be read. The members and alarms are known more often than the rest. */
export type DataResult = Pick<StoredState, 'members' | 'alarms'> &
  ({ data: MemberData; problem?: undefined } | { data?: undefined; problem: string });

/** Reads the directory `member`, without verifying it. It never throws for damaged data: that is the usual reason for a restore. */
export async function readMemberData(member: string): Promise<DataResult> {
  const known: Pick<StoredState, 'members' | 'alarms'> = { members: [], alarms: [] };
  if (!(await exists(member))) return { ...known, problem: 'there is none' };
  try {
    const state = await readLiveDatabase(join(member, 'snap/db'), async (database) => {
      known.members = await readStoredMembers(database);
      known.alarms = await readStoredAlarms(database);
      return readStoredState(database);
    });
    const wal = await readWal(member, state.appliedIndex);
    return { ...known, data: { ...state, clusterId: wal.clusterId, memberId: wal.memberId, wal } };
  } catch (error) {
    return { ...known, problem: describeDataError(error) };
  }
}

/** Enough for a read of a few pages to fall between two commits. */
const READ_ATTEMPTS = 100;

/**
 * Reads a database on which etcd may be running. An error counts only if the file has not changed: bbolt reuses the pages of a
 * transaction as soon as it has committed a later one. The first `attempt` is 1.
 */
export async function readLiveDatabase<T>(
  path: string,
  read: (database: Database, attempt: number) => Promise<T>,
  attempts = READ_ATTEMPTS,
): Promise<T> {
  const readMetaPages = async (): Promise<Buffer> => {
    await using file = await open(path);
    return await readAt(file, 0, META_PAGES_BYTES);
  };
  for (let attempt = 1; attempt <= attempts; attempt += 1) {
    const before = await readMetaPages();
    try {
      await using database = await openDatabase(path);
      return await read(database, attempt);
    } catch (error) {
      if (before.equals(await readMetaPages())) throw error;
    }
  }
  throw new Error('etcd keeps changing its database');
}

export const describeDataError = (error: unknown): string =>
  error instanceof NotADatabase ? `its database is damaged (${error.message})` : formatError(error);

export const readStoredState = async (database: Database): Promise<StoredState> => ({
  revision: await database.readRevision(),
  members: await readStoredMembers(database),
  alarms: await readStoredAlarms(database),
  appliedIndex: Number((await database.readBucket('meta')).get('consistent_index')?.readBigUInt64BE() ?? 0),
  clusterVersion: (await database.readBucket('cluster')).get('clusterVersion')?.toString() ?? 'unknown',
  removedMembers: await readRemovedMembers(database),
});

/** Each key of the bucket is an AlarmMember message. */
export const readStoredAlarms = async (database: Database): Promise<Alarm[]> =>
  [...(await database.readBucket('alarm')).keys()].flatMap((key) =>
    parseAlarm(new Message(Buffer.from(key, 'latin1'))),
  );

/** Warns of the alarms that a restored etcd inherits. For callers that do not start etcd, and so cannot clear them. */
export async function warnOfAlarms(snapshot: string, note: (text: string) => void): Promise<void> {
  await using database = await openDatabase(snapshot);
  const names = new Set((await readStoredAlarms(database)).map(({ type }) => type));
  if (names.size === 0) return;
  const quota = names.has('NOSPACE') ? `. If NOSPACE returns, compact and defragment, or ${RAISE_QUOTA}` : '';
  const message =
    `the snapshot has the alarm ${[...names].join(' and ')}, so the restored etcd refuses writes. ` +
    `After it starts, run: etcdctl alarm disarm${quota}`;
  note(formatWarning(withCode(names.has('NOSPACE') ? 'etcd-nospace' : 'members-differ', message)));
}

/** The members that a database lists, sorted by name. */
export async function readStoredMembers(database: Database): Promise<ClusterMember[]> {
  const values = [...(await database.readBucket('members')).values()];
  // etcd 3.5.1 to 3.5.19 store a promotion only in Raft's state (etcd#19557). JSON.parse would round its 64-bit IDs.
  const state = (await database.readBucket('meta')).get('confState')?.toString() ?? '';
  const voters = /"voters":\[([\d,]+)\]/
    .exec(state)?.[1]
    ?.split(',')
    .map((id) => BigInt(id).toString(16));
  return values
    .flatMap((json) => parseMembers(json.toString()))
    .map((member) => (voters?.includes(member.id) ? { ...member, isLearner: false } : member))
    .toSorted(compareNames);
}

/** The IDs of the members that were removed from a cluster. */
export const readRemovedMembers = async (database: Database): Promise<{ id: string }[]> =>
  [...(await database.readBucket('members_removed')).keys()].map((id) => ({ id }));
