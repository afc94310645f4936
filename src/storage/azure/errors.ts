import type { Explainer, StoreRequest } from '../bucket/network-errors.ts';
import type { RestResponse, ServerError } from '../bucket/requests.ts';
import type { Explanation } from '../store.ts';
import { textIn } from './xml.ts';

// https://learn.microsoft.com/rest/api/storageservices/blob-service-error-codes

/** Reads the code and the message of an error. Each response of the service has the code in a header, also that to HEAD. */
export function azureErrorIn({ headers, body }: RestResponse): ServerError {
  const code = headers['x-ms-error-code'];
  // The first line of the message says it. The others are for the support: the ID of the request, the time.
  const [message = ''] = (textIn(body.toString('utf8'), 'Message') ?? '').split('\n');
  return { name: typeof code === 'string' ? code : '', message };
}

/** Explains what Azure Blob Storage refused. Without a code of its own, the response is that of another server. */
export function explainAzure(container: string): Explainer['explain'] {
  return (request, { response: { status }, server }) => {
    const { name } = server;
    if (name === '') return undefined;
    if (status === 429 || status >= 500) return undefined;
    // For a wrong key, Azurite has the code that the service has for its firewall.
    if (/failed to authenticate/.test(server.message) && name === 'AuthorizationFailure') return NOT_ACCEPTED;
    return (
      CODES[name] ??
      (status === 403 || status === 401 ? accessDenied(request, container) : explainStatus(status))
    );
  };
}

const accessDenied = ({ permission }: StoreRequest, container: string): Explanation => [
  'access',
  'access denied',
  `Give the identity of this job a role with ${permission} on the container ${container}, for example Storage Blob Data Contributor`,
];

function explainStatus(status: number): Explanation {
  if (status === 404) return NOT_FOUND;
  if (status === 412) return CHANGED;
  return ['other', 'the service refused it', 'Look up this error code'];
}

const NOT_FOUND: Explanation = ['not-found', 'it does not exist', 'Check what is in the container'];
const CHANGED: Explanation = [
  'taken',
  'it changed meanwhile, or the name is taken',
  'Check which program writes there. Nothing is ever overwritten',
];
/** Azure drops the blocks of an upload when another one to the same name is completed. */
const BLOCKS_GONE: Explanation = [
  'taken',
  'another program wrote a blob with this name meanwhile',
  'Check which program writes there. Nothing is ever overwritten',
];
const NOT_ACCEPTED: Explanation = [
  'access',
  'Azure does not accept the credentials',
  'Check them (AZURE_STORAGE_CONNECTION_STRING, AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or the identity of the pod), and the clock of this node',
];
const FULL: Explanation = [
  'no-space',
  'the storage account is full',
  'Raise its limit, or keep fewer backups (BACKUP_KEEP_*)',
];

const CODES: Readonly<Record<string, Explanation>> = {
  AuthenticationFailed: NOT_ACCEPTED,
  InvalidAuthenticationInfo: NOT_ACCEPTED,
  AccountIsDisabled: ['access', 'the storage account is disabled', 'Check its subscription'],
  AuthorizationFailure: [
    'access',
    'the firewall of the storage account blocks this address',
    "Add this node's network to that firewall",
  ],
  KeyBasedAuthenticationNotPermitted: [
    'access',
    'the storage account does not allow keys',
    'Use Workload Identity on AKS, or the identity of the machine',
  ],
  ContainerNotFound: ['no-store', 'the container does not exist', 'Create it, or correct BACKUP_STORE'],
  BlobNotFound: NOT_FOUND,
  BlobAlreadyExists: CHANGED,
  InvalidBlockList: BLOCKS_GONE,
  ConditionNotMet: CHANGED,
  TargetConditionNotMet: CHANGED,
  Md5Mismatch: [
    'damaged',
    'the data were damaged on their way',
    'Check the network between this node and the service',
  ],
  RequestBodyTooLarge: ['too-large', 'the service does not accept a blob of this size', 'Use another store'],
  AccountLimitExceeded: FULL,
  InsufficientAccountPermissions: ['access', 'the storage account does not allow it', 'Check its settings'],
  BlobImmutableDueToPolicy: ['retained', 'a retention policy keeps it', 'A later run deletes it'],
  BlobImmutableDueToLegalHold: ['retained', 'it has a legal hold', 'It stays until the hold is released'],
};
