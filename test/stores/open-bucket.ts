import type { StoreConfig } from '../../src/config/stores/store.ts';
import { openAzureRoot } from '../../src/storage/azure/store.ts';
import { openGcsRoot } from '../../src/storage/gcs/store.ts';
import { openS3Root } from '../../src/storage/s3/store.ts';
import type { Store } from '../../src/storage/store.ts';

export type Bucket = Exclude<StoreConfig, { kind: 'file' }>;

interface BucketOptions {
  config: Bucket;
  cluster: string;
  signal: AbortSignal;
  now?: () => number;
  /** Only for S3. */
  requestTimeoutMs?: number;
}

/** Like `openStore`, but synchronous, and with a clock and a timeout. */
export function openBucket({ config, cluster, signal, now, requestTimeoutMs }: BucketOptions): Store {
  if (config.kind === 's3') return openS3Root(config, requestTimeoutMs).openCluster(cluster, signal, now);
  if (config.kind === 'gcs') return openGcsRoot(config).openCluster(cluster, signal, now);
  return openAzureRoot(config).openCluster(cluster, signal, now);
}
