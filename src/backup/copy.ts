import { randomUUID } from 'node:crypto';
import { Failure, isFailure, toDiagnostic } from '../errors.ts';
import { isStoreError, type Store, StoreError } from '../storage/store.ts';
import { limitBytes } from '../util/bounded.ts';
import { type BorrowedChunk, tapChunks } from '../util/streams.ts';
import { DAY_MS } from '../util/async.ts';
import type { Code } from '../codes.ts';
import { formatBytes } from '../util/format.ts';
import {
  type CatalogEntry,
  hasLossHold,
  isBackupFile,
  isComplete,
  readCatalog,
  toArchiveName,
  toDismissalName,
  toManifestName,
  toReleaseName,
} from './catalog.ts';
import { createChecksum, requireSame } from './digest.ts';
import { computeDigest, isIntact } from './intact.ts';
import { type CleanupContext, tryCleanup } from './leftovers.ts';
import { readHolds } from './loss/gather.ts';
import { writeHoldFile, writeMarker } from './loss/holds.ts';
import { formatSummary, type Manifest } from './manifest.ts';
import { writeChunks } from './write.ts';
import { type Repository, validateBackup } from './validate.ts';

// Copies backups from one store to another, as they are stored: no key is needed for an encrypted one.

/** Two stores with the backups of one cluster. */
export interface Stores {
  from: Store;
  to: Store;
}

/** The backup cannot be read from the source store. The target store is fine, and the next backup may be. */
export class UnreadableSource extends Failure {
  /** True if the message begins with the backup's name. */
  readonly namesBackup: boolean;

  constructor(message: string, options: ErrorOptions & { namesBackup?: true } = {}) {
    super('backup', toDiagnostic(options.cause, 'backup-damaged').code, message, options);
    this.namesBackup = options.namesBackup ?? false;
  }
}

/**
 * Copies one backup and verifies it. The manifest comes last, so an interrupted copy does not leave a backup. It can be
 * repeated: data that is already there and intact is not sent again.
 * @param existing what the target store has of this backup
 * @param onRead is called with the number of bytes that were just read
 * @returns a warning if the backup was copied without its BACKUP_FILES
 * @throws UnreadableSource; a StoreError of the store `to`
 */
export async function copyBackup(
  stores: Stores,
  { entry, manifest }: { entry: CatalogEntry; manifest: Manifest },
  existing: CatalogEntry | undefined,
  onRead: (bytes: number) => void = () => undefined,
): Promise<string | undefined> {
  const { from, to } = stores;
  const { name } = entry;
  const text = await from.readText(toManifestName(name)).catch(throwUnreadable);
  if (text === undefined)
    throw new UnreadableSource(`${name} was deleted from ${from.location} during the copy`, {
      namesBackup: true,
    });
  // An interrupted copy can leave a data file that was archived since. It cannot be verified, so it is replaced.
  const replaceIfArchived = (error: unknown): false => {
    if (existing?.hasManifest === false && isStoreError(error, 'archived')) return false;
    throw error;
  };
  if (existing?.storedSize === undefined || !(await isIntact(to, manifest).catch(replaceIfArchived))) {
    // A data file without a manifest is not a backup, and it would block the name.
    if (existing?.storedSize !== undefined) await to.remove(name);
    await copyData(stores, manifest, onRead).catch(async (error: unknown) => {
      // A concurrent copy may have been faster. Then the name is taken, or that copy removed this file as a leftover.
      if (!(error instanceof StoreError) || !(await isIntact(to, manifest).catch(() => false))) throw error;
    });
  }
  const warning = await copyArchive(stores, manifest, existing);
  // Before the manifest, so that the copy is never a backup without its hold.
  if (hasLossHold(entry))
    await writeHoldFile(to, name, (await readHolds(from, [entry]).catch(throwUnreadable)).get(name) ?? {});
  await writeOnce(to, toManifestName(name), text, formatSummary(manifest));
  await copyRelease(stores, entry);
  return warning;
}

/**
 * Copies a backup's BACKUP_FILES. An unreadable archive must not prevent the copy of the snapshot, so it returns a
 * warning.
 */
export async function copyArchive(
  stores: Stores,
  { name, files }: Manifest,
  existing: CatalogEntry | undefined,
): Promise<string | undefined> {
  if (files === undefined) return undefined;
  const archive = { name: toArchiveName(name), stored: files };
  const isCopied = (): Promise<boolean | undefined> =>
    isIntact(stores.to, archive).catch((error: unknown) => {
      if (isStoreError(error, 'not-found')) return undefined;
      if (isStoreError(error, 'archived')) return false;
      throw error;
    });
  // S3 can deny a request for a missing object instead of reporting that it is missing.
  const found = existing?.hasArchive && (await isCopied());
  if (found) return undefined;
  if (found === false) await stores.to.remove(archive.name);
  try {
    await copyData(stores, archive, () => undefined);
  } catch (error) {
    if (error instanceof UnreadableSource) return `${name} was copied without its files: ${error.message}`;
    // Another copy may have been faster.
    if (!(error instanceof StoreError) || !(await isCopied().catch(() => false))) throw error;
  }
  return undefined;
}

