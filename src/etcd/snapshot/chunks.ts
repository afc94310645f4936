import { finished } from 'node:stream';
import { EtcdError, toEtcdError } from '../errors.ts';
import type { GrpcCall } from './session.ts';
import type { Wire } from './wire.ts';

const CHUNK_BYTES = 1 << 20;
/** After so long without data the snapshot counts as broken off. */
const STALL_MS = 60_000;

export interface Piece {
  /** the size of the whole snapshot as the member announced it */
  announced: number;
  chunk: Buffer;
}

/**
 * Reads the snapshot from a call, in chunks of 1 MiB; the last one is shorter. The data arrives in pieces of 16 KiB,
 * which are collected in event handlers: a promise for each piece would take a tenth of the whole time.
 * @throws EtcdError
 */
export async function* chunksOf({ stream, ended }: GrpcCall, wire: Wire): AsyncGenerator<Piece, void> {
  const ring = new ChunkRing();
  const reader = new BlobReader();
  const stall = stallWatch(() =>
    stream.destroy(new EtcdError('timeout', `no byte of the snapshot came for ${STALL_MS / 1000} s`)),
  );
  let wake: (() => void) | undefined;
  let end: { error?: unknown } | undefined;

  function fill(data: Buffer): void {
    // Only data counts as progress: a member that cannot read its own file sends empty messages forever.
    for (const blob of reader.feed(data)) {
      ring.fill(blob);
      stall.waiting();
    }
    if (!ring.hasChunk()) return;
    stall.busy(); // until the next chunk is asked for
    wake?.();
  }

  function take(data: Buffer): boolean {
    try {
      fill(data);
    } catch (error) {
      stream.destroy(toEtcdError(error));
    }
    return !ring.hasChunk();
  }

  wire.takeData(take);
  stream.on('data', take);
  finished(stream, { writable: false }, (error) => {
    end = error ? { error } : {};
    wake?.();
  });
  try {
    for (;;) {
      const chunk = ring.next();
      if (chunk !== undefined) yield { announced: reader.announced(), chunk };
      else if (end !== undefined) break;
      else
        await new Promise<void>((resolve) => {
          wake = resolve;
          stall.waiting();
          wire.resumeData();
        });
    }
    // `ended` rejects with the server's reason, which says more than "stream closed". An EtcdError is our own reason.
    if (!(end.error instanceof EtcdError)) await ended;
    if (end.error) throw toEtcdError(end.error);
  } finally {
    stall.end();
    stream.destroy();
  }
  const rest = ring.rest();
  if (rest.length > 0) yield { announced: reader.announced(), chunk: rest };
}

/** One chunk that the caller still uses, one that is being filled, and one for the rest of the last piece. */
const SLOTS = 3;

/** Collects pieces into chunks. A chunk is overwritten after the caller has asked for two more. */
class ChunkRing {
  private readonly ring = Array.from({ length: SLOTS }, () => Buffer.allocUnsafeSlow(CHUNK_BYTES));
  /** how many chunks are full, and how many of them were handed out */
  private full = 0;
  private given = 0;
  private filled = 0;

  /** Adds a piece, which must be smaller than a chunk. To be called only while no chunk is full. */
  fill(bytes: Buffer): void {
    for (let offset = 0; offset < bytes.length; ) {
      const copied = bytes.copy(this.slot(this.full), this.filled, offset);
      offset += copied;
      this.filled += copied;
      if (this.filled < CHUNK_BYTES) return;
      this.full += 1;
      this.filled = 0;
    }
  }

  hasChunk(): boolean {
    return this.given < this.full;
  }

  /** The next full chunk, if there is one. */
  next(): Buffer | undefined {
    return this.hasChunk() ? this.slot(this.given++) : undefined;
  }

  /** The data after the last full chunk. */
  rest(): Buffer {
    return this.slot(this.full).subarray(0, this.filled);
  }

  private slot(number: number): Buffer {
    return this.ring[number % SLOTS] ?? Buffer.alloc(0);
  }
}

