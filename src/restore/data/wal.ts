import { join } from 'node:path';
import { formatError } from '../../errors.ts';
import { toRawId } from '../../etcd/admin.ts';
import { encodeMessage, Message } from '../../etcd/grpc/message.ts';
import { RECORD } from '../../etcd/wal-frame.ts';
import { listDirectory } from '../../util/fs.ts';
import { REPLAY_CLUSTER_ID } from '../plan/members.ts';
import { readSegment, type WalRecord, writeSegment } from './wal-segment.ts';

// Reads and writes etcd's write-ahead log. An etcd that finds a WAL ignores all --initial-cluster flags. So a restore never
// has to edit a manifest, a unit or a configuration file.

const CONF_CHANGE_ENTRY = 1;
const REMOVE_NODE = 1;
const FIRST_SEGMENT = '0000000000000000-0000000000000000.wal';

/** The IDs in a WAL's metadata, in hexadecimal. */
export interface WalIdentity {
  clusterId: string;
  memberId: string;
}

/** A position in Raft's log from which etcd can start. Index 0 is the beginning. */
export interface RaftSnapshot {
  index: number;
  term: number;
}

export interface Wal extends WalIdentity {
  /** The number of requests after the index that was given to `readWal`. */
  pendingEntries: number;
  /** The members that these requests add or change. */
  changedMembers: string[];
  term: number;
  lastIndex: number;
  /** The path of the last segment. */
  lastSegment: string;
  /** The snapshots after which no entry is missing in the segments that were read, oldest first. */
  snapshots: RaftSnapshot[];
}

/**
 * Reads the segments that hold the entries after `appliedIndex`. The default reads only the last segment.
 * @throws Error if there is no WAL, or if it is damaged
 */
export async function readWal(member: string, appliedIndex = Infinity): Promise<Wal> {
  const names = await listSegments(member);
  const first = findSegment(names, appliedIndex + 1);
  if (first < 0 && names.length > 0) throw new Error('a WAL segment is missing');
  const { wal, damage } = await scanWal(member, appliedIndex, names.slice(first));
  if (wal === undefined || damage !== undefined) throw new Error(damage);
  return wal;
}

export interface WalScan {
  /** The segments after the last damage. Undefined if there are none. */
  wal?: Wal;
  damage?: string;
  /** From the metadata of any segment. Empty if none of that can be read. */
  clusterId: string;
}

/** Reads all segments, as etcd does at its start. Unlike etcd, it continues after a damaged one. */
export async function scanWal(member: string, appliedIndex: number, given?: string[]): Promise<WalScan> {
  const names = given ?? (await listSegments(member));
  if (names[0] === undefined) return { damage: 'there is no WAL', clusterId: '' };
  const log = createLogReader(parseFirstIndex(names[0]), appliedIndex);
  let [crc, lastSegment] = [0, ''];
  for (const [position, name] of names.entries()) {
    lastSegment = join(member, 'wal', name);
    let records = 0;
    const visit = (record: WalRecord): void => {
      records += 1;
      log.add(record);
    };
    try {
      crc = await readSegment(lastSegment, name === names.at(-1), visit, crc);
    } catch (error) {
      // If its first CRC does not fit, the segment before it may be missing or cut short.
      const next = records === 0 && position > 0 ? position : position + 1;
      const { wal, clusterId } = await scanWal(member, appliedIndex, names.slice(next));
      const damage = `the WAL segment ${name} cannot be read (${formatError(error)})`;
      return { ...(wal && { wal }), damage, clusterId: clusterId || log.finish().clusterId };
    }
  }
  const wal = { ...log.finish(), lastSegment };
  return wal.clusterId
    ? { wal, clusterId: wal.clusterId }
    : { damage: 'the WAL has no metadata', clusterId: '' };
}

