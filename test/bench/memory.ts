import { startS3 } from '../support/stores/s3-server.ts';
import type { Bench } from './context.ts';
import { buildStructureCheckEnv } from './costs.ts';
import { startDatabase, isScalable, formatDatabase } from './database.ts';
import { backUp, FORMATS } from './job.ts';
import { buildFigureRow, formatMebibytes, type Row } from './rows.ts';
import { type BenchStore, createBucketStore, createFileStore } from './stores.ts';

/** With and without the structure check. */
const CHECKS = [true, false];
const SMALL = '64Mi';

/** Measures the job's peak memory with backups to a disk. It must not grow with the database. */
export function benchMemory(bench: Bench): Promise<Row[]> {
  return measurePeaks(bench, createFileStore(bench));
}

/** Measures the job's peak memory with backups to a bucket. */
export async function benchS3Memory(bench: Bench): Promise<Row[]> {
  await using server = await startS3();
  return await measurePeaks(bench, createBucketStore(server)); // the server ends with this scope
}

async function measurePeaks(bench: Bench, store: BenchStore): Promise<Row[]> {
  const rows: Row[] = [];
  // A corpus has only one size.
  const sizes = isScalable(bench.filling) ? new Set([SMALL, bench.large]) : [bench.large];
  for (const size of sizes) {
    await using cluster = await startDatabase(bench, bench.filling, { size });
    for (const way of FORMATS)
      for (const check of CHECKS) {
        const { peakRssBytes } = await backUp(bench, cluster, store, way, buildStructureCheckEnv(check));
        await store.clear();
        const what = `${formatDatabase(bench.filling, size)}, TLS, ${store.name}, ${way}${check ? '' : ', BACKUP_CHECK_STRUCTURE=false'}`;
        rows.push(buildFigureRow(`peak memory, ${what}`, formatMebibytes(peakRssBytes)));
      }
  }
  return rows;
}
