import { formatError } from '../errors.ts';
import type { PendingFile, Store } from '../storage/store.ts';
import { withAbort } from '../util/async.ts';
import { toArchiveName } from './catalog.ts';
import type { FileArchive } from './manifest.ts';

/** A hanging file system must not use up BACKUP_TIMEOUT. */
const READ_TIMEOUT_MS = 30_000;
const MAX_NAMED = 10;

/**
 * Stores BACKUP_FILES beside a backup. A failure is only a warning, so that it never costs the backup of etcd.
 * @returns undefined if nothing was stored. The caller discards `pending` if the backup fails
 */
export async function storeFiles(
  store: Store,
  backup: string,
  { files: paths, recipients }: { files: readonly string[]; recipients: readonly string[] },
  { signal, warn }: { signal: AbortSignal; warn: (message: string) => void },
): Promise<{ archive: FileArchive; count: number; pending: PendingFile } | undefined> {
  if (paths.length === 0) return undefined;
  let pending: PendingFile | undefined;
  try {
    const { collectFiles, writeArchive } = await import('./files.ts');
    const timeout = AbortSignal.any([signal, AbortSignal.timeout(READ_TIMEOUT_MS)]);
    const { files, skipped } = await withAbort(collectFiles(paths), timeout);
    const named = skipped.slice(0, MAX_NAMED);
    if (skipped.length > MAX_NAMED) named.push(`${skipped.length - MAX_NAMED} more`);
    if (named.length > 0)
      warn(
        `the backup is missing these BACKUP_FILES: ${named.join(', ')}. Check the paths, and that this user can read them`,
      );
    if (files.length === 0) return undefined;
    pending = await store.create(toArchiveName(backup));
    const stored = await writeArchive(pending, files, recipients);
    return { archive: { ...stored, paths: [...paths], skipped: named }, count: files.length, pending };
  } catch (error) {
    await Promise.allSettled([pending?.discard()]);
    signal.throwIfAborted();
    warn(`the backup is missing all BACKUP_FILES: ${formatError(error)}`);
    return undefined;
  }
}
