/** The values that control what the job does, and when. */

import * as is from './definitions.ts';
import {
  acceptOnly,
  define,
  describe,
  emptyOr,
  explainedString,
  list,
  matchString,
  mustBe,
  nullable,
  object,
  refuse,
  string,
  unless,
  when,
  type Properties,
} from './keywords.ts';
import { CIDR, padded, RESERVED_FLAGS, re, STORE_URL, UP_TO_AN_HOUR } from './patterns.ts';

const POST_QUANTUM = matchString('^age1pq1.{60}');

const etcd = object({
  endpoints: nullable(['array', 'string'], {
    minItems: 1,
    items: is.endpoint,
    ...refuse(
      { type: 'string', not: is.endpointString },
      'a list or a comma-separated string of https://host:port, for example https://10.0.0.1:2379: without a path, a user or a password',
    ),
  }),
  preferReportedQuota: is.flag,
  discoverMembers: is.flag,
  dialTimeout: is.timeout,
  commandTimeout: is.timeout,
  quotaBytes: describe(
    'A size above 0, for example 8Gi. Empty: what each member reports',
    refuse(
      is.zero,
      'a size above 0, for example 8Gi; empty: what each member reports',
      when({ type: 'number', exclusiveMaximum: 1 }, { minimum: 1 }, is.size),
    ),
  ),
  members: is.positive,
  dataDir: is.optionalHostFile,
  mountDataDir: is.flag,
  tls: object({
    enabled: is.flag,
    hostPath: object({ cacert: is.hostFile, cert: is.optionalHostFile, key: is.optionalHostFile }),
    existingSecret: is.objectName,
    secretKeys: object({ cacert: is.secretKey, cert: is.optionalSecretKey, key: is.optionalSecretKey }),
    ca: is.ca,
  }),
  auth: object({
    existingSecret: is.objectName,
    username: nullable(
      'string',
      refuse({ pattern: re`[:\r\n]` }, 'only the username, on one line; put the password in existingSecret'),
    ),
    secretKeys: object({ username: is.secretKey, password: is.secretKey }),
  }),
});

const storeUrl = define(
  'storeUrl',
  'file:///directory, /directory, s3://bucket/prefix, gs://bucket/prefix or azblob://container/prefix',
  explainedString(
    padded(STORE_URL),
    'a directory, for example file:///backups, or s3://bucket/prefix, gs://bucket/prefix or azblob://container/prefix',
  ),
);
const serverAddress = define(
  'serverAddress',
  "The URL of a server. Empty: the cloud provider's endpoint",
  is.httpUrl(re`[^@\s]*`, 'http://host:port or https://host:port, without a user or a password'),
);

/** The keys that `backup` and `backup.copy` share: the settings of each kind of bucket, and the retention. */
const storeSettings: Properties = {
  s3: define(
    's3Store',
    object({
      existingSecret: is.objectName,
      secretKeys: object({ accessKeyId: is.secretKey, secretAccessKey: is.secretKey }),
      region: string('^([a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?)?$'),
      endpoint: serverAddress,
      ca: is.ca,
    }),
  ),
  gcs: define('gcsStore', is.secret),
  azure: define(
    'azureStore',
    object({
      account: nullable('string', when({ type: 'string' }, { pattern: '^([a-z0-9]{3,24})?$' })),
      endpoint: serverAddress,
      clientId: nullable('string'),
      tenantId: nullable('string'),
      existingSecret: is.objectName,
      variable: {
        enum: [
          'AZURE_STORAGE_KEY',
          'AZURE_STORAGE_SAS_TOKEN',
          'AZURE_STORAGE_CONNECTION_STRING',
          'AZURE_CLIENT_SECRET',
          null,
        ],
      },
      secretKey: is.optionalSecretKey,
    }),
  ),
  keepLast: is.optionalCount,
  keepHourly: is.optionalCount,
  keepDaily: is.optionalCount,
  keepWeekly: is.optionalCount,
  keepMonthly: is.optionalCount,
};

const backup = object({
  enabled: is.flag,
  skipConfirmed: is.flag,
  schedule: is.schedule,
  heartbeat: is.secret,
  store: storeUrl,
  hostPath: is.optionalHostFile,
  persistence: object({
    enabled: is.flag,
    existingClaim: is.objectName,
    storageClass: describe("Empty: the cluster's default. -: none", unless({ const: '-' }, is.objectName)),
    accessModes: list(
      { enum: ['ReadWriteOnce', 'ReadWriteOncePod', 'ReadWriteMany'] },
      {
        minItems: 1,
        ...when(
          { contains: { const: 'ReadWriteOncePod' } },
          refuse({ minItems: 2 }, 'ReadWriteOncePod alone: it cannot be combined with others'),
        ),
      },
    ),
    size: describe('Disk space. It can be empty only with existingClaim', emptyOr(is.volumeSize)),
    annotations: is.annotations,
  }),
  ...storeSettings,
  compression: is.keyword(['zstd', 'none']),
  checkStructure: is.flag,
  lossThreshold: is.ratio,
  lossApplications: is.flag,
  evictionThreshold: is.ratio,
  timeout: is.timeout,
  ageRecipients: list(
    // Go's regular expressions repeat at most 1,000 times.
    describe('An age public key', matchString('^age1([a-z0-9]{58}|pq1[a-z0-9]{976}[a-z0-9]{976})$')),
    refuse(
      { type: 'array', allOf: [{ contains: POST_QUANTUM }, { contains: { not: POST_QUANTUM } }] },
      'keys of one type, because a classic key cancels the protection of a post-quantum one (age1pq1...). age-keygen -pq creates a post-quantum key, and age-keygen -pq=false a classic one',
    ),
  ),
  files: list(
    describe('An absolute path on the node, without a comma', matchString('^(/[.]?[^/,.][^/,]*)+/?$')),
    { maxItems: 100, uniqueItems: true },
  ),
  copy: object({
    store: unless({ enum: ['', null] }, storeUrl),
    ...storeSettings,
    timeout: emptyOr(is.timeout),
  }),
});

