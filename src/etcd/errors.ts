import { type Code, explainCode } from '../codes.ts';
import { ExplainedError, Failure, formatError, isBug, withCode } from '../errors.ts';
import { extractIpAddress } from './client/tls.ts';

/** The error of one call to one member: a code for decisions, and a complete message for people. */
export class EtcdError extends ExplainedError {
  override readonly name = 'EtcdError';
  readonly code: EtcdErrorCode;

  constructor(
    code: EtcdErrorCode,
    message: string,
    options: ErrorOptions & { errorCode?: Code | undefined } = {},
  ) {
    super(options.errorCode ?? REPORTED_CODES[code] ?? 'etcd-request-failed', message, options);
    this.code = code;
  }
}

/** The code under which an error is reported, if its remedy is not that of any failed request. */
const REPORTED_CODES: Partial<Record<EtcdErrorCode, Code>> = {
  unreachable: 'member-unreachable',
  timeout: 'member-unreachable',
  'no-leader': 'cluster-no-leader',
  access: 'etcd-access-denied',
  token: 'etcd-token-rejected',
  'no-space': 'etcd-nospace',
  corrupt: 'members-differ',
  downgrading: 'etcd-upgrade-unfinished',
  'other-member': 'etcd-endpoint-unusable',
  'no-member': 'etcd-endpoint-unusable',
  kine: 'etcd-is-kine',
};

/** Every code of an `EtcdError`, and whether etcd may have executed the request although the call failed. */
const MAY_HAVE_BEEN_DONE = {
  // Only the response is missing: the request may have been executed, or may still be running.
  /** No connection, a TLS error, a connection that broke; or the member itself reports that it is unavailable. */
  unreachable: true,
  /** No response in time. */
  timeout: true,
  cancelled: true,
  /** An election, or no quorum; the lost leader may have forwarded the request. */
  'no-leader': true,
  /** Anything else, also errors of a broken stream. */
  other: true,

  // etcd refused the request before it executed any of it.
  /** A wrong user or password, or a missing permission. */
  access: false,
  /** The token expired, was lost in a restart, or is older than a change of users or roles. */
  token: false,
  /** A password was sent, but authentication is off. */
  'auth-disabled': false,
  'not-leader': false,
  /** The member is a learner, which does not support this call. */
  learner: false,
  'no-space': false,
  corrupt: false,
  compacted: false,
  'future-revision': false,
  'lease-not-found': false,
  'role-exists': false,
  'role-not-found': false,
  /** A downgrade is enabled. */
  downgrading: false,
  /** Another member responded than the expected one. */
  'other-member': false,
  /** The server is not a member of a cluster: a proxy, or a member that was removed. */
  'no-member': false,
  /** The server is kine, which implements only a part of etcd's API. */
  kine: false,
} as const;

export type EtcdErrorCode = keyof typeof MAY_HAVE_BEEN_DONE;

/** Whether etcd may have executed the request although the call failed. */
export const mayHaveBeenDone = (code: EtcdErrorCode): boolean => MAY_HAVE_BEEN_DONE[code];

/**
 * Turns whatever etcd3, gRPC or Node threw into an `EtcdError`.
 * @throws the error itself if it is not about a member: a `Failure` of the run (usually a signal), or a bug
 */
export function toEtcdError(error: unknown): EtcdError {
  if (error instanceof Failure || isBug(error)) throw error;
  if (error instanceof EtcdError) return error;
  if (isServiceError(error)) return statusError(error, error);
  return explainedError(classifyNodeError(error), formatError(error), error);
}

/** For a request that may fail. Like `toEtcdError`, it rethrows an interruption or a bug. */
export const ignoreEtcdError = (error: unknown): undefined => void toEtcdError(error);

/** The error for a gRPC status that is not OK. */
export const statusError = (status: GrpcStatus, cause?: unknown): EtcdError =>
  explainedError(classifyStatus(status), status.details, cause);

/** The error for a connection that could not be opened. */
export const connectError = (error: Error): EtcdError =>
  explainedError('unreachable', formatError(error), error);

