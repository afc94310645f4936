import { opendir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { StoreConfig } from '../config/stores/store.ts';
import { withAbort } from '../util/async.ts';
import { FileStore } from './file/store.ts';
import { runFileOperation } from './file/system.ts';
import type { Store } from './store.ts';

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
    default:
      return config satisfies never;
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
