import { createPrivateKey, type KeyObject } from 'node:crypto';
import type { Proxies } from '../../util/http.ts';
import { type BucketConfig, keepName, parseBucketUrl } from './parsers.ts';
import { tryParseJson } from '../../util/json.ts';
import { readSmallFile } from '../files.ts';

/** A Google Cloud Storage bucket or a part of one. How objects are stored (class, key, retention) is the bucket's own setting. */
export interface GcsStoreConfig extends BucketConfig {
  readonly kind: 'gcs';
  /** Undefined only while the configuration is read. */
  readonly access?: GcsAccess | undefined;
}

export interface GcsAccess {
  /** The server's URL, without a slash at its end. */
  readonly endpoint: string;
  readonly credentials: GcsCredentials;
  /** The variable with the credentials, or a description of the identity. For the log. */
  readonly credentialsFrom?: string;
  readonly proxies?: Proxies | undefined;
}

export type GcsCredentials =
  /** An emulator needs no credentials. */
  | { readonly kind: 'none' }
  /** The identity of the pod (Workload Identity) or of the machine. `host` has a port if it is not 80. */
  | { readonly kind: 'metadata'; readonly host: string }
  | { readonly kind: 'key'; readonly key: GoogleKey };

const ALLOWED = 'should be gs://bucket/prefix';
/** A name with dots may have 222 characters. https://cloud.google.com/storage/quotas */
const BUCKET = /^[a-z0-9][a-z0-9._-]{1,220}[a-z0-9]$/;

/** Reads the URL of a store in Google Cloud Storage. No error repeats a value that may be a secret. */
export function parseGcsStore(text: string, formatName = keepName): GcsStoreConfig {
  const { bucket, prefix } = parseBucketUrl(text, {
    scheme: 'gs',
    allowed: ALLOWED,
    credentials: formatName('GOOGLE_APPLICATION_CREDENTIALS'),
  });
  if (!BUCKET.test(bucket)) throw new Error(`${ALLOWED}; a bucket name must be lowercase`);
  return { kind: 'gcs', bucket, prefix };
}

/** What the file of GOOGLE_APPLICATION_CREDENTIALS holds. The clouds' own tools write these files. */
export type GoogleKey = SourceKey | ImpersonationKey;

export type SourceKey = ServiceAccountKey | UserKey | FederationKey;

/** The key of a service account. */
interface ServiceAccountKey {
  readonly type: 'service_account';
  readonly email: string;
  readonly keyId: string;
  readonly privateKey: KeyObject;
  readonly tokenUrl: string;
}

/** What `gcloud auth application-default login` writes. */
interface UserKey {
  readonly type: 'authorized_user';
  readonly clientId: string;
  readonly clientSecret: string;
  readonly refreshToken: string;
  readonly tokenUrl: string;
}

/** Workload Identity Federation: a token of the cluster is exchanged, so the file holds no secret. */
export interface FederationKey {
  readonly type: 'external_account';
  readonly audience: string;
  readonly subjectTokenType: string;
  readonly tokenUrl: string;
  /** The file with the cluster's token, which is renewed. */
  readonly tokenFile: string;
  /** The field of that file, if it is JSON. */
  readonly tokenField?: string | undefined;
  /** The URL that issues the token of a service account. */
  readonly impersonationUrl?: string | undefined;
}

/** What `gcloud auth application-default login --impersonate-service-account` writes. */
interface ImpersonationKey {
  readonly type: 'impersonated_service_account';
  readonly source: SourceKey;
  readonly impersonationUrl: string;
  /** The service accounts between the source and the target. */
  readonly delegates: readonly string[];
}

const USER_TOKEN_URL = 'https://oauth2.googleapis.com/token';
const TYPES = 'service_account, authorized_user, external_account or impersonated_service_account';

