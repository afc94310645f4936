import { readIdentities } from './age.ts';
import { checkTokenFile, readCertificates, readPrivateKey, readProfiles } from './files.ts';
import {
  createEnumParser,
  parseAbsolutePaths,
  parseBoolean,
  parseBooleanOrAuto,
  parseClusterId,
  parseClusterName,
  parseHoldReason,
  parseHttpUrl,
  parseKeyPrefix,
  parseList,
  parseNaturalNumber,
  parseRatio,
  parseResourceNames,
  parseString,
  parseTextfilePath,
} from './parsers.ts';
import { createDurationParser, parseHistoryRetention, parsePositiveSize, parseSize } from './quantities.ts';
import {
  type NameFormatter,
  parseAwsChecksumMode,
  parseAwsRegion,
  parseAwsRoleArn,
  parseEmulatorAddress,
  parseHostAndPort,
} from './stores/parsers.ts';
import type { Secrecy } from './secrets.ts';
import {
  parseAccountKey,
  parseAccountName,
  parseConnectionString,
  parseId,
  parseSasToken,
  parseSecret,
  parseServerUrl,
  readCertificateAndKey,
} from './stores/azure-store.ts';
import { readGoogleKey } from './stores/gcs-store.ts';
import { parseStore } from './stores/store.ts';

/** One row of the table. The type of a variable's value is what `parse` returns. */
interface Variable {
  /** Parses the value. It throws an Error whose message follows the word "it": `should be true or false`. */
  readonly parse: (input: string, formatName: NameFormatter) => unknown;
  /** Parsed if the variable is not set. Without a default the value is then undefined. */
  readonly default?: string;
  /** How much of the value a message may show. */
  readonly secrecy: Secrecy;
}

export const COMPRESSIONS = ['none', 'zstd'] as const;

/** A run that takes more than a day is stuck, and Node's timers fire immediately above 24.8 days. */
const parseTimeout = createDurationParser('1ms', '24h');

/**
 * Every variable of the program, as in docs/configuration.md. To add one, write its row here and `read('ITS_NAME')` where
 * the value is used.
 */
