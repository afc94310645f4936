import type { AzureCredentials } from '../../config/stores/azure-store.ts';
import { CHANGED_WHILE_READ, NAME_TAKEN_ADVICE } from '../object-store/errors.ts';
import type { ErrorExplainer } from '../rest/errors.ts';
import type { RestResponse, ServerError } from '../rest/requests.ts';
import type { Explanation } from '../store.ts';
import { explainAccessError } from './access-errors.ts';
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
const FULL: Explanation = [
  'no-space',
  'the storage account is full',
  'Raise its limit, or keep fewer backups (BACKUP_KEEP_*)',
];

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
