import { finished } from 'node:stream';
import { createBufferRing } from '../../util/streams.ts';
import { WIRE_TYPE } from '../../util/protobuf.ts';
import { EtcdError, toEtcdError } from '../errors.ts';
import { GRPC_HEADER_BYTES, type GrpcSession } from '../grpc/session.ts';

const SNAPSHOT_METHOD = '/etcdserverpb.Maintenance/Snapshot';
const CHUNK_BYTES = 1 << 20;
/** After waiting this long for data, the snapshot fails. */
const STALL_SECONDS = 60;

export interface SnapshotChunk {
  /** The size of the snapshot as the member announced it. */
  announced: number;
  chunk: Buffer;
}

/**
 * Requests a snapshot, and yields it in chunks of 1 MiB; the last one is shorter. The data arrives in frames of 16 KiB,
 * which are collected in event handlers: a promise for each frame would take a tenth of the total time.
 * @throws EtcdError
 */
export async function* readSnapshotChunks(session: GrpcSession): AsyncGenerator<SnapshotChunk, void> {
  const { wire } = session;
  const { stream, ended } = session.startCall(SNAPSHOT_METHOD);
  const ring = new ChunkRing();
  const reader = new BlobReader();
  /** Set only while the caller waits for etcd. With TLS, some data also arrives while it waits for the store. */
  let wake: (() => void) | undefined;
  /** Counted in ticks, so that time in which this process was suspended does not count either. */
  let silentSeconds = 0;
  const stallTimer = setInterval(() => {
    silentSeconds = wake === undefined ? 0 : silentSeconds + 1;
    if (silentSeconds > STALL_SECONDS)
      stream.destroy(new EtcdError('timeout', `no snapshot data was received for ${STALL_SECONDS} s`));
  }, 1_000);
  let end: { error?: unknown } | undefined;

  function fill(data: Buffer): void {
    // Only data counts as progress: a member that cannot read its own file sends empty messages forever.
    for (const blob of reader.feed(data)) {
      ring.fill(blob);
      silentSeconds = 0;
    }
    if (ring.hasChunk()) wake?.();
  }

  function take(data: Buffer): boolean {
    try {
      fill(data);
    } catch (error) {
      stream.destroy(toEtcdError(error));
    }
    return !ring.hasChunk();
  }

  wire.interceptData(take);
  stream.on('data', take);
  finished(stream, { writable: false }, (error) => {
    end = error ? { error } : {};
    wake?.();
  });
  try {
    for (;;) {
      const chunk = ring.next();
      if (chunk !== undefined) yield { announced: reader.getAnnouncedBytes(), chunk };
      else if (end !== undefined) break;
      else
        await new Promise<void>((resolve) => {
          wake = resolve;
          wire.resumeData();
        });
      wake = undefined;
    }
    // `ended` rejects with the server's reason, which says more than "stream closed". An EtcdError is our own reason.
    if (!(end.error instanceof EtcdError)) await ended;
    if (end.error) throw toEtcdError(end.error);
  } finally {
    clearInterval(stallTimer);
    stream.destroy();
  }
  const rest = ring.getRest();
  if (rest.length > 0) yield { announced: reader.getAnnouncedBytes(), chunk: rest };
}

/** Collects frames into chunks. A chunk is overwritten after the caller has requested two more. */
class ChunkRing {
  /** One chunk that the caller still uses, one that is being filled, and one for the rest of the last frame. */
  private readonly getNextBuffer = createBufferRing(CHUNK_BYTES, 3);
  private readonly full: Buffer[] = [];
  private current = this.getNextBuffer();
  private filled = 0;

  /** Adds bytes, which must be fewer than a chunk has. Call this only while no chunk is full. */
  fill(bytes: Buffer): void {
    for (let offset = 0; offset < bytes.length;) {
      const copied = bytes.copy(this.current, this.filled, offset);
      offset += copied;
      this.filled += copied;
      if (this.filled < CHUNK_BYTES) return;
      this.full.push(this.current);
      this.current = this.getNextBuffer();
      this.filled = 0;
    }
  }

  hasChunk(): boolean {
    return this.full.length > 0;
  }

  /** Returns the next full chunk, if there is one. */
  next(): Buffer | undefined {
    return this.full.shift();
  }

