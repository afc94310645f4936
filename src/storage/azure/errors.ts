import type { AzureCredentials, AzureIdentity } from '../../config/stores/azure-store.ts';
import { formatTime } from '../../util/format.ts';
import { CHANGED_WHILE_READ, NAME_TAKEN_ADVICE } from '../object-store/errors.ts';
import type { StoreRequest } from '../object-store/service.ts';
import type { ErrorExplainer } from '../rest/errors.ts';
import type { HttpStatusError, RestResponse, ServerError } from '../rest/requests.ts';
import { type AccessErrorPatterns, type Explanation, findAccessError, KEEP_FEWER } from '../store.ts';
import { findXmlText } from './xml.ts';

// https://learn.microsoft.com/rest/api/storageservices/blob-service-error-codes

/** Reads the code and the message of an error. Each response of the service has the code in a header, also that to HEAD. */
export function parseAzureError({ headers, body }: RestResponse): ServerError {
  const code = headers['x-ms-error-code'];
  // The first line has the reason. The others are for Microsoft's support: the ID of the request, the time.
  const [message = ''] = (findXmlText(body.toString('utf8'), 'Message') ?? '').split('\n');
  return { name: typeof code === 'string' ? code : '', message };
}

/** Explains what Azure Blob Storage refused. Without a code of its own, the response is that of another server. */
export function createAzureExplainer(
  container: string,
  credentials: AzureCredentials,
): ErrorExplainer['explain'] {
  return (request, refused) => {
    const { name } = refused.server;
    const { status } = refused.response;
    if (name === '' || status === 408 || status === 429 || status >= 500) return undefined;
    if (Object.hasOwn(AZURE_ERROR_CODES, name)) return AZURE_ERROR_CODES[name];
    if (status === 401 || status === 403) return explainAccessError(request, refused, container, credentials);
    return ['other', 'the service refused it', 'Look up this error code'];
  };
}

const NOT_FOUND: Explanation = ['not-found', 'it does not exist', 'Check what is in the container'];
const CHANGED: Explanation = [
  'taken',
  'it was modified concurrently, or the name is taken',
  NAME_TAKEN_ADVICE,
];
/** Azure drops the blocks of an upload when another one to the same name is completed. */
const BLOCKS_GONE: Explanation = [
  'taken',
  'another program wrote a blob with this name concurrently',
  NAME_TAKEN_ADVICE,
];
const WRONG_ADDRESS: Explanation = [
  'no-store',
  'the service does not recognize this URL',
  'Check the container in BACKUP_STORE. The endpoint must be that of the Blob service, without a container',
];
const TOO_LARGE: Explanation = [
  'too-large',
  'the service does not accept a blob of this size',
  'Use another store',
];
const UNSUPPORTED: Explanation = [
  'not-implemented',
  'the server or this kind of storage account does not support the request',
  'Use a general-purpose v2 account or a block blob account, and check any proxies in between',
];
export const AZURE_REHYDRATE_ADVICE =
  'Rehydrate the backup and its manifest (.json), which can take 15 hours: ' +
  'az storage blob set-tier --tier Cool --account-name ACCOUNT --container-name CONTAINER --name BLOB';
const FULL: Explanation = ['no-space', 'the storage account is full', `Raise its limit, or ${KEEP_FEWER}`];

/** No other code means `not-found`: a missing manifest decides what is a backup, and a missing blob counts as deleted. */
export const AZURE_ERROR_CODES: Readonly<Record<string, Explanation>> = {
  AccountRequiresHttps: ['access', 'the storage account allows only HTTPS', 'Use an endpoint with https://'],
  PublicAccessNotPermitted: [
    'access',
    'the request arrived without credentials',
    'Check that the SAS token is complete, and that no proxy removes the Authorization header',
  ],
  ContainerBeingDeleted: [
    'no-store',
    'the container is being deleted',
    'Restore it, or correct BACKUP_STORE',
  ],
  ContainerDisabled: [
    'no-store',
    'the container is disabled',
    'Ask the administrator of the storage account',
  ],
  ResourceNotFound: WRONG_ADDRESS,
  InvalidUri: WRONG_ADDRESS,
  InvalidResourceName: WRONG_ADDRESS,
  OutOfRangeInput: WRONG_ADDRESS,
  InvalidHeaderValue: UNSUPPORTED,
  UnsupportedHeader: UNSUPPORTED,
  FeatureVersionMismatch: UNSUPPORTED,
  ContainerNotFound: ['no-store', 'the container does not exist', 'Create it, or correct BACKUP_STORE'],
  BlobNotFound: NOT_FOUND,
  // With a hierarchical namespace.
  PathNotFound: NOT_FOUND,
  BlobArchived: ['archived', 'it is archived', AZURE_REHYDRATE_ADVICE],
  BlobBeingRehydrated: [
    'archived',
    'it is archived, and is being rehydrated',
    'Try again later: it can take 15 hours',
  ],
  BlobAlreadyExists: CHANGED,
  InvalidBlockList: BLOCKS_GONE,
  InvalidBlobOrBlock: [
    'taken',
    'another program has an unfinished upload with this name',
    'Check which program writes there. Azure deletes its blocks after a week',
  ],
  InvalidRange: CHANGED_WHILE_READ,
  BlobUsesCustomerSpecifiedEncryption: [
    'other',
    'it is encrypted with a customer-provided key, which is not supported',
    'Download it with that key, and upload it without one',
  ],
  ConditionNotMet: CHANGED,
  TargetConditionNotMet: CHANGED,
  Md5Mismatch: [
    'damaged',
    'the data was corrupted in transit',
    'Check the network between this node and the service',
  ],
  RequestBodyTooLarge: TOO_LARGE,
  BlockCountExceedsLimit: TOO_LARGE,
  BlockListTooLong: TOO_LARGE,
  AccountLimitExceeded: FULL,
  BlobImmutableDueToPolicy: ['retained', 'a retention policy keeps it', 'A later run deletes it'],
  BlobImmutableDueToLegalHold: ['retained', 'it has a legal hold', 'It stays until the hold is released'],
  LeaseIdMissing: ['retained', 'another program has a lease on it', 'It stays until the lease ends'],
  SnapshotsPresent: ['retained', 'it has snapshots', 'It stays until they are deleted'],
};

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