export const OWN_VARIABLES = {
  /** Comma-separated etcd endpoints. The default scheme is https if a TLS file is set, otherwise http. */
  ETCDCTL_ENDPOINTS: { parse: parseList, default: 'https://127.0.0.1:2379', secrecy: 'address' },
  /** The CA certificate that verifies etcd. By default, the system CAs are trusted. */
  ETCDCTL_CACERT: { parse: readCertificates, secrecy: 'file' },
  /** The client certificate. */
  ETCDCTL_CERT: { parse: readCertificates, secrecy: 'file' },
  /** The private key of the client certificate. */
  ETCDCTL_KEY: { parse: readPrivateKey, secrecy: 'file' },
  /** The user name, or `name:password` if ETCDCTL_PASSWORD is not set. */
  ETCDCTL_USER: { parse: parseString, secrecy: 'user' },
  /** The user's password. */
  ETCDCTL_PASSWORD: { parse: parseString, secrecy: 'secret' },
  /** How long to keep trying to connect to the members. */
  ETCDCTL_DIAL_TIMEOUT: { parse: parseTimeout, default: '5s', secrecy: 'public' },
  /** The timeout for requests that have no timeout of their own. */
  ETCDCTL_COMMAND_TIMEOUT: { parse: parseTimeout, default: '10s', secrecy: 'public' },
  /** Connect to all members that the endpoints report, not only to the endpoints. */
  DISCOVER_MEMBERS: { parse: parseBoolean, default: 'true', secrecy: 'public' },
  /** The data directory of the member on this machine, used to check free disk space, and to find the other members if that one is down. */
  ETCD_DATA_DIR: { parse: parseString, secrecy: 'public' },
  /** A guess for ETCD_DATA_DIR, if that is not set. It is ignored unless a member of this cluster uses it. */
  ETCD_DEFAULT_DATA_DIR: { parse: parseString, secrecy: 'public' },
  /** The backend quota of the members. By default, the quota that each member reports. If the quota is unknown, `guard` starts a run only at NOSPACE. */
  QUOTA_BYTES: { parse: parsePositiveSize, secrecy: 'public' },
  /** Use QUOTA_BYTES only for members that do not report their quota. */
  QUOTA_PREFER_REPORTED: { parse: parseBoolean, default: 'false', secrecy: 'public' },

  /** The cluster name in reports and metrics, and its directory in the store. By default, the cluster ID in hex. Backups to a bucket require it. */
  CLUSTER_NAME: { parse: parseClusterName, secrecy: 'public' },
  /** The cluster whose backups a command reads, if the directory has backups of several. */
  CLUSTER_ID: { parse: parseClusterId, secrecy: 'public' },
  /** Inspect, decide and report, but write nothing. The commands copy, delete, release and restore ignore it. */
  DRY_RUN: { parse: parseBoolean, default: 'false', secrecy: 'public' },
  /** The TTL of the lock's lease, in whole seconds. After a crash, the lock is held until the lease expires. */
  LOCK_TTL: { parse: createDurationParser('1s', '1h', '1s'), default: '60s', secrecy: 'public' },
  /** How long to wait for another run to finish. Even with 0s, a run waits a limited time for the command `backup`, which has its own rules: see help backup. */
  LOCK_WAIT: { parse: createDurationParser('0s', '24h'), default: '0s', secrecy: 'public' },
  /** How long a run waits for a voting member that is absent, before it treats the cluster as unhealthy. The guard, a dry run and the command `backup` do not wait. */
  MEMBER_WAIT: { parse: createDurationParser('0s', '10m'), default: '0s', secrecy: 'public' },
  /** Compare the members' data before the cluster is changed. */
  CONSISTENCY_CHECK: { parse: parseBoolean, default: 'true', secrecy: 'public' },
  /** Disarm the NOSPACE alarm once there is enough space. */
  ALARM_DISARM: { parse: parseBoolean, default: 'true', secrecy: 'public' },
  /** The number of seconds after which Kubernetes terminates the run. */
  ACTIVE_DEADLINE_SECONDS: { parse: parseNaturalNumber, secrecy: 'public' },
  /** The node that the job runs on. If the store is a directory, the nodes tell each other about their newest backups through etcd. */
  NODE_NAME: { parse: parseString, secrecy: 'public' },
  /** The directory of the node that is mounted as the store. It is used in messages, and for the warnings about lost backups. One of those also needs NODE_NAME. */
  NODE_BACKUP_DIR: { parse: parseString, secrecy: 'public' },

  /** Take a backup before the cluster is changed. */
  BACKUP_ENABLED: { parse: parseBoolean, default: 'true', secrecy: 'public' },
  /** Allow changes to the cluster without a backup. */
  BACKUP_SKIP_CONFIRMED: { parse: parseBoolean, default: 'false', secrecy: 'public' },
  /** Where backups are stored: the URL of a directory or a bucket. */
  BACKUP_STORE: { parse: parseStore, default: 'file:///backups', secrecy: 'store' },
  /** How the snapshot is compressed. */
  BACKUP_COMPRESSION: { parse: createEnumParser(COMPRESSIONS), default: 'zstd', secrecy: 'public' },
  /** Check the structure of the database in a backup, not only its checksums, and measure the size after a defragmentation. */
  BACKUP_CHECK_STRUCTURE: { parse: parseBoolean, default: 'true', secrecy: 'public' },
  /** Comma-separated age public keys to encrypt backups for. By default, backups are not encrypted. */
  BACKUP_AGE_RECIPIENTS: { parse: parseList, secrecy: 'public' },
  /** The file with the age secret keys that decrypt backups. */
  BACKUP_AGE_IDENTITY_FILE: { parse: readIdentities, secrecy: 'file' },
  /** Comma-separated files and directories to store with each backup. Requires BACKUP_AGE_RECIPIENTS. */
  BACKUP_FILES: { parse: parseAbsolutePaths, secrecy: 'public' },
  /** How many of the latest backups to keep. If all rules are 0, every backup is kept. If BACKUP_KEEP_HOURLY is above 0, and BACKUP_KEEP_DAILY or BACKUP_KEEP_WEEKLY is set, the default is 0. */
  BACKUP_KEEP_LAST: { parse: parseNaturalNumber, default: '7', secrecy: 'public' },
  /** How many hourly backups to keep. */
  BACKUP_KEEP_HOURLY: { parse: parseNaturalNumber, default: '0', secrecy: 'public' },
  /** How many daily backups to keep. If BACKUP_KEEP_LAST or BACKUP_KEEP_WEEKLY is set, the default is 0. */
  BACKUP_KEEP_DAILY: { parse: parseNaturalNumber, default: '7', secrecy: 'public' },
  /** How many weekly backups to keep. If BACKUP_KEEP_LAST or BACKUP_KEEP_DAILY is set, the default is 0. */
  BACKUP_KEEP_WEEKLY: { parse: parseNaturalNumber, default: '4', secrecy: 'public' },
  /** How many monthly backups to keep. */
  BACKUP_KEEP_MONTHLY: { parse: parseNaturalNumber, default: '0', secrecy: 'public' },
  /** A reason to hold this run's backup until it is released. By default, the backup is not held. */
  BACKUP_HOLD: { parse: parseHoldReason, secrecy: 'public' },
  /** Suspect a loss of data, and hold the previous backup, if more than this fraction of the lasting keys or applications is gone. 0 turns the check off. */
  BACKUP_LOSS_THRESHOLD: { parse: parseRatio, default: '0.5', secrecy: 'public' },
  /** Also suspect a loss of data if many applications are gone, although most lasting keys remain. */
  BACKUP_LOSS_APPLICATIONS: { parse: parseBoolean, default: 'true', secrecy: 'public' },
  /** The free fraction of kubelet's disk below which it evicts pods. On that disk, a backup replaces the oldest ones to stay above it. 0 turns that off. */
  BACKUP_EVICTION_THRESHOLD: { parse: parseRatio, default: '0.15', secrecy: 'public' },
  /** The age at which `status`, `check` and `fleet` report the newest backup as overdue. It deletes nothing. By default, the limit follows from the pauses between recent backups. */
  BACKUP_OVERDUE_AFTER: { parse: createDurationParser('1h', '99999h', '1s'), secrecy: 'public' },
  /** The timeout for the backup, its verification, and the measurement of the size after a defragmentation. */
  BACKUP_TIMEOUT: { parse: parseTimeout, default: '30m', secrecy: 'public' },

  /** The second store, to which each verified backup is copied at the end of a run. The guard's runs copy nothing. By default, there is none. */
  BACKUP_COPY_STORE: { parse: parseStore, secrecy: 'store' },
  // Retention in the second store. If none of these is set, the rules of the first store apply.
  BACKUP_COPY_KEEP_LAST: { parse: parseNaturalNumber, secrecy: 'public' },
  BACKUP_COPY_KEEP_HOURLY: { parse: parseNaturalNumber, secrecy: 'public' },
  BACKUP_COPY_KEEP_DAILY: { parse: parseNaturalNumber, secrecy: 'public' },
  BACKUP_COPY_KEEP_WEEKLY: { parse: parseNaturalNumber, secrecy: 'public' },
  BACKUP_COPY_KEEP_MONTHLY: { parse: parseNaturalNumber, secrecy: 'public' },
  /** The timeout for all copies of one run. By default, BACKUP_TIMEOUT. */
  BACKUP_COPY_TIMEOUT: { parse: parseTimeout, secrecy: 'public' },

  /** Compact the history. */
  COMPACTION_ENABLED: { parse: parseBoolean, default: 'true', secrecy: 'public' },
  /** How much history to keep: a number of revisions, or a duration. 0 removes all history. A run can keep more for kube-apiserver, or less if etcd is nearly full. */
  COMPACTION_RETENTION: { parse: parseHistoryRetention, default: '10000', secrecy: 'public' },
  /** Allow a run to keep less history if a database is nearly full. Requires backups. See "Nearly full databases" in the manual's configuration.md. */
  COMPACTION_SHORTEN_WHEN_FULL: { parse: parseBoolean, default: 'true', secrecy: 'public' },
  /** The timeout for the compaction of one member. */
  COMPACTION_TIMEOUT: { parse: parseTimeout, default: '10m', secrecy: 'public' },

  /** Defragment the members that need it. */
  DEFRAG_ENABLED: { parse: parseBoolean, default: 'true', secrecy: 'public' },
  /** Defragment a member if this fraction of its database is unused and its size is at least DEFRAG_MIN_DB_SIZE. */
  DEFRAG_MIN_FRAGMENTATION: { parse: parseRatio, default: '0.45', secrecy: 'public' },
  /** The smallest database that is defragmented because of DEFRAG_MIN_FRAGMENTATION. */
  DEFRAG_MIN_DB_SIZE: { parse: parseSize, default: '100Mi', secrecy: 'public' },
  /** Defragment a member if its database fills this fraction of the quota and would shrink by at least DEFRAG_MIN_RECLAIM. From this usage, a run also ignores DEFRAG_MAX_PAUSE, and can keep less history than COMPACTION_RETENTION. */
  DEFRAG_QUOTA_USAGE: { parse: parseRatio, default: '0.8', secrecy: 'public' },
  /** The minimum reclaimable space for which a member is defragmented because of DEFRAG_QUOTA_USAGE or GUARD_QUOTA_USAGE. */
  DEFRAG_MIN_RECLAIM: { parse: parseSize, default: '32Mi', secrecy: 'public' },
  /** Transfer leadership to another member before the leader is defragmented. With auto, only if a renewed lease is at risk. */
  DEFRAG_MOVE_LEADER: { parse: parseBooleanOrAuto, default: 'auto', secrecy: 'public' },
  /** Also defragment a single-member cluster. */
  DEFRAG_SINGLE_MEMBER: { parse: parseBoolean, default: 'true', secrecy: 'public' },
  /** Leave the members alone if one of them would not respond for longer than this, unless the quota is at risk. 0s is no limit. */
  DEFRAG_MAX_PAUSE: { parse: createDurationParser('0s', '24h'), default: '0s', secrecy: 'public' },
  /** How long the cluster must be healthy before the next member is defragmented. At NOSPACE, the wait is shorter. */
  DEFRAG_WAIT: { parse: createDurationParser('0s', '24h'), default: '10s', secrecy: 'public' },
  /** How long the defragmentation of one member should take at most. */
  DEFRAG_TIMEOUT: { parse: parseTimeout, default: '10m', secrecy: 'public' },
  /** Also defragment etcd versions with known data-loss bugs in defragmentation. */
  DEFRAG_ALLOW_KNOWN_BAD_VERSIONS: { parse: parseBoolean, default: 'false', secrecy: 'public' },

  /** The fraction of the quota at which `guard` acts. By default, DEFRAG_QUOTA_USAGE. */
  GUARD_QUOTA_USAGE: { parse: parseRatio, secrecy: 'public' },
  /** How long `guard` normally waits between two runs. There are exceptions, such as at NOSPACE or with backups off: see "The guard" in the manual's operations.md. */
  GUARD_MIN_PAUSE: { parse: createDurationParser('0s', '24h'), default: '30m', secrecy: 'public' },
  /** Comma-separated resources whose oldest objects `guard` may delete at NOSPACE, if live data fills the quota. */
  GUARD_EXPENDABLE: { parse: parseResourceNames, secrecy: 'public' },

  /** The minimum level of logged messages. */
  LOG_LEVEL: {
    parse: createEnumParser(['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent']),
    default: 'info',
    secrecy: 'public',
  },
  /** `json` for log collectors, `text` for people. By default, `text` in a terminal, otherwise `json`. */
  LOG_FORMAT: { parse: createEnumParser(['json', 'text']), secrecy: 'public' },
  /** Write each line of standard error to standard output, after the character U+001E. The kubectl plugin sets it. */
  MARK_STDERR: { parse: parseBoolean, default: 'false', secrecy: 'public' },
  /** The file in which Kubernetes expects the outcome of the run. */
  TERMINATION_LOG: { parse: parseString, default: '/dev/termination-log', secrecy: 'public' },
  /** Count Kubernetes objects by resource. */
  OBJECT_COUNTS: { parse: parseBoolean, default: 'true', secrecy: 'public' },
  /** The key prefix under which Kubernetes stores its objects (`--etcd-prefix` of kube-apiserver). */
  OBJECT_PREFIX: { parse: parseKeyPrefix, default: '/registry/', secrecy: 'public' },
  /** The URL of the Pushgateway to push metrics to. */
  METRICS_PUSHGATEWAY_URL: { parse: parseHttpUrl, secrecy: 'address' },
  /** The file from which node_exporter reads the metrics. */
  METRICS_TEXTFILE: { parse: parseTextfilePath, secrecy: 'public' },
  /** The URL that receives the report of each run. */
  HEARTBEAT_URL: { parse: parseHttpUrl, secrecy: 'webhook' },
  /** The URL that receives the report of each `backup`, which never reports to HEARTBEAT_URL. */
  BACKUP_HEARTBEAT_URL: { parse: parseHttpUrl, secrecy: 'webhook' },
  /** The incoming webhook of a chat service. */
  NOTIFY_WEBHOOK_URL: { parse: parseHttpUrl, secrecy: 'webhook' },
  /** Which results are sent to the webhook. */
  NOTIFY_ON: { parse: createEnumParser(['problem', 'always']), default: 'problem', secrecy: 'public' },

  /** The kubeconfig that the `apiserver` command wrote. */
  KUBECONFIG: { parse: parseString, secrecy: 'file' },
  /** The pod that `browse` runs in. */
  POD_NAME: { parse: parseString, secrecy: 'public' },
  /** The namespace of the pod that `browse` runs in. */
  POD_NAMESPACE: { parse: parseString, default: 'default', secrecy: 'public' },
} satisfies Record<string, Variable>;

