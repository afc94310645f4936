import { Failure, formatError, isBug } from '../../errors.ts';
import { adviseOnServiceName } from '../../util/http.ts';
import {
  CHANGED_WHILE_READ,
  formatErrorDetails,
  getErrorName,
  NAME_TAKEN_ADVICE,
  OBJECT_NOT_FOUND,
  PROXY_ADVICE,
  PROXY_NEEDS_LOGIN,
  requestFailedError,
  sanitizeDetail,
  SERVER_OVERLOADED,
} from '../object-store/errors.ts';
import type { StoreRequest } from '../object-store/service.ts';
import type { Explanation, StoreError } from '../store.ts';
import { NotS3Response } from './responses.ts';

/** What an error message says about a request. */
export interface S3Request extends StoreRequest {
  /** The resource on which the permission is needed, as IAM names it. */
  readonly resource: string;
}

/**
 * Turns an error of S3, of the network or of the SDK into a `StoreError`. Returns a bug, and what is a `Failure` already,
 * unchanged.
 */
export function toS3Error(request: S3Request, error: unknown): unknown {
  if (!(error instanceof Error) || error instanceof Failure || isBug(error)) return error;
  if (error instanceof NotS3Response || isUnreadableSuccess(error)) {
    const [code, why, advice] = NOT_S3;
    const reason = error instanceof NotS3Response ? error.message : 'its response cannot be read';
    return requestFailedError(request, [code, `${why} (${reason})`, advice], error);
  }
  if (error instanceof ProxyFault)
    return requestFailedError(request, ['unreachable', error.message, PROXY_ADVICE], error);
  const [code, why, advice] = explain(request, error);
  const storeError = requestFailedError(
    request,
    [isNotImplemented(error) ? 'not-implemented' : code, `${why}${formatS3Details(error)}`, advice],
    error,
  );
  return NOT_SENT.has(getErrorName(error))
    ? new Failure('configuration', 'config-invalid', storeError.message, { cause: error })
    : storeError;
}

export const s3TimeoutError = (request: S3Request, ms: number): StoreError =>
  requestFailedError(request, [
    'unreachable',
    `the server took longer than ${ms / 1000} s`,
    'Check the server, and the network between it and this node',
  ]);

/** Returns whether the request succeeded, but the SDK could not read the response. */
function isUnreadableSuccess(error: Error): boolean {
  if (!('$response' in error) || '$fault' in error) return false;
  const status: unknown = Object(error.$response).statusCode;
  return typeof status === 'number' && status < 300;
}

/** A configured proxy failed. The message says which one, and how. */
export class ProxyFault extends Error {
  override readonly name = 'ProxyFault';
}

/** The server is not S3: a console, a login page, a page of a proxy. Nothing is concluded from its responses. */
const NOT_S3: Explanation = [
  'not-a-store',
  'this server does not speak S3',
  'Check AWS_ENDPOINT_URL_S3, which needs the port of S3, not that of a console, and any proxies in between',
];

/** Errors that the SDK and Node throw before they send anything: the settings are wrong. */
const NOT_SENT: ReadonlySet<string> = new Set(['EndpointError', 'ERR_INVALID_URL', 'ERR_INVALID_CHAR']);

function explain(request: S3Request, error: Error): Explanation {
  const name = getErrorName(error);
  const isWrite = request.permission === 's3:PutObject';
  if (name === 'PreconditionFailed')
    // A new object must not exist yet; an object whose download is resumed must not have changed.
    return isWrite
      ? ['taken', 'the name is taken', NAME_TAKEN_ADVICE]
      : ['changed', 'it was modified concurrently', 'Check which program writes there'];
  if (name === 'SignatureDoesNotMatch' && isWrite) return WRONG_SIGNATURE_OF_WRITE;
  if (name === 'ENOTFOUND' || name === 'EAI_AGAIN') return explainUnresolved(request, error);
  return (
    explainErrorName(name) ??
    explainRegion(error) ??
    // Only writes have checksums.
    (isNotImplemented(error) ? (isWrite ? UNSUPPORTED_CHECKSUMS : UNKNOWN_REQUEST) : undefined) ??
    explainStatus(request, error) ??
    (isWrite ? REFUSED_WRITE : REFUSED)
  );
}

function explainUnresolved({ target }: S3Request, error: Error): Explanation {
  const host = 'hostname' in error ? String(error.hostname) : '';
  const advice = [adviseOnServiceName(error) ?? 'Check AWS_ENDPOINT_URL_S3, AWS_REGION and DNS'];
  if (host.startsWith(`${target.split('/')[2]}.`) && !host.includes('.amazonaws.'))
    advice.push("To omit the bucket's name from the host name, add forcePathStyle=true to BACKUP_STORE");
  return ['unreachable', "the server's host name cannot be resolved", advice.join('. ')];
}