/** Explains the statuses 401 and 403. One code has different causes for a key, a SAS token and an identity. */
function explainAccessError(
  { action, permission }: StoreRequest,
  { response, server }: HttpStatusError,
  container: string,
  credentials: AzureCredentials,
): Explanation {
  // For a wrong key, Azurite has the code that the service has for its firewall.
  const isUnauthenticated =
    /^(AuthenticationFailed|InvalidAuthenticationInfo)$/.test(server.name) ||
    /failed to authenticate/.test(server.message);
  if (isUnauthenticated && credentials.kind === 'sas') {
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
    const other = credentials.kind === 'sas' ? ', or the SAS token is for another resource' : '';
    return [
      'access',
      `the firewall of the storage account blocks this address${other}`,
      "Add this node's network to that firewall",
    ];
  }
  if (credentials.kind === 'sas')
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
  if (kind === 'sas')
    return 'Check that the SAS token is complete and is for this container, and that its key was not rotated';
  if (kind === 'key')
    return "Check AZURE_STORAGE_KEY or AZURE_STORAGE_CONNECTION_STRING against the account's current keys, and the clock of this node";
  return 'Check that the identity and the storage account belong to the same tenant (AZURE_TENANT_ID)';
}

/** Entra ID's errors by their AADSTS code. The field `error` is too general: a wrong tenant is an `invalid_request`. */
const ENTRA: AccessErrorPatterns = [
  [
    /AADSTS(90002|900021|900023)\b/,
    'Microsoft Entra ID cannot find the tenant',
    'Check AZURE_TENANT_ID. For a national cloud, also set AZURE_AUTHORITY_HOST',
  ],
  [/AADSTS700016\b/, 'the tenant has no such application', 'Check AZURE_CLIENT_ID and AZURE_TENANT_ID'],
  [
    /AADSTS7000215\b/,
    'the client secret is wrong',
    "Set AZURE_CLIENT_SECRET to the secret's value, not to its ID",
  ],
  [
    /AADSTS7000222\b/,
    'Azure does not accept the secret or the token',
    'Create a new client secret, and set it in AZURE_CLIENT_SECRET',
  ],
  [
    /AADSTS700027\b/,
    'the application does not have this certificate, or the certificate has expired',
    'Upload the certificate in AZURE_CLIENT_CERTIFICATE_PATH to the application',
  ],
  [
    /AADSTS(70021|70025|70021[1-3])\b/,
    'no federated credential of the identity matches the token of this pod',
    'Compare its issuer, subject and audience with the service account',
  ],
  [
    /AADSTS700024\b/,
    'the token or the signed assertion has expired, or is not valid yet',
    "Check this node's clock. A token file must be a projected token, which kubelet renews",
  ],
  [
    /AADSTS(50166|501661|90061)\b/,
    "Microsoft Entra ID cannot reach the cluster's issuer",
    "Check that the issuer's discovery document and its current keys are public",
  ],
  [/AADSTS7000112\b/, 'the application is disabled', 'Enable it in Microsoft Entra ID'],
  [
    /AADSTS53003\b/,
    'a Conditional Access policy blocks the application',
    "Find the policy in the application's sign-in log",
  ],
];

/** Microsoft Entra ID sometimes fails to reach an issuer that works. */
export const TRANSIENT_ENTRA_CODES = ['AADSTS50166', 'AADSTS501661', 'AADSTS90061'];

const METADATA: AccessErrorPatterns = [
  [
    /multiple user assigned identities/i,
    'this machine has several identities',
    'Set AZURE_CLIENT_ID to the client ID of one of them',
  ],
  [
    /^invalid_request/,
    'this machine has no identity, or not the one in AZURE_CLIENT_ID',
    'Assign one to it, and set AZURE_CLIENT_ID. Or use Workload Identity',
  ],
];

/** Explains why no token was issued; undefined if the fault may be transient, or the response may be a proxy's. */
export function explainAzureTokenError(
  kind: AzureIdentity['kind'],
  { response: { status }, server }: HttpStatusError,
): Explanation | undefined {
  if (status === 429 || status >= 500) return undefined;
  if (kind === 'managed-identity') {
    return (
      findAccessError(METADATA, `${server.name} ${server.message}`) ?? [
        'access',
        'the metadata server has no token for this machine',
        'Assign an identity to it. Outside Azure, set AZURE_STORAGE_CONNECTION_STRING or AZURE_CLIENT_SECRET',
      ]
    );
  }
  if (server.name === '') return undefined;
  return (
    findAccessError(ENTRA, server.message) ?? [
      'access',
      server.name === 'invalid_client'
        ? 'Azure does not accept the secret or the token'
        : 'Azure refused the request',
      'Look up the AADSTS code. Check AZURE_CLIENT_ID, AZURE_TENANT_ID and the credentials of the application',
    ]
  );
}
