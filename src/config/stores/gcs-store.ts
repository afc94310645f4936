import type { Proxies } from '../../util/http.ts';
import { keepName } from '../parsers.ts';
import { type BucketConfig, parseBucketUrl } from './bucket-url.ts';
import type { GoogleKey } from './google-key.ts';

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
