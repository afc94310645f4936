import { Readable } from 'node:stream';
import {
  DeleteObjectCommand,
  GetObjectCommand,
  type GetObjectCommandOutput,
  HeadObjectCommand,
  type HeadObjectCommandOutput,
} from '@aws-sdk/client-s3';
import { formatTime } from '../../util/format.ts';
import type { BorrowedChunk } from '../../util/streams.ts';
import {
  downloadObject,
  type DownloadProgress,
  parseContentRange,
  PROGRESS_BYTES,
} from '../object-store/download.ts';
import { ignoreNotFound } from '../object-store/errors.ts';
import { formatObjectUrl, type ObjectMetadata, type StoredObject } from '../object-store/service.ts';
import { type ArchiveState, isStoreError, RetainedError, StoreError } from '../store.ts';
import { describeObjectRequest, type S3Object, sendCommand, toObjectParameters } from './client.ts';
import { S3_REHYDRATE_ADVICE } from './error-names.ts';
import { isUnreadableSuccess, type S3Request, s3TimeoutError, toS3Error } from './errors.ts';

// Reads, publishes and removes one object.

/** Reads an object, and resumes after a broken connection if the object is still the same. @throws StoreError */
export function readS3Object(object: S3Object, signal: AbortSignal): AsyncGenerator<BorrowedChunk, void> {
  const request = describeObjectRequest(object, 'read', 's3:GetObject');
  const open = async (progress: DownloadProgress): Promise<AsyncIterable<Buffer>> => {
    const { offset, version } = progress;
    const command = new GetObjectCommand({
      ...toObjectParameters(object),
      ...(offset > 0 && { Range: `bytes=${offset}-` }),
      ...(offset > 0 && version !== undefined && { IfMatch: version }),
    });
    const response = await sendCommand(object, request, command, signal);
    const problem = updateProgress(response, progress);
    if (response.Body instanceof Readable && problem === undefined)
      return withReadTimeout(response.Body, request, object.client.requestTimeoutMs);
    if (response.Body instanceof Readable) response.Body.destroy();
    throw new StoreError(
      'other',
      `${request.target} could not be read from byte ${offset} on: ${problem ?? 'the response is empty'}`,
      'Check the server and any proxies in between',
    );
  };
  return downloadObject(
    {
      open,
      canResume: (error) => !(error instanceof StoreError),
      toError: (error) => toS3Error(request, error),
    },
    signal,
  );
}

/** Gives each mebibyte the timeout of a request. The time that the reader needs in between does not count. */
async function* withReadTimeout(
  body: Readable,
  request: S3Request,
  timeoutMs: number,
): AsyncGenerator<Buffer, void> {
  let waited = 0;
  let bytes = 0;
  let since = performance.now();
  // A socket yields buffers, though its type does not say so.
  for await (const chunk of body as AsyncIterable<Buffer>) {
    waited += performance.now() - since;
    if (waited > timeoutMs) throw s3TimeoutError(request, timeoutMs);
    bytes += chunk.length;
    if (bytes >= PROGRESS_BYTES) [waited, bytes] = [0, 0];
    yield chunk;
    since = performance.now();
  }
}

/** Returns what the response contradicts, for a message; undefined if nothing. */
function updateProgress(
  { ContentLength, ContentRange, ETag }: GetObjectCommandOutput,
  progress: DownloadProgress,
): string | undefined {
  const { offset, version: etag } = progress;
  const range =
    ContentRange === undefined ? { from: 0, total: ContentLength } : parseContentRange(ContentRange);
  if (range.from !== offset)
    return 'the response does not start there, so the server does not support ranges';
  const size = progress.size ?? range.total;
  const end = ContentLength === undefined ? undefined : offset + ContentLength;
  if ([range.total, end].some((total) => total !== undefined && total !== size))
    return 'the response has a different length than announced';
  if (etag !== undefined && ETag !== undefined && ETag !== etag)
    return 'the response is for a different object';
  progress.size = size;
  progress.version = etag ?? (ETag === '' ? undefined : ETag);
  return undefined;
}

/** The metadata key for the ID of an object's upload. */
const UPLOAD_ID_KEY = 'etcd-upkeep-upload';

const SUMMARY_KEY = 'etcd-upkeep-summary';

/** Builds the metadata of a new object. */
export const buildObjectMetadata = ({ uploadId, summary }: ObjectMetadata): Record<string, string> => ({
  // The probe of `prepare` has no ID.
  ...(uploadId !== '' && { [UPLOAD_ID_KEY]: uploadId }),
  ...(summary !== undefined && { [SUMMARY_KEY]: summary }),
});

export const isArchiveClass = (storageClass: string | undefined): boolean =>
  storageClass === 'GLACIER' || storageClass === 'DEEP_ARCHIVE';

