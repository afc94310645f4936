import { CHANGED_WHILE_READ, NAME_TAKEN_ADVICE, OBJECT_NOT_FOUND } from '../object-store/errors.ts';
import { type Explanation, KEEP_FEWER } from '../store.ts';

const CREDENTIALS =
  'Check the credentials (AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN, or the role of the pod)';

export const S3_REHYDRATE_ADVICE =
  'Rehydrate the backup and its manifest (.json), which can take 48 hours: ' +
  'aws s3api restore-object --restore-request Days=7 --bucket BUCKET --key KEY (in Intelligent-Tiering: {} instead of Days=7)';

/** The signature covers the Host header, which nginx replaces by default. */
const WRONG_SIGNATURE =
  'the secret key does not belong to the access key, or a proxy changes the Host header';
const KEY_OR_PROXY = `${CREDENTIALS}. If nginx is in front of the server, set proxy_set_header Host $http_host`;

/** Google's S3 interface reports the SDK's checksum headers as a wrong signature. */
export const WRONG_SIGNATURE_OF_WRITE: Explanation = [
  'access',
  `${WRONG_SIGNATURE}, or the server does not support the checksums of the AWS SDK`,
  `For Google Cloud Storage, use a gs:// URL, or set AWS_REQUEST_CHECKSUM_CALCULATION=WHEN_REQUIRED. ${KEY_OR_PROXY}`,
];
const UNKNOWN_KEY: Explanation = ['access', 'the server does not recognize the access key', CREDENTIALS];
const DISABLED: Explanation = [
  'access',
  'the account or the bucket is disabled',
  'Check the billing, or ask the provider',
];

export const VIRTUAL_HOST_ADVICE =
  "remove forcePathStyle from BACKUP_STORE, and use the server's name in AWS_ENDPOINT_URL_S3";
const ONLY_VIRTUAL_HOSTS: Explanation = [
  'access',
  "the server requires the bucket's name in the host name",
  `To send it there, ${VIRTUAL_HOST_ADVICE}`,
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
  SignatureDoesNotMatch: ['access', WRONG_SIGNATURE, KEY_OR_PROXY],
  ExpiredToken: ['access', 'the session token has expired', CREDENTIALS],
  InvalidToken: ['access', 'the session token is not valid', CREDENTIALS],
  TokenRefreshRequired: ['access', 'the session token has expired', CREDENTIALS],
  AllAccessDisabled: DISABLED,
  AccountProblem: DISABLED,
  NotSignedUp: DISABLED,
  SecondLevelDomainForbidden: ONLY_VIRTUAL_HOSTS, // Alibaba Cloud
  PathStyleDomainForbidden: ONLY_VIRTUAL_HOSTS, // Tencent Cloud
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
    `Raise the bucket's quota, or free up space there, including old versions. To need less, ${KEEP_FEWER}`,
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
