import type { HttpStatusError } from '../rest/requests.ts';
import { type AccessErrorPatterns, type Explanation, findAccessError } from '../store.ts';

const NOT_ACCEPTED = 'Google does not accept the key or the token';

/** The errors of the OAuth server, STS and the IAM Credentials API. Matched against name and message. */
const ACCESS_ERRORS: AccessErrorPatterns = [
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
    findAccessError(ACCESS_ERRORS, `${server.name} ${server.message}`) ?? [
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
  const known = findAccessError(ACCESS_ERRORS, body.toString('utf8'));
  if (known !== undefined) return known;
  if (status !== 404)
    return ['access', 'Google refused the request', 'Check the service account of this pod or machine'];
  return [
    'access',
    'this pod or machine has no service account',
    'Give it one (Workload Identity on GKE), or set GOOGLE_APPLICATION_CREDENTIALS',
  ];
}
