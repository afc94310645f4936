import { rm } from 'node:fs/promises';
import type { S3Server } from '../support/stores/s3-server.ts';
import type { Bench } from './context.ts';

/** Where backups go. */
export interface BenchStore {
  /** The label in the table: `file` or `S3`. */
  name: string;
  /** The variables with which a job writes and reads the store. */
  env: Record<string, string>;
  clear(): Promise<void>;
}

export function createFileStore({ store }: Bench): BenchStore {
  return {
    name: 'file',
    env: { BACKUP_STORE: `file://${store}`, CLUSTER_NAME: 'bench' },
    clear: () => rm(store, { recursive: true, force: true }),
  };
}

/** A store in a bucket. The job and the server share the machine. */
export function createBucketStore(server: S3Server, url = server.url): BenchStore {
  return {
    name: 'S3',
    env: {
      ...server.env(url),
      BACKUP_STORE: `s3://${server.bucket}/etcd?forcePathStyle=true`,
      CLUSTER_NAME: 'bench',
    },
    clear: () => server.clear(),
  };
}