export async function readS3ArchiveState(
  object: S3Object,
  signal: AbortSignal,
): Promise<ArchiveState | undefined> {
  const head = await headObject(object, signal);
  if (head === undefined) return undefined;
  const { StorageClass, ArchiveStatus, Restore = '', Metadata } = head;
  // An object keeps its storage class while a restored copy can be read.
  const isRestored = Restore.includes('ongoing-request="false"');
  const isArchived = ArchiveStatus !== undefined || (isArchiveClass(StorageClass) && !isRestored);
  return { advice: isArchived ? S3_REHYDRATE_ADVICE : undefined, summary: Metadata?.[SUMMARY_KEY] };
}

/** Returns undefined if the object does not exist. */
export async function statS3Object(object: S3Object, signal: AbortSignal): Promise<StoredObject | undefined> {
  const head = await headObject(object, signal);
  return head && { uploadId: head.Metadata?.[UPLOAD_ID_KEY] ?? '', version: head.ETag ?? '' };
}

async function headObject(
  object: S3Object,
  signal: AbortSignal,
): Promise<HeadObjectCommandOutput | undefined> {
  const request = describeObjectRequest(object, 'check', 's3:GetObject');
  const command = new HeadObjectCommand(toObjectParameters(object));
  return ignoreNotFound(sendCommand(object, request, command, signal));
}

/** S3 shows a lock only to credentials that may read it. For others, the object counts as unlocked. @throws RetainedError */
export async function requireUnlockedS3Object(object: S3Object, signal: AbortSignal): Promise<void> {
  const head = await headObject(object, signal).catch((error: unknown) => {
    // A lasting refusal must not stop retention. After an outage, a later run can check.
    if (!(error instanceof StoreError) || error.code === 'unreachable') throw error;
    // There is a lock, but its date is malformed.
    if (isUnreadableSuccess(error.cause)) throw error;
  });
  const retained = head && retainedError(formatObjectUrl(object), head);
  if (retained) throw retained;
}

/** Removes an object. Succeeds if it does not exist. @throws RetainedError if the bucket retains it */
export async function removeS3Object(object: S3Object, signal: AbortSignal): Promise<void> {
  await deleteObject(object, signal);
}

/** Removes an object, and then its version and its delete marker if the bucket allows that. */
export async function purgeS3Object(object: S3Object, signal: AbortSignal): Promise<void> {
  const head = await headObject(object, signal).catch(() => undefined);
  const marker = await deleteObject(object, signal);
  const request = describeObjectRequest(object, 'remove', 's3:DeleteObjectVersion');
  try {
    // The marker goes last: without it, a version that cannot be removed would be visible again.
    for (const VersionId of [head?.VersionId, marker].filter((id) => id !== undefined)) {
      const command = new DeleteObjectCommand({ ...toObjectParameters(object), VersionId });
      await sendCommand(object, request, command, signal);
    }
  } catch (error) {
    // A run needs no permission to delete versions.
    if (!(error instanceof StoreError)) throw error;
  }
}

/** @returns the version ID of the delete marker, if the bucket has versions */
async function deleteObject(object: S3Object, signal: AbortSignal): Promise<string | undefined> {
  const request = describeObjectRequest(object, 'remove', 's3:DeleteObject');
  try {
    const command = new DeleteObjectCommand(toObjectParameters(object));
    return (await sendCommand(object, request, command, signal)).VersionId;
  } catch (error) {
    signal.throwIfAborted();
    if (!isStoreError(error, 'access') && !isStoreError(error, 'other')) throw error;
    // S3 and similar servers report a locked object only as "access denied", so its metadata has to show the lock.
    const head = await headObject(object, signal).catch(() => undefined);
    signal.throwIfAborted();
    throw (head && retainedError(request.target, head, error)) ?? error;
  }
}

function retainedError(
  url: string,
  { ObjectLockMode, ObjectLockRetainUntilDate: until, ObjectLockLegalHoldStatus }: HeadObjectCommandOutput,
  cause?: unknown,
): RetainedError | undefined {
  if (ObjectLockLegalHoldStatus === 'ON') {
    const advice = 'It stays until the hold is released';
    return new RetainedError(`${url} is kept by the bucket: it has a legal hold`, advice, { cause });
  }
  // A lock that has expired by this clock is not the reason, unless the server's clock is behind.
  if (until === undefined || until.getTime() <= Date.now()) return undefined;
  const lock = `object lock, ${ObjectLockMode ?? 'of an unknown mode'}`;
  return new RetainedError(
    `${url} is kept by the bucket until ${formatTime(until)} (${lock})`,
    'A later run deletes it',
    { until, cause },
  );
}