/**
 * Variables that other programs define: the tools of the clouds, shells, curl. The AWS SDK reads most of its own variables
 * again; here they are checked, so that all problems are reported at once and with the variable's name.
 */
const SHARED_VARIABLES = {
  AWS_ACCESS_KEY_ID: { parse: parseString, secrecy: 'id' },
  AWS_CA_BUNDLE: { parse: readCertificates, secrecy: 'file' },
  AWS_CONFIG_FILE: { parse: readProfiles, secrecy: 'file' },
  AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: { parse: checkTokenFile, secrecy: 'file' },
  AWS_CONTAINER_CREDENTIALS_FULL_URI: { parse: parseString, secrecy: 'webhook' },
  AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: { parse: parseString, secrecy: 'webhook' },
  AWS_DEFAULTS_MODE: {
    parse: createEnumParser(['standard', 'in-region', 'cross-region', 'mobile', 'legacy', 'auto']),
    secrecy: 'public',
  },
  /** Used if AWS_REGION is not set. */
  AWS_DEFAULT_REGION: { parse: parseAwsRegion, secrecy: 'public' },
  AWS_EC2_METADATA_DISABLED: { parse: parseString, secrecy: 'public' },
  AWS_ENDPOINT_URL: { parse: parseString, secrecy: 'address' },
  AWS_ENDPOINT_URL_S3: { parse: parseString, secrecy: 'address' },
  AWS_ENDPOINT_URL_STS: { parse: parseString, secrecy: 'address' },
  AWS_PROFILE: { parse: parseString, secrecy: 'public' },
  /** By default, AWS_DEFAULT_REGION, otherwise the region of the profile. */
  AWS_REGION: { parse: parseAwsRegion, secrecy: 'public' },
  AWS_REQUEST_CHECKSUM_CALCULATION: { parse: parseAwsChecksumMode, secrecy: 'public' },
  AWS_RESPONSE_CHECKSUM_VALIDATION: { parse: parseAwsChecksumMode, secrecy: 'public' },
  AWS_ROLE_ARN: { parse: parseAwsRoleArn, secrecy: 'public' },
  AWS_SECRET_ACCESS_KEY: { parse: parseString, secrecy: 'secret' },
  AWS_SESSION_TOKEN: { parse: parseString, secrecy: 'secret' },
  AWS_SHARED_CREDENTIALS_FILE: { parse: readProfiles, secrecy: 'file' },
  AWS_WEB_IDENTITY_TOKEN_FILE: { parse: checkTokenFile, secrecy: 'file' },
  /** The Microsoft Entra ID host that issues tokens. Each national cloud has its own. */
  AZURE_AUTHORITY_HOST: {
    parse: parseServerUrl,
    default: 'https://login.microsoftonline.com',
    secrecy: 'address',
  },
  AZURE_CLIENT_CERTIFICATE_PASSWORD: { parse: parseString, secrecy: 'secret' },
  AZURE_CLIENT_CERTIFICATE_PATH: { parse: readCertificateAndKey, secrecy: 'file' },
  AZURE_CLIENT_ID: { parse: parseId, secrecy: 'public' },
  AZURE_CLIENT_SECRET: { parse: parseSecret, secrecy: 'secret' },
  AZURE_CLIENT_SEND_CERTIFICATE_CHAIN: { parse: parseString, secrecy: 'public' },
  AZURE_FEDERATED_TOKEN_FILE: { parse: checkTokenFile, secrecy: 'file' },
  /** The metadata server that issues tokens for the machine's managed identity. */
  AZURE_POD_IDENTITY_AUTHORITY_HOST: {
    parse: parseServerUrl,
    default: 'http://169.254.169.254',
    secrecy: 'address',
  },
  AZURE_STORAGE_ACCOUNT: { parse: parseAccountName, secrecy: 'public' },
  AZURE_STORAGE_CONNECTION_STRING: { parse: parseConnectionString, secrecy: 'secret' },
  AZURE_STORAGE_KEY: { parse: parseAccountKey, secrecy: 'secret' },
  AZURE_STORAGE_SAS_TOKEN: { parse: parseSasToken, secrecy: 'secret' },
  /** The Blob service endpoint. By default, the account's endpoint in the public cloud. */
  AZURE_STORAGE_SERVICE_ENDPOINT: { parse: parseServerUrl, secrecy: 'address' },
  AZURE_TENANT_ID: { parse: parseId, secrecy: 'public' },
  /** The gcloud configuration directory. By default, `.config/gcloud` in HOME. */
  CLOUDSDK_CONFIG: { parse: parseString, secrecy: 'file' },
  /** The metadata server that issues Google Cloud tokens for the pod or the machine. */
  GCE_METADATA_HOST: { parse: parseHostAndPort, default: 'metadata.google.internal', secrecy: 'public' },
  GOOGLE_APPLICATION_CREDENTIALS: { parse: readGoogleKey, secrecy: 'file' },
  /** An emulator of Google Cloud Storage, which is used without credentials. */
  STORAGE_EMULATOR_HOST: { parse: parseEmulatorAddress, secrecy: 'address' },
  /** The directory with `.aws/config` and `.aws/credentials`. */
  HOME: { parse: parseString, secrecy: 'file' },
  /** Not used; it is here because its value may contain a password. */
  ALL_PROXY: { parse: parseString, secrecy: 'address' },
  HTTPS_PROXY: { parse: parseString, secrecy: 'address' },
  HTTP_PROXY: { parse: parseString, secrecy: 'address' },
  NO_PROXY: { parse: parseString, secrecy: 'public' },
  // The lowercase names take precedence, as in curl.
  https_proxy: { parse: parseString, secrecy: 'address' },
  http_proxy: { parse: parseString, secrecy: 'address' },
  no_proxy: { parse: parseString, secrecy: 'public' },
} satisfies Record<string, Variable>;

