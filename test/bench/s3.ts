import type { Cluster } from '../support/etcd/cluster.ts';
import { type S3Server, startS3 } from '../support/stores/s3-server.ts';
import { runBackupTrials } from './backups.ts';
import type { Bench, DataKind } from './context.ts';
import { startDatabase } from './database.ts';
import type { Trial } from './goals.ts';
import { backUp } from './job.ts';
import { type Timing, sumTimings } from './measure.ts';
import { compress, compressAndEncrypt, type Artifact, saveSnapshot, upload, ZSTD } from './peers.ts';
import { createBucketStore } from './stores.ts';

const WAYS = ['zstd', 'zstd and age', 'none'] as const;
type Way = (typeof WAYS)[number];

/** What the baseline does between `etcdctl snapshot save` and the SDK upload, both of which use the disk. */
const BETWEEN: Record<Way, { what: string; make(bench: Bench, saved: Artifact): Promise<Artifact> }> = {
  none: { what: '', make: async (_bench, { file }) => ({ file, spent: sumTimings([]) }) },
  zstd: { what: ` ${ZSTD},`, make: (_bench, { file }) => compress(file) },
  'zstd and age': {
    what: ` ${ZSTD} piped into \`age\`,`,
    make: (bench, { file }) => compressAndEncrypt(file, bench),
  },
};

/**
 * Compares the job's single-pass backup to a bucket with the baseline's separate steps. For both, the server stores it
 * in the tests' scratch space, in memory if there is enough. The server shares the CPUs with etcd and the uploader.
 */
export async function benchS3(bench: Bench, data: DataKind): Promise<Trial[]> {
  await using server = await startS3();
  const store = createBucketStore(server);
  const trials: Trial[] = [];
  await using cluster = await startDatabase(bench, data);
  await saveSnapshot(bench, cluster); // warm-up: the first side would wait for pages that etcd has not mapped yet
  for (const way of WAYS)
    trials.push(
      ...(await runBackupTrials(bench, {
        what: `to S3, ${way}`,
        against: `\`etcdctl snapshot save\`,${BETWEEN[way].what} upload`,
        ours: async () => {
          await store.clear();
          return backUp(bench, cluster, store, way);
        },
        theirs: () => runBaseline(bench, cluster, server, way),
      })),
    );
  return trials;
}

async function runBaseline(bench: Bench, cluster: Cluster, server: S3Server, way: Way): Promise<Timing> {
  const saved = await saveSnapshot(bench, cluster);
  const made = await BETWEEN[way].make(bench, saved);
  await server.clear();
  const uploading = await upload(server, made.file);
  return sumTimings([saved.spent, made.spent, uploading]);
}
