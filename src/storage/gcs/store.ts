import { randomUUID } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { crc32c } from '@node-rs/crc32';
import type { GcsStoreConfig } from '../../config/stores/gcs-store.ts';
import { formatTime } from '../../util/format.ts';
import { type BorrowedChunk, viewBytes } from '../../util/streams.ts';
import { ignoreNotFound } from '../object-store/errors.ts';
import {
  describeRequest,
  formatObjectUrl,
  type ListingPage,
  type ObjectMetadata,
  type ObjectService,
  type PartSize,
  type StoredObject,
} from '../object-store/service.ts';
import { BucketRoot } from '../object-store/store.ts';
import { downloadRestObject, type OpenAt, REST_UPLOAD_ID_KEY, sendStoreRequest } from '../rest/client.ts';
import { unexpectedResponseError } from '../rest/errors.ts';
import { HttpStatusError, openResponse, type RestRequest } from '../rest/requests.ts';
import { isStoreError, RetainedError, StoreError } from '../store.ts';
import {
  buildObjectListUrl,
  buildObjectUrl,
  buildUploadUrl,
  checkStoredObject,
  createGcsClient,
  damagedObjectError,
  describeGcsWrite,
  encodeCrc,
  type GcsClient,
  type GcsDirectory,
  type GcsObject,
  type GcsResource,
  parseGcsResource,
} from './client.ts';
import { beginSession } from './session.ts';

/** The service's limit for an object. https://cloud.google.com/storage/docs/uploads */
const MAX_OBJECT_BYTES = 5 * 2 ** 40;
/** A part must be a multiple of 256 KiB. One buffer is filled while the other is sent. */
const PART_SIZE: PartSize = { partBytes: 8 * 2 ** 20, buffers: 2 };

const SERVICE: ObjectService<GcsClient> = {
  readPage,
  async checkPermissions(probe, signal) {
    await statGcsObject(probe, signal);
    const session = await beginSession(probe, '', signal);
    // A session without data costs nothing and expires, so a failed cancel is no reason to make no backup.
    await session.abort(signal).catch((error: unknown) => {
      if (!(error instanceof StoreError)) throw error;
    });
  },
  choosePartSize(url, expectedBytes) {
    if (expectedBytes <= MAX_OBJECT_BYTES) return PART_SIZE;
    throw new StoreError(
      'too-large',
      `could not write ${url}: the maximum object size is 5 TiB`,
      'Use a directory store (BACKUP_STORE=file:///...)',
    );
  },
  putObject,
  beginUpload: beginSession,
  stat: statGcsObject,
  read: readGcsObject,
  remove: removeGcsObject,
};

export const openGcsRoot = (config: GcsStoreConfig): BucketRoot<GcsClient> =>
  new BucketRoot(SERVICE, createGcsClient(config), config);

/** Reads a page of up to 1,000 entries. */
async function readPage(
  directory: GcsDirectory,
  start: string | undefined,
  signal: AbortSignal,
): Promise<ListingPage> {
  const request = describeRequest(directory, 'list', 'storage.objects.list');
  const url = buildObjectListUrl(directory, {
    prefix: directory.prefix,
    delimiter: '/',
    fields: 'kind,nextPageToken,prefixes,items(name,size)',
    ...(start !== undefined && { pageToken: start }),
  });
  const response = await sendStoreRequest(directory, request, { method: 'GET', url }, signal);
  const fields = parseGcsResource(directory, request, response, 'storage#objects');
  const { items = [], prefixes = [], nextPageToken: next = '' } = fields;
  if (!Array.isArray(items) || !isStringArray(prefixes) || typeof next !== 'string')
    throw unexpectedResponseError(directory.client, request, 'its listing has an unexpected format');
  return {
    objects: items.map((item: unknown) => {
      const { name, size } = Object(item);
      return { name: String(name), size: typeof size === 'string' ? Number(size) : Number.NaN };
    }),
    prefixes,
    next: next === '' ? undefined : next,
  };
}

const isStringArray = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((one) => typeof one === 'string');

/** Sends metadata and content in one request. https://cloud.google.com/storage/docs/uploads */
async function putObject(
  object: GcsObject,
  bytes: Uint8Array,
  { uploadId }: ObjectMetadata,
  signal: AbortSignal,
): Promise<void> {
  const crc = crc32c(bytes);
  const boundary = randomUUID();
  const metadata = JSON.stringify({ crc32c: encodeCrc(crc), metadata: { [REST_UPLOAD_ID_KEY]: uploadId } });
  const body = Buffer.concat([
    Buffer.from(`--${boundary}\r\ncontent-type: application/json\r\n\r\n${metadata}\r\n`),
    Buffer.from(`--${boundary}\r\ncontent-type: application/octet-stream\r\n\r\n`),
    bytes,
    Buffer.from(`\r\n--${boundary}--`),
  ]);
  const request = describeGcsWrite(object);
  const url = buildUploadUrl(object, { uploadType: 'multipart' });
  const headers = { 'content-type': `multipart/related; boundary=${boundary}` };
  const response = await sendStoreRequest(object, request, { method: 'POST', url, headers, body }, signal);
  checkStoredObject(object, request, response, { size: bytes.byteLength, crc });
}

