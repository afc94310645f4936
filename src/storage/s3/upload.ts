import { getFips, hash } from 'node:crypto';
import {
  AbortMultipartUploadCommand,
  type CompletedPart,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  type CreateMultipartUploadCommandInput,
  PutObjectCommand,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import type { S3ObjectSettings } from '../../config/stores/s3-store.ts';
import { DAY_MS } from '../../util/async.ts';
import { ignoreNotFound } from '../object-store/errors.ts';
import { formatObjectUrl, type ObjectMetadata, type PartsUpload } from '../object-store/service.ts';
import { isStoreError, StoreError } from '../store.ts';
import {
  describeObjectRequest,
  S3_PART_LIMITS,
  type S3Object,
  sendCommand,
  toObjectParameters,
} from './client.ts';
import type { S3Request } from './errors.ts';
import { buildObjectMetadata } from './objects.ts';

const describeWrite = (object: S3Object): S3Request => describeObjectRequest(object, 'write', 's3:PutObject');

/** Makes a request depend on the name being free; empty for servers without conditional writes. */
interface Condition {
  readonly IfNoneMatch?: '*';
}

/** Sends a request that publishes an object, on the condition that there is none of that name. */
const sendIfAbsent = (publishWith: (condition: Condition) => Promise<unknown>): Promise<unknown> =>
  publishWith({ IfNoneMatch: '*' }).catch((error: unknown) => {
    if (!isStoreError(error, 'not-implemented')) throw error;
    return publishWith({}); // the check before the write has to suffice
  });

export async function putS3Object(
  object: S3Object,
  body: Uint8Array,
  metadata: ObjectMetadata,
  signal: AbortSignal,
): Promise<void> {
  const input = {
    ...buildNewObjectParameters(object, metadata),
    ...(await buildChecksumParameter(object, body)),
    Body: body,
  };
  await sendIfAbsent((condition) =>
    sendCommand(object, describeWrite(object), new PutObjectCommand({ ...input, ...condition }), signal),
  );
}

const buildNewObjectParameters = (object: S3Object, metadata: ObjectMetadata) => ({
  ...toObjectParameters(object),
  ...toSdkSettings(object.client.settings, Date.now()),
  Metadata: buildObjectMetadata(metadata),
});

type ObjectSettings = Pick<
  CreateMultipartUploadCommandInput,
  | 'ServerSideEncryption'
  | 'SSEKMSKeyId'
  | 'StorageClass'
  | 'ObjectLockMode'
  | 'ObjectLockRetainUntilDate'
  | 'Tagging'
>;

/** Returns the settings of a new object, as S3 names them. `now`: when its object lock begins, in milliseconds since 1970. */
function toSdkSettings(settings: S3ObjectSettings, now: number): ObjectSettings {
  const { serverSideEncryption, kmsKeyId, storageClass, objectLock, tags } = settings;
  const tagging = Object.entries(tags)
    .map((tag) => tag.map(encodeURIComponent).join('='))
    .join('&');
  return {
    ...(serverSideEncryption !== undefined && { ServerSideEncryption: serverSideEncryption }),
    ...(kmsKeyId !== undefined && { SSEKMSKeyId: kmsKeyId }),
    ...(storageClass !== undefined && { StorageClass: storageClass }),
    ...(objectLock !== undefined && {
      ObjectLockMode: objectLock.mode,
      ObjectLockRetainUntilDate:
        'until' in objectLock ? objectLock.until : new Date(now + objectLock.days * DAY_MS),
    }),
    ...(tagging !== '' && { Tagging: tagging }),
  };
}

/**
 * Begins an upload in parts, of which nothing is visible before it is completed.
 *
 * Not with `Upload` of @aws-sdk/lib-storage: that cannot abort its requests and wait until the bucket is clean again, so a
 * run would leave parts behind; and it takes new memory for every part.
 */
export async function beginMultipart(
  object: S3Object,
  uploadId: string,
  signal: AbortSignal,
): Promise<PartsUpload> {
  // The SDK sends checksums unless AWS_REQUEST_CHECKSUM_CALCULATION forbids it. An upload in parts has to announce them.
  const algorithm: Algorithm = (await sendsChecksums(object)) ? { ChecksumAlgorithm: 'CRC32' } : {};
  const command = new CreateMultipartUploadCommand({
    ...buildNewObjectParameters(object, { uploadId }),
    ...algorithm,
  });
  const { UploadId } = await sendCommand(object, describeWrite(object), command, signal);
  if (isUploadId(UploadId)) return new Multipart(object, UploadId, algorithm);
  throw new StoreError(
    'not-a-store',
    `could not write ${formatObjectUrl(object)}: the server started an upload without an ID`,
    'Check the server and any proxies in between',
  );
}

declare const UPLOAD: unique symbol;

/** The ID of an upload, never empty: without it, the request that aborts an upload deletes the object of that name. */
type UploadId = string & { readonly [UPLOAD]: true };

export const isUploadId = (id: string | undefined): id is UploadId => id !== undefined && id.trim() !== '';

type Algorithm = { ChecksumAlgorithm?: 'CRC32' };

/** An upload in parts. Each call takes the signal that aborts it. */
class Multipart implements PartsUpload {
  readonly #object: S3Object;
  readonly #id: UploadId;
  readonly #algorithm: Algorithm;
  readonly #parts: CompletedPart[] = [];

  constructor(object: S3Object, id: UploadId, algorithm: Algorithm) {
    this.#object = object;
    this.#id = id;
    this.#algorithm = algorithm;
  }

  /** Sends the next part. The bytes must not change until it resolves. */
  async sendPart(bytes: Uint8Array, signal: AbortSignal): Promise<void> {
    const { maxParts } = S3_PART_LIMITS;
    const part: CompletedPart = { PartNumber: this.#parts.length + 1 };
    if (this.#parts.push(part) > maxParts) {
      throw new StoreError(
        'too-large',
        `${formatObjectUrl(this.#object)} has more than ${maxParts} parts, which S3 does not accept`,
        'Compress backups (BACKUP_COMPRESSION=zstd), or use another store',
      );
    }
    const command = new UploadPartCommand({
      ...toUploadParameters(this.#object, this.#id),
      ...this.#algorithm,
      ...(await buildChecksumParameter(this.#object, bytes)),
      PartNumber: part.PartNumber,
      Body: bytes,
    });
    const request = describeWrite(this.#object);
    const { ETag, ChecksumCRC32 } = await sendCommand(this.#object, request, command, signal);
    Object.assign(part, { ETag }, ChecksumCRC32 && { ChecksumCRC32 });
  }

  async complete(last: Uint8Array, signal: AbortSignal): Promise<void> {
    await this.sendPart(last, signal);
    const input = { ...toUploadParameters(this.#object, this.#id), MultipartUpload: { Parts: this.#parts } };
    await sendIfAbsent((condition) =>
      sendCommand(
        this.#object,
        describeWrite(this.#object),
        new CompleteMultipartUploadCommand({ ...input, ...condition }),
        signal,
      ),
    );
  }

  abort(signal: AbortSignal): Promise<void> {
    return abortUpload(this.#object, this.#id, signal);
  }
}

const toUploadParameters = (object: S3Object, id: UploadId) => ({
  ...toObjectParameters(object),
  UploadId: id,
});

/** Aborts an upload and removes its parts. Succeeds if it does not exist. */
export async function abortUpload(object: S3Object, id: UploadId, signal: AbortSignal): Promise<void> {
  const request = describeObjectRequest(object, 'abort the upload of', 's3:AbortMultipartUpload');
  const command = new AbortMultipartUploadCommand(toUploadParameters(object, id));
  await ignoreNotFound(sendCommand(object, request, command, signal));
}

/** Returns whether the SDK sends checksums of its own: it does unless AWS_REQUEST_CHECKSUM_CALCULATION is WHEN_REQUIRED. */
const sendsChecksums = async ({ client }: S3Object): Promise<boolean> =>
  (await client.sdk.config.requestChecksumCalculation()) === 'WHEN_SUPPORTED';

/** The suffix of a directory bucket's name. These buckets support no Content-MD5, and no object lock. */
const DIRECTORY_BUCKET = '--x-s3';

/**
 * Returns the MD5 of a body, if the SDK sends no checksum of its own. A bucket with object lock refuses a body without either,
 * also if the lock is the bucket's default. Every S3 server supports Content-MD5, so it is sent without checking for a lock.
 */
async function buildChecksumParameter(object: S3Object, body: Uint8Array): Promise<{ ContentMD5?: string }> {
  if ((await sendsChecksums(object)) || object.bucket.endsWith(DIRECTORY_BUCKET) || getFips() === 1)
    return {};
  return { ContentMD5: hash('md5', body, 'base64') };
}
