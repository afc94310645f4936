import { mkdir, open, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '@node-rs/crc32';
import { encodeMessage, Message } from '../../etcd/grpc/message.ts';
import { LENGTH_BYTES, readFrame, RECORD, toFrame } from '../../etcd/wal-frame.ts';

// The records in one file of etcd's write-ahead log (server/storage/wal). Their format is the same in 3.4 to 3.7.

const WINDOW_BYTES = 2 ** 20;

export interface WalRecord {
  type: number;
  data: Buffer;
}

/**
 * Visits the records of a segment. A last record that was not completely written is no damage.
 * @param visit gets data that is valid only during the call
 * @param firstCrc the result for the previous segment, or 0 if that was not read
 * @returns the CRC with which the next segment begins
 * @throws Error if the segment is damaged
 */
export async function readSegment(
  path: string,
  isLast: boolean,
  visit: (record: WalRecord) => void,
  firstCrc = 0,
): Promise<number> {
  await using file = await open(path);
  const { size } = await file.stat();
  let buffer = Buffer.allocUnsafe(WINDOW_BYTES);
  let window = buffer.subarray(0, 0);
  let [windowStart, offset, crc] = [0, 0, firstCrc];
  const load = async (end: number): Promise<void> => {
    if (end - offset > buffer.length) buffer = Buffer.allocUnsafe(end - offset);
    const { bytesRead } = await file.read(buffer, 0, buffer.length, offset);
    [window, windowStart] = [buffer.subarray(0, bytesRead), offset];
  };
  while (offset + LENGTH_BYTES <= size) {
    const start = offset + LENGTH_BYTES;
    if (start > windowStart + window.length) await load(start);
    const { length, frameBytes } = readFrame(window, offset - windowStart);
    if (length === 0) break; // preallocated space

    const next = offset + frameBytes;
    const isComplete = next <= size;
    if (isComplete && next > windowStart + window.length) await load(next);
    const padded = window.subarray(start - windowStart, next - windowStart);
    const record = isComplete && parseRecord(padded.subarray(0, length), crc);
    if (!record && isLast && (!isComplete || hasEmptySector(padded, start))) break;
    if (!record) throw new Error(`it is damaged at byte ${offset}`);
    visit(record);
    [offset, crc] = [next, record.crc];
  }
  return crc;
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
    const expected = type === RECORD.crc ? previousCrc || crc : crc32c(data, previousCrc);
    return type >= RECORD.metadata && type <= RECORD.snapshot && crc === expected
      ? { type, crc, data }
      : undefined;
  } catch {
    return undefined;
  }
}

const SECTOR_BYTES = 512;

/** etcd's own test for a write that a power failure interrupted (`isTornEntry`). */
function hasEmptySector(bytes: Buffer, fileOffset: number): boolean {
  for (let from = 0; from < bytes.length;) {
    const to = from - ((fileOffset + from) % SECTOR_BYTES) + SECTOR_BYTES;
    if (bytes.subarray(from, to).every((byte) => byte === 0)) return true;
    from = to;
  }
  return false;
}

/** @returns the CRC with which the next segment begins */
export async function writeSegment(
  member: string,
  segment: string,
  records: readonly WalRecord[],
  firstCrc = 0,
): Promise<number> {
  let crc = firstCrc;
  const parts = records.flatMap(({ type, data }) => {
    crc = crc32c(data, crc);
    return toFrame(encodeMessage({ 1: type, 2: crc, 3: data }));
  });
  await mkdir(join(member, 'wal'), { recursive: true, mode: 0o700 });
  await writeFile(join(member, 'wal', segment), Buffer.concat(parts), { mode: 0o600 });
  return crc;
}
