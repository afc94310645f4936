// The parsers of the stores' URLs and variables. src/config/parsers.ts describes their errors.

/** Returns the name under which the user sets a variable: `BACKUP_COPY_AWS_REGION` for `AWS_REGION`, for example. */
export type NameFormatter = (variable: string) => string;

export const keepName: NameFormatter = (variable) => variable;

/** Parses the name of an AWS region. */
export function parseAwsRegion(input: string): string {
  if (/^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/i.test(input)) return input;
  throw new Error('should be the name of a region, like eu-central-1; most other servers accept us-east-1');
}

/** Parses the ARN of an AWS role. */
export function parseAwsRoleArn(input: string): string {
  // Servers other than AWS omit the account, and have partitions of their own.
  if (/^arn:[\w-]+:[\w-]*:[\w-]*:\d*:\S+$/.test(input)) return input;
  throw new Error('should be like arn:aws:iam::123456789012:role/NAME');
}

/** Parses when the AWS SDK uses checksums. */
export function parseAwsChecksumMode(input: string): string {
  if (/^WHEN_(SUPPORTED|REQUIRED)$/i.test(input)) return input;
  throw new Error('should be WHEN_SUPPORTED or WHEN_REQUIRED');
}

/** Parses the address of an emulator as Google's tools do: `localhost:4443` or a URL. */
export function parseEmulatorAddress(input: string): string {
  const url = URL.parse(/^https?:\/\//i.test(input) ? input : `http://${input}`);
  if (url !== null && url.pathname === '/' && url.search === '' && url.username === '' && url.password === '')
    return url.origin;
  throw new Error('should be the address of an emulator, like http://localhost:4443');
}

/** Parses the address of a metadata server: `host` or `host:port`. */
export function parseHostAndPort(input: string): string {
  if (/^(?:[a-z0-9.-]+|\[[0-9a-f:]+\])(?::\d{1,5})?$/i.test(input)) return input;
  throw new Error('should be a host, or host:port');
}

/** Decodes a part of a URL. Undefined if a % begins no escape. */
export function tryDecodeUri(input: string): string | undefined {
  try {
    return decodeURIComponent(input);
  } catch {
    return undefined;
  }
}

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
