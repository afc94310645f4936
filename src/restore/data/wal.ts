import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '@node-rs/crc32';
import { toRawId } from '../../etcd/admin.ts';
import { encodeMessage, Message } from '../../etcd/grpc/message.ts';
import { listDirectory } from '../../util/fs.ts';
import { REPLAY_CLUSTER_ID } from '../plan/members.ts';

// Reads and writes etcd's write-ahead log (server/storage/wal), whose format is the same in 3.4 to 3.7. An etcd that finds
// a WAL ignores all --initial-cluster flags. So a restore never has to edit a manifest, a unit or a configuration file.

const RECORD = { metadata: 1, entry: 2, state: 3, crc: 4, snapshot: 5 } as const;
const CONF_CHANGE_ENTRY = 1;
const REMOVE_NODE = 1;
const FIRST_SEGMENT = '0000000000000000-0000000000000000.wal';
const LENGTH_BYTES = 8;

/** The IDs in a WAL's metadata, in hexadecimal. */
export interface WalIdentity {
  clusterId: string;
  memberId: string;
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
}

interface WalRecord {
  type: number;
  data: Buffer;
}

/**
 * Reads the segments that hold the entries after `appliedIndex`. The default reads only the last segment.
 * @throws Error if there is no WAL, or if it is damaged. A last record that was not completely written is no damage.
 */
export async function readWal(member: string, appliedIndex = Infinity): Promise<Wal> {
  const names = await listSegments(member);
  const first = names.findLastIndex((name) => Number.parseInt(name.slice(17), 16) <= appliedIndex + 1);
  if (first < 0) throw new Error(names.length === 0 ? 'there is no WAL' : 'a WAL segment is missing');
  const wal = { clusterId: '', memberId: '', term: 0, lastIndex: 0, lastSegment: '' };
  const pending: { index: number; member?: string }[] = [];
  for (const segment of names.slice(first)) {
    wal.lastSegment = join(member, 'wal', segment);
    for (const { type, data } of await readSegment(member, segment, segment === names.at(-1))) {
      const message = new Message(data);
      if (type === RECORD.metadata) [wal.memberId, wal.clusterId] = [message.getId(1), message.getId(2)];
      if (type === RECORD.state) wal.term = Math.max(wal.term, Number(message.getUnsigned(1)));
      if (type !== RECORD.entry) continue;
      const index = Number(message.getUnsigned(3));
      wal.term = Math.max(wal.term, Number(message.getUnsigned(2)));
      wal.lastIndex = index;
      // A new leader overwrites entries that were never committed.
      while ((pending.at(-1)?.index ?? 0) >= index) pending.pop();
      if (index <= appliedIndex || message.getBytes(4).length === 0) continue;
      const changed = message.isTrue(1) ? new Message(message.getBytes(4)).getId(3) : undefined;
      pending.push({ index, ...(changed && { member: changed }) });
    }
  }
  if (wal.clusterId === '') throw new Error('the WAL has no metadata');
  return {
    ...wal,
    pendingEntries: pending.length,
    changedMembers: pending.flatMap((one) => one.member ?? []),
  };
}

const listSegments = async (member: string): Promise<string[]> =>
  (await listDirectory(join(member, 'wal'))).filter((name) => name.endsWith('.wal')).toSorted();

async function readSegment(member: string, segment: string, isLast: boolean): Promise<WalRecord[]> {
  const bytes = await readFile(join(member, 'wal', segment));
  const records: (WalRecord & { crc: number })[] = [];
  for (let offset = 0; offset + LENGTH_BYTES <= bytes.length; ) {
    const start = offset + LENGTH_BYTES;
    const length = bytes.readUIntLE(offset, 6);
    if (length === 0) break; // preallocated space
    const next = start + length + countPadding(length);
    const isComplete = next <= bytes.length;
    const record = isComplete && parseRecord(bytes.subarray(start, start + length), records.at(-1)?.crc ?? 0);
    if (!record && isLast && (!isComplete || hasEmptySector(bytes, start, next))) break;
    if (!record) throw new Error(`the WAL segment ${segment} is damaged at byte ${offset}`);
    records.push(record);
    offset = next;
  }
  return records;
}

/** Each record's CRC covers the data of all records before it. @returns undefined if the record is damaged */
function parseRecord(bytes: Buffer, previousCrc: number): (WalRecord & { crc: number }) | undefined {
  try {
    const message = new Message(bytes);
    const [type, crc, data] = [
      Number(message.getUnsigned(1)),
      Number(message.getUnsigned(2)),
      message.getBytes(3),
    ];
    return type === RECORD.crc || (type > 0 && crc32c(data, previousCrc) === crc)
      ? { type, crc, data }
      : undefined;
  } catch {
    return undefined;
  }
}

const SECTOR_BYTES = 512;

/** etcd's own test for a write that a power failure interrupted (`isTornEntry`). */
function hasEmptySector(bytes: Buffer, start: number, end: number): boolean {
  for (let from = start; from < end; ) {
    const to = Math.min(end, from - (from % SECTOR_BYTES) + SECTOR_BYTES);
    if (bytes.subarray(from, to).every((byte) => byte === 0)) return true;
    from = to;
  }
  return false;
}

const countPadding = (length: number): number => (8 - (length % 8)) % 8;

/** @returns the CRC with which the next segment begins */
async function writeSegment(
  member: string,
  segment: string,
  records: readonly WalRecord[],
  firstCrc = 0,
): Promise<number> {
  let crc = firstCrc;
  const parts = records.flatMap(({ type, data }) => {
    crc = crc32c(data, crc);
    const record = encodeMessage({ 1: type, 2: crc, 3: data });
    const padding = countPadding(record.length);
    const length = Buffer.alloc(LENGTH_BYTES);
    length.writeUInt32LE(record.length);
    length.writeUInt8(padding && 0x80 | padding, 7);
    return [length, record, Buffer.alloc(padding)];
  });
  await mkdir(join(member, 'wal'), { recursive: true, mode: 0o700 });
  await writeFile(join(member, 'wal', segment), Buffer.concat(parts), { mode: 0o600 });
  return crc;
}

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
 */
export async function copyWalForReplay(
  from: string,
  to: string,
  wal: Wal,
  otherMembers: readonly string[],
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
  for (const segment of segments) {
    const isLast = segment === segments.at(-1);
    const records = (await readSegment(from, segment, isLast)).map((one) =>
      one.type === RECORD.metadata ? metadata : one,
    );
    if (isLast) records.push(...removals, { type: RECORD.state, data: state });
    crc = await writeSegment(to, segment, records, crc);
  }
}