/** Reads an object's metadata; undefined if it does not exist. */
async function readMetadata(object: GcsObject, signal: AbortSignal): Promise<GcsResource | undefined> {
  const request = describeRequest(object, 'check', 'storage.objects.get');
  const response = await ignoreNotFound(
    sendStoreRequest(object, request, { method: 'GET', url: buildObjectUrl(object) }, signal),
  );
  return response && parseGcsResource(object, request, response, 'storage#object');
}

async function statGcsObject(object: GcsObject, signal: AbortSignal): Promise<StoredObject | undefined> {
  const found = await readMetadata(object, signal);
  if (found === undefined) return undefined;
  const uploadId: unknown = Object(found['metadata'])[REST_UPLOAD_ID_KEY];
  return { uploadId: typeof uploadId === 'string' ? uploadId : '', version: String(found['generation']) };
}

/** Reads an object, and compares it with the checksum that the service has of it. @throws StoreError */
async function* readGcsObject(object: GcsObject, signal: AbortSignal): AsyncGenerator<BorrowedChunk, void> {
  const request = describeRequest(object, 'read', 'storage.objects.get');
  let stored: string | undefined;
  const openAt: OpenAt = async (offset, generation) => {
    const condition = generation !== undefined && { ifGenerationMatch: generation };
    const url = buildObjectUrl(object, { alt: 'media', ...condition });
    const headers = offset > 0 ? { range: `bytes=${offset}-` } : {};
    try {
      const response = await openFollowingRedirects(object, { method: 'GET', url, headers }, signal);
      if (response.headers['x-goog-generation'] !== undefined) {
        stored ??= parseCrcHeader(response);
        return response;
      }
      response.destroy();
    } catch (error) {
      // For content the service responds with 404 in plain text, as any other server might.
      // The request for the metadata throws `not-found` if the service itself reports that the object is missing.
      if (error instanceof HttpStatusError && error.response.status === 404)
        await sendStoreRequest(object, request, { method: 'GET', url: buildObjectUrl(object) }, signal);
      throw error;
    }
    throw unexpectedResponseError(object.client, request, 'its response is not an object');
  };
  let crc = 0;
  for await (const chunk of downloadRestObject(object.client, request, 'x-goog-generation', openAt, signal)) {
    crc = crc32c(viewBytes(chunk), crc);
    yield chunk;
  }
  if (stored !== undefined && stored !== encodeCrc(crc))
    throw damagedObjectError(request, "the data does not match the service's checksum");
}

const MAX_REDIRECTS = 5;

/** Opens a download, which the service may redirect. A redirect from https:// to http:// is not followed. */
async function openFollowingRedirects(
  { client }: GcsObject,
  request: RestRequest,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  let { url } = request;
  for (let redirects = 0; ; redirects += 1) {
    try {
      return await openResponse(client, { ...request, url }, signal);
    } catch (error) {
      if (!(error instanceof HttpStatusError) || redirects === MAX_REDIRECTS) throw error;
      const { status, headers } = error.response;
      const next =
        status < 400 && headers.location !== undefined ? URL.parse(headers.location, url.href) : null;
      if (next === null || ![url.protocol, 'https:'].includes(next.protocol)) throw error;
      url = next;
    }
  }
}

/** Returns the checksum of the complete object, even if only a range was requested. */
function parseCrcHeader({ headers }: IncomingMessage): string | undefined {
  return /\bcrc32c=([\w+/=]+)/.exec(headers['x-goog-hash']?.toString() ?? '')?.[1];
}

/**
 * Removes an object. Succeeds if it does not exist.
 * @param generation the generation that the object must still have
 * @throws RetainedError if the bucket keeps it
 */
async function removeGcsObject(object: GcsObject, signal: AbortSignal, generation?: string): Promise<void> {
  const request = describeRequest(object, 'remove', 'storage.objects.delete');
  const query = generation === undefined ? {} : { ifGenerationMatch: generation };
  try {
    await sendStoreRequest(object, request, { method: 'DELETE', url: buildObjectUrl(object, query) }, signal);
  } catch (error) {
    if (isStoreError(error, 'not-found')) return;
    if (!isStoreError(error, 'retained')) throw error;
    throw retainedError(formatObjectUrl(object), (await readMetadata(object, signal)) ?? {}, error);
  }
}

/** Reads until when the bucket keeps an object. */
function retainedError(url: string, fields: GcsResource, cause: unknown): RetainedError {
  const until = new Date(String(fields['retentionExpirationTime']));
  if (
    fields['temporaryHold'] === true ||
    fields['eventBasedHold'] === true ||
    Number.isNaN(until.getTime())
  ) {
    const advice = 'It stays until the hold is released';
    return new RetainedError(`${url} is kept by the bucket: it has a hold`, advice, { cause });
  }
  return new RetainedError(
    `${url} is kept by the bucket until ${formatTime(until)} (its retention)`,
    'A later run deletes it',
    { until, cause },
  );
}
