import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { restoreSnapshot } from '../support/etcd/restored-cluster.ts';
import { startS3 } from '../support/stores/s3-server.ts';
import { type Bench, printProgress } from './context.ts';
import { startDatabase, QUOTA_BYTES } from './database.ts';
import { backUp, runStoreCommand, type Format } from './job.ts';
import { measureSeconds } from './measure.ts';
import { saveSnapshot } from './peers.ts';
import { buildComparisonRow, type Row } from './rows.ts';
import { type BenchStore, createBucketStore, createFileStore } from './stores.ts';

interface Source {
  store: BenchStore;
  way: Format;
  env: Record<string, string>;
  took: number[];
}

/**
 * Measures the time from a stored backup to a responding etcd, against the same from a local snapshot file. The
 * difference is the downtime that fetching adds.
 */
export async function benchRecovery(bench: Bench): Promise<Row[]> {
  await using server = await startS3();
  const sources: Source[] = [
    { store: createFileStore(bench), way: 'zstd', env: {}, took: [] },
    {
      store: createBucketStore(server),
      way: 'zstd and age',
      env: { BACKUP_AGE_IDENTITY_FILE: bench.key.file },
      took: [],
    },
  ];
  const { saved, revision } = await prepare(bench, sources);
  const alone: number[] = [];
  for (let run = 0; run < bench.runs; run += 1) {
    alone.push(await measureRestore(bench, saved, revision));
    for (const source of sources) source.took.push(await measureFetchAndRestore(bench, source, revision));
  }
  return sources.map(({ store, way, took }) =>
    buildComparisonRow(
      `recovery of ${bench.large}: \`fetch\` (${store.name}, ${way}), \`etcdutl snapshot restore\`, first response; against the latter two alone`,
      took,
      alone,
    ),
  );
}

/** Takes the backups and then removes the cluster, as in a real recovery. */
async function prepare(
  bench: Bench,
  sources: readonly Source[],
): Promise<{ saved: string; revision: number }> {
  await using cluster = await startDatabase(bench, 'text', { size: bench.large });
  const { file: saved } = await saveSnapshot(bench, cluster);
  for (const { store, way } of sources) await backUp(bench, cluster, store, way);
  const { revision } = await cluster.member(0).status();
  return { saved, revision };
}

async function measureFetchAndRestore(
  bench: Bench,
  { store, way, env }: Source,
  revision: number,
): Promise<number> {
  const file = join(bench.folder, 'fetched.db');
  const fetching = await measureSeconds(() => runStoreCommand(store, ['fetch', 'latest', file], env));
  printProgress(`fetch, ${store.name}, ${way}: ${fetching.toFixed(2)} s`);
  const restoring = await measureRestore(bench, file, revision);
  await rm(file);
  return fetching + restoring;
}

/** The seconds until an etcd that is restored from the file responds, without its shutdown. */
async function measureRestore({ folder }: Bench, file: string, revision: number): Promise<number> {
  const began = performance.now();
  await using cluster = await restoreSnapshot(file, { dataDir: folder, quotaBytes: QUOTA_BYTES });
  const took = (performance.now() - began) / 1000;
  const status = await cluster.member(0).status();
  // The backup's own run wrote its lock, which leaves with its lease.
  assert.ok(Math.abs(status.revision - revision) < 10, `${status.revision} for ${revision}`);
  printProgress(`restore and start: ${took.toFixed(2)} s`);
  return took;
}
