import { tryParseJson } from '../../util/json.ts';
import { CHANGED_WHILE_READ, NAME_TAKEN_ADVICE, OBJECT_NOT_FOUND } from '../object-store/errors.ts';
import type { StoreRequest } from '../object-store/service.ts';
import type { ErrorExplainer } from '../rest/errors.ts';
import type { HttpStatusError, RestResponse, ServerError } from '../rest/requests.ts';
import { type AccessErrorPatterns, type Explanation, findAccessError, KEEP_FEWER } from '../store.ts';

// https://cloud.google.com/storage/docs/json_api/v1/status-codes

/** Reads the `reason` and the message of an error of Google's JSON APIs. */
export function parseGoogleError({ status: code, headers, body }: RestResponse): ServerError {
  const error: unknown = Object(tryParseJson(body))['error'];
  // A download is refused in plain text. Only the service sets this header.
  if (error === undefined && 'x-guploader-uploadid' in headers && code >= 400 && code !== 404)
    return { name: 'error', message: body.toString('utf8', 0, 1000) };
  // The token server returns the name as a string, and the message beside it.
  if (typeof error === 'string') {
    const { error_description: description } = Object(tryParseJson(body));
    return { name: error, message: typeof description === 'string' ? description : '' };
  }
  const { errors, message, status } = Object(error);
  const reason: unknown = Array.isArray(errors) ? Object(errors[0])['reason'] : status;
  return {
    name: typeof reason === 'string' ? reason : '',
    message: typeof message === 'string' ? message : '',
  };
}

/** Explains what Google Cloud Storage refused, by the `reason` in its response, otherwise by the status. */
export function createGcsExplainer(bucket: string): ErrorExplainer['explain'] {
  return (request, refused) => {
    const { response, server } = refused;
    // Only a response of the service has a reason. A proxy's 404 or 403 says nothing about an object.
    if (server.name === '') return undefined;
    if (response.status === 408 || response.status === 429 || response.status >= 500) return undefined;
    if (TRANSIENT_REASONS.includes(server.name))
      return ['unreachable', 'the service is overloaded', 'Try again later'];
    // For a hold, the service sends the reason `forbidden` instead of the documented one.
    if (response.status === 403 && /is under active [\w-]+ hold/i.test(server.message)) return HELD;
    return (
      REASONS[server.name] ??
      (response.status === 404
        ? undefined
        : findAccessError(ACCESS_ERRORS, `${server.name} ${server.message}`)) ??
      explainStatus(request, refused, bucket)
    );
  };
}

function explainStatus(
  request: StoreRequest,
  { response: { status }, server }: HttpStatusError,
  bucket: string,
): Explanation {
  if (status === 401)
    return [
      'access',
      'Google does not accept the token',
      'Check the credentials (GOOGLE_APPLICATION_CREDENTIALS, or the identity of the pod), and the clock of this node',
    ];
  if (status === 403)
    return [
      'access',
      'access denied',
      `Allow ${request.permission} on the bucket ${bucket} for the identity of this job`,
    ];
  if (status === 404) {
    // For an object that is missing the message names the object.
    return request.action === 'list' || /bucket does not exist/i.test(server.message)
      ? NO_BUCKET
      : OBJECT_NOT_FOUND;
  }
  // The service compares the checksum that is sent with the object.
  if (status === 400 && /crc32c/i.test(server.message))
    return [
      'damaged',
      'the data was corrupted in transit',
      'Check the network between this node and the service',
    ];
  if (status === 410) return SESSION_GONE;
  if (status === 412) return TAKEN;
  if (status === 413)
    return ['too-large', 'the service does not accept an object of this size', 'Use another store'];
  if (status === 416) return CHANGED_WHILE_READ;
  return ['other', 'the service refused it', 'Look up this error'];
}

const NO_BUCKET: Explanation = [
  'no-store',
  'the bucket does not exist',
  'Create it, or correct BACKUP_STORE',
];
const SESSION_GONE: Explanation = ['not-found', 'the unfinished upload no longer exists', 'Try again'];
const TAKEN: Explanation = ['taken', 'it was modified concurrently, or the name is taken', NAME_TAKEN_ADVICE];

const HELD: Explanation = ['retained', 'it has a hold', 'It stays until the hold is released'];

/** Reasons that come with the status 403 or 409, although another attempt may succeed. */
export const TRANSIENT_REASONS: readonly string[] = [
  'rateLimitExceeded',
  'userRateLimitExceeded',
  'conflict',
];

const REASONS: Readonly<Record<string, Explanation>> = {
  conditionNotMet: TAKEN,
  retentionPolicyNotMet: [
    'retained',
    'the retention policy of the bucket keeps it',
    'A later run deletes it',
  ],
  objectUnderActiveHold: HELD,
  quotaExceeded: ['no-space', 'a quota of the project is exceeded', `Raise it, or ${KEEP_FEWER}`],
};