/** Follows Raft's log through the records of consecutive segments. */
function createLogReader(firstIndex: number, appliedIndex: number) {
  const wal = { clusterId: '', memberId: '', term: 0, lastIndex: Math.max(0, firstIndex - 1) };
  const pending: { index: number; member?: string }[] = [];
  const snapshots: RaftSnapshot[] = [];
  /** The first entry of each term. */
  const terms: { index: number; term: number }[] = [];
  let completeAfter = firstIndex;
  return {
    add({ type, data }: WalRecord): void {
      const message = new Message(data);
      if (type === RECORD.metadata) [wal.memberId, wal.clusterId] = [message.getId(1), message.getId(2)];
      if (type === RECORD.state) wal.term = Math.max(wal.term, Number(message.getUnsigned(1)));
      if (type === RECORD.snapshot) snapshots.push(parseSnapshot(message));
      if (type !== RECORD.entry) return;
      const [term, index] = [Number(message.getUnsigned(2)), Number(message.getUnsigned(3))];
      // A follower skips the entries for which the leader has sent its database.
      if (index > wal.lastIndex + 1) completeAfter = index - 1;
      wal.term = Math.max(wal.term, term);
      wal.lastIndex = index;
      // A new leader overwrites entries that were never committed.
      for (const list of [pending, terms]) while ((list.at(-1)?.index ?? -1) >= index) list.pop();
      if (terms.at(-1)?.term !== term) terms.push({ index, term });
      if (index <= appliedIndex || message.getBytes(4).length === 0) return;
      const changed = message.isTrue(1) ? new Message(message.getBytes(4)).getId(3) : undefined;
      pending.push({ index, ...(changed && { member: changed }) });
    },
    finish() {
      // If a snapshot has a later term than its entry, the leader has sent it, and Raft has discarded the member's own log.
      for (const { index, term } of snapshots) {
        if ((terms.findLast((one) => one.index <= index)?.term ?? term) < term)
          completeAfter = Math.max(completeAfter, index);
        if ((terms.at(-1)?.term ?? term) < term) wal.lastIndex = Math.min(wal.lastIndex, index);
      }
      const kept = pending.filter(({ index }) => index <= wal.lastIndex);
      return {
        ...wal,
        pendingEntries: kept.length,
        changedMembers: kept.flatMap((one) => one.member ?? []),
        snapshots: snapshots.filter(({ index }) => index >= completeAfter),
      };
    },
  };
}

const parseSnapshot = (message: Message): RaftSnapshot => ({
  index: Number(message.getUnsigned(1)),
  term: Number(message.getUnsigned(2)),
});

/** A segment's name is its sequence number, and the index of its first entry. */
const parseFirstIndex = (name: string): number => Number.parseInt(name.slice(17), 16);

const findSegment = (names: readonly string[], index: number): number =>
  names.findLastIndex((name) => parseFirstIndex(name) <= index);

const listSegments = async (member: string): Promise<string[]> =>
  (await listDirectory(join(member, 'wal')))
    .filter((name) => /^[\da-f]{16}-[\da-f]{16}\.wal$/.test(name))
    .toSorted();

const createMetadata = ({ clusterId, memberId }: WalIdentity): WalRecord => ({
  type: RECORD.metadata,
  data: encodeMessage({ 1: toRawId(memberId), 2: toRawId(clusterId) }),
});

/**
 * Writes the WAL that a new member has right after its first start with --initial-cluster-state=existing: its IDs, and no
 * entry. The leader then sends it all data.
 */
export async function createEmptyWal(member: string, identity: WalIdentity): Promise<void> {
  await writeSegment(member, FIRST_SEGMENT, [
    { type: RECORD.crc, data: Buffer.alloc(0) },
    createMetadata(identity),
    { type: RECORD.snapshot, data: encodeMessage({ 1: 0, 2: 0 }) },
  ]);
}

/**
 * Copies a WAL so that etcd applies all its entries without a quorum: the copy removes the other members, and commits
 * everything. etcd's --force-new-cluster is similar, but it discards the entries that this member does not know to be
 * committed. The last acknowledged writes can be among them.
 * @param start where etcd starts to read. Later snapshots are left out: etcd refuses a database that is older than one of them
 */
export async function copyWalForReplay(
  from: string,
  to: string,
  wal: Wal,
  otherMembers: readonly string[],
  start: RaftSnapshot,
): Promise<void> {
  const { term, lastIndex, memberId } = wal;
  const removals = otherMembers.map((id, index) => {
    const change = encodeMessage({ 1: 0, 2: REMOVE_NODE, 3: toRawId(id) });
    const data = encodeMessage({ 1: CONF_CHANGE_ENTRY, 2: term, 3: lastIndex + 1 + index, 4: change });
    return { type: RECORD.entry, data };
  });
  const state = encodeMessage({ 1: term, 2: toRawId(memberId), 3: lastIndex + removals.length });
  const metadata = createMetadata({ clusterId: REPLAY_CLUSTER_ID, memberId });
  const segments = await listSegments(from);
  let crc = 0;
  for (const segment of segments.slice(findSegment(segments, start.index))) {
    const isLast = segment === segments.at(-1);
    const records: WalRecord[] = [];
    await readSegment(join(from, 'wal', segment), isLast, (record) => {
      if (record.type === RECORD.snapshot && parseSnapshot(new Message(record.data)).index > start.index)
        return;
      records.push(
        record.type === RECORD.metadata ? metadata : { ...record, data: Buffer.from(record.data) },
      );
    });
    if (isLast) records.push(...removals, { type: RECORD.state, data: state });
    crc = await writeSegment(to, segment, records, crc);
  }
}
