import type { Code } from '../codes.ts';
import { Failure } from '../errors.ts';
import { limitBytes } from '../util/bounded.ts';
import { type Chunks, copyBytes } from '../util/streams.ts';

/**
 * Where the backups of one cluster are kept. Every name is a plain file name in that cluster's directory: a store never
 * reads, lists or deletes anything outside of it, and follows no symbolic link.
 *
 * A store is opened with a signal that aborts every call: the call rejects at once with the signal's reason. Requests that the
 * server or the system received before that may still be carried out.
 *
 * Every failure is a `StoreError`, whose code is the same for the same fault in every store.
 */
export interface Store {
  /** Where the store is, for messages; never contains a secret. */
  readonly location: string;
  /** Returns the same store with the same client, whose calls this signal aborts, too. */
  withSignal(signal: AbortSignal): Store;
  /** Checks that a backup could be written, before one is taken. Leaves nothing behind. */
  prepare(): Promise<void>;
  /** Returns the bytes that can still be written; undefined if the store has no such limit. */
  readFreeBytes(): Promise<number | undefined>;
  /**
   * Lists the published files, by name. Files whose names are not wanted take no memory.
   * @throws StoreError `incomplete` if the list may not be complete
   */
  list(isWanted?: (name: string) => boolean): Promise<StoredFile[]>;
  /**
   * Begins a new file, which is not visible yet.
   * @param expectedBytes the size of a large file, which it may exceed by 1 %
   * @param owner eight hex digits, by which `removeLeftovers` recognizes the unfinished file in a directory
   * @throws StoreError `too-large` if the store does not accept a file of that size
   */
  create(name: string, expectedBytes?: number, owner?: string): Promise<PendingFile>;
  /**
   * Writes a small text file atomically.
   * @param summary a line of ASCII for `readArchiveState`
   * @throws StoreError `taken` if the file exists
   */
  writeText(name: string, content: string, summary?: string): Promise<void>;
  /** Reads what stays readable of an archived file; undefined if the file does not exist. Missing if the store never archives. */
  readArchiveState?(name: string): Promise<ArchiveState | undefined>;
  /** Reads a published file. @throws StoreError `not-found` if it does not exist */
  read(name: string): Chunks;
  /** Reads a small text file; undefined if the file does not exist. @throws StoreError `too-large` above 1 MiB */
  readText(name: string): Promise<string | undefined>;
  /**
   * Checks for a lock that `remove` would not report: a bucket with versions hides a locked file instead of refusing.
   * @throws RetainedError
   */
  requireUnlocked?(name: string): Promise<void>;
  /** Removes a published file. Succeeds if it does not exist. */
  remove(name: string): Promise<void>;
  /** Like `remove`, and also tries to remove what a bucket with versions would keep. Never use it for a backup. */
  purge?(name: string): Promise<void>;
  /**
   * Removes unfinished files of killed runs that are older than `olderThanMs`. `isOurs` receives the name that the
   * file was to get; the store recognises its own probes by itself.
   * @returns the names of what was removed
   */
  removeLeftovers(olderThanMs: number, isOurs: (name: string, owner?: string) => boolean): Promise<string[]>;
}

/** One file in a cluster's directory of the store. */
export interface StoredFile {
  name: string;
  /** In bytes. */
  size: number;
  /** Whether its storage class can make it unreadable. `readArchiveState` shows whether it is. */
  mayBeArchived?: true;
}

export interface ArchiveState {
  /** How to make the file readable, as a sentence without its full stop; undefined if the file is not archived. */
  readonly advice: string | undefined;
  /** The `summary` that was passed to `writeText`. */
  readonly summary: string | undefined;
}

/**
 * A file that is being written. It becomes visible under its name with `publish` (in S3 with `flush`, because an object
 * can only be read back under its final name). Nothing is ever overwritten. After a failure the caller calls `discard`.
 *
 * The signal of its store aborts every call except `discard`, which has its own time limit.
 */