const defrag = object({
  enabled: is.flag,
  minFragmentation: is.ratio,
  minDbSize: is.size,
  quotaUsage: is.ratio,
  minReclaim: is.size,
  moveLeader: describe(
    'true, false or auto. Empty: auto',
    nullable(['boolean', 'string'], { pattern: re`^(\s*(?i:true|false|auto)\s*)?$` }),
  ),
  singleMember: is.flag,
  maxPause: emptyOr(is.wait),
  wait: is.wait,
  timeout: is.timeout,
  allowKnownBadVersions: is.flag,
});

const guard = object({
  enabled: is.flag,
  schedule: is.schedule,
  quotaUsage: describe('Empty: defrag.quotaUsage', emptyOr(is.ratio)),
  minPause: is.wait,
  expendable: list(
    describe(
      'A resource, for example events or ephemeralreports.reports.kyverno.io',
      matchString('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$'),
    ),
  ),
  successfulJobsHistoryLimit: is.int32,
  failedJobsHistoryLimit: is.int32,
  ttlSecondsAfterFinished: is.int32,
  requests: is.quantities,
  staticPod: object({ enabled: is.flag, every: is.timeout }),
});

const apiserverFlag = define(
  'apiserverFlag',
  'A kube-apiserver flag with its value. An underscore is the same as a dash',
  {
    type: 'string',
    ...when(
      { pattern: '^--[a-z][-_a-z0-9]*(=.*)?$' },
      refuse(
        { pattern: `^--${RESERVED_FLAGS}(=|$)` },
        'another flag: this one keeps kube-apiserver isolated and read-only, or is set by a chart value (objectPrefix, drill.kubernetes)',
      ),
      mustBe('a flag with its value, for example --runtime-config=api/all=true'),
    ),
  },
);

const drill = object({
  enabled: is.flag,
  schedule: is.schedule,
  image: is.image,
  sizeLimit: is.volumeSize,
  activeDeadlineSeconds: is.minute,
  clusterId: describe('At most 16 hex digits, as a string', string('^[0-9a-fA-F]{0,16}$')),
  ageIdentity: is.secret,
  resources: is.resources,
  kubernetes: object({
    enabled: is.flag,
    image: describe("Empty: the image in the cluster's version", emptyOr(is.image)),
    encryptionConfig: is.secret,
    serviceClusterIPRange: describe(
      'One CIDR range, or two separated by a comma',
      explainedString(
        `^${CIDR}(,${CIDR})?$`,
        'a CIDR range, for example 10.96.0.0/12, or two separated by a comma',
      ),
    ),
    startupTimeout: is.timeout,
    extraArgs: list(apiserverFlag),
    resources: is.resources,
  }),
});

export const JOB_VALUES: Properties = {
  schedule: is.schedule,
  timeZone: describe(
    "An IANA time zone name, which is case-sensitive. Empty: the controller manager's time zone. Only kube-apiserver can check that the name exists",
    nullable(
      'string',
      acceptOnly(
        {
          allOf: [
            { pattern: '^([A-Za-z][A-Za-z0-9_+-]*(/[A-Za-z0-9_+-]+)*)?$' },
            { not: matchString('^(?i:local)$') },
          ],
        },
        'an IANA time zone name, for example Europe/Berlin; empty: the time zone of the controller manager',
      ),
    ),
  ),
  suspend: is.flag,
  runOnInstall: is.flag,
  confirmDroppedValues: describe('The number that a refused upgrade prints', emptyOr(is.int32)),
  startingDeadlineSeconds: describe('Empty: no limit', emptyOr(is.tenSeconds)),
  activeDeadlineSeconds: describe('Empty: the sum of the timeouts', emptyOr(is.positive)),
  ttlSecondsAfterFinished: describe('Empty: no TTL', emptyOr(is.int32)),
  backoffLimit: is.int32,
  successfulJobsHistoryLimit: is.int32,
  failedJobsHistoryLimit: is.int32,
  terminationGracePeriodSeconds: is.tenSeconds,
  clusterName: describe(
    '1 to 63 letters, digits, dots, dashes and underscores. The first is a letter or digit',
    string('^([a-zA-Z0-9][a-zA-Z0-9._-]{0,62})?$'),
  ),
  dryRun: is.flag,
  logLevel: is.keyword(['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'], 'warning'),
  logFormat: emptyOr(is.keyword(['json', 'text'])),
  lockTtl: describe(
    '1s to 1h in whole seconds',
    acceptOnly(
      string(padded(UP_TO_AN_HOUR)),
      'a duration with units, from 1s to 1h in whole seconds, for example 60s or 5m',
    ),
  ),
  lockWait: is.wait,
  consistencyCheck: is.flag,
  alarmDisarm: is.flag,
  objectCounts: is.flag,
  objectPrefix: describe('Printable ASCII, for example /registry/ or by-dev/meta/', string('^[!-~]{0,201}$')),
  etcd,
  backup,
  compaction: object({
    enabled: is.flag,
    retention: is.retention,
    shortenWhenFull: is.flag,
    timeout: is.timeout,
  }),
  defrag,
  guard,
  nodeScript: object({ enabled: is.flag }),
  drill,
  browse: object({ enabled: is.flag, ttl: is.timeout }),
};
