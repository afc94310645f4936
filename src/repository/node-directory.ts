import { X509Certificate } from 'node:crypto';
import { globSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { StoreConfig } from '../config/stores/store.ts';
import { type Diagnostic, withCode } from '../errors.ts';
import { runBlocking } from '../util/blocking.ts';
import { withAbort } from '../util/async.ts';

/** The default directory for backups on a node. */
export const NODE_STORE = '/var/backups/etcd-upkeep';
/** Where the manual tells the operator to save the secret key for a restore. */
export const AGE_KEY = '/var/restore/backup-key.txt';
/** The directory of the Kubespray preset. Kubespray's cleanup does not match this name. */
export const KUBESPRAY_STORE = '/var/backups/upkeep';

/** The store of a node that has no settings. @param root where the node's files are mounted */
export const findNodeStore = (root: string): string =>
  globSync('*/*.db*.json', { cwd: join(root, KUBESPRAY_STORE) }).length > 0 ? KUBESPRAY_STORE : NODE_STORE;

/** The mounts of this process in order, each with the fields that proc_pid_mountinfo(5) describes. */
async function readMounts(): Promise<string[][]> {
  const mounts = await readFile('/proc/self/mountinfo', 'utf8').catch(() => '');
  return mounts.split('\n').map((line) => line.split(' '));
}

/**
 * Finds the deepest mount that contains a path, and is not covered by another one. It follows the parent IDs, because after
 * `mount --move` a mount can be listed before its parent.
 */
function findMount(mounts: string[][], path: string): string[] | undefined {
  const above = mounts
    .filter(([, , , , target]) => target && path.startsWith(join(target, '/')))
    .toSorted(([, , , , a = ''], [, , , , b = '']) => a.length - b.length);
  // Of two mounts on one parent, the shallower one covers the other. A lookup never enters a mount on top of the root.
  const descend = (mount: string[]): string[] => {
    const child = above.find(([, parent, , , target]) => parent === mount[0] && target !== '/');
    return child ? descend(child) : mount;
  };
  return above[0] && descend(above[0]);
}

/** Returns the node's path for a directory of /var/backups that is mounted into a container, and any other path unchanged. */
export async function toNodePath(directory: string): Promise<string> {
  // The source is relative to its file system, which can be that of /, /var or /var/backups.
  const source = (await readMounts()).findLast(([, , , , target]) => target === directory)?.[3] ?? '';
  const name = /(?:^|\/backups)\/([^/]+)$/.exec(source)?.[1];
  return name === undefined || name === basename(directory) ? directory : join(dirname(NODE_STORE), name);
}

/**
 * Warns if the node or its installer can erase the store.
 * @param hostPath the store's directory on the node, if that is known
 */
export const findStoreRisk = async (
  store: StoreConfig,
  hostPath: string | undefined,
  certificate: Buffer | undefined,
): Promise<Diagnostic | undefined> =>
  (await findRebootRisk(store, hostPath)) ?? findKubesprayRisk(store, certificate);

/** The overlays that Elemental, Harvester and Kairos discard at a reboot. Their persistent paths can be overlays too. */
const EPHEMERAL_OVERLAY = /(?:^|,)upperdir=\/run\/(?:elemental\/)?overlay\//;

/** It reads only the list of mounts, so a share that does not respond cannot block it. */
async function findRebootRisk(
  store: StoreConfig,
  hostPath: string | undefined,
): Promise<Diagnostic | undefined> {
  if (store.kind !== 'file' || hostPath === undefined) return undefined;
  const path = join(store.directory, '/').replaceAll(' ', '\\040'); // as the kernel escapes it
  const mount = findMount(await readMounts(), path);
  const [type, , options = ''] = mount?.slice(-3) ?? [];
  if (type !== 'tmpfs' && type !== 'ramfs' && !EPHEMERAL_OVERLAY.test(options)) return undefined;
  return withCode(
    'store-misplaced',
    `a reboot of the node erases the backups in ${hostPath}: that directory is on a temporary file system (${type}). ` +
      'Use a bucket, or move the backups to a directory that the node keeps, such as /opt/etcd-upkeep, and set ' +
      'backup.hostPath to it. See docs/stores.md#directories-that-a-reboot-erases',
  );
}

/** The run itself reports a store that does not respond. */
const LIST_TIMEOUT_MS = 5000;
const KUBESPRAY_BACKUP = /^etcd-\d{4}-\d\d-\d\d_\d\d:\d\d:\d\d$/;
const KUBESPRAY_SUBJECT = /^CN=etcd-(node|admin|member)-.+$/;

/**
 * Warns if Kubespray would take the store for one of its own backups: roles/etcd/handlers/backup_cleanup.yml deletes the oldest
 * directories that match `etcd-*`. A pod does not see the neighbours of its store, so Kubespray's client certificate also counts.
 */
async function findKubesprayRisk(
  store: StoreConfig,
  certificate: Buffer | undefined,
): Promise<Diagnostic | undefined> {
  if (store.kind !== 'file') return undefined;
  const path = await toNodePath(store.directory);
  if (!basename(path).startsWith('etcd-')) return undefined;
  const parent = dirname(path);
  const listing = runBlocking(() => readdir(parent));
  const neighbours = await withAbort(listing, AbortSignal.timeout(LIST_TIMEOUT_MS)).catch(() => []);
  const isKubespray =
    neighbours.some((name) => KUBESPRAY_BACKUP.test(name)) ||
    (parent === dirname(NODE_STORE) &&
      certificate !== undefined &&
      KUBESPRAY_SUBJECT.test(new X509Certificate(certificate).subject));
  if (!isKubespray) return undefined;
  return withCode(
    'store-misplaced',
    `Kubespray can delete ${path}: with etcd_backup_retention_count, it deletes old directories named ${parent}/etcd-*. ` +
      `Move the backups to ${join(parent, basename(KUBESPRAY_STORE))}, and set the store to that (in the chart: backup.hostPath)`,
  );
}
