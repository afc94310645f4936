import { tryDecodeUri } from '../parsers.ts';

/** A bucket or a part of one. Azure calls a bucket a container. */
export interface BucketConfig {
  readonly bucket: string;
  /** Without a slash at either end. Empty for the bucket's root. */
  readonly prefix: string;
}

/** What the URLs of a kind of store look like. */
interface UrlKind {
  readonly scheme: string;
  /** The beginning of each error: `should be gs://bucket/prefix`. */
  readonly allowed: string;
  /** The variables where credentials belong. */
  readonly credentials: string;
}

/** Reads `scheme://bucket/prefix`. The caller checks the bucket's name. No error repeats a value that may be a secret. */
export function parseBucketUrl(text: string, { scheme, allowed, credentials }: UrlKind): BucketConfig {
  const [, bucket = '', rest = ''] = /^[a-z0-9]+:\/\/([^/?#]*)[^?#]*(.*)$/is.exec(text) ?? [];
  if (!text.toLowerCase().startsWith(`${scheme}://`) || bucket === '') throw new Error(allowed);
  if (bucket.includes('@')) throw new Error(`${allowed}, without credentials: they belong in ${credentials}`);
  if (rest !== '') throw new Error(`${allowed}, with no query and no fragment (write ? as %3F, # as %23)`);
  return { bucket, prefix: parseBucketPrefix(text, allowed) };
}

/** Parses the path of a bucket's URL. @param allowed the beginning of each error */
export function parseBucketPrefix(url: string, allowed: string): string {
  // Not with `URL`, which resolves ".." in a path.
  const path = /^[a-z0-9]+:\/\/[^/?#]*([^?#]*)/i.exec(url)?.[1] ?? '';
  const decoded = tryDecodeUri(path);
  if (decoded === undefined)
    throw new Error(`${allowed}, with % only in percent-encoding (write % itself as %25)`);
  const prefix = decoded.replace(/^\/|\/$/g, '');
  const parts = prefix === '' ? [] : prefix.split('/');
  // Some servers keep objects as files, where such parts lead to other directories.
  if (parts.some((part) => part === '' || part === '.' || part === '..') || /\p{Cc}/u.test(prefix)) {
    throw new Error(
      `${allowed}, with a prefix that has no empty segments, no "." and "..", and no control characters`,
    );
  }
  return prefix;
}