const VARIABLES = { ...OWN_VARIABLES, ...SHARED_VARIABLES };

export type VariableName = keyof typeof VARIABLES;

/** The type of a variable's value. It includes undefined if the variable has no default. */
export type ValueOf<Name extends VariableName> =
  | ReturnType<(typeof VARIABLES)[Name]['parse']>
  | ((typeof VARIABLES)[Name] extends { default: string } ? never : undefined);

export const getVariable = (name: VariableName): Variable => VARIABLES[name];

/** Names that suggest a secret, for variables that are not in the table: misspelt ones, or those of another SDK. */
const SECRET_NAME = /PASS|SECRET|TOKEN|CREDENTIAL|(?:^|_)KEY$/;
const FILE_NAME = /_(?:FILE|DIR|PATH)$/;

/** Returns how much of a variable's value may be shown, whether the variable is in the table or not. */
export function getSecrecy(variable: string): Secrecy {
  const name = variable.toUpperCase();
  if (isKnown(name)) return VARIABLES[name].secrecy;
  if (name.startsWith(COPY_PREFIX)) return getSecrecy(name.slice(COPY_PREFIX.length));
  return SECRET_NAME.test(name) && !FILE_NAME.test(name) ? 'secret' : 'public';
}

/** Sets a variable for the second store alone: `BACKUP_COPY_AWS_REGION`, and `BACKUP_COPY_STORE` for `BACKUP_STORE`. */
const COPY_PREFIX = 'BACKUP_COPY_';

/** Returns the name of the variable that sets this one for the copy alone. */
export const toCopyVariableName = (name: string): string => `${COPY_PREFIX}${name.replace(/^BACKUP_/, '')}`;

export const isKnown = (name: string): name is VariableName => Object.hasOwn(VARIABLES, name);