export interface PendingFile {
  /** Resolves when the caller may reuse the bytes. */
  write(bytes: Uint8Array): Promise<void>;
  /** Ends the writing, and makes the content durable. Call it once, when the content is verified. */
  flush(): Promise<void>;
  /** Reads back what the store holds, not what the process remembers. */
  read(): Chunks;
  /** @throws StoreError `taken` if a file of that name exists */
  publish(): Promise<void>;
  /** Removes this file, published or not, and nothing that another process wrote. May be called again. */
  discard(): Promise<void>;
}

/** The kind of a fault, the same for every store. */
export type StoreErrorCode =
  | 'not-found' // the file does not exist
  | 'taken' // a file of that name exists, and nothing is overwritten
  | 'no-store' // the store's bucket or directory does not exist
  | 'access' // the credentials or the user of the job lack the permission
  | 'retained' // the store keeps the file by a rule of its own: a retention time or a legal hold
  | 'archived' // the file is in an offline tier, and cannot be read until it is rehydrated
  | 'read-only' // the file system is mounted read-only
  | 'no-space' // the store or a quota is full
  | 'not-a-folder' // something other than a directory has its name, for example a link
  | 'not-a-file' // something other than a regular file has its name, for example a link
  | 'invalid-name' // a name that leads out of the directory, or that the store does not accept
  | 'too-large' // larger than the store accepts, or than the program reads
  | 'changed' // the file is not the one that was checked before
  | 'damaged' // the store does not hold what was written
  | 'incomplete' // a listing that is incomplete, or contradicts itself
  | 'not-a-store' // the server is no store of this kind, but for example a web page
  | 'unreachable' // no usable response; a later run may succeed
  | 'not-implemented' // the server does not support the request, for example a conditional write
  | 'other'; // see the message

/** The code under which each fault is reported. */
const REPORTED_CODES: Record<StoreErrorCode, Code> = {
  'not-found': 'backup-not-found',
  taken: 'store-file-unexpected',
  'no-store': 'store-not-found',
  access: 'store-access-denied',
  retained: 'backup-protected',
  archived: 'backup-archived',
  'read-only': 'store-access-denied',
  'no-space': 'store-full',
  'not-a-folder': 'store-not-found',
  'not-a-file': 'store-file-unexpected',
  'invalid-name': 'store-file-unexpected',
  'too-large': 'store-failed',
  changed: 'store-file-unexpected',
  damaged: 'store-damages-data',
  incomplete: 'store-failed',
  'not-a-store': 'store-not-found',
  unreachable: 'store-unreachable',
  'not-implemented': 'store-failed',
  other: 'store-failed',
};

export const DELETE_BACKUPS =
  'delete old backups with etcd-upkeep delete (for the second store, see docs/stores.md#keep-fewer-backups)';
export const FREE_UP_SPACE = `Enlarge the volume, free up space on it, or ${DELETE_BACKUPS}`;
/** It names no variable: a store does not know whether it is the second one, or whether another store inherits its rules. */
export const KEEP_FEWER = 'keep fewer backups (see docs/stores.md#keep-fewer-backups)';

/** What an error of a system or a server means for a store. */
export type Explanation = readonly [code: StoreErrorCode, why: string, advice: string];

/** Reasons why a service denies access, each with a pattern for its response. The first match counts. */
export type AccessErrorPatterns = readonly (readonly [pattern: RegExp, why: string, advice: string])[];

export function findAccessError(patterns: AccessErrorPatterns, response: string): Explanation | undefined {
  const found = patterns.find(([pattern]) => pattern.test(response.slice(0, 2000)));
  return found && ['access', found[1], found[2]];
}

/** A failure of a store. Its message is complete: what failed, why, what the system said, what to do. */
export class StoreError extends Failure {
  readonly code: StoreErrorCode;
  readonly advice: string;

  /**
   * @param advice a sentence without its full stop
   * @param cause what the system or the SDK threw; `problem` already contains its message
   */
  constructor(code: StoreErrorCode, problem: string, advice: string, cause?: unknown) {
    super('backup', REPORTED_CODES[code], `${problem}. ${advice}`, { cause });
    this.code = code;
    this.advice = advice;
  }
}

