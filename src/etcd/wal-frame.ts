// Each record of etcd's write-ahead log is preceded by its length, and padded with zeros to a multiple of 8 bytes
// (server/storage/wal, `encoder.go`; the same in 3.4 to 3.7).

export const RECORD = { metadata: 1, entry: 2, state: 3, crc: 4, snapshot: 5 } as const;
export const LENGTH_BYTES = 8;

const countPadding = (length: number): number => (8 - (length % 8)) % 8;

/** Reads the length of the record whose frame begins at `offset`, and the size of that frame. */
export function readFrame(bytes: Buffer, offset: number): { length: number; frameBytes: number } {
  const length = bytes.readUIntLE(offset, 6);
  return { length, frameBytes: LENGTH_BYTES + length + countPadding(length) };
}

/** @returns the parts of the record's frame */
export function toFrame(record: Buffer): Buffer[] {
  const padding = countPadding(record.length);
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt32LE(record.length);
  length.writeUInt8(padding && 0x80 | padding, 7);
  return [length, record, Buffer.alloc(padding)];
}