/** No connection was open in time, so the cause is neither a certificate nor a password. */
export class DialTimeout extends EtcdError {
  constructor(endpoint: string, timeoutMs: number) {
    const lookup = extractIpAddress(endpoint) ? '' : ', including the DNS lookup';
    super('timeout', `no connection within ${timeoutMs / 1000} s${lookup}`);
  }
}

/** The failure of a run that lacks a permission in etcd. `where`: the endpoint, or the key. */
export function accessDeniedError(where: string, error: EtcdError): Failure {
  return new Failure(
    'configuration',
    'etcd-access-denied',
    `etcd refused access at ${where}: ${error.message}. Check ETCDCTL_USER and ETCDCTL_PASSWORD, and give the user ` +
      "etcd's root role",
    { cause: error },
  );
}

/** Why an endpoint did not respond. */
export interface EndpointError {
  endpoint: string;
  error: EtcdError;
}

export const formatEndpointErrors = (failed: readonly EndpointError[]): string =>
  failed.map(({ endpoint, error }) => `${endpoint}: ${error.message}`).join('; ');

/** The failure if no endpoint responded. The first error whose cause is known decides the code and the advice. */
export function noEndpointError(failed: readonly EndpointError[]): Failure {
  const known = failed
    .map(({ error }) => error)
    .find(({ errorCode }) => errorCode !== 'member-unreachable' && errorCode !== 'etcd-request-failed');
  const more = failed.some(({ error }) => error instanceof DialTimeout)
    ? 'Also check firewalls and name servers. If those are only slow, raise ETCDCTL_DIAL_TIMEOUT'
    : 'With https, also check ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY';
  const advice = known
    ? adviseOnEndpoint(known)
    : `Check that etcd is running and the endpoints are correct. ${more}`;
  const message = `no endpoint in ETCDCTL_ENDPOINTS responded: ${formatEndpointErrors(failed)}. ${advice}`;
  return new Failure('unreachable', known?.errorCode ?? 'etcd-unreachable', message);
}

/** OpenSSL also says this of a certificate that has its CA's subject and no authority key identifier. Go accepts that one. */
const SELF_SIGNED = /self.signed certificate(?! in)/;
const SELF_SIGNED_CAUSES =
  'its certificate is self-signed, or has the same subject as its CA: see docs/troubleshooting.md#an-untrusted-certificate';

const adviseOnEndpoint = ({ errorCode, message }: EtcdError): string =>
  SELF_SIGNED.test(message)
    ? "Set ETCDCTL_CACERT to a file that has the CA and each member's own certificate"
    : explainCode(errorCode).remedy.replace(/\.$/, '');

/** Explains that error for a restore, which also uses other CA files than ETCDCTL_CACERT. Other errors stay as they are. */
export const explainSelfSigned = (text: string): string =>
  SELF_SIGNED.test(text) ? SELF_SIGNED_CAUSES : text;

export const AUTH_DISABLED_WARNING = withCode(
  'etcd-auth-disabled',
  "etcd's authentication is not enabled, so ETCDCTL_USER and ETCDCTL_PASSWORD are not used. Remove them, or run " +
    'etcdctl auth enable',
);

/** For a failed sign-in. If authentication is off, requests go on without a token, as in etcdctl. */
export function ignoreDisabledAuth(error: unknown): undefined {
  if (toEtcdError(error).code !== 'auth-disabled') throw error;
}

/** The gRPC code of an error that has only a description. */
export const GRPC_UNKNOWN = 2;

/** How a gRPC call ended: its code, and the server's own message. */
interface GrpcStatus {
  code: number;
  details: string;
}

/** grpc-js throws errors of this kind. */
const isServiceError = (error: unknown): error is Error & GrpcStatus =>
  error instanceof Error &&
  'code' in error &&
  typeof error.code === 'number' &&
  'details' in error &&
  typeof error.details === 'string';

const classifyStatus = ({ code, details }: GrpcStatus): EtcdErrorCode =>
  BY_DESCRIPTION.get(details) ?? BY_GRPC_CODE.get(code) ?? 'other';

/** What a member without a leader reports, in errors and among the `errors` of its Status. */
export const NO_LEADER = 'etcdserver: no leader';

