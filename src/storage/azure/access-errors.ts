import type { AzureCredentials } from '../../config/stores/azure-store.ts';
import { formatTime } from '../../util/format.ts';
import type { StoreRequest } from '../object-store/location.ts';
import type { HttpStatusError } from '../rest/requests.ts';
import { type AccessErrorPatterns, type Explanation, findAccessError } from '../store.ts';
import { findXmlText } from './xml.ts';

// Explains the statuses 401 and 403. One code has different causes for a key, a SAS token and an identity.

const NEW_SAS = 'Create a SAS token for the container with the permissions rcwdl';

/** Matched against the error code and `AuthenticationErrorDetail`. The detail is never shown: it can hold a signature. */
const ACCESS_ERRORS: AccessErrorPatterns = [
  [/^AccountIsDisabled/, 'the storage account is disabled', 'Check its subscription'],
  [
    /^KeyBasedAuthenticationNotPermitted/,
    'the storage account does not allow Shared Key authorization',
    'Use Workload Identity on AKS, or a managed identity',
  ],
  [
    /^InsufficientAccountPermissions/,
    'the storage account does not allow it',
    'Check its settings, and that the endpoint is not the read-only secondary one',
  ],
  [
    /^KeyVault/,
    'the storage account cannot use its customer-managed key',
    'Check the key in Key Vault, and the access of the storage account to it',
  ],
  [/^AuthorizationResourceTypeMismatch/, 'the SAS token does not cover both containers and objects', NEW_SAS],
  [/^AuthorizationServiceMismatch/, 'the SAS token is not for the Blob service', NEW_SAS],
  [/^AuthorizationProtocolMismatch/, 'the SAS token allows only HTTPS', 'Use an endpoint with https://'],
  [
    /^AuthorizationSourceIPMismatch/,
    "the SAS token does not allow this node's IP address",
    'Create one whose IP range includes it',
  ],
  [
    /^NoAuthenticationInformation/,
    'the request arrived without credentials',
    'Check that the SAS token is complete, and that no proxy removes the Authorization header',
  ],
  [
    /Issuer validation failed/,
    'the identity belongs to a different tenant from the storage account',
    'Set AZURE_TENANT_ID to the tenant of the storage account, and use an identity of that tenant',
  ],
  [/date header too old|date header is .*future/i, "this node's clock is wrong", 'Correct it (NTP)'],
  [
    /not valid in the specified (key )?time frame|Signed expiry time/,
    'the SAS token has expired, or is not valid yet',
    NEW_SAS,
  ],
];

/** The letter in a SAS token for each action. All other actions read. */
const SAS_PERMISSIONS: Readonly<Record<string, string>> = { list: 'l', write: 'w', remove: 'd' };

export function explainAccessError(
  { action, permission }: StoreRequest,
  { response, server }: HttpStatusError,
  container: string,
  credentials: AzureCredentials,
): Explanation {
  // For a wrong key, Azurite has the code that the service has for its firewall.
  const isUnauthenticated =
    /^(AuthenticationFailed|InvalidAuthenticationInfo)$/.test(server.name) ||
    /failed to authenticate/.test(server.message);
  if (isUnauthenticated && credentials.kind === 'signature') {
    // By the server's clock. The response to HEAD has no detail.
    const expiry = new Date(new URLSearchParams(credentials.query).get('se') ?? '');
    if (expiry < new Date(response.headers.date ?? ''))
      return ['access', `the SAS token expired at ${formatTime(expiry)} UTC`, NEW_SAS];
  }
  const detail = findXmlText(response.body.toString('utf8'), 'AuthenticationErrorDetail') ?? '';
  const known = findAccessError(ACCESS_ERRORS, `${server.name} ${detail}`);
  if (known !== undefined) return known;
  if (isUnauthenticated)
    return ['access', 'Azure does not accept the credentials', adviseOnCredentials(credentials)];
  if (server.name === 'AuthorizationFailure') {
    const other = credentials.kind === 'signature' ? ', or the SAS token is for another resource' : '';
    return [
      'access',
      `the firewall of the storage account blocks this address${other}`,
      "Add this node's network to that firewall",
    ];
  }
  if (credentials.kind === 'signature')
    return [
      'access',
      `access denied: the SAS token needs the permission ${SAS_PERMISSIONS[action] ?? 'r'}`,
      NEW_SAS,
    ];
  return [
    'access',
    'access denied',
    `Give the identity of this job a role with ${permission} on the container ${container}, for example Storage Blob Data Contributor`,
  ];
}

function adviseOnCredentials({ kind }: AzureCredentials): string {
  if (kind === 'signature')
    return 'Check that the SAS token is complete and is for this container, and that its key was not rotated';
  if (kind === 'key')
    return "Check AZURE_STORAGE_KEY or AZURE_STORAGE_CONNECTION_STRING against the account's current keys, and the clock of this node";
  return 'Check that the identity and the storage account belong to the same tenant (AZURE_TENANT_ID)';
}
