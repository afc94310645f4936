import { Failure, formatError, isBug } from '../../errors.ts';
import { adviseOnServiceName } from '../../util/http.ts';
import {
  formatErrorDetails,
  getErrorName,
  NAME_TAKEN_ADVICE,
  PROXY_ADVICE,
  PROXY_NEEDS_LOGIN,
  requestFailedError,
  sanitizeDetail,
  SERVER_OVERLOADED,
} from '../object-store/errors.ts';
import type { StoreRequest } from '../object-store/service.ts';
import type { Explanation, StoreError } from '../store.ts';
import { explainErrorName, VIRTUAL_HOST_ADVICE, WRONG_SIGNATURE_OF_WRITE } from './error-names.ts';
import { NotS3Response } from './responses.ts';

/** What an error message says about a request. */
export interface S3Request extends StoreRequest {
  /** The resource on which the permission is needed, as IAM names it. */
  readonly resource: string;
  /** The result of `describeEndpointPath`. */
  readonly endpointPath?: string | undefined;
  /** The host that the request was sent to, unless forcePathStyle is set. */
  readonly host?: string | undefined;
}

/**
 * With a wrong path in the endpoint, a server takes a listing for a request on an object. Some gateways need a path, so it is not
 * refused. Only the bucket's name is shown, because the rest can be secret.
 */
export function describeEndpointPath(endpoint: string | undefined, bucket: string): string | undefined {
  const segments = URL.parse(endpoint ?? '')?.pathname.split('/') ?? [];
  if (!segments.some(Boolean)) return undefined;
  return segments.includes(bucket) ? `/${bucket} in its path` : 'a path';
}

const hasBucketInHost = ({ target }: S3Request, host: string): boolean =>
  host.startsWith(`${target.split('/')[2]}.`) && !host.includes('.amazonaws.');

const PATH_STYLE_ADVICE =
  "To omit the bucket's name from the host name, add forcePathStyle=true to BACKUP_STORE";

/** Leaves out errors that name another cause, such as a wrong key or region. */
function withPathAdvice(request: S3Request, error: Error, explanation: Explanation): Explanation {
  const { endpointPath, host = '' } = request;
  const [code, why, usual] = explanation;
  const isMissing = code === 'not-found' || code === 'no-store';
  const isExplained =
    code === 'unreachable' || (explainErrorName(getErrorName(error)) ?? explainRegion(error));
  if (isExplained && !isMissing) return explanation;
  // With wildcard DNS, the request reaches a server that ignores the bucket in the host name.
  const advice =
    code === 'not-a-store' && hasBucketInHost(request, host) ? `${usual}. ${PATH_STYLE_ADVICE}` : usual;
  if (endpointPath === undefined) return [code, why, advice];
  return [
    code,
    `${why}, and the endpoint has ${endpointPath}`,
    `Most servers need no path: remove it from AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL. If the path is correct: ${advice}`,
  ];
}

/**
 * Turns an error of S3, of the network or of the SDK into a `StoreError`. Returns a bug, and what is a `Failure` already,
 * unchanged.
 */
export function toS3Error(request: S3Request, error: unknown): unknown {
  if (!(error instanceof Error) || error instanceof Failure) return error;
  // The SDK also throws a TypeError for a response that it cannot parse.
  if (isBug(error) && !('$response' in error)) return error;
  if (error instanceof NotS3Response || isUnreadableSuccess(error)) {
    const [code, why, advice] = withPathAdvice(request, error, NOT_S3);
    const reason =
      error instanceof NotS3Response
        ? error.message
        : `its response cannot be read${describeBadValue(error)}`;
    return requestFailedError(request, [code, `${why} (${reason})`, advice], error);
  }
  if (error instanceof ProxyFault)
    return requestFailedError(request, ['unreachable', error.message, PROXY_ADVICE], error);
  const [code, why, advice] = withPathAdvice(request, error, explain(request, error));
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
export function isUnreadableSuccess(error: unknown): boolean {
  if (!(error instanceof Error) || !('$response' in error) || '$fault' in error) return false;
  const status: unknown = Object(error.$response).statusCode;
  return typeof status === 'number' && status < 300;
}

/** The first line names the value. The others are for the SDK's developers. */
const describeBadValue = (error: Error): string =>
  error instanceof TypeError ? `: ${sanitizeDetail(error.message.split('\n')[0] ?? '')}` : '';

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

function explainUnresolved(request: S3Request, error: Error): Explanation {
  const host = 'hostname' in error ? String(error.hostname) : '';
  const advice = [adviseOnServiceName(error) ?? 'Check AWS_ENDPOINT_URL_S3, AWS_REGION and DNS'];
  if (hasBucketInHost(request, host)) advice.push(PATH_STYLE_ADVICE);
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

function explainAccessDenied({ permission, resource, host }: S3Request, error: Error): Explanation {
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
  // Such a server refuses every request, and a listing is the first.
  if (permission === 's3:ListBucket' && host === undefined && !isExplicit)
    advice.push(`If the server accepts only virtual hosts, ${VIRTUAL_HOST_ADVICE}`);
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
