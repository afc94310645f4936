import assert from 'node:assert/strict';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { formatBackupName, toManifestName } from '../../src/backup/catalog.ts';
import { formatManifest } from '../../src/backup/manifest.ts';
import { mapConcurrently } from '../../src/util/async.ts';
import { type S3Proxy, startS3Proxy } from '../support/proxies/s3-proxy.ts';
import { type S3Server, startS3 } from '../support/stores/s3-server.ts';
import { deriveNameFields, buildManifest } from '../support/backups/sample-manifest.ts';
import { type Bench, printProgress } from './context.ts';
import { runStoreCommand } from './job.ts';
import { measureSeconds } from './measure.ts';
import { median } from './pairs.ts';
import { buildFigureRow, formatMebibytes, type Row, formatSeconds } from './rows.ts';
import { createBucketStore } from './stores.ts';
import { HOUR_MS } from '../support/util/units.ts';

const PUT_CONCURRENCY = 16;
const CONTENT = 'bytes';

/** Measures the memory and the requests of `list` on a bucket with many backups. */
export async function benchList(bench: Bench): Promise<Row[]> {
  await using server = await startS3();
  await using proxy = await startS3Proxy(server.url);
  const { env } = createBucketStore(server);
  await putBackups(server, env.CLUSTER_NAME ?? '', bench.backups);
  const took: number[] = [];
  const peaks: number[] = [];
  for (let run = 0; run < bench.runs; run += 1) {
    proxy.reset();
    took.push(await measureSeconds(async () => peaks.push(await measureList(server, proxy, bench.backups))));
    printProgress(
      `list: ${took.at(-1)?.toFixed(2)} s, peak ${formatMebibytes(peaks.at(-1))}, ${countRequests(proxy)}`,
    );
  }
  const what = `\`list\` of ${bench.backups} backups in S3`;
  return [
    buildFigureRow(`${what}, peak memory`, formatMebibytes(median(peaks))),
    buildFigureRow(`${what}, requests`, countRequests(proxy)),
    buildFigureRow(`${what}, with the start`, formatSeconds(median(took))),
  ];
}

/** Runs `list`, and returns its peak memory in bytes. */
async function measureList(server: S3Server, proxy: S3Proxy, backups: number): Promise<number> {
  const { stdout, peakRssBytes } = await runStoreCommand(createBucketStore(server, proxy.url), [
    'list',
    '-o',
    'json',
  ]);
  const response: { backups: { complete: boolean }[] } = JSON.parse(stdout);
  assert.equal(response.backups.filter(({ complete }) => complete).length, backups);
  return peakRssBytes ?? Number.NaN;
}

/** Stores backups that are an hour apart. */
async function putBackups({ client, bucket }: S3Server, cluster: string, count: number): Promise<void> {
  printProgress(`Putting ${count} backups into the bucket`);
  const put = (name: string, Body: string) =>
    client.send(new PutObjectCommand({ Bucket: bucket, Key: `etcd/${cluster}/${name}`, Body }));
  const now = Date.now();
  await mapConcurrently([...Array(count).keys()], PUT_CONCURRENCY, async (number) => {
    const at = new Date(now - number * HOUR_MS);
    const name = formatBackupName({ at, revision: 1_000_000 - number, compression: 'zstd' });
    const manifest = buildManifest({
      ...deriveNameFields(name),
      cluster: { name: cluster, id: '5cb4cc4d2c7d2c3a' },
    });
    await put(name, CONTENT);
    await put(toManifestName(name), formatManifest(manifest));
  });
}

function countRequests({ requests }: S3Proxy): string {
  const groups = Map.groupBy(requests, ({ operation }) => operation);
  const kinds = [...groups].map(([operation, { length }]) => `${length} ${operation}`).join(', ');
  return `${requests.length} requests (${kinds})`;
}