/**
 * etcd's error descriptions, which are compared as complete strings. One gRPC code stands for many of them, and etcd's own client also
 * uses them to tell errors apart (api/v3rpc/rpctypes/error.go).
 */
const BY_DESCRIPTION = new Map<string, EtcdErrorCode>([
  ['etcdserver: mvcc: required revision has been compacted', 'compacted'],
  ['etcdserver: mvcc: required revision is a future revision', 'future-revision'],
  ['etcdserver: mvcc: database space exceeded', 'no-space'],
  ['etcdserver: corrupt cluster', 'corrupt'],
  ['etcdserver: requested lease not found', 'lease-not-found'],
  ['etcdserver: role name already exists', 'role-exists'],
  ['etcdserver: role name not found', 'role-not-found'],
  ['etcdserver: cluster has a downgrade job in progress', 'downgrading'],
  [NO_LEADER, 'no-leader'],
  ['etcdserver: leader changed', 'no-leader'],
  ['etcdserver: request timed out, possibly due to previous leader failure', 'no-leader'],
  ['etcdserver: request timed out, possibly due to connection lost', 'no-leader'],
  ['etcdserver: not leader', 'not-leader'],
  ['etcdserver: rpc not supported for learner', 'learner'],
  ['etcdserver: request timed out', 'timeout'],
  ['etcdserver: request timed out, waiting for the applied index took too long', 'timeout'],
  ['etcdserver: authentication failed, invalid user ID or password', 'access'],
  ['etcdserver: permission denied', 'access'],
  ['etcdserver: invalid auth token', 'token'],
  ['etcdserver: revision of auth store is old', 'token'],
  ['etcdserver: user name is empty', 'access'],
  ['etcdserver: user name not found', 'access'],
  ['etcdserver: authentication is not enabled', 'auth-disabled'],
  // gRPC's words for the HTTP/2 error ENHANCE_YOUR_CALM, for example after too many pings.
  ['Bandwidth exhausted or memory limit exceeded', 'unreachable'],
  // The server's internal errors, which etcd 3.4 and 3.5 return unchanged from some calls (gRPC code UNKNOWN).
  ['mvcc: required revision has been compacted', 'compacted'],
  ['mvcc: required revision is a future revision', 'future-revision'],
  ['lease not found', 'lease-not-found'],
  ['auth: authentication failed, invalid user ID or password', 'access'],
  ['auth: authentication failed, password was given for no password user', 'access'],
  ['auth: permission denied', 'access'],
  ['auth: invalid auth token', 'token'],
  ['auth: revision in header is old', 'token'],
  ['auth: user name is empty', 'access'],
  ['auth: authentication is not enabled', 'auth-disabled'],
]);

/**
 * What a gRPC code (google.golang.org/grpc/codes) means if the description is unknown. Codes that are missing are
 * `other`.
 */
const BY_GRPC_CODE = new Map<number, EtcdErrorCode>([
  [1, 'cancelled'],
  [4, 'timeout'],
  [7, 'access'],
  [14, 'unreachable'],
  [16, 'access'],
]);

/** The code of an error without a gRPC status, by the `code` that Node gave it or its cause. */
function classifyNodeError(error: unknown): EtcdErrorCode {
  if (!(error instanceof Error)) return 'other';
  if ('code' in error && NETWORK_CODES.has(error.code)) return 'unreachable';
  return classifyNodeError(error.cause);
}

const NETWORK_CODES: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'ECONNRESET',
  'EPIPE',
  'ETIMEDOUT',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
]);

/** The next step if an advertised name does not resolve, as on kOps; otherwise empty. Only for people, like `EXPLANATIONS`. */
export const adviseOnAdvertisedName = ({ message }: EtcdError): string =>
  message.includes('Name resolution failed')
    ? ' (add the name to DNS or /etc/hosts; in the chart: hostAliases)'
    : '';

/** The error for a library's message: without its boilerplate, and with an explanation before it if there is one. */
function explainedError(code: EtcdErrorCode, text: string, cause: unknown): EtcdError {
  const message = stripBoilerplate(text);
  const [, errorCode, explanation] = EXPLANATIONS.find(([pattern]) => pattern.test(message)) ?? [];
  return new EtcdError(code, explanation ? `${explanation} (${message})` : message, { cause, errorCode });
}

