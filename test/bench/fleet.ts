import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { FleetReport } from '../../src/fleet/report.ts';
import { mapConcurrently } from '../../src/util/async.ts';
import { buildLargestUsage } from '../support/bolt/usage.ts';
import { fakeClusterHistory, toStoreFiles } from '../support/fleet/clusters.ts';
import { buildAwsEnv, BUCKET } from '../support/stores/s3-server.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { type Bench, printProgress } from './context.ts';
import { getMedianPeak, listCpuSeconds, listSeconds } from './costs.ts';
import { chooseBaseline, type Cost, runStoreCommand } from './job.ts';
import { runTimedCommand } from './measure.ts';
import { startMinio } from './minio.ts';
import { measurePairs, median } from './pairs.ts';
import { buildComparisonRow, buildFigureRow, formatMebibytes, formatSeconds, type Row } from './rows.ts';
import { HOUR_MS } from '../support/util/units.ts';

const BACKUPS = 40;
const PUT_CONCURRENCY = 8;
/** With it a manifest has 30 KiB, like that of a large Kubernetes cluster. */
const USAGE = buildLargestUsage(60);

/** Measures `fleet` on MinIO at two sizes, in turns with a script that lists the bucket and reads the newest manifests. */
export async function benchFleet(bench: Bench): Promise<Row[]> {
  await using data = await scratchFolder('minio');
  await using minio = await startMinio(data.path);
  const rows: Row[] = [];
  const medians: number[] = [];
  for (const count of [Math.ceil(bench.clusters / 10), bench.clusters]) {
    const prefix = `fleet-${count}`;
    await putClusters(`${minio.url}/${BUCKET}/${prefix}`, count);
    const env = { ...buildAwsEnv(minio.url), BACKUP_STORE: `s3://${BUCKET}/${prefix}?forcePathStyle=true` };
    const script = [join(REPOSITORY, 'test/bench/fleet-script.ts'), BUCKET, prefix, String(count)];
    const runFleet = () => measureFleet(env, count);
    const baseline = chooseBaseline(bench, runFleet, () => runTimedCommand(process.execPath, script, env));
    const { ours, theirs } = await measurePairs(bench.runs, runFleet, baseline);
    const what = `\`fleet\`, ${count} clusters with ${BACKUPS} backups on MinIO`;
    rows.push(
      buildComparisonRow(what, listSeconds(ours), listSeconds(theirs)),
      buildComparisonRow('the same, CPU time', listCpuSeconds(ours), listCpuSeconds(theirs)),
      buildFigureRow('the same, peak memory', formatMebibytes(getMedianPeak(ours))),
    );
    medians.push(median(listSeconds(ours)));
  }
  const [small = Number.NaN, large = Number.NaN] = medians;
  return [
    ...rows,
    buildFigureRow('`fleet`: time for ten times the clusters', `${(large / small).toFixed(1)} times`),
  ];
}

async function measureFleet(env: Record<string, string>, count: number): Promise<Cost> {
  const { stdout, ...cost } = await runStoreCommand({ env }, ['fleet', '--max-age', '26h', '-o', 'json']);
  const { clusters }: FleetReport = JSON.parse(stdout);
  assert.equal(clusters.filter((one) => one.backups === BACKUPS && one.forecast === 'days').length, count);
  printProgress(`fleet: ${formatSeconds(cost.seconds)}, peak ${formatMebibytes(cost.peakRssBytes)}`);
  return cost;
}

/** Stores the daily backups of clusters that grow at different rates. */
async function putClusters(url: string, count: number): Promise<void> {
  printProgress(`Putting ${count} clusters into MinIO`);
  const newest = Date.now() - HOUR_MS;
  await mapConcurrently([...Array(count).keys()], PUT_CONCURRENCY, async (index) => {
    const inUse = (days: number): number => 500 - days * (2 + (index % 10)) + ((days * 31 + index) % 9);
    const history = { newest, count: BACKUPS, inUse, changes: { usage: USAGE } };
    for (const [path, content] of toStoreFiles(fakeClusterHistory(`cluster-${index}`, history)))
      await put(`${url}/${path}`, content);
  });
}

async function put(url: string, body: string): Promise<void> {
  const response = await fetch(url, { method: 'PUT', body });
  assert.equal(response.status, 200, await response.text());
}
