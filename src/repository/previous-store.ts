import { isBackupFile } from '../backup/catalog.ts';
import type { Environment } from '../config/environment.ts';
import { formatLocation, type StoreConfig, parseStore } from '../config/stores/store.ts';
import { type Diagnostic, withCode } from '../errors.ts';
import { listClusters } from '../storage/open.ts';
import { KUBESPRAY_STORE, NODE_STORE, toNodePath } from './node-directory.ts';

/** A timeout is silent here: the run or the command itself reports a store that does not respond. */
const TIMEOUT_MS = 10_000;

/**
 * Searches for backups that an earlier version wrote to another place. Sends requests only if there is such a place.
 * @param store what `BACKUP_STORE` means now
 * @returns a warning that names the place; undefined if there are no backups in it
 */
export async function findEarlierBackups(
  { BACKUP_STORE: given = '' }: Environment,
  store: StoreConfig,
  signal: AbortSignal,
): Promise<Diagnostic | undefined> {
  const hasSpace = given !== given.trimEnd();
  const earlier = hasSpace ? parseEarlierStore(given, store) : await findEarlierDirectory(store);
  if (earlier === undefined) return undefined;
  try {
    const limited = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);
    const { names } = await listClusters(earlier, isBackupFile, limited);
    if (names.length === 0) return undefined;
    const locations = names.map((name) => JSON.stringify(formatLocation(earlier, name))).join(', ');
    return withCode(
      'store-misplaced',
      hasSpace
        ? `an earlier version kept the space at the end of BACKUP_STORE, so there are older backups in ${locations}. Move them to ${formatLocation(store, '')}`
        : `there are older backups in ${locations}, where Kubespray can delete them. To read them, add --store ${NODE_STORE}. Move them to ${KUBESPRAY_STORE}`,
    );
  } catch {
    return undefined;
  }
}

/** The Kubespray preset used the default directory before it had its own. */
async function findEarlierDirectory(store: StoreConfig): Promise<StoreConfig | undefined> {
  const path = store.kind === 'file' ? await toNodePath(store.directory) : '';
  // The node's files can be mounted below another root.
  if (!path.endsWith(KUBESPRAY_STORE)) return undefined;
  return { kind: 'file', directory: path.slice(0, -KUBESPRAY_STORE.length) + NODE_STORE };
}

/** Parses the store with the whitespace at its end, as an earlier version did; undefined if that is the same one, or it refused the value. */
function parseEarlierStore(given: string, store: StoreConfig): StoreConfig | undefined {
  try {
    const earlier = parseStore(given);
    if (formatLocation(earlier, '') === formatLocation(store, '')) return undefined;
    return earlier.kind === 's3' && store.kind === 's3' ? { ...earlier, access: store.access } : earlier;
  } catch {
    return undefined;
  }
}
