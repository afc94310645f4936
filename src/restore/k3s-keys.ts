import { mkdir, readFile, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { exists, ignoreErrors, move, syncDirectory } from '../util/fs.ts';
import type { Journal } from './journal.ts';
import type { Target } from './target.ts';

// k3s has its keys both in etcd and in files. At each start it replaces a file that differs from etcd, but exits instead if
// that file is newer: `ReconcileBootstrapData` in its pkg/cluster/bootstrap.go. So these files belong to the old data.

const AUTHORITIES = ['client-ca', 'server-ca', 'request-header-ca', 'etcd/peer-ca', 'etcd/server-ca'];
/** The files of k3s' `ControlRuntimeBootstrap`, below the directory `server`. */
const KEY_FILES = [
  'cred/encryption-config.json',
  'cred/encryption-state.json',
  'cred/ipsec.psk',
  'cred/passwd',
  'tls/service.key',
  ...AUTHORITIES.flatMap((name) => [`tls/${name}.crt`, `tls/${name}.key`]),
];

/** The local path of the copies. It is not beside the old data, whose Secrets they decrypt. Undefined without k3s. */
export const locateOldKeys = ({ node, k3s }: Target, { oldData }: Journal): string | undefined =>
  k3s && node.toLocalPath(join(k3s.directory, oldData.replace('member-', 'keys-')));

/** Copies the key files of a stopped server aside, once for each restore. */
export async function saveKeys(target: Target, journal: Journal): Promise<void> {
  const saved = locateOldKeys(target, journal);
  if (saved === undefined || (await exists(saved))) return;
  const partial = `${saved}.partial`;
  await copyKeys(dirname(saved), partial);
  if (await exists(partial)) await move(partial, saved);
}

/**
 * Makes the key files older than any in etcd, so that a joining server takes those of its cluster. They are not removed:
 * if etcd lacks one, k3s would generate a key that no other server has.
 */
export async function outdateKeys(target: Target, journal: Journal): Promise<void> {
  const saved = locateOldKeys(target, journal);
  if (saved === undefined) return;
  await saveKeys(target, journal); // an earlier version may have stopped the server
  for (const file of KEY_FILES)
    await ignoreErrors(['ENOENT'], () => utimes(join(dirname(saved), file), 0, 0));
}

/** Gives the files that k3s has not replaced their time back. k3s would store the wrong one in etcd. */
export async function resetKeyTimes(target: Target, journal: Journal): Promise<void> {
  const saved = locateOldKeys(target, journal);
  if (saved === undefined) return;
  for (const file of KEY_FILES)
    await ignoreErrors(['ENOENT'], async () => {
      const path = join(dirname(saved), file);
      const { atime, mtime } = await stat(join(saved, file));
      if ((await stat(path)).mtimeMs === 0) await utimes(path, atime, mtime);
    });
}

/** Puts the saved key files back. The ones that they replace are still in the restored data. */
export async function putKeysBack(target: Target, journal: Journal): Promise<void> {
  const saved = locateOldKeys(target, journal);
  if (saved === undefined) return;
  await copyKeys(saved, dirname(saved));
  for (const path of [saved, `${saved}.partial`]) await rm(path, { recursive: true, force: true });
}

/** Copies the files with their times. An existing file keeps its owner, mode and SELinux label. */
async function copyKeys(from: string, to: string): Promise<void> {
  for (const file of KEY_FILES) {
    const [source, copy] = [join(from, file), join(to, file)];
    const found = await ignoreErrors(['ENOENT'], () => stat(source));
    if (found === undefined) continue;

    await mkdir(dirname(copy), { recursive: true, mode: 0o700 });
    await writeFile(copy, await readFile(source), { mode: 0o600, flush: true });
    await utimes(copy, found.atime, found.mtime);
    await syncDirectory(dirname(copy));
  }
}