  /** Returns the data after the last full chunk. */
  getRest(): Buffer {
    return this.current.subarray(0, this.filled);
  }
}

const REMAINING_BYTES_FIELD = 2;
const BLOB_FIELD = 3;

/**
 * Finds the `blob` fields (field 3 of etcd's SnapshotResponse) in a gRPC response, and yields them as views of the input.
 *
 * A gRPC message is one flag byte, four bytes of length, and a protobuf message. That is a sequence of tag, length (for
 * bytes) and value. Only two wire types occur here: 0, a varint, and 2, bytes.
 */
export class BlobReader {
  /** The bytes of an incomplete header or tag. */
  private readonly pending = Buffer.alloc(32);
  private pendingBytes = 0;
  private messageLeft = 0;
  private valueLeft = 0;
  private valueIsBlob = false;
  private remaining: number | undefined;
  private total: number | undefined;

  /** Yields the blobs in the next bytes of the response. @throws EtcdError if they are not a SnapshotResponse */
  *feed(data: Buffer): Generator<Buffer, void> {
    let offset = 0;
    while (offset < data.length) {
      if (this.valueLeft > 0) {
        const part = data.subarray(offset, offset + this.valueLeft);
        if (this.valueIsBlob) yield part;
        offset += part.length;
        this.valueLeft -= part.length;
      } else {
        this.take(data[offset++] ?? 0);
      }
    }
  }

  /** Returns the announced size: `remaining_bytes` of the first message plus that message's own blob. */
  getAnnouncedBytes(): number {
    return this.total ?? 0;
  }

  /** Takes one byte of a header or a tag. */
  private take(byte: number): void {
    if (this.pendingBytes === this.pending.length)
      throw damagedStreamError('a field in the snapshot stream is not terminated');
    this.pending[this.pendingBytes++] = byte;
    const complete = this.messageLeft === 0 ? this.readHeader() : this.readField();
    if (complete) this.pendingBytes = 0;
  }

  private readHeader(): boolean {
    if (this.pendingBytes < GRPC_HEADER_BYTES) return false;
    if (this.pending[0] !== 0)
      throw damagedStreamError('the snapshot stream is compressed, which was not requested');
    this.messageLeft = this.pending.readUInt32BE(1);
    return true;
  }

  /** Reads the tag in `pending`, and the number after it. @returns false while they are not complete */
  private readField(): boolean {
    const tag = readVarint(this.pending, 0, this.pendingBytes);
    if (tag === undefined) return false;
    const number = readVarint(this.pending, tag.next, this.pendingBytes);
    if (number === undefined) return false;
    this.messageLeft -= number.next;
    this.beginValue(Math.floor(tag.value / 8), tag.value % 8, number.value);
    // Otherwise the next message's header would be read as fields.
    if (this.messageLeft < 0)
      throw damagedStreamError('a field is longer than its message in the snapshot stream');
    return true;
  }

  private beginValue(field: number, wireType: number, number: number): void {
    if (wireType === WIRE_TYPE.bytes) return this.beginBytes(field === BLOB_FIELD, number);
    if (wireType !== WIRE_TYPE.varint)
      throw damagedStreamError(`unexpected wire type ${wireType} in the snapshot stream`);
    if (field !== REMAINING_BYTES_FIELD) return;
    if (!Number.isSafeInteger(number))
      throw damagedStreamError(`${number} bytes are announced in the snapshot stream`);
    this.remaining ??= number;
  }

  private beginBytes(isBlob: boolean, length: number): void {
    this.valueLeft = length;
    this.valueIsBlob = isBlob;
    this.messageLeft -= length;
    if (isBlob) this.total ??= (this.remaining ?? 0) + length;
  }
}

const damagedStreamError = (what: string): EtcdError =>
  new EtcdError('other', `${what}: it was damaged in transit. Check the network`, {
    errorCode: 'snapshot-damaged',
  });

/** Reads a protobuf varint. Above 2^53 the value is not exact. */
function readVarint(bytes: Buffer, start: number, end: number): { value: number; next: number } | undefined {
  let value = 0;
  let factor = 1;
  for (let at = start; at < end; at += 1) {
    const byte = bytes[at] ?? 0;
    value += (byte % 128) * factor;
    if (byte < 128) return { value, next: at + 1 };
    factor *= 128;
  }
  return undefined;
}