/** Calls `giveUp` after too long without data. The time in which the caller works on a chunk does not count. */
function stallWatch(giveUp: () => void) {
  let since: number | undefined = performance.now();
  const timer = setInterval(() => {
    if (since !== undefined && performance.now() - since >= STALL_MS) giveUp();
  }, 1_000);
  return {
    waiting: (): void => {
      since = performance.now();
    },
    busy: (): void => {
      since = undefined;
    },
    end: (): void => clearInterval(timer),
  };
}

export const GRPC_HEADER_BYTES = 5;
const REMAINING_BYTES_FIELD = 2;
const BLOB_FIELD = 3;
const VARINT = 0;
const BYTES = 2;

/**
 * Finds the `blob` fields (field 3 of etcd's SnapshotResponse) in a gRPC response, and yields them as views of the input.
 *
 * A gRPC message is one flag byte, four bytes of length, and a protobuf message. That is a sequence of tag, length (for
 * bytes) and value. Only two wire types occur here: 0, a varint, and 2, bytes.
 */
export class BlobReader {
  /** the bytes of a header or a tag that is not complete yet */
  private readonly pending = Buffer.alloc(32);
  private pendingBytes = 0;
  private messageLeft = 0;
  private valueLeft = 0;
  private valueIsBlob = false;
  private remaining: number | undefined;
  private total: number | undefined;

  /** @throws EtcdError if the bytes are not such a response */
  *feed(data: Buffer): Generator<Buffer, void> {
    let offset = 0;
    while (offset < data.length) {
      if (this.valueLeft > 0) {
        const piece = data.subarray(offset, offset + this.valueLeft);
        if (this.valueIsBlob) yield piece;
        offset += piece.length;
        this.valueLeft -= piece.length;
      } else {
        this.take(data[offset++] ?? 0);
      }
    }
  }

  /** The announced size: `remaining_bytes` of the first message plus that message's own blob. */
  announced(): number {
    return this.total ?? 0;
  }

  /** Takes one byte of a header or a tag. */
  private take(byte: number): void {
    if (this.pendingBytes === this.pending.length) throw damaged('no field in the snapshot stream ends');
    this.pending[this.pendingBytes++] = byte;
    const complete = this.messageLeft === 0 ? this.readHeader() : this.readField();
    if (complete) this.pendingBytes = 0;
  }

  private readHeader(): boolean {
    if (this.pendingBytes < GRPC_HEADER_BYTES) return false;
    if (this.pending[0] !== 0) throw damaged('the snapshot stream is compressed, which was not asked for');
    this.messageLeft = this.pending.readUInt32BE(1);
    return true;
  }

  /** Reads the tag in `pending`, and the number after it. @returns false while they are not complete */
  private readField(): boolean {
    const tag = varint(this.pending, 0, this.pendingBytes);
    if (tag === undefined) return false;
    const number = varint(this.pending, tag.next, this.pendingBytes);
    if (number === undefined) return false;
    this.messageLeft -= number.next;
    this.beginValue(Math.floor(tag.value / 8), tag.value % 8, number.value);
    // Otherwise the next message's header would be read as fields.
    if (this.messageLeft < 0) throw damaged('a field is longer than its message in the snapshot stream');
    return true;
  }

  private beginValue(field: number, wireType: number, number: number): void {
    if (wireType === BYTES) return this.beginBytes(field === BLOB_FIELD, number);
    if (wireType !== VARINT) throw damaged(`unexpected wire type ${wireType} in the snapshot stream`);
    if (field !== REMAINING_BYTES_FIELD) return;
    if (!Number.isSafeInteger(number)) throw damaged(`${number} bytes are announced in the snapshot stream`);
    this.remaining ??= number;
  }

  private beginBytes(isBlob: boolean, length: number): void {
    this.valueLeft = length;
    this.valueIsBlob = isBlob;
    this.messageLeft -= length;
    if (isBlob) this.total ??= (this.remaining ?? 0) + length;
  }
}

const damaged = (what: string): EtcdError =>
  new EtcdError('other', `${what}: it was damaged on its way. Check the network`);

/** Reads a protobuf varint. Above 2^53 the value is not exact. */
function varint(bytes: Buffer, start: number, end: number): { value: number; next: number } | undefined {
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
