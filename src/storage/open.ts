import type { StoreConfig } from '../config/stores/store.ts';
import { DEFAULT_CONCURRENCY, mapConcurrently } from '../util/async.ts';
import type { ClusterDirectories } from './clusters.ts';
import { openStoreRoot } from './root.ts';
import { isStoreError, type Store } from './store.ts';

/**
 * Opens the store that `BACKUP_STORE` names.
 * @param signal aborts every call of the store
 * @throws Failure `configuration` if the cluster's name cannot name a directory
 */
export async function openStore(config: StoreConfig, cluster: string, signal: AbortSignal): Promise<Store> {
  return (await openStoreRoot(config)).openCluster(cluster, signal);
}

/**
 * Lists the clusters that have backups in the store. A store can have other directories, for example `lost+found` of a disk
 * or `#recycle` of a network share.
 * @param isBackup recognises a backup by its file name
 * @throws StoreError
 */
export async function listClusters(
  config: StoreConfig,
  isBackup: (name: string) => boolean,
  signal: AbortSignal,
): Promise<ClusterDirectories> {
  const root = await openStoreRoot(config);
  const names = (await root.listDirectories(signal)).filter((name) => !name.startsWith('.')).toSorted();
  const found = await mapConcurrently(names, DEFAULT_CONCURRENCY, async (name) => {
    try {
      return { name, hasBackups: await root.containsAny(name, isBackup, signal) };
    } catch (error) {
      const isUnreadable = isStoreError(error, 'access') || isStoreError(error, 'other');
      if (!isUnreadable || !(error instanceof Error)) throw error;
      return { name, problem: error.message };
    }
  });
  return {
    names: found.flatMap(({ name, hasBackups }) => (hasBackups ? [name] : [])),
    unreadable: found.flatMap(({ name, problem }) => (problem === undefined ? [] : [{ name, problem }])),
  };
}
