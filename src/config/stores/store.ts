import { join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { formatError } from '../../errors.ts';
import { keepName } from './parsers.ts';
import { parseAzureStore } from './azure-store.ts';
import { parseGcsStore } from './gcs-store.ts';
import { parseS3Store } from './s3-store.ts';

/** Every kind of store: the scheme of its URLs, an example for messages, and the parser. */
const KINDS = [
  { scheme: 'file', example: 'file:///dir', parse: parseFileStore },
  { scheme: 's3', example: 's3://bucket/prefix', parse: parseS3Store },
  { scheme: 'gs', example: 'gs://bucket/prefix', parse: parseGcsStore },
  { scheme: 'azblob', example: 'azblob://container/prefix', parse: parseAzureStore },
] as const;

/** Where backups are kept; `kind` says which of the types it is. */
export type StoreConfig = ReturnType<(typeof KINDS)[number]['parse']>;

/** Reads a store's URL, or the path of a directory. */
export function parseStore(input: string, formatName = keepName): StoreConfig {
  if (/[\r\n]/.test(input)) throw new Error('should have no line break');
  const url = PLAIN_PATH.test(input) ? pathToFileURL(input).href : input;
  const scheme = /^([a-z0-9]+):/i.exec(url)?.[1]?.toLowerCase();
  const kind = KINDS.find((one) => one.scheme === scheme);
  if (kind === undefined) throw new Error(`should be ${KINDS.map(({ example }) => example).join(' or ')}`);
  return kind.parse(url, formatName);
}

/** An absolute path. With a %, a ? or a # it may be a URL's, and //host/share another machine's. */
const PLAIN_PATH = /^\/(?!\/)[^%?#\0]*$/;

/** Formats where the backups of a cluster are, as messages and reports show it. */
export function formatLocation(store: StoreConfig, cluster: string): string {
  if (store.kind === 'file') return join(store.directory, cluster);
  return `${SCHEMES[store.kind]}://${[store.bucket, store.prefix, cluster].filter((part) => part !== '').join('/')}`;
}

/** The URL schemes of the object stores, by kind. */
export const SCHEMES = { s3: 's3', gcs: 'gs', azure: 'azblob' } as const;

interface FileStoreConfig {
  readonly kind: 'file';
  /** An absolute path. */
  readonly directory: string;
}

const ALLOWED = 'should be file:///dir, an absolute path after three slashes';

function parseFileStore(url: string): FileStoreConfig {
  // One slash means the same as three.
  if (!/^file:\/(?:\/\/|(?!\/))/i.test(url)) throw new Error(ALLOWED);
  if (/[?#]/.test(url))
    throw new Error(`${ALLOWED}, with no query and no fragment (write ? as %3F, # as %23)`);
  const directory = toPath(url);
  // The error of the file system would not name the variable.
  if (directory.includes('\0')) throw new Error(`${ALLOWED}, without %00`);
  return { kind: 'file', directory: resolve(directory) };
}

function toPath(url: string): string {
  try {
    return fileURLToPath(url);
  } catch (error) {
    throw new Error(`${ALLOWED} (${formatError(error)})`, { cause: error });
  }
}