/** Ends the holds of a copy whose original was released. @param existing what the target store has of this backup */
export async function copyRelease(
  { from, to }: Stores,
  original: CatalogEntry,
  existing?: CatalogEntry,
): Promise<void> {
  const { name, isReleased, isDismissed } = original;
  const files = [
    ...(isReleased && !existing?.isReleased ? [toReleaseName(name)] : []),
    ...(isDismissed && !existing?.isDismissed ? [toDismissalName(name)] : []),
  ];
  for (const file of files) {
    const text = await from.readText(file).catch((error: unknown) =>
      // A release also counts without its content, so an archived one need not be read.
      isStoreError(error, 'archived') ? `${JSON.stringify({ format: 1, name })}\n` : throwUnreadable(error),
    );
    if (text !== undefined) await writeMarker(to, file, text);
  }
}

async function copyData(
  { from, to }: Stores,
  { name, stored }: Pick<Manifest, 'name' | 'stored'>,
  onRead: (bytes: number) => void,
): Promise<void> {
  const pending = await to.create(name, stored.size);
  const [written, readBack] = [createChecksum(), createChecksum()];
  try {
    const source = tapChunks(readSourceFile(from, name, stored.size), (chunk) => {
      written.add(chunk);
      onRead(chunk.length);
    });
    await writeChunks(source, (bytes) => pending.write(bytes));
    await pending.flush();
    const digest = await computeDigest(tapChunks(pending.read(), (chunk) => readBack.add(chunk)));
    // SHA-256 is computed once. The checksums say which of the two stores is at fault.
    requireSame(name, readBack.getChecksum(), written.getChecksum(), damagedCopyError(to));
    requireSame('its file', digest, stored, damagedSourceError(name, from));
    await pending.publish();
  } catch (error) {
    // The first failure is the one to report. What could not be removed is a leftover, which `removeFinishedLeftovers` removes.
    await Promise.allSettled([pending.discard()]);
    throw error;
  }
}

/** Reads the stored file. Its errors are kept apart from those of the target store. */
async function* readSourceFile(
  from: Store,
  name: string,
  bytes: number,
): AsyncGenerator<BorrowedChunk, void> {
  try {
    yield* limitBytes(from.read(name), bytes, () =>
      damagedSourceError(name, from)('its file', `more than ${bytes} bytes`),
    );
  } catch (error) {
    throwUnreadable(error);
  }
}

/** Throws a store's failure as an `UnreadableSource`, and a signal's reason unchanged. */
export function throwUnreadable(error: unknown): never {
  if (!isFailure(error, 'backup') || error instanceof UnreadableSource) throw error;
  throw new UnreadableSource(error.message, { cause: error });
}

const damagedSourceError =
  (name: string, { location }: Store) =>
  (what: string, difference: string): Failure =>
    new UnreadableSource(
      `${name} was not copied, because it is damaged in ${location}: ${what} is not what its manifest says (${difference})`,
      { namesBackup: true },
    );

const damagedCopyError =
  ({ location }: Store) =>
  (name: string, difference: string): Failure =>
    new Failure(
      'backup',
      'store-damages-data',
      `${name} reads back differently from ${location} (${difference}). Check for a failing disk or share`,
    );

/** Writes a file that a concurrent copy may already have written. */
async function writeOnce(store: Store, name: string, text: string, summary?: string): Promise<void> {
  try {
    await store.writeText(name, text, summary);
  } catch (error) {
    if (!isStoreError(error, 'taken') || (await store.readText(name)) !== text) throw error;
  }
}

/**
 * Checks that the stores are not one location under two names, for example by a link. It writes a small file, which a bucket
 * with a retention keeps. So call it only if the second store already has what is to be copied.
 */
export async function requireDistinctStores({ from, to }: Stores): Promise<void> {
  const probe = `etcd-upkeep-probe-${randomUUID()}`;
  await to.writeText(probe, 'You can delete this file.\n');
  try {
    if ((await from.readText(probe).catch(throwUnreadable)) === undefined) return;
  } finally {
    // A copy needs no permission to delete.
    await Promise.allSettled([to.remove(probe)]);
  }
  throw new Failure(
    'backup',
    'config-invalid',
    `${to.location} is the same location as ${from.location}. Set BACKUP_COPY_STORE to another one`,
  );
}