/** The explanation for servers that support less than AWS. Mostly the checksums that the SDK adds are the cause. */
const UNSUPPORTED_CHECKSUMS: Explanation = [
  'not-implemented',
  'the server does not support part of the request, probably the checksums of the AWS SDK',
  'Set AWS_REQUEST_CHECKSUM_CALCULATION=WHEN_REQUIRED, which Cloudflare R2, Backblaze B2 and others need. If it is set, check what else the server does not support',
];

const UNKNOWN_REQUEST: Explanation = [
  'not-implemented',
  'the server, or a proxy in front of it, does not support this request',
  'Check whether this server supports it, and the URL in AWS_ENDPOINT_URL_S3',
];

const REFUSED: Explanation = ['other', 'the server or the AWS SDK refused it', 'Look up this error'];

const REFUSED_WRITE: Explanation = [
  'other',
  'the server or the AWS SDK refused it',
  'Look up this error. A server other than AWS may need AWS_REQUEST_CHECKSUM_CALCULATION=WHEN_REQUIRED',
];

/** Servers without conditional writes report it in one of these ways. */
function isNotImplemented(error: Error): boolean {
  const status = getHttpStatus(error);
  return (
    status === 501 ||
    error.name === 'NotImplemented' ||
    (status === 400 && /if-none-match/i.test(error.message))
  );
}

function explainRegion(error: Error): Explanation | undefined {
  const wrong =
    /^(PermanentRedirect|TemporaryRedirect|AuthorizationHeaderMalformed|IllegalLocationConstraint)/;
  const header = getHeader(error, 'x-amz-bucket-region') ?? '';
  const region = /^[a-z0-9-]{1,40}$/.test(header) ? header : undefined;
  if (!wrong.test(error.name) && (region === undefined || !isRedirect(error))) return undefined;
  const advice = region === undefined ? 'Set AWS_REGION to that of the bucket' : `Set AWS_REGION=${region}`;
  return ['other', 'the bucket is in another region', advice];
}

function isRedirect(error: Error): boolean {
  const status = getHttpStatus(error);
  return status !== undefined && status >= 300 && status < 400;
}

/** Explains an error by its status alone: the response may come from a proxy in front of the server. */
function explainStatus(request: S3Request, error: Error): Explanation | undefined {
  const status = getHttpStatus(error);
  if (status === undefined) return undefined;
  if (isRedirect(error)) {
    // The host alone: the rest of the URL may contain a signature.
    const host = URL.parse(getHeader(error, 'location') ?? '')?.host ?? 'another place';
    const advice = 'Correct AWS_ENDPOINT_URL_S3, or check any proxies in between';
    return ['other', `the server redirects to ${host}, and redirects are not followed`, advice];
  }
  if (status === 401 || status === 403) return explainAccessDenied(request, error);
  if (status === 429 || status >= 500) return SERVER_OVERLOADED;
  return STATUSES[status] ?? (isUnreadable(error) ? NOT_S3 : undefined);
}

const KMS_DENIED: Explanation = [
  'access',
  'access to the KMS key is denied',
  'Allow kms:GenerateDataKey and kms:Decrypt on the key',
];

function explainAccessDenied({ permission, resource }: S3Request, error: Error): Explanation {
  if (error.message.includes('perform: kms:')) return KMS_DENIED;
  const isExplicit = error.message.includes('explicit deny');
  const advice = isExplicit
    ? ['Change the Deny statement of that policy: no Allow overrides it']
    : [`Allow ${permission} on ${resource} for the credentials of this job`];
  // The response does not say which condition of a policy failed.
  if (permission === 's3:PutObject')
    advice.push(
      'objectLockMode also needs s3:PutObjectRetention. If a policy requires encryption, set serverSideEncryption in BACKUP_STORE to match it',
    );
  if (isUnreadable(error))
    advice.push('A wrong key, or a proxy or an ingress in front of the server, can also be the cause');
  // Servers report a locked object as "access denied", too, unless the job may read the lock.
  if (permission === 's3:DeleteObject' && !isExplicit)
    advice.push(
      'An object lock can also be the cause: this message reports it if s3:GetObjectRetention and s3:GetObjectLegalHold are allowed',
    );
  return ['access', isExplicit ? 'a policy denies it explicitly' : 'access denied', advice.join('. ')];
}

