import { Readable } from 'node:stream';
import { getCACertificates } from 'node:tls';
import {
  type $Command,
  S3Client,
  type S3ClientConfig,
  type S3ClientResolvedConfig,
  type ServiceInputTypes,
  type ServiceOutputTypes,
} from '@aws-sdk/client-s3';
import type {
  S3Access,
  S3ObjectSettings,
  S3OwnSettings,
  S3StoreConfig,
} from '../../config/stores/s3-store.ts';
import { withAbort } from '../../util/async.ts';
import { createAgents } from '../../util/http.ts';
import { listDefaultCas } from '../../util/trust.ts';
import {
  type BucketDirectory,
  type BucketObject,
  describeRequest,
  type ObjectClient,
  toObjectKey,
} from '../object-store/service.ts';
import type { PartLimits } from '../object-store/upload.ts';
import { addCredentialCheck } from './credentials.ts';
import { describeEndpointPath, type S3Request, s3TimeoutError, toS3Error } from './errors.ts';
import { checkResponses, limitResponses } from './responses.ts';

/** How often one request is sent at most. */
const MAX_ATTEMPTS = 9;
/** The pauses double each time, and are up to twice as long at random. Together they take 4 to 9 s, as for the other stores. */
const FIRST_PAUSE_MS = 17;
/** If the server asks to slow down, they take about 45 s. */
const FIRST_THROTTLED_PAUSE_MS = 333;
const MAX_PAUSE_MS = 10_000;
/** After this many requests in a row have used all their attempts, the server is down, and the next ones fail at once. */
const MAX_EXHAUSTED = 16;

const createToken = (retries: number, pauseMs: number) => ({
  getRetryCount: () => retries,
  getRetryDelay: () => pauseMs,
});

/**
 * Creates the retry strategy of one client. The SDK's own does not survive an outage of two seconds: its pauses can be
 * near zero, and concurrent requests share a budget of 35 retries.
 */
function createRetryStrategy(): NonNullable<S3ClientConfig['retryStrategy']> {
  let exhausted = 0;
  return {
    acquireInitialRetryToken: async () => createToken(0, 0),
    async refreshRetryTokenForRetry(token, { errorType, retryAfterHint }) {
      const retries = token.getRetryCount();
      if (errorType !== 'TRANSIENT' && errorType !== 'THROTTLING') throw new Error('not retryable');
      const isLast = retries + 1 >= MAX_ATTEMPTS;
      if (isLast) exhausted += 1;
      // The SDK then throws the error of the last attempt.
      if (isLast || (retries === 0 && exhausted >= MAX_EXHAUSTED)) throw new Error('no attempt is left');
      const firstMs = errorType === 'THROTTLING' ? FIRST_THROTTLED_PAUSE_MS : FIRST_PAUSE_MS;
      const pauseMs = firstMs * 2 ** retries * (1 + Math.random());
      const askedMs = (retryAfterHint?.getTime() ?? 0) - Date.now();
      return createToken(retries + 1, Math.min(Math.max(pauseMs, askedMs), MAX_PAUSE_MS));
    },
    recordSuccess() {
      exhausted = 0;
    },
  };
}

export interface S3StoreClient extends ObjectClient {
  readonly sdk: S3Client;
  readonly settings: S3ObjectSettings;
  /** For messages. Undefined for AWS. */
  readonly endpoint: string | undefined;
  /** How long a request may take until its response arrives, all attempts together. */
  readonly requestTimeoutMs: number;
}

export type S3Directory = BucketDirectory<S3StoreClient>;
export type S3Object = BucketObject<S3StoreClient>;

const CONNECT_TIMEOUT_MS = 10_000;
/** How long a connection may be idle. Some servers are silent while they put a large object together. */
const SILENCE_TIMEOUT_MS = 120_000;
/** S3 may need minutes to complete a large upload, and sends spaces meanwhile. */
const REQUEST_TIMEOUT_MS = 600_000;

/**
 * Creates a client. It finds credentials and endpoint in the SDK's own way: variables, files, web identity, instance. STS
 * is reached through the same agents; requests to this machine (instance metadata, an agent in the pod) never are.
 */
export function createS3Client(config: S3StoreConfig, requestTimeoutMs = REQUEST_TIMEOUT_MS): S3StoreClient {
  const { forcePathStyle, access } = config;
  const sdk = new S3Client({
    forcePathStyle,
    ...(access?.region !== undefined && { region: access.region }),
    ...toOwnClientConfig(access?.own),
    maxAttempts: MAX_ATTEMPTS,
    retryStrategy: createRetryStrategy(),
    requestHandler: {
      connectionTimeout: CONNECT_TIMEOUT_MS,
      socketTimeout: SILENCE_TIMEOUT_MS,
      ...createAgents(access?.proxies, { keepAlive: true, ...listTrustedCertificates(access) }),
    },
    // With it the SDK opens a new connection for every part, and `prepare` has checked the permissions already.
    expectContinueHeader: false,
    // What is read is compared with the manifest anyway, and Garage reports checksums that the SDK refuses.
    responseChecksumValidation: 'WHEN_REQUIRED',
  });
  addCredentialCheck(sdk, access);
  limitResponses(sdk);
  checkResponses(sdk);
  sendInChunks(sdk);
  return { scheme: 's3', sdk, settings: config, endpoint: access?.endpoint, requestTimeoutMs };
}