/** The maximum age of an unfinished file in a directory while it is still being written. */
const MAX_IDLE_MS = 5 * 60_000;

/**
 * Prepares the second store for copies. It first removes what killed copies left, because that may fill the disk.
 * @param isDirectory in a directory, an unfinished file has the time of its last write; in a bucket, that of its start
 * @returns false if the cleanup failed. `removeFinishedLeftovers` would then report the same failure again
 */
export async function prepareTarget(
  to: Store,
  isDirectory: boolean,
  cleanup: CleanupContext,
): Promise<boolean> {
  // A store that is down fails here, so that the cleanup does not wait for it too.
  await to.list(() => false);
  const olderThanMs = isDirectory ? MAX_IDLE_MS : DAY_MS;
  const removed = await tryCleanup(() => to.removeLeftovers(olderThanMs, isBackupFile), cleanup);
  await to.prepare();
  return removed !== undefined;
}

/** Removes unfinished files of backups that are complete. They are not needed, however new they are. */
export async function removeFinishedLeftovers(to: Store, cleanup: CleanupContext): Promise<void> {
  await tryCleanup(async () => {
    const complete = (await readCatalog(to)).filter(isComplete);
    const names = new Set(complete.flatMap(({ name }) => [name, toManifestName(name), toArchiveName(name)]));
    return to.removeLeftovers(0, (name) => names.has(name));
  }, cleanup);
}

interface Original {
  entry: CatalogEntry;
  manifest: Manifest;
}

/** `present`: the second store had the backup already. `message` is the `problem` as a sentence that names the backup. */
export type CopyResult =
  | { name: string; status: 'copied' | 'present' }
  | { name: string; status: 'failed'; code: Code; problem: string; message: string };

/**
 * Copies backups one after another, or checks their existing copies. A backup that cannot be read does not stop the others.
 * @param copies the catalog of `to`
 * @param transfer calls `copyBackup`. It returns a message if the copy must count as failed
 * @throws StoreError of the store `to`
 */
export async function* copyEach(
  { from, to, copies }: { from: Repository; to: Store; copies: readonly CatalogEntry[] },
  entries: readonly CatalogEntry[],
  transfer: (original: Original) => Promise<string | undefined>,
): AsyncGenerator<CopyResult, void> {
  const byName = new Map(copies.map((copy) => [copy.name, copy]));
  const target = { ...from, store: to };
  for (const entry of entries) {
    const { name } = entry;
    const existing = byName.get(name);
    const isPresent = existing !== undefined && isComplete(existing);
    try {
      const original = await validateBackup(from, entry);
      let failure: string | undefined;
      if (!original.ok) {
        // The copy may be older than the damage.
        if (!isPresent || !(await validateBackup(target, existing)).ok)
          throw new UnreadableSource(original.problem);
      } else if (isPresent) {
        const problem = await compareCopy(target, existing, original);
        if (problem !== undefined) throw new UnreadableSource(problem);
        // An earlier version copies a backup without its archive.
        if (!existing.hasArchive)
          failure = await copyArchive({ from: from.store, to }, original.manifest, existing);
      } else failure = await transfer(original);
      if (failure !== undefined) throw new UnreadableSource(failure, { namesBackup: true });
      yield { name, status: isPresent ? 'present' : 'copied' };
    } catch (error) {
      if (!(error instanceof UnreadableSource)) throw error;
      const { errorCode: code, message: problem, namesBackup } = error;
      yield {
        name,
        status: 'failed',
        code,
        problem,
        message: namesBackup ? problem : `${name} was not copied: ${problem}`,
      };
    }
  }
}

/** Explains why an existing copy does not match its original; undefined if it does. */
async function compareCopy(
  target: Repository,
  existing: CatalogEntry,
  { entry, manifest }: Original,
): Promise<string | undefined> {
  if (existing.storedSize !== entry.storedSize)
    return (
      `its copy has ${formatBytes(existing.storedSize ?? 0)} instead of ${formatBytes(entry.storedSize ?? 0)}. Delete the copy ` +
      `(etcd-upkeep delete --store copy ${entry.name}), and copy it again`
    );
  const copy = await validateBackup(target, existing);
  if (copy.ok && copy.manifest.stored.sha256 === manifest.stored.sha256) return undefined;
  if (!copy.ok && copy.archived) return `its copy cannot be compared: ${copy.archived.message}`;
  const problem = copy.ok ? 'its manifest has a different SHA-256' : copy.problem;
  return `its copy in ${target.store.location} is not valid: ${problem}. If this happens again, move the copy's files elsewhere, and copy it again`;
}
