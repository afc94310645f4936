import { randomUUID } from 'node:crypto';
import { pause, poll, waitForAll, withAbort } from '../../util/async.ts';
import { limitBytes } from '../../util/bounded.ts';
import { formatBytes } from '../../util/format.ts';
import type { BorrowedChunk } from '../../util/streams.ts';
import {
  invisibleFileError,
  isStoreError,
  nameTakenError,
  type PendingFile,
  READ_BACK_WAIT,
  StoreError,
} from '../store.ts';
import {
  type BucketObject,
  formatObjectUrl,
  type ObjectClient,
  type ObjectService,
  type PartSize,
  type PartsUpload,
} from './service.ts';

const MIB = 2 ** 20;
/** The memory for the buffers of an upload. The chart's memory limit is 384 MiB, and a run needs up to 280 MiB beside them. */
const MAX_BUFFERS_BYTES = 96 * MIB;
/** One buffer is filled while the others are sent. */
const MAX_BUFFERS = 4;
/** A stored file can be a little larger than the snapshot: zstd adds up to 0.4 %, age 0.03 %. */
const OVERHEAD = 1.01;

/** A service's limits for an upload in parts. */
export interface PartLimits {
  readonly minPartBytes: number;
  readonly maxParts: number;
  /** What messages call such an upload. */
  readonly label: string;
}

/**
 * Chooses the size of the parts.
 * @param url what is uploaded, for the message
 * @param expectedBytes the size of the snapshot
 * @throws StoreError `too-large` if so many bytes cannot be uploaded
 */
export function choosePartSize(
  { minPartBytes, maxParts, label }: PartLimits,
  url: string,
  expectedBytes: number,
): PartSize {
  const needed = Math.ceil((expectedBytes * OVERHEAD) / maxParts / MIB) * MIB;
  if (needed > MAX_BUFFERS_BYTES) {
    const limit = formatBytes((MAX_BUFFERS_BYTES * maxParts) / OVERHEAD);
    throw new StoreError(
      'too-large',
      `could not write ${url}: the snapshot has ${formatBytes(expectedBytes)}, and the limit of ${label} is ${limit}`,
      'Use a directory store (BACKUP_STORE=file:///...)',
    );
  }
  const partBytes = Math.max(minPartBytes, needed);
  return { partBytes, buffers: Math.min(MAX_BUFFERS, Math.floor(MAX_BUFFERS_BYTES / partBytes)) };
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
export class ObjectUpload<Client extends ObjectClient, Start> implements PendingFile {
  readonly #service: ObjectService<Client, Start>;
  readonly #object: BucketObject<Client>;
  readonly #size: PartSize;
  readonly #summary: string | undefined;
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

  /** @throws StoreError `too-large` if an object of the expected size cannot be uploaded */
  constructor(
    service: ObjectService<Client, Start>,
    object: BucketObject<Client>,
    { expectedBytes = 0, summary }: { expectedBytes?: number; summary?: string | undefined },
    signal: AbortSignal,
  ) {
    signal.throwIfAborted();
    this.#service = service;
    this.#object = object;
    this.#size = service.choosePartSize(formatObjectUrl(object), expectedBytes);
    this.#summary = summary;
    this.#signal = AbortSignal.any([signal, this.#partsController.signal]);
  }

  async write(bytes: Uint8Array): Promise<void> {
    this.#signal.throwIfAborted();
    const { partBytes } = this.#size;
    for (let done = 0; done < bytes.byteLength;) {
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
    if ((await this.#service.stat(this.#object, this.#signal)) !== undefined)
      throw nameTakenError(formatObjectUrl(this.#object));
    this.#state = 'publishing';
    try {
      await this.#publish();
    } catch (error) {
      this.#signal.throwIfAborted();
      // The object exists under the name, but its content is wrong.
      if (isStoreError(error, 'damaged')) throw error;
      // If the first response was lost, the second attempt finds the name taken by this upload, or the upload gone.
      if ((await this.#service.stat(this.#object, this.#signal))?.uploadId !== this.#id) throw error;
    }
    this.#state = 'published';
    this.#slots.length = 0;
  }

  async *read(): AsyncGenerator<BorrowedChunk, void> {
    const url = formatObjectUrl(this.#object);
    const tooLongError = () =>
      new StoreError(
        'damaged',
        `${url} is longer than what was written`,
        'This store cannot be trusted: check the server and any proxies in between',
      );
    let hasBegun = false;
    for await (const _ of poll({ ...READ_BACK_WAIT, signal: this.#signal })) {
      const chunks = this.#service.read(this.#object, this.#signal);
      try {
        for await (const chunk of limitBytes(chunks, this.#written, tooLongError)) {
          hasBegun = true;
          yield chunk;
        }
        return;
      } catch (error) {
        if (hasBegun || !isStoreError(error, 'not-found')) throw error;
      }
    }
    throw invisibleFileError(url);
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
    const metadata = { uploadId: this.#id, summary: this.#summary };
    if (this.#parts === undefined) return this.#service.putObject(this.#object, last, metadata, this.#signal);
    const parts = await withAbort(this.#parts, this.#signal);
    await parts.complete(last, this.#signal);
  }

  #getCurrentSlot(): Slot {
    return (this.#slots[this.#turn % this.#size.buffers] ??= {
      buffer: Buffer.allocUnsafeSlow(this.#size.partBytes),
      sent: Promise.resolve(),
    });
  }

  async #sendPart(): Promise<void> {
    // Not aborted by the run's signal: the server would keep an upload that no run knows.
    this.#parts ??= this.#service.beginUpload(this.#object, this.#id, AbortSignal.timeout(BEGIN_TIMEOUT_MS));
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
    const found = await this.#service.stat(this.#object, timeout);
    // A published object that is not visible yet would otherwise appear later, and stay.
    const isOwn = found === undefined ? this.#state === 'published' : found.uploadId === this.#id;
    if (isOwn) await this.#service.remove(this.#object, timeout, found?.version);
  }
}
