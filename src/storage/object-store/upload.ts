import { randomUUID } from 'node:crypto';
import { pause, waitForAll, withAbort } from '../../util/async.ts';
import { limitBytes } from '../../util/bounded.ts';
import type { Chunks } from '../../util/streams.ts';
import { isStoreError, type PendingFile, StoreError } from '../store.ts';
import type { PartSize } from './parts.ts';

/** Writes one object to a service. Each call takes the signal that aborts it. */
export interface ObjectWriter extends PartSize {
  /** The object's URL, for messages. */
  readonly url: string;
  /** Writes a complete object in one request, if there is none of that name. */
  putObject(bytes: Uint8Array, uploadId: string, signal: AbortSignal): Promise<void>;
  /** Begins an upload in parts, of which nothing is visible before it is completed. Two uploads never share a part. */
  begin(uploadId: string, signal: AbortSignal): Promise<PartsUpload>;
  /** Reads the object's metadata; undefined if there is none of that name. */
  stat(signal: AbortSignal): Promise<StoredObject | undefined>;
  /** Removes the object if it still has this version. */
  removeVersion(version: string, signal: AbortSignal): Promise<void>;
  read(signal: AbortSignal): Chunks;
}

export interface PartsUpload {
  /** Sends the next part. The bytes must not change until it resolves. */
  sendPart(bytes: Uint8Array, signal: AbortSignal): Promise<void>;
  /** Sends the last part and makes the object visible, if there is none of that name. */
  complete(last: Uint8Array, signal: AbortSignal): Promise<void>;
  /** Removes what was sent. Succeeds if there is nothing. */
  abort(signal: AbortSignal): Promise<void>;
}

export interface StoredObject {
  /** From the object's metadata; empty if another program created it. Only the run with this ID may remove it again. */
  readonly uploadId: string;
  /** The ETag or the generation. */
  readonly version: string;
}

const BEGIN_TIMEOUT_MS = 60_000;
const DISCARD_TIMEOUT_MS = 30_000;
/** How long `discard` waits for parts that are being sent. */
const PARTS_GRACE_MS = 1_000;

interface Slot {
  readonly buffer: Buffer;
  /** Resolves when the buffer may be filled again. */
  sent: Promise<void>;
}

/**
 * A file that is uploaded while it is written: in parts, or in one request if it fits into one part. `flush` makes the
 * object visible under its name, so call it only when the content is verified.
 */
export class ObjectUpload implements PendingFile {
  readonly #writer: ObjectWriter;
  readonly #id = randomUUID();
  readonly #signal: AbortSignal;
  /** Aborts the requests that send parts. After the run's own signal they may go on for a moment. */
  readonly #partsController = new AbortController();
  readonly #slots: Slot[] = [];
  /** The upload in parts, which begins with the first full part. */
  #parts: Promise<PartsUpload> | undefined;
  #turn = 0;
  #filled = 0;
  #written = 0;
  #state: 'writing' | 'publishing' | 'published' = 'writing';

  constructor(writer: ObjectWriter, signal: AbortSignal) {
    this.#writer = writer;
    this.#signal = AbortSignal.any([signal, this.#partsController.signal]);
  }