const STATUSES: Record<number, Explanation> = {
  407: PROXY_NEEDS_LOGIN,
  411: UNSUPPORTED_CHECKSUMS,
  413: [
    'too-large',
    'the server, or a proxy in front of it, does not accept a request of this size',
    'Allow requests of 6 MiB there (nginx: client_max_body_size), or more for a database above 48 GiB',
  ],
};

/** Returns the HTTP status of the response; undefined if none came. */
export function getHttpStatus(error: Error): number | undefined {
  return getMetadata(error, 'httpStatusCode');
}

/** Reads a number that the SDK adds as `$metadata` to what it throws, also to errors of Node. */
function getMetadata(error: Error, field: 'httpStatusCode' | 'attempts'): number | undefined {
  const value: unknown = '$metadata' in error ? Object(error.$metadata)[field] : undefined;
  return typeof value === 'number' ? value : undefined;
}

function getHeader(error: Error, name: string): string | undefined {
  const response = '$response' in error ? Object(error.$response) : {};
  const value: unknown = Object(response.headers)[name];
  return typeof value === 'string' ? value : undefined;
}

/**
 * Returns whether the body of the response is not S3's XML, but a page of a proxy, JSON, or empty. The message of the error is
 * then about the SDK's parser.
 */
function isUnreadable(error: Error): boolean {
  return getHttpStatus(error) !== undefined && /^(Error|SyntaxError|Unknown)$/.test(getErrorName(error));
}

/** Formats what the server or the system reported, in brackets and without secrets. */
export function formatS3Details(error: Error): string {
  const details = isUnreadable(error)
    ? [`HTTP ${getHttpStatus(error)}`, describeContentType(error)]
    : [getErrorName(error), sanitizeDetail(formatError(error))];
  return formatErrorDetails(details, getMetadata(error, 'attempts') ?? 1);
}

function describeContentType(error: Error): string {
  const [type = ''] = (getHeader(error, 'content-type') ?? '').split(';');
  return /^[\w.+-]+\/[\w.+-]+$/.test(type) && !type.endsWith('/xml') ? `${type} instead of XML` : '';
}

const CREDENTIALS =
  'Check the credentials (AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN, or the role of the pod)';

export const S3_REHYDRATE_ADVICE =
  'Rehydrate the backup and its manifest (.json), which can take 48 hours: ' +
  'aws s3api restore-object --restore-request Days=7 --bucket BUCKET --key KEY (in Intelligent-Tiering: {} instead of Days=7)';

/** Google's S3 interface reports the SDK's checksum headers as a wrong signature. */
const WRONG_SIGNATURE_OF_WRITE: Explanation = [
  'access',
  'the secret key does not belong to the access key, or the server does not support the checksums of the AWS SDK',
  `For Google Cloud Storage, use a gs:// URL, or set AWS_REQUEST_CHECKSUM_CALCULATION=WHEN_REQUIRED. ${CREDENTIALS}`,
];
const UNKNOWN_KEY: Explanation = ['access', 'the server does not recognize the access key', CREDENTIALS];
const DISABLED: Explanation = [
  'access',
  'the account or the bucket is disabled',
  'Check the billing, or ask the provider',
];