/** The store keeps a file that was to be removed. More permissions or a repair would not help. */
export class RetainedError extends StoreError {
  /** Undefined if there is no end date. */
  readonly until: Date | undefined;

  constructor(problem: string, advice: string, { until, cause }: { until?: Date; cause?: unknown } = {}) {
    super('retained', problem, advice, cause);
    this.until = until;
  }
}

export const nameTakenError = (location: string): StoreError =>
  new StoreError(
    'taken',
    `could not publish ${location}: the name is taken`,
    'Check which program writes there. Nothing is ever overwritten',
  );

/** Some providers show a new object to a read only after a few seconds. */
export const READ_BACK_WAIT = { timeoutMs: 10_000, pauseMs: 250, maxPauseMs: 1000 };

export const invisibleFileError = (location: string): StoreError =>
  new StoreError(
    'other',
    `${location} was written, but the store still does not have it after ${READ_BACK_WAIT.timeoutMs / 1000} s`,
    'Check the server, and turn off the cache of a proxy or CDN in front of it',
  );

export const isStoreError = (error: unknown, code: StoreErrorCode): boolean =>
  error instanceof StoreError && error.code === code;

/** Returns the name. @throws StoreError `invalid-name` if it could lead out of the cluster's directory */
export function requirePlainName(name: string): string {
  if (isPlainName(name)) return name;
  throw new StoreError(
    'invalid-name',
    `${JSON.stringify(name)} is not a plain file name`,
    'Check what wrote it into the store',
  );
}

/** Returns the name of a cluster's directory. @throws Failure `configuration` if the cluster's name cannot be one */
export function toClusterDirectory(cluster: string): string {
  if (isPlainName(cluster)) return cluster;
  throw new Failure(
    'configuration',
    'config-invalid',
    `CLUSTER_NAME ${JSON.stringify(cluster)} is not a valid directory name: use a name without "/", other than "." and ".."`,
  );
}

const isPlainName = (name: string): boolean =>
  name !== '' && name !== '.' && name !== '..' && !/[/\0]/.test(name);

/** A manifest has a few KiB. */
const MAX_TEXT_BYTES = 2 ** 20;

/**
 * Reads a small text file for `Store.readText`; undefined if the file does not exist.
 * @param location where the file is, for messages
 */
export async function readSmallText(chunks: Chunks, location: string): Promise<string | undefined> {
  const tooLargeError = () =>
    new StoreError('too-large', `${location} is too large for a manifest`, 'Check what it is');
  try {
    return await readString(limitBytes(chunks, MAX_TEXT_BYTES, tooLargeError));
  } catch (error) {
    if (isStoreError(error, 'not-found')) return undefined;
    throw error;
  }
}

/** Writes a text file, reads it back, and only then publishes it. Leaves nothing behind if that fails. */
export async function publishText(pending: PendingFile, content: string, location: string): Promise<void> {
  try {
    await pending.write(Buffer.from(content));
    await pending.flush();
    await verifyText(pending, content, location);
    await pending.publish();
  } catch (error) {
    // The first failure is the one to report; a later run removes what could not be removed.
    await Promise.allSettled([pending.discard()]);
    throw error;
  }
}

/** Reads back what was written so far. @throws StoreError `damaged` if it differs from `text` */
export async function verifyText(pending: PendingFile, content: string, location: string): Promise<void> {
  const damagedError = () =>
    new StoreError(
      'damaged',
      `${location} reads back differently from what was written`,
      'This store cannot be trusted: check its disk or network share',
    );
  const found = await readString(limitBytes(pending.read(), Buffer.byteLength(content), damagedError));
  if (found !== content) throw damagedError();
}

async function readString(chunks: Chunks): Promise<string> {
  const copies: Buffer[] = [];
  for await (const chunk of chunks) copies.push(copyBytes(chunk));
  return Buffer.concat(copies).toString('utf8');
}
