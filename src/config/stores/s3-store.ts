import type { Proxies } from '../../util/http.ts';
import { findIgnoringCase } from '../parsers.ts';
import { type BucketConfig, keepName, type NameFormatter, parseBucketPrefix } from './parsers.ts';

/** An S3 bucket or a part of one. The AWS SDK finds the credentials and the endpoint by itself. */
export interface S3StoreConfig extends BucketConfig, S3ObjectSettings {
  readonly kind: 's3';
  /** `https://host/bucket` instead of `https://bucket.host`. Most servers other than AWS need it. */
  readonly forcePathStyle: boolean;
  /** Undefined: the defaults of the AWS SDK. */
  readonly access?: S3Access | undefined;
}

/** What a store in S3 needs from the variables of AWS and of proxies, and what explains missing credentials. */
export interface S3Access {
  /** The server that the variables or the profile name, to compare two stores. Undefined: AWS. */
  readonly endpoint?: string | undefined;
  /** Undefined: the region of the AWS profile. */
  readonly region?: string | undefined;
  /** The CAs in the file of AWS_CA_BUNDLE, as PEM. */
  readonly ca?: string | undefined;
  readonly proxies?: Proxies | undefined;
  /** The keys in AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN. Nothing else is used then. */
  readonly keys?: S3Keys | undefined;
  /** The variables that say where the credentials are, the one that is used first. Without one, this machine may have a role. */
  readonly credentialVariables: readonly string[];
  /** The first of those variables, or a description of what the SDK finds by itself. For the log. */
  readonly credentialsFrom: string;
  /** Whether credentials may come from a server of this machine or of the cloud. */
  readonly remoteCredentials: boolean;
  /** Undefined: the SDK reads its variables by itself. */
  readonly own?: S3OwnSettings | undefined;
}

/** The settings of a second store, if they differ from the variables that the SDK would read. */
export interface S3OwnSettings {
  readonly endpoint?: string | undefined;
  /** Whether `ca` adds to the public CAs: it is inherited from a first store on another server. */
  readonly keepsPublicCas?: boolean;
  /** Undefined: the STS of the first store. Without an endpoint: the STS of AWS. */
  readonly sts?: { readonly endpoint: string | undefined };
  readonly checksums?: 'WHEN_SUPPORTED' | 'WHEN_REQUIRED' | undefined;
  /** Undefined: the credentials are those of the first store. */
  readonly credentials?: S3CredentialFiles | undefined;
}

/** Where credentials are that are not in variables. The names are those of the SDK. */
export interface S3CredentialFiles {
  readonly profile?: string | undefined;
  readonly filepath?: string | undefined;
  readonly configFilepath?: string | undefined;
  readonly roleArn?: string | undefined;
  readonly webIdentityTokenFile?: string | undefined;
}

export interface S3Keys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

const ALLOWED = 'should be s3://bucket/prefix';