/** The names that S3 servers, the network and the SDK give their errors. */
const NAMES: Record<string, Explanation> = {
  NoSuchBucket: [
    'no-store',
    'the bucket does not exist',
    'Create it, or correct BACKUP_STORE or AWS_ENDPOINT_URL_S3',
  ],
  InvalidAccessKeyId: UNKNOWN_KEY,
  XAdminUserNotFound: UNKNOWN_KEY,
  SignatureDoesNotMatch: ['access', 'the secret key does not belong to the access key', CREDENTIALS],
  ExpiredToken: ['access', 'the session token has expired', CREDENTIALS],
  InvalidToken: ['access', 'the session token is not valid', CREDENTIALS],
  TokenRefreshRequired: ['access', 'the session token has expired', CREDENTIALS],
  AllAccessDisabled: DISABLED,
  AccountProblem: DISABLED,
  NotSignedUp: DISABLED,
  InvalidBucketName: ['no-store', 'the name of the bucket is not valid', 'Correct BACKUP_STORE'],
  InvalidStorageClass: [
    'other',
    'the server does not have this storage class',
    'Correct storageClass in BACKUP_STORE',
  ],
  RequestTimeout: [
    'unreachable',
    'the request arrived too slowly',
    'Check the network between this node and the server',
  ],
  ConditionalRequestConflict: [
    'taken',
    'another program is writing an object with this name',
    NAME_TAKEN_ADVICE,
  ],
  InvalidRange: CHANGED_WHILE_READ,
  EndpointError: [
    'other',
    'the endpoint is not a URL, or conflicts with other settings',
    'Check AWS_ENDPOINT_URL_S3 or endpoint_url in the AWS configuration (http:// or https://), AWS_REGION, AWS_USE_FIPS_ENDPOINT, AWS_USE_DUALSTACK_ENDPOINT and the bucket in BACKUP_STORE',
  ],
  ERR_INVALID_URL: [
    'other',
    'the endpoint is not a URL',
    'Check AWS_ENDPOINT_URL_S3, and endpoint_url in the AWS configuration: they must start with http:// or https://',
  ],
  ERR_INVALID_CHAR: [
    'other',
    'the credentials or the settings have a line break or another invalid character',
    `${CREDENTIALS}. A file or a Secret may end in a line break`,
  ],
  RequestTimeTooSkewed: [
    'other',
    'the clocks of this node and of the server differ too much',
    'Correct the clock that is wrong (NTP)',
  ],
  NoSuchKey: OBJECT_NOT_FOUND,
  NotFound: OBJECT_NOT_FOUND,
  NoSuchUpload: [
    'not-found',
    'another program aborted the upload',
    'Check the lifecycle rules of the bucket: one may abort uploads sooner than BACKUP_TIMEOUT',
  ],
  InvalidObjectState: ['archived', 'it is archived', S3_REHYDRATE_ADVICE],
  EntityTooLarge: [
    'too-large',
    'the server does not accept an object of this size',
    "Check the server's limits",
  ],
  BadDigest: [
    'damaged',
    'the data was corrupted in transit',
    'Check the network between this node and the server',
  ],
  CERT_HAS_EXPIRED: [
    'unreachable',
    "the server's certificate has expired",
    "Renew it, and check this node's clock",
  ],
  CERT_NOT_YET_VALID: [
    'unreachable',
    "the server's certificate is not valid yet",
    'Check the clocks of this node and of the server',
  ],
  INVALID_PURPOSE: [
    'unreachable',
    "the server's certificate is not for servers: its extended key usage lacks serverAuth",
    'Issue one with serverAuth',
  ],
  ERR_TLS_CERT_ALTNAME_INVALID: [
    'unreachable',
    "the server's certificate is for a different host name",
    "Check the host name in AWS_ENDPOINT_URL_S3. If the error shows the bucket's name before it, add forcePathStyle=true to BACKUP_STORE",
  ],
};

/** Patterns for families of error names. The first match counts. */
const PATTERNS: readonly (readonly [pattern: RegExp, ...Explanation])[] = [
  [
    /^((Service|XMinioAdminBucket)?QuotaExceeded|XMinioStorageFull|NoSpaceLeftOnDevice|InsufficientCapacity)/,
    'no-space',
    'the server has no space left',
    "Raise the bucket's quota, or free up space there, including old versions. To need less, keep fewer backups (BACKUP_KEEP_*)",
  ],
  [
    /^(KMS\.|KMSInvalid|KMSNotFound)/,
    'other',
    'the KMS key cannot be used',
    'Check kmsKeyId in BACKUP_STORE, and the permissions of that key',
  ],
  [
    /^(ObjectLockConfigurationNotFound|InvalidBucketState)/,
    'other',
    'the bucket has no object lock',
    'Enable it there, or remove objectLock* from BACKUP_STORE',
  ],
  [
    /^(EPROTO|ERR_SSL)/,
    'unreachable',
    'the server does not speak TLS',
    'Check the port in AWS_ENDPOINT_URL_S3, and whether it needs http://',
  ],
  [
    /CERT|SELF_SIGNED|^INVALID_CA$|^UNABLE_TO_|^ERR_TLS/,
    'unreachable',
    "the server's certificate is not trusted",
    'Set AWS_CA_BUNDLE to the file of its CA, and check the host name in AWS_ENDPOINT_URL_S3. For the CA of an https:// proxy, set NODE_EXTRA_CA_CERTS',
  ],
  [
    /^(ECONN|EPIPE|ETIMEDOUT|EHOST|ENET|TimeoutError)/,
    'unreachable',
    'the server could not be reached, or the connection broke',
    'Check AWS_ENDPOINT_URL_S3, AWS_REGION, DNS, the network, firewalls and the server',
  ],
];

/** Explains an error by its name; undefined if the name alone says too little. */
export function explainErrorName(name: string): Explanation | undefined {
  if (Object.hasOwn(NAMES, name)) return NAMES[name];
  for (const [pattern, code, why, advice] of PATTERNS) if (pattern.test(name)) return [code, why, advice];
  return undefined;
}