/** Returns the settings that the client of a second store must not read from the variables of the first one. */
function toOwnClientConfig({ endpoint, checksums, credentials }: S3OwnSettings = {}): S3ClientConfig {
  return {
    // The SDK refuses these two with any custom endpoint, so they can only apply to the first store.
    ...(endpoint !== undefined && { endpoint, useFipsEndpoint: false, useDualstackEndpoint: false }),
    ...(checksums !== undefined && { requestChecksumCalculation: checksums }),
    // Region and endpoint can be in a profile, too.
    ...(credentials && { profile: credentials.profile ?? 'default', ignoreConfiguredEndpointUrls: true }),
  };
}

/** As with the AWS command, the bundle replaces the public roots. Those of NODE_EXTRA_CA_CERTS stay. */
function listTrustedCertificates(access: S3Access | undefined): { ca?: string[] } {
  if (access?.ca === undefined) return {};
  return { ca: [access.ca, ...(access.own?.keepsPublicCas ? listDefaultCas() : getCACertificates('extra'))] };
}

/** S3's minimum for every part but the last, and its maximum number. Its limit of 5 TiB for an object is never reached. */
export const S3_PART_LIMITS: PartLimits = {
  minPartBytes: 5 * 2 ** 20,
  maxParts: 10_000,
  label: 'an upload to S3',
};

/** How much of a large body is handed to the connection at once. */
const CHUNK_BYTES = 2 ** 19;

/**
 * Makes a client send large parts in chunks. Node encrypts each write in one go, which takes more than twice
 * the memory of the part. For parts of the usual size that is little, and chunks cost a tenth more CPU time. Each
 * attempt gets a new stream, so a request can still be sent again.
 */
function sendInChunks(client: S3Client): void {
  client.middlewareStack.add(
    (next) => (args) => {
      const { request } = args;
      if (!hasLargeBody(request)) return next(args);
      const body = Readable.from(splitIntoChunks(request.body), {
        objectMode: false,
        highWaterMark: CHUNK_BYTES,
      });
      return next({ ...args, request: { ...request, body } });
    },
    { name: 'sendInPieces', step: 'deserialize', priority: 'low' },
  );
}

function hasLargeBody(request: unknown): request is { readonly body: Uint8Array } {
  const { body }: { body?: unknown } = Object(request);
  return body instanceof Uint8Array && body.length > S3_PART_LIMITS.minPartBytes;
}

function* splitIntoChunks(bytes: Uint8Array): Generator<Uint8Array, void> {
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.subarray(at, at + CHUNK_BYTES);
}

type S3Command<Input extends ServiceInputTypes, Output extends ServiceOutputTypes> = $Command<
  Input,
  Output,
  S3ClientResolvedConfig,
  ServiceInputTypes,
  ServiceOutputTypes
>;

/**
 * Sends a command. The signal and the client's timeout abort it. For an object that is read, the timeout ends when its
 * first bytes come.
 * @throws StoreError for what S3, the network or the SDK refuse, and for responses that are not S3's; the signal's reason
 */
export async function sendCommand<Input extends ServiceInputTypes, Output extends ServiceOutputTypes>(
  { client: { sdk, requestTimeoutMs } }: S3Directory,
  request: S3Request,
  command: S3Command<Input, Output>,
  signal: AbortSignal,
): Promise<Output> {
  signal.throwIfAborted();
  // Not `withTimeout`: an object may be read for longer, and its signal stays that of the request.
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), requestTimeoutMs);
  const abortSignal = AbortSignal.any([signal, timeout.signal]);
  // Only the SDK knows whether it puts the bucket into the host name.
  let host: string | undefined;
  command.middlewareStack.add(
    (next) => (args) => {
      if (!sdk.config.forcePathStyle) host = Object(args.request).hostname;
      return next(args);
    },
    { step: 'build' },
  );
  try {
    // `withAbort`, because the SDK checks the signal only after its pause before another attempt.
    return await withAbort(sdk.send(command, { abortSignal }), abortSignal);
  } catch (error) {
    signal.throwIfAborted();
    if (timeout.signal.aborted) throw s3TimeoutError(request, requestTimeoutMs);
    throw toS3Error({ ...request, host }, error);
  } finally {
    clearTimeout(timer);
  }
}

/** Describes a request on an object, for messages. */
export const describeObjectRequest = (object: S3Object, action: string, permission: string): S3Request => ({
  ...describeRequest(object, action, permission),
  resource: `arn:aws:s3:::${object.bucket}/${object.prefix}*`,
});

/** Describes a request on the bucket, for messages. */
export const describeBucketRequest = (
  directory: S3Directory,
  action: string,
  permission: string,
): S3Request => ({
  ...describeRequest(directory, action, permission),
  resource: `arn:aws:s3:::${directory.bucket}`,
  endpointPath: describeEndpointPath(directory.client.endpoint, directory.bucket),
});

/** Returns the parameters with which a command addresses an object. */
export const toObjectParameters = (object: S3Object): { Bucket: string; Key: string } => ({
  Bucket: object.bucket,
  Key: toObjectKey(object),
});