/** Reads a file with Google credentials. No error shows its content. */
export function readGoogleKey(path: string): GoogleKey {
  const json = tryParseJson(readSmallFile(path, 'a JSON file with credentials'));
  // Without the message of JSON.parse, which shows a part of the content.
  if (json === undefined) throw new Error('should be a JSON file with credentials, but is not JSON');
  const fields = toFields(json);
  if (fields['type'] !== 'impersonated_service_account') return parseSourceKey(fields);
  const { delegates } = fields;
  return {
    type: 'impersonated_service_account',
    source: parseSourceKey(toFields(fields['source_credentials'])),
    impersonationUrl: requireUrl(fields, 'service_account_impersonation_url'),
    delegates: Array.isArray(delegates) ? delegates.map(String) : [],
  };
}

function parseSourceKey(fields: Fields): SourceKey {
  // The token of another universe must not be sent to storage.googleapis.com.
  if ((fields['universe_domain'] || 'googleapis.com') !== 'googleapis.com')
    throw new Error('should be for googleapis.com; another universe_domain is not supported');
  switch (fields['type']) {
    case 'service_account':
      return {
        type: 'service_account',
        email: requireString(fields, 'client_email'),
        keyId: requireString(fields, 'private_key_id'),
        privateKey: parsePrivateKey(requireString(fields, 'private_key')),
        tokenUrl: requireUrl(fields, 'token_uri'),
      };
    case 'authorized_user':
      return {
        type: 'authorized_user',
        clientId: requireString(fields, 'client_id'),
        clientSecret: requireString(fields, 'client_secret'),
        refreshToken: requireString(fields, 'refresh_token'),
        tokenUrl: fields['token_uri'] === undefined ? USER_TOKEN_URL : requireUrl(fields, 'token_uri'),
      };
    case 'external_account':
      return parseFederationKey(fields);
    default:
      throw new Error(
        `should be a JSON file with credentials whose "type" is ${TYPES}${describeType(fields['type'])}`,
      );
  }
}

/** Names an unsupported type, unless the field may hold a secret. */
const describeType = (type: unknown): string =>
  typeof type === 'string' && /^[a-z_]{1,50}$/.test(type) ? `; ${type} is not supported` : '';

function parseFederationKey(fields: Fields): FederationKey {
  const source = toFields(fields['credential_source']);
  if (typeof source['file'] !== 'string') {
    const other = ['environment_id', 'url', 'executable', 'certificate'].find((name) => name in source);
    const found = other === undefined ? '' : `, and it has credential_source.${other}`;
    throw new Error(
      `should take the token from a file (credential_source.file); other sources are not supported${found}`,
    );
  }
  const format = toFields(source['format']);
  return {
    type: 'external_account',
    audience: requireString(fields, 'audience'),
    subjectTokenType: requireString(fields, 'subject_token_type'),
    tokenUrl: requireUrl(fields, 'token_url'),
    tokenFile: source['file'],
    ...(format['type'] === 'json' && { tokenField: requireString(format, 'subject_token_field_name') }),
    ...(fields['service_account_impersonation_url'] !== undefined && {
      impersonationUrl: requireUrl(fields, 'service_account_impersonation_url'),
    }),
  };
}

type Fields = Readonly<Record<string, unknown>>;

const toFields = (value: unknown): Fields => Object(value);

function requireString(fields: Fields, name: string): string {
  const value = fields[name];
  if (typeof value === 'string' && value !== '') return value;
  throw new Error(`should be a complete credentials file, but is missing the field ${name}`);
}

function requireUrl(fields: Fields, name: string): string {
  const url = URL.parse(requireString(fields, name));
  if (url !== null && /^https?:$/.test(url.protocol)) return url.href;
  throw new Error(`should have a URL in the field ${name}`);
}

function parsePrivateKey(pem: string): KeyObject {
  try {
    return createPrivateKey(pem);
  } catch {
    throw new Error('should contain a private key in the field private_key, but the key cannot be parsed');
  }
}
