import { formatTime } from '../../util/format.ts';
import type { BorrowedChunk } from '../../util/streams.ts';
import { ignoreNotFound } from '../object-store/errors.ts';
import { formatObjectUrl } from '../object-store/location.ts';
import type { StoredObject } from '../object-store/upload.ts';
import { downloadRestObject, REST_UPLOAD_ID_KEY, type RestObject, sendStoreRequest } from '../rest/client.ts';
import { unexpectedResponseError } from '../rest/errors.ts';
import { HttpStatusError, openResponse, type RestResponse } from '../rest/requests.ts';
import { type ArchiveState, isStoreError, RetainedError, StoreError } from '../store.ts';
import { type AzureBlob, buildBlobUrl, describeBlobRequest } from './client.ts';
import { AZURE_ERROR_CODES, AZURE_REHYDRATE_ADVICE } from './errors.ts';

// Checks, reads and removes one blob.

/** Reads the properties of a blob; undefined if it does not exist. */
async function readProperties(
  blob: AzureBlob,
  signal: AbortSignal,
): Promise<RestResponse['headers'] | undefined> {
  const request = describeBlobRequest(blob, 'check', 'read');
  const response = await ignoreNotFound(
    sendStoreRequest(blob, request, { method: 'HEAD', url: buildBlobUrl(blob) }, signal),
  );
  if (response === undefined) return undefined;
  if (response.headers['x-ms-blob-type'] !== undefined) return response.headers;
  throw unexpectedResponseError(blob.client.explainer, request, 'its response does not describe a blob');
}

export async function statBlob(blob: AzureBlob, signal: AbortSignal): Promise<StoredObject | undefined> {
  const found = await readProperties(blob, signal);
  if (found === undefined) return undefined;
  return { uploadId: found[`x-ms-meta-${REST_UPLOAD_ID_KEY}`]?.toString() ?? '', version: found.etag ?? '' };
}

export const SUMMARY_HEADER = 'x-ms-meta-etcd_upkeep_summary';

export async function readBlobArchiveState(
  blob: AzureBlob,
  signal: AbortSignal,
): Promise<ArchiveState | undefined> {
  const found = await readProperties(blob, signal);
  if (found === undefined) return undefined;
  return {
    advice: found['x-ms-access-tier'] === 'Archive' ? AZURE_REHYDRATE_ADVICE : undefined,
    summary: found[SUMMARY_HEADER]?.toString(),
  };
}

/** Compares the size of a blob with what was sent. @throws StoreError `damaged` */
export async function checkStoredBlob(blob: AzureBlob, size: number, signal: AbortSignal): Promise<void> {
  const found = await readProperties(blob, signal);
  if (found !== undefined && Number(found['content-length']) === size) return;
  throw new StoreError(
    'damaged',
    `could not write ${formatObjectUrl(blob)}: the service stored ${found?.['content-length'] ?? 'none'} of ${size} bytes`,
    'Check any proxies in between',
  );
}

/** Reads a blob. @throws StoreError */
export function readBlob(blob: AzureBlob, signal: AbortSignal): AsyncGenerator<BorrowedChunk, void> {
  const request = describeBlobRequest(blob, 'read', 'read');
  const source: RestObject = {
    request,
    async openAt(offset, etag) {
      const headers = {
        ...(offset > 0 && { range: `bytes=${offset}-` }),
        ...(etag !== undefined && { 'if-match': etag }),
      };
      const response = await openResponse(
        blob.client,
        { method: 'GET', url: buildBlobUrl(blob), headers },
        signal,
      );
      if (response.headers['x-ms-blob-type'] !== undefined) return response;
      response.destroy();
      throw unexpectedResponseError(blob.client.explainer, request, 'its response is not a blob');
    },
    getVersion: ({ headers }) => headers.etag,
  };
  return downloadRestObject(blob.client, source, signal);
}

/**
 * Removes a blob. Succeeds if it does not exist.
 * @param etag the ETag that the blob must still have
 * @throws RetainedError if the container keeps it
 */
export async function removeBlob(blob: AzureBlob, signal: AbortSignal, etag?: string): Promise<void> {
  const headers = etag === undefined ? {} : { 'if-match': etag };
  const request = { method: 'DELETE', url: buildBlobUrl(blob), headers } as const;
  try {
    await sendStoreRequest(blob, describeBlobRequest(blob, 'remove', 'delete'), request, signal);
  } catch (error) {
    if (isStoreError(error, 'not-found')) return;
    if (!isStoreError(error, 'retained')) throw error;
    throw await retainedError(blob, signal, error);
  }
}

/** Finds out until when the container keeps a blob. */
async function retainedError(blob: AzureBlob, signal: AbortSignal, cause: unknown): Promise<RetainedError> {
  const url = formatObjectUrl(blob);
  const code =
    cause instanceof StoreError && cause.cause instanceof HttpStatusError ? cause.cause.server.name : '';
  const [, why, next] = AZURE_ERROR_CODES[code] ?? [];
  // A blob does not report the legal hold of its container.
  if (next !== undefined && code !== 'BlobImmutableDueToPolicy')
    return new RetainedError(`${url} is kept by the container: ${why}`, next, { cause });
  const found = (await readProperties(blob, signal)) ?? {};
  const until = new Date(found['x-ms-immutability-policy-until-date']?.toString() ?? '');
  if (found['x-ms-legal-hold'] === 'true') {
    const advice = 'It stays until the hold is released';
    return new RetainedError(`${url} is kept by the container: it has a legal hold`, advice, { cause });
  }
  // A blob does not report the policy of its container.
  const isDated = !Number.isNaN(until.getTime());
  const when = isDated ? ` until ${formatTime(until)}` : '';
  return new RetainedError(
    `${url} is kept by the container${when} (its immutability policy)`,
    'A later run deletes it',
    { cause, ...(isDated && { until }) },
  );
}
