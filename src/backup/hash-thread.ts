import { createHash } from 'node:crypto';
import { parentPort, Worker, workerData } from 'node:worker_threads';

// Computes SHA-256 in a worker thread, which runs this same file. Import it only with `import()`, and import none of our own
// files here: then it is a small file of its own in the bundle, too.

/** A SHA-256 in progress. The bytes may be overwritten as soon as `add` has resolved. */
export interface AsyncHash {
  add(bytes: Buffer): Promise<void>;
  end(): Promise<string>;
  close(): Promise<void>;
}

/** The thread receives its chunks in the slots of a shared buffer. */
const SLOTS = 3;
const SLOT_BYTES = 2 ** 20;

export function startHashThread(): AsyncHash {
  const shared = new SharedArrayBuffer(SLOTS * SLOT_BYTES);
  const worker = new Worker(new URL(import.meta.url), { workerData: shared, env: {} });
  const pending: PromiseWithResolvers<string>[] = [];
  worker.on('message', (response: string) => pending.shift()?.resolve(response));
  worker.on('error', (error) => pending.forEach(({ reject }) => reject(error)));
  const send = (start: number, length: number): Promise<string> => {
    const response = Promise.withResolvers<string>();
    response.promise.catch(() => undefined); // thrown when the slot is needed again, or at the end
    pending.push(response);
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- that is for windows, not for threads
    worker.postMessage({ start, length });
    return response.promise;
  };
  /** Resolves, for each slot, when its chunk has been hashed. */
  const hashed: Promise<unknown>[] = [];
  let slot = 0;
  return {
    async add(bytes) {
      for (let offset = 0; offset < bytes.length; offset += SLOT_BYTES) {
        await hashed[slot];
        const chunk = bytes.subarray(offset, offset + SLOT_BYTES);
        const start = slot * SLOT_BYTES;
        new Uint8Array(shared, start).set(chunk);
        hashed[slot] = send(start, chunk.length);
        slot = (slot + 1) % SLOTS;
      }
    },
    end: () => send(0, 0),
    close: () => worker[Symbol.asyncDispose](),
  };
}

// The worker's side. An empty chunk requests the digest.
if (workerData instanceof SharedArrayBuffer) {
  const hash = createHash('sha256');
  parentPort?.on('message', ({ start, length }: { start: number; length: number }) => {
    if (length > 0) hash.update(new Uint8Array(workerData, start, length));
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- that is for windows, not for threads
    parentPort?.postMessage(length > 0 ? '' : hash.digest('hex'));
  });
}
