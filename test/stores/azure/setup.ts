import { parseAzureStore, parseConnectionString } from '../../../src/config/stores/azure-store.ts';
import type { Store } from '../../../src/storage/store.ts';
import { buildConnectionString, CONTAINER } from '../../support/stores/azure-server.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { openBucket } from '../open-bucket.ts';

interface OpenOptions {
  cluster?: string;
  container?: string;
  key?: string;
  signal?: AbortSignal;
}

/** A store for the cluster `prod` below `etcd/`, by an emulator at that URL. */
export function openAzure(
  url: string,
  { cluster = 'prod', container = CONTAINER, key, signal = neverAbort() }: OpenOptions = {},
): Store {
  const config = {
    ...parseAzureStore(`azblob://${container}/etcd`),
    access: parseConnectionString(buildConnectionString(url, key)),
  };
  return openBucket({ config, cluster, signal });
}
