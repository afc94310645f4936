import { lstat } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseBackupName } from '../backup/catalog.ts';
import { parseManifest } from '../backup/manifest.ts';
import type { CommandContext } from '../cli/output.ts';
import { Failure, getErrorCode } from '../errors.ts';
import { readSmallFile } from '../util/fs.ts';
import { allowNamedBackup, STORE_UNMOUNTED } from './unmounted.ts';

// Decides whether an argument means a backup in a store or a snapshot file.

export const FILE_HELP = `FILE is an etcdctl snapshot or a copy of member/snap/db: plain, compressed
(gzip, zip, zstd) or encrypted (age). It needs no store and no etcd, and is
not modified.`;

export type Source =
  | { kind: 'file'; path: string }
  /** The environment of `context` names the store that has the backup. */
  | { kind: 'backup'; which: string; context: CommandContext };

/**
 * Resolves an argument of a command that only reads. An existing file is a file, but if BACKUP_STORE is set, a backup's
 * name without a directory means the backup in that store.
 * @throws Failure `configuration` if it is neither a backup's name nor a file
 */
export async function resolveSource(which: string, context: CommandContext): Promise<Source> {
  const isName = parseBackupName(which) !== undefined;
  const hasStore = Boolean(context.env.BACKUP_STORE) || context.storeChoice === 'copy';
  if (which === 'latest' || (isName && hasStore))
    return { kind: 'backup', which, context: allowNamedBackup(which, context) };
  if (await mayExist(which)) return resolveFile(which, context);
  if (isName) return { kind: 'backup', which, context };
  throw unknownSourceError(which);
}

/** Any other error, such as a missing permission, is reported when the file is opened. */
const mayExist = (path: string): Promise<boolean> =>
  lstat(path).then(
    () => true,
    (error: unknown) => !['ENOENT', 'ENOTDIR'].includes(getErrorCode(error) ?? ''),
  );

export const unknownSourceError = (which: string): Failure =>
  new Failure(
    'configuration',
    'argument-invalid',
    `${JSON.stringify(which)} is not the name of a backup, and there is no such file: use latest, a name that list shows, or a path`,
  );

/** Resolves a path. A backup in a store's directory is read with its manifest, which allows more checks. */
export async function resolveFile(file: string, context: CommandContext): Promise<Source> {
  const path = resolve(file);
  if (!(await isInStore(path, context.signal))) return { kind: 'file', path: file };
  const directory = dirname(path);
  const store = { BACKUP_STORE: pathToFileURL(dirname(directory)).href, CLUSTER_NAME: basename(directory) };
  return {
    kind: 'backup',
    which: basename(path),
    context: { ...context, env: { ...context.env, ...store, [STORE_UNMOUNTED]: undefined } },
  };
}

/** Whether the file is a backup with a valid manifest, in the directory of its cluster. */
async function isInStore(path: string, signal: AbortSignal): Promise<boolean> {
  if (parseBackupName(basename(path)) === undefined) return false;
  const text = await readSmallFile(`${path}.json`, signal).then(String, (error: unknown) => {
    signal.throwIfAborted();
    // A slow file system must not turn off the manifest's checks.
    if (error instanceof Failure) throw new Failure('backup', error.errorCode, error.message);
    return '';
  });
  const manifest = parseManifest(text);
  return manifest.ok && manifest.value.cluster.name === basename(dirname(path));
}