  async write(bytes: Uint8Array): Promise<void> {
    this.#signal.throwIfAborted();
    const { partBytes } = this.#writer;
    for (let done = 0; done < bytes.byteLength; ) {
      // A full buffer is not sent before more bytes come: it may be the last part, or the only one.
      if (this.#filled === partBytes) await this.#sendPart();
      const chunk = bytes.subarray(done, done + partBytes - this.#filled);
      this.#getCurrentSlot().buffer.set(chunk, this.#filled);
      this.#filled += chunk.byteLength;
      this.#written += chunk.byteLength;
      done += chunk.byteLength;
    }
  }

  async flush(): Promise<void> {
    if (this.#state === 'published') return;
    await withAbort(Promise.all(this.#slots.map(({ sent }) => sent)), this.#signal);
    if ((await this.#writer.stat(this.#signal)) !== undefined) throw nameTakenError(this.#writer.url);
    this.#state = 'publishing';
    try {
      await this.#publish();
    } catch (error) {
      this.#signal.throwIfAborted();
      // The object exists under the name, but its content is wrong.
      if (isStoreError(error, 'damaged')) throw error;
      // If the first response was lost, the second attempt finds the name taken by this upload, or the upload gone.
      if ((await this.#writer.stat(this.#signal))?.uploadId !== this.#id) throw error;
    }
    this.#state = 'published';
    this.#slots.length = 0;
  }

  read(): Chunks {
    const tooLongError = () =>
      new StoreError(
        'damaged',
        `${this.#writer.url} is longer than what was written`,
        'This store cannot be trusted: check the server and any proxies in between',
      );
    return limitBytes(this.#writer.read(this.#signal), this.#written, tooLongError);
  }

  publish(): Promise<void> {
    return this.flush();
  }

  async discard(): Promise<void> {
    const wereAborted = await this.#stopSending();
    const timeout = AbortSignal.timeout(DISCARD_TIMEOUT_MS);
    const remove = (): Promise<unknown> =>
      waitForAll([this.#abortParts(timeout), this.#removeOwnObject(timeout)]);
    await remove();
    if (!wereAborted && this.#state !== 'publishing') return;
    // The server may still work on a request that was aborted: a part brings the upload back, the last request the object.
    await pause(PARTS_GRACE_MS, timeout);
    await remove();
  }

  async #publish(): Promise<void> {
    const last = this.#getCurrentSlot().buffer.subarray(0, this.#filled);
    if (this.#parts === undefined) return this.#writer.putObject(last, this.#id, this.#signal);
    const parts = await withAbort(this.#parts, this.#signal);
    await parts.complete(last, this.#signal);
  }

  #getCurrentSlot(): Slot {
    return (this.#slots[this.#turn % this.#writer.buffers] ??= {
      buffer: Buffer.allocUnsafeSlow(this.#writer.partBytes),
      sent: Promise.resolve(),
    });
  }

  async #sendPart(): Promise<void> {
    // Not aborted by the run's signal: the server would keep an upload that no run knows.
    this.#parts ??= this.#writer.begin(this.#id, AbortSignal.timeout(BEGIN_TIMEOUT_MS));
    const parts = await withAbort(this.#parts, this.#signal);
    const slot = this.#getCurrentSlot();
    slot.sent = parts.sendPart(slot.buffer.subarray(0, this.#filled), this.#partsController.signal);
    slot.sent.catch(() => undefined); // thrown when the slot is used again, or by `flush`
    this.#turn += 1;
    this.#filled = 0;
    await withAbort(this.#getCurrentSlot().sent, this.#signal);
  }

  /** Waits a moment for the parts that are being sent. Returns whether some had to be aborted. */
  async #stopSending(): Promise<boolean> {
    if (this.#partsController.signal.aborted) return false;
    const timer = setTimeout(() => this.#partsController.abort(), PARTS_GRACE_MS);
    await Promise.allSettled(this.#slots.map(({ sent }) => sent));
    clearTimeout(timer);
    const wereAborted = this.#partsController.signal.aborted;
    this.#partsController.abort();
    return wereAborted;
  }

  async #abortParts(timeout: AbortSignal): Promise<void> {
    if (this.#state === 'published') return;
    const parts = await this.#parts?.catch(() => undefined); // it never began
    await parts?.abort(timeout);
  }

  /** Removes the object if this upload created it, even if it is unknown whether it was published. */
  async #removeOwnObject(timeout: AbortSignal): Promise<void> {
    if (this.#state === 'writing') return;
    const found = await this.#writer.stat(timeout);
    if (found?.uploadId === this.#id) await this.#writer.removeVersion(found.version, timeout);
  }
}

const nameTakenError = (url: string): StoreError =>
  new StoreError('taken', `could not publish ${url}: the name is taken`, 'Nothing is ever overwritten');
