import { parseGcsStore } from '../../../src/config/stores/gcs-store.ts';
import type { Store } from '../../../src/storage/store.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { BUCKET } from '../../support/stores/gcs-server.ts';
import { openBucket } from '../open-bucket.ts';

interface OpenOptions {
  cluster?: string;
  bucket?: string;
  signal?: AbortSignal;
}

/** A store for the cluster `prod` below `etcd/`, by an emulator at that URL. */
export function openGcs(
  url: string,
  { cluster = 'prod', bucket = BUCKET, signal = neverAbort() }: OpenOptions = {},
): Store {
  const access = { endpoint: url, credentials: { kind: 'none' } } as const;
  return openBucket({ config: { ...parseGcsStore(`gs://${bucket}/etcd`), access }, cluster, signal });
}
