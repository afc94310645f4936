import { isBackupFile } from '../backup/catalog.ts';
import { formatLocation, type StoreConfig } from '../config/stores/store.ts';
import { type Diagnostic, withCode } from '../errors.ts';
import { listClusters } from '../storage/open.ts';
import { KUBESPRAY_STORE, NODE_STORE, toNodePath } from './node-directory.ts';

/** A timeout is silent here: the run or the command itself reports a store that does not respond. */
const TIMEOUT_MS = 10_000;

/**
 * Searches for backups in the default directory, if the store is that of the Kubespray preset.
 * @returns a warning that names the place; undefined if there are no backups in it
 */
export async function findEarlierBackups(
  store: StoreConfig,
  signal: AbortSignal,
): Promise<Diagnostic | undefined> {
  const earlier = await findEarlierDirectory(store);
  if (earlier === undefined) return undefined;
  try {
    const limited = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);
    const { names } = await listClusters(earlier, isBackupFile, limited);
    if (names.length === 0) return undefined;
    const locations = names.map((name) => JSON.stringify(formatLocation(earlier, name))).join(', ');
    return withCode(
      'store-misplaced',
      `there are older backups in ${locations}, where Kubespray can delete them. To read them, add --store ${NODE_STORE}. Move them to ${KUBESPRAY_STORE}`,
    );
  } catch {
    return undefined;
  }
}

async function findEarlierDirectory(store: StoreConfig): Promise<StoreConfig | undefined> {
  const path = store.kind === 'file' ? await toNodePath(store.directory) : '';
  // The node's files can be mounted below another root.
  if (!path.endsWith(KUBESPRAY_STORE)) return undefined;
  return { kind: 'file', directory: path.slice(0, -KUBESPRAY_STORE.length) + NODE_STORE };
}
