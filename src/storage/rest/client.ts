import type { IncomingMessage } from 'node:http';
import { withTimeout } from '../../util/async.ts';
import type { BorrowedChunk } from '../../util/streams.ts';
import {
  downloadObject,
  type DownloadProgress,
  type DownloadSource,
  parseContentRange,
} from '../object-store/download.ts';
import { requestFailedError } from '../object-store/errors.ts';
import type { ObjectClient, StoreRequest } from '../object-store/service.ts';
import { StoreError } from '../store.ts';
import { type ErrorExplainer, toStoreError } from './errors.ts';
import {
  HttpStatusError,
  isTransient,
  requestWithRetries,
  type RestClient,
  type RestRequest,
  type RestResponse,
} from './requests.ts';

/** A REST client that can convert its errors into a `StoreError`. */
export interface RestStoreClient extends RestClient, ObjectClient, ErrorExplainer {}

/** The metadata key for the ID of an object's upload. Azure allows no hyphen in it, so it differs from the key in S3. */
export const REST_UPLOAD_ID_KEY = 'etcd_upkeep_upload';

/** The services may need minutes for a large object. */
const REQUEST_TIMEOUT_MS = 600_000;

/** Sends a request, and retries it after a transient error. @throws StoreError; the signal's reason */
export const sendStoreRequest = (
  { client }: { readonly client: RestStoreClient },
  description: StoreRequest,
  request: RestRequest,
  signal: AbortSignal,
): Promise<RestResponse> =>
  withStoreErrors(client, description, signal, (timeout) => requestWithRetries(client, request, timeout));

/** Runs `work` with the timeout of a request, and converts its errors. @throws StoreError; the signal's reason */
export async function withStoreErrors<T>(
  explainer: ErrorExplainer,
  description: StoreRequest,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  signal.throwIfAborted();
  const why = `the server took longer than ${REQUEST_TIMEOUT_MS / 1000} s`;
  const timeoutError = () =>
    requestFailedError(description, ['unreachable', why, 'Check the network between it and this node']);
  try {
    return await withTimeout(REQUEST_TIMEOUT_MS, timeoutError, work, signal);
  } catch (error) {
    signal.throwIfAborted();
    throw toStoreError(explainer, description, error);
  }
}

/**
 * Requests an object from this offset on.
 * @param version the version that the object must still have; undefined for the first request
 */
export type OpenAt = (offset: number, version: string | undefined) => Promise<IncomingMessage>;

/**
 * Reads an object, and resumes after a broken connection.
 * @param versionHeader the header with the ETag or the generation
 * @throws StoreError; the signal's reason
 */
export function downloadRestObject(
  client: RestStoreClient,
  request: StoreRequest,
  versionHeader: string,
  openAt: OpenAt,
  signal: AbortSignal,
): AsyncGenerator<BorrowedChunk, void> {
  const source: DownloadSource = {
    open: (progress) =>
      withStoreErrors(client, request, signal, () => openRange(request, versionHeader, openAt, progress)),
    canResume: isTransient,
    toError: (error) => toStoreError(client, request, error),
  };
  return downloadObject(source, signal);
}

async function openRange(
  { target }: StoreRequest,
  versionHeader: string,
  openAt: OpenAt,
  progress: DownloadProgress,
): Promise<IncomingMessage> {
  const { offset, version } = progress;
  const response = await openAt(offset, version).catch((error: unknown) => {
    if (version === undefined || !(error instanceof HttpStatusError) || error.response.status !== 412)
      throw error;
    throw new StoreError('changed', `${target} changed while it was read`, 'Try again');
  });
  const { headers, statusCode } = response;
  // These services always report the size. NaN equals nothing, so a response without one is refused.
  const { from, total = Number.NaN } =
    statusCode === 206
      ? parseContentRange(headers['content-range'] ?? '')
      : { from: 0, total: Number(headers['content-length']) };
  const found = headers[versionHeader]?.toString();
  progress.version ??= found;
  progress.size ??= total;
  if (from === offset && total === progress.size && found === progress.version) return response;
  response.destroy();
  throw new StoreError(
    'other',
    `could not read ${target} from byte ${offset} on: the response has a different range than requested, or no length`,
    'Check the proxies between this node and the server',
  );
}