/**
 * Removes gRPC's boilerplate (`No connection established. Last error: `, dates), Node's advice to its own users, and OpenSSL's
 * boilerplate (`405A:error:0A000418:SSL routines:ssl3_read_bytes:REASON:../file.c:918:SSL alert ...`).
 */
export function stripBoilerplate(text: string): string {
  return text
    .replace(/^No connection established\. Last error: (?:Error: )?/, '')
    .replace(/\.? ?Resolution note:.*$/s, '')
    .replace(/\s*\(\d{4}-\d\d-\d\dT[\d:.]+Z\)/g, '')
    .replace(/; if the root CA is installed locally.*$/, '')
    .replace(/^[0-9A-F]+:error:[0-9A-F]+:[^:]*:[^:]*:([^:]+):.*$/s, '$1')
    .trim();
}

/**
 * What a failed connection means, for messages that do not say it: which side refused what, and which variable to look
 * at. Only for the report: gRPC passes on the errors of Node and OpenSSL as mere text, so no decision may depend on them.
 */
const EXPLANATIONS: readonly [RegExp, Code, string?][] = [
  [SELF_SIGNED, 'etcd-ca-untrusted', SELF_SIGNED_CAUSES],
  [
    /unable to (?:verify the first|get (?:local )?issuer) certificate|self.signed certificate|certificate signature failure/,
    'etcd-ca-untrusted',
    'no CA in ETCDCTL_CACERT signed its certificate',
  ],
  [/certificate has expired/, 'etcd-server-cert-invalid', 'its own certificate has expired'],
  [
    /certificate is not yet valid/,
    'etcd-server-cert-invalid',
    'its own certificate is not valid yet: check the clocks',
  ],
  [
    /alert unknown ca/,
    'etcd-client-cert-rejected',
    'it rejects ETCDCTL_CERT: no CA that it trusts signed that certificate',
  ],
  [
    /alert certificate required/,
    'etcd-client-cert-rejected',
    'it requires a client certificate: set ETCDCTL_CERT and ETCDCTL_KEY',
  ],
  [
    /alert certificate expired/,
    'etcd-client-cert-rejected',
    "it rejects ETCDCTL_CERT: the certificate has expired, or is not valid yet according to the member's clock",
  ],
  [
    /unsuitable certificate purpose/,
    'etcd-server-cert-invalid',
    'its own certificate is not for servers: the extended key usage does not include serverAuth',
  ],
  // etcd built with an older version of Go sends this in all these cases.
  [
    /alert bad certificate/,
    'etcd-client-cert-rejected',
    'it requires a client certificate, and ETCDCTL_CERT is missing, expired, revoked, from another CA, or not for clients ' +
      '(its extended key usage does not include clientAuth)',
  ],
  [
    /disconnected before secure TLS|wrong version number/,
    'etcd-endpoint-unusable',
    'it does not speak TLS: is it http?',
  ],
  // gRPC's words for the HTTP/2 error ENHANCE_YOUR_CALM.
  [
    /^Bandwidth exhausted or memory limit/,
    'member-unreachable',
    'it, or a proxy in front of it, refused more requests',
  ],
  [/^Protocol error$/, 'etcd-endpoint-unusable', 'it does not speak gRPC: is it the client port of etcd?'],
  [
    /^Received HTTP status code 404/,
    'etcd-endpoint-unusable',
    "an HTTP server responds there, and it is not etcd's gRPC port: use a URL of --listen-client-urls, not of --listen-client-http-urls",
  ],
  [/does not match certificate's altnames/, 'etcd-server-cert-invalid'],
  [/no space left on device/, 'etcd-disk-full', 'its disk is full'],
  // The server gives no reason: a TLS server does this when it gets plain text, and etcd when the client certificate is
  // revoked (`--client-crl-file`), or when its port for plain HTTP gets gRPC.
  [
    /^Failed to connect$/,
    'etcd-endpoint-unusable',
    "it closed the connection immediately. With http://: is it https, or the port of --listen-client-http-urls? With https://: is ETCDCTL_CERT revoked? See etcd's log",
  ],
];