/** Errors that no permission would fix. Matched against reason and message, because many have the reason `forbidden`. */
const ACCESS_ERRORS: AccessErrorPatterns = [
  [
    /^(accountDisabled|UserProjectAccountProblem)|billing account/i,
    'the account of the project is disabled',
    'Check its billing',
  ],
  [
    /^userProjectMissing|requester pays/i,
    'the bucket has Requester Pays, which is not supported',
    'Use another bucket',
  ],
  [
    /scope\(s\) are not authorized|insufficient authentication scopes/,
    'the access scopes of this machine do not allow it',
    'Give the machine or its node pool the scope devstorage.read_write, or use Workload Identity',
  ],
  [
    /^cloudKms|Cloud KMS/,
    "the bucket's Cloud KMS key cannot be used",
    "Check that the key is enabled, and that the project's Cloud Storage service agent may use it",
  ],
  [
    /^(vpcServiceControls|orgPolicyConstraintFailed)|prohibited by organization/,
    'an organization policy or a VPC Service Controls perimeter forbids it',
    'Ask the administrator of the organization to allow it',
  ],
  [
    /^(UsageLimits\.)?accessNotConfigured/,
    'the Cloud Storage JSON API is disabled',
    'Enable it in the project',
  ],
  [/^countryBlocked/, 'the service is not available in this country', 'Use another store'],
  [
    /^resourceIsEncryptedWithCustomerEncryptionKey/i,
    'it is encrypted with a customer-supplied key, which is not supported',
    'Download it with that key, and upload it without one',
  ],
];

const NOT_ACCEPTED = 'Google does not accept the key or the token';

/** The errors of the OAuth server, STS and the IAM Credentials API. Matched against name and message. */
const TOKEN_ERRORS: AccessErrorPatterns = [
  [
    /^invalid_target|Invalid value for "audience"/,
    'the workload identity pool or its provider does not exist, or is disabled',
    'Check the field audience in GOOGLE_APPLICATION_CREDENTIALS: it must contain the project number, not the project ID',
  ],
  [
    /attribute condition/,
    "the provider's attribute condition rejects the cluster's token",
    'Compare the condition with the namespace and the service account of this job',
  ],
  [
    /^invalid_grant.*audience/,
    "the cluster's token has the wrong audience",
    'Set the audience of the projected token to one that the provider allows',
  ],
  [
    /^invalid_grant.*(issuer|ID Token signature)/i,
    "Google cannot verify the cluster's token",
    "Check the provider's issuer, and upload the cluster's current keys (JWKS) to the provider",
  ],
  [
    /^invalid_grant.*(timeframe|stale)/,
    'the token has expired, or is not valid yet',
    "Check this node's clock. A token file must be a projected token, which kubelet renews",
  ],
  [/^invalid_grant.*(revoked|reauth)/i, NOT_ACCEPTED, 'Log in again: gcloud auth application-default login'],
  [
    /^(invalid_grant|invalid_client|disabled_client)/,
    NOT_ACCEPTED,
    "Check that the service account and its key exist and are enabled, and check this node's clock",
  ],
  [
    /has not been used in project|API .*is disabled/,
    'an API that issues the token is disabled',
    'Enable iamcredentials.googleapis.com and sts.googleapis.com in the project',
  ],
  [
    /iam\.serviceAccounts\.getAccessToken|^NOT_FOUND/,
    'this identity may not impersonate the service account, or the account does not exist',
    'Give it roles/iam.workloadIdentityUser (a workload) or roles/iam.serviceAccountTokenCreator (a user) on that account',
  ],
];

/** Explains why no token was issued; undefined if the fault may be transient, or the response may be a proxy's. */
export function explainGoogleTokenError({ response, server }: HttpStatusError): Explanation | undefined {
  if (response.status === 429 || response.status >= 500 || server.name === '') return undefined;
  return (
    findAccessError(TOKEN_ERRORS, `${server.name} ${server.message}`) ?? [
      'access',
      'Google refused the request',
      'Check GOOGLE_APPLICATION_CREDENTIALS',
    ]
  );
}

/** The metadata server reports errors in plain text. On GKE it passes on those of the IAM Credentials API. */
export function explainMetadataError({
  response: { status, body },
}: HttpStatusError): Explanation | undefined {
  if (status === 429 || status >= 500) return undefined;
  const known = findAccessError(TOKEN_ERRORS, body.toString('utf8'));
  if (known !== undefined) return known;
  if (status !== 404)
    return ['access', 'Google refused the request', 'Check the service account of this pod or machine'];
  return [
    'access',
    'this pod or machine has no service account',
    'Give it one (Workload Identity on GKE), or set GOOGLE_APPLICATION_CREDENTIALS',
  ];
}
