import { opendir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { StoreConfig } from '../config/stores/store.ts';
import { DEFAULT_CONCURRENCY, mapConcurrently, withAbort } from '../util/async.ts';
import { isStoreError, type Store } from './store.ts';
import { FileStore } from './file/store.ts';
import { runFileOperation } from './file/system.ts';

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

/** The directories of a store that hold backups, one for each cluster. */
export interface ClusterDirectories {
  /** Sorted. */
  readonly names: readonly string[];
  /** Directories that may hold backups, but cannot be read. `problem` is the message of the store's error. */
  readonly unreadable: readonly { readonly name: string; readonly problem: string }[];
}

/** A store with the directories of all its clusters. They share one client, with its connections and credentials. */
export interface StoreRoot {
  /** Lists the names of all directories, whatever they contain. @throws StoreError */
  listDirectories(signal: AbortSignal): Promise<string[]>;
  /** Returns whether a directory has a file with such a name. Reads no further than needed. @throws StoreError */
  containsAny(directory: string, isWanted: (name: string) => boolean, signal: AbortSignal): Promise<boolean>;
  /** @throws Failure `configuration` if the cluster's name cannot name a directory */
  openCluster(cluster: string, signal: AbortSignal): Store;
}

/** Each kind of store has a case here; the code for buckets is loaded on demand. */
export async function openStoreRoot(config: StoreConfig): Promise<StoreRoot> {
  switch (config.kind) {
    case 'file':
      return openFileRoot(config.directory);
    case 's3':
      return (await import('./s3/store.ts')).openS3Root(config);
    case 'gcs':
      return (await import('./gcs/store.ts')).openGcsRoot(config);
    case 'azure':
      return (await import('./azure/store.ts')).openAzureRoot(config);
  }
}

const openFileRoot = (root: string): StoreRoot => ({
  async listDirectories(signal) {
    const listing = runFileOperation('list', root, () => readdir(root, { withFileTypes: true }));
    return (await withAbort(listing, signal)).flatMap((entry) => (entry.isDirectory() ? entry.name : []));
  },
  containsAny(directory, isWanted, signal) {
    const path = join(root, directory);
    const search = runFileOperation('list', path, async () => {
      for await (const entry of await opendir(path)) if (isWanted(entry.name)) return true;
      return false;
    });
    return withAbort(search, signal);
  },
  openCluster: (cluster, signal) => new FileStore({ directory: root, cluster, signal }),
});