/** Reads the URL of an S3 store. No error repeats a value that may be a secret. */
export function parseS3Store(text: string, formatName = keepName): S3StoreConfig {
  const url = URL.parse(text);
  if (url === null || !/^s3:\/\//i.test(text)) throw new Error(ALLOWED);
  if (url.username !== '' || url.password !== '') {
    throw new Error(
      `${ALLOWED}, without credentials: they belong in ${formatName('AWS_ACCESS_KEY_ID')} and ${formatName('AWS_SECRET_ACCESS_KEY')}, or another source of the AWS SDK`,
    );
  }
  if (url.hash !== '') throw new Error(`${ALLOWED}, with no fragment (write # as %23)`);
  const parameters = parseParameters(url.searchParams);
  const settings = parseObjectSettings(parameters);
  return {
    kind: 's3',
    bucket: parseBucket(url, formatName),
    prefix: parseBucketPrefix(text, ALLOWED),
    forcePathStyle: parseChoice(parameters, 'forcePathStyle', ['true', 'false']) === 'true',
    ...settings,
  };
}

function parseBucket({ hostname, port }: URL, formatName: NameFormatter): string {
  // Old buckets, and those of other servers, may have capitals and underscores.
  if (port !== '' || !/^[a-z0-9][a-z0-9._-]{1,253}[a-z0-9]$/i.test(hostname)) {
    throw new Error(
      `${ALLOWED}, with the name of the bucket alone (3 characters or more); for a server other than AWS, set ${formatName('AWS_ENDPOINT_URL_S3')}`,
    );
  }
  return hostname;
}

/** The parameters of an S3 store's URL, except tags. */
const PARAMETERS = [
  'forcePathStyle',
  'serverSideEncryption',
  'kmsKeyId',
  'storageClass',
  'objectLockMode',
  'objectLockDays',
  'objectLockUntil',
];
/** A parameter with this prefix sets a tag: `tag.team=infra`. */
const TAG = 'tag.';

type Parameters = ReadonlyMap<string, string>;

/** Reads the query of an S3 store's URL. Each name may occur once and needs a value. */
function parseParameters(search: URLSearchParams): Parameters {
  const found = new Map<string, string>();
  for (const [name, value] of search) {
    if (!PARAMETERS.includes(name) && !(name.startsWith(TAG) && name.length > TAG.length)) {
      throw new Error(
        `has the parameter ${formatParameterName(name)}, which should be one of ${PARAMETERS.join(', ')}, ${TAG}NAME`,
      );
    }
    if (found.has(name)) throw new Error(`has the parameter ${formatParameterName(name)} twice`);
    if (value === '')
      throw new Error(
        `has the parameter ${formatParameterName(name)} without a value; give it one or leave it out`,
      );
    found.set(name, value);
  }
  return found;
}

/** Formats the name of a parameter for an error, unless it may be a secret that was put there by mistake. */
const formatParameterName = (name: string): string =>
  /^[a-z][a-zA-Z.-]{0,30}$/.test(name) ? name : '(not shown)';

/** Parses a parameter that allows only a few values. */
function parseChoice<T extends string>(
  parameters: Parameters,
  name: string,
  allowed: readonly T[],
): T | undefined {
  const input = parameters.get(name);
  if (input === undefined) return undefined;
  const found = findIgnoringCase(allowed, input);
  if (found === undefined)
    throw new Error(`has an invalid ${name}, which should be one of ${allowed.join(', ')}`);
  return found;
}

/** How each object is stored. By default the bucket decides. */
export interface S3ObjectSettings {
  readonly serverSideEncryption?: ServerSideEncryption;
  readonly kmsKeyId?: string;
  readonly storageClass?: StorageClass;
  readonly objectLock?: ObjectLock;
  readonly tags: Readonly<Record<string, string>>;
}

/** Locks an object for some days from the start of its upload, or until a time. */
type ObjectLock = { readonly mode: LockMode } & ({ readonly days: number } | { readonly until: Date });

const ENCRYPTIONS = ['AES256', 'aws:kms', 'aws:kms:dsse'] as const;
/** The storage classes whose objects can be read at once. A backup in another one could not be verified. */
const STORAGE_CLASSES = [
  'STANDARD',
  'STANDARD_IA',
  'ONEZONE_IA',
  'INTELLIGENT_TIERING',
  'GLACIER_IR',
  'EXPRESS_ONEZONE',
  'REDUCED_REDUNDANCY',
] as const;
const LOCK_MODES = ['GOVERNANCE', 'COMPLIANCE'] as const;
type ServerSideEncryption = (typeof ENCRYPTIONS)[number];
type StorageClass = (typeof STORAGE_CLASSES)[number];
type LockMode = (typeof LOCK_MODES)[number];

/** The limits of S3 for the tags of one object. */
const MAX_TAGS = 10;
const TAG_TEXT = /^[\p{L}\p{N}\p{Z}_.:/=+@-]{1,128}$/u;
/** The longest lock, a century. More is probably a typing error, and a lock in compliance mode cannot be removed. */
const MAX_LOCK_DAYS = 36_500;

function parseObjectSettings(parameters: Parameters): S3ObjectSettings {
  const settings = { ...parseEncryption(parameters), ...parseObjectLock(parameters) };
  const storageClass = parseChoice(parameters, 'storageClass', STORAGE_CLASSES);
  return {
    ...settings,
    ...(storageClass !== undefined && { storageClass }),
    tags: parseTags(parameters),
  };
}

function parseEncryption(
  parameters: Parameters,
): Pick<S3ObjectSettings, 'serverSideEncryption' | 'kmsKeyId'> {
  const serverSideEncryption = parseChoice(parameters, 'serverSideEncryption', ENCRYPTIONS);
  const kmsKeyId = parameters.get('kmsKeyId');
  if (kmsKeyId !== undefined && !serverSideEncryption?.startsWith('aws:kms')) {
    throw new Error('has a kmsKeyId, for which serverSideEncryption should be aws:kms or aws:kms:dsse');
  }
  // It is sent in an HTTP header.
  if (kmsKeyId !== undefined && !/^[\x21-\x7e]+$/.test(kmsKeyId)) {
    throw new Error(
      'has an invalid kmsKeyId, which should be the ID, the ARN or the alias of a key, in one word',
    );
  }
  return {
    ...(serverSideEncryption !== undefined && { serverSideEncryption }),
    ...(kmsKeyId !== undefined && { kmsKeyId }),
  };
}

function parseObjectLock(parameters: Parameters): Pick<S3ObjectSettings, 'objectLock'> {
  const mode = parseChoice(parameters, 'objectLockMode', LOCK_MODES);
  const days = parameters.get('objectLockDays');
  const until = parameters.get('objectLockUntil');
  if (mode === undefined && days === undefined && until === undefined) return {};
  if (mode === undefined || (days === undefined) === (until === undefined)) {
    throw new Error('should have objectLockMode together with either objectLockDays or objectLockUntil');
  }
  if (days !== undefined) return { objectLock: { mode, days: parseLockDays(days) } };
  return { objectLock: { mode, until: parseLockTime(until ?? '') } };
}

function parseLockDays(text: string): number {
  const days = /^[1-9]\d{0,5}$/.test(text) ? Number(text) : 0;
  if (days < 1 || days > MAX_LOCK_DAYS) {
    throw new Error(`has an invalid objectLockDays, which should be an integer from 1 to ${MAX_LOCK_DAYS}`);
  }
  return days;
}

function parseLockTime(text: string): Date {
  const time = new Date(text);
  if (!/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/.test(text) || Number.isNaN(time.getTime())) {
    throw new Error('has an invalid objectLockUntil, which should be a time like 2030-01-31T00:00:00Z');
  }
  return time;
}

function parseTags(parameters: Parameters): Record<string, string> {
  const tags = [...parameters].filter(([name]) => name.startsWith(TAG));
  if (tags.length > MAX_TAGS)
    throw new Error(`has ${tags.length} tags, and should have no more than ${MAX_TAGS}`);
  for (const [name, value] of tags) {
    if (TAG_TEXT.test(name.slice(TAG.length)) && TAG_TEXT.test(value)) continue;
    throw new Error(
      `has the tag ${formatParameterName(name)}, whose name and value should be up to 128 letters, digits, spaces and _ . : / = + - @`,
    );
  }
  return Object.fromEntries(tags.map(([name, value]) => [name.slice(TAG.length), value]));
}
