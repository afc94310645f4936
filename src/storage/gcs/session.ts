import { crc32c } from '@node-rs/crc32';
import { pause } from '../../util/async.ts';
import type { PartsUpload, StoreRequest } from '../object-store/service.ts';
import { REST_UPLOAD_ID_KEY, sendStoreRequest, withStoreErrors } from '../rest/client.ts';
import { unexpectedResponseError } from '../rest/errors.ts';
import {
  HttpStatusError,
  isTransient,
  requestOnce,
  requestWithRetries,
  type RestResponse,
} from '../rest/requests.ts';
import type { StoreError } from '../store.ts';
import {
  buildUploadUrl,
  checkStoredObject,
  damagedObjectError,
  describeGcsWrite,
  encodeCrc,
  type GcsObject,
} from './client.ts';

// A resumable upload: the parts go to the URL of a session, one after the other, and nothing can be seen before the last
// one. The service drops a session after a week. https://cloud.google.com/storage/docs/performing-resumable-uploads

/** How often a part may be sent without the service persisting a byte of it. */
const MAX_IDLE_ATTEMPTS = 9;
const FIRST_PAUSE_MS = 50;

/** The service's status for an unfinished upload. */
const INCOMPLETE = 308;
/** The service's status for a cancelled session. */
const CANCELLED = 499;

/** Begins an upload in parts. Needs the permission to create objects. */
export async function beginSession(
  object: GcsObject,
  uploadId: string,
  signal: AbortSignal,
): Promise<PartsUpload> {
  const request = describeGcsWrite(object);
  const { headers } = await sendStoreRequest(
    object,
    request,
    {
      method: 'POST',
      url: buildUploadUrl(object, { uploadType: 'resumable' }),
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ metadata: { [REST_UPLOAD_ID_KEY]: uploadId } }),
    },
    signal,
  );
  const url = URL.parse(headers.location ?? '');
  if (url === null || new URL(object.client.endpoint).protocol !== url.protocol)
    throw unexpectedResponseError(object.client, request, 'it started an upload without a URL');
  return new Session(object, request, url);
}

class Session implements PartsUpload {
  readonly #object: GcsObject;
  readonly #request: StoreRequest;
  /** The session's URL. Anyone who knows it can write the object, so it is never shown. */
  readonly #url: URL;
  /** Parts are sent one after the other. */
  #queue: Promise<unknown> = Promise.resolve();
  /** The bytes that were queued so far. */
  #size = 0;
  #crc = 0;

  constructor(object: GcsObject, request: StoreRequest, url: URL) {
    this.#object = object;
    this.#request = request;
    this.#url = url;
  }

  async sendPart(bytes: Uint8Array, signal: AbortSignal): Promise<void> {
    await this.#enqueue(bytes, undefined, signal);
  }

  async complete(last: Uint8Array, signal: AbortSignal): Promise<void> {
    const response = await this.#enqueue(last, this.#size + last.byteLength, signal);
    checkStoredObject(this.#object, this.#request, response, { size: this.#size, crc: this.#crc });
  }

  async abort(signal: AbortSignal): Promise<void> {
    const { client } = this.#object;
    const request = { method: 'DELETE', url: this.#url, headers: { 'content-length': '0' } } as const;
    await withStoreErrors(client, { ...this.#request, action: 'abort the upload of' }, signal, (timeout) =>
      requestWithRetries(client, request, timeout).catch((error: unknown) => {
        if (!isSessionGone(error)) throw error;
      }),
    );
  }

  #enqueue(bytes: Uint8Array, total: number | undefined, signal: AbortSignal): Promise<RestResponse> {
    const offset = this.#size;
    this.#size += bytes.byteLength;
    this.#crc = crc32c(bytes, this.#crc);
    const sent = this.#queue.then(() =>
      withStoreErrors(this.#object.client, this.#request, signal, (timeout) =>
        this.#send(bytes, offset, total, timeout),
      ),
    );
    sent.catch(() => undefined); // thrown to the caller, too
    this.#queue = sent;
    return sent;
  }

  /** Sends a part until the service has all of it. Of a part that was cut off, only the rest is sent again. */
  async #send(
    bytes: Uint8Array,
    offset: number,
    total: number | undefined,
    signal: AbortSignal,
  ): Promise<RestResponse> {
    const end = offset + bytes.byteLength;
    let persisted = offset;
    let problem: unknown;
    for (let idle = 0; idle < MAX_IDLE_ATTEMPTS;) {
      if (idle > 0) await pause(Math.random() * FIRST_PAUSE_MS * 2 ** idle, signal);
      const response = await this.#put(bytes.subarray(persisted - offset), persisted, total, signal).catch(
        (error: unknown) => {
          signal.throwIfAborted();
          if (!isTransient(error)) throw error;
          problem = error;
          return this.#queryStatus(total, signal);
        },
      );
      if (response.status !== INCOMPLETE) {
        if (total !== undefined) return response;
        throw this.#unexpectedResponseError('it ended the upload too early');
      }
      const next = parsePersistedBytes(response);
      if (next === end && total === undefined) return response;
      if (next < persisted || next > end) throw this.#lostBytesError(next, persisted);
      idle = next > persisted ? 0 : idle + 1;
      persisted = next;
    }
    throw problem ?? this.#unexpectedResponseError('it does not store the data');
  }

  #put(
    bytes: Uint8Array,
    from: number,
    total: number | undefined,
    signal: AbortSignal,
  ): Promise<RestResponse> {
    // The service may have every byte already, and only the end of the upload is missing.
    const part = bytes.byteLength === 0 ? '*' : `${from}-${from + bytes.byteLength - 1}`;
    const headers = {
      'content-range': `bytes ${part}/${total ?? '*'}`,
      // The checksum of the complete object: the service refuses the upload if it differs.
      ...(total !== undefined && { 'x-goog-hash': `crc32c=${encodeCrc(this.#crc)}` }),
    };
    return requestOnce(this.#object.client, { method: 'PUT', url: this.#url, headers, body: bytes }, signal);
  }

  /** Queries how much the service has persisted, or whether the upload is complete: the response may have been lost. */
  #queryStatus(total: number | undefined, signal: AbortSignal): Promise<RestResponse> {
    const headers = { 'content-range': `bytes */${total ?? '*'}`, 'content-length': '0' };
    return requestWithRetries(this.#object.client, { method: 'PUT', url: this.#url, headers }, signal);
  }

  #unexpectedResponseError(why: string): StoreError {
    return unexpectedResponseError(this.#object.client, this.#request, why);
  }

  #lostBytesError(next: number, persisted: number): StoreError {
    return damagedObjectError(this.#request, `the service has ${next} bytes, but had confirmed ${persisted}`);
  }
}

/** Returns how many bytes the service has persisted. Without a range it has none. */
function parsePersistedBytes({ headers }: RestResponse): number {
  const [, last] = /^bytes=0-(\d{1,15})$/.exec(headers.range ?? '') ?? [];
  return last === undefined ? 0 : Number(last) + 1;
}

/** Returns whether the session was cancelled by this request, or does not exist any longer. */
const isSessionGone = (error: unknown): boolean =>
  error instanceof HttpStatusError && [CANCELLED, 404, 410].includes(error.response.status);
