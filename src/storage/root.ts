import { readdir } from 'node:fs/promises';
import type { StoreConfig } from '../config/stores/store.ts';
import { withAbort } from '../util/async.ts';
import { FileStore } from './file/store.ts';
import { runFileOperation } from './file/system.ts';
import { listSubdirectories } from './object-store/listing.ts';
import type { ObjectClient } from './object-store/location.ts';
import {
  type BucketConfig,
  type ObjectService,
  ObjectStore,
  toListable,
  toRootDirectory,
} from './object-store/store.ts';
import type { Store } from './store.ts';

/** A store with the directories of all its clusters. They share one client, with its connections and credentials. */
export interface StoreRoot {
  /** Lists the names of all directories, whatever they contain. @throws StoreError */
  listDirectories(signal: AbortSignal): Promise<string[]>;
  /** @throws Failure `configuration` if the cluster's name cannot name a directory */
  openCluster(cluster: string, signal: AbortSignal): Store;
}

export async function openStoreRoot(config: StoreConfig): Promise<StoreRoot> {
  switch (config.kind) {
    case 'file':
      return openFileRoot(config.directory);
    case 's3':
      return openObjectRoot((await import('./s3/store.ts')).SERVICE, config);
    case 'gcs':
      return openObjectRoot((await import('./gcs/store.ts')).SERVICE, config);
    case 'azure':
      return openObjectRoot((await import('./azure/store.ts')).SERVICE, config);
    default:
      return config satisfies never;
  }
}

const openFileRoot = (directory: string): StoreRoot => ({
  async listDirectories(signal) {
    const listing = runFileOperation('list', directory, () => readdir(directory, { withFileTypes: true }));
    return (await withAbort(listing, signal)).flatMap((entry) => (entry.isDirectory() ? entry.name : []));
  },
  openCluster: (cluster, signal) => new FileStore({ directory, cluster, signal }),
});

function openObjectRoot<Config extends BucketConfig, Client extends ObjectClient, Start>(
  service: ObjectService<Config, Client, Start>,
  config: Config,
): StoreRoot {
  const client = service.createClient(config);
  return {
    listDirectories: (signal) =>
      listSubdirectories(toListable(service, toRootDirectory(client, config), signal)),
    openCluster: (cluster, signal) => new ObjectStore(service, { config, cluster, signal }, client),
  };
}
