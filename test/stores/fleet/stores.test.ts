import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { mapConcurrently } from '../../../src/util/async.ts';
import { fakeClusterHistory, toStoreFiles } from '../../support/fleet/clusters.ts';
import { MAX_AGE, runFleet } from '../../support/fleet/command.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { runOnTerminal } from '../../support/process/on-terminal.ts';
import { startJob } from '../../support/process/run-job.ts';
import type { Fault } from '../../support/proxies/fault-proxy.ts';
import { type S3Proxy, startS3Proxy } from '../../support/proxies/s3-proxy.ts';
import { CONTAINER, startAzure } from '../../support/stores/azure-server.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { startGcs } from '../../support/stores/gcs-server.ts';
import { ACCESS_KEY, BUCKET, type S3Server, startS3 } from '../../support/stores/s3-server.ts';
import { HOUR_MS } from '../../support/util/units.ts';

const FILES: [path: string, content: string][] = [
  ...toStoreFiles(fakeClusterHistory('prod', { newest: Date.now() - HOUR_MS, count: 2 })),
  ...toStoreFiles(fakeClusterHistory('prod-2', { newest: Date.now() - 30 * HOUR_MS })),
  ['notes/text', 'not a cluster'],
];
const ROWS = ['prod-2 stale', 'prod ok'];

for (const [root, start] of [
  [`gs://${BUCKET}`, startGcs],
  [`azblob://${CONTAINER}`, startAzure],
] as const) {
  test(`fleet reads ${root}`, async () => {
    await using server = await start();
    for (const [path, content] of FILES) await server.put(`etcd/${path}`, content);
    const { rows } = await runFleet({ ...server.env, BACKUP_STORE: `${root}/etcd` }, 5, ...MAX_AGE);
    assert.deepEqual(rows, ROWS);
  });
}

const truncate = (text: string) => text.replace('<IsTruncated>false', '<IsTruncated>true');

describe('fleet on S3', () => {
  const STORE = `s3://${BUCKET}/etcd?forcePathStyle=true`;
  const DENIED: Fault = { kind: 'answer', status: 403, code: 'AccessDenied' };
  let server: S3Server;
  let proxy: S3Proxy;
  let env: Record<string, string>;

  before(async () => {
    server = await startS3();
    proxy = await startS3Proxy(server.url);
    env = { ...server.env(proxy.url), BACKUP_STORE: STORE };
    for (const [path, Body] of FILES)
      await server.client.send(new PutObjectCommand({ Bucket: BUCKET, Key: `etcd/${path}`, Body }));
  });
  beforeEach(() => proxy.reset());
  after(async () => {
    await proxy[Symbol.asyncDispose]();
    await server[Symbol.asyncDispose]();
  });

  /** Any further request would mean that a direct one failed, and that the SDK repeated it. */
  function assertOnlyRead(): void {
    assert.deepEqual(proxy.requests.map(({ operation }) => operation).toSorted(), [
      ...Array(3).fill('GetObject'),
      ...Array(4).fill('ListObjectsV2'),
    ]);
    assert.ok(proxy.requests.every(({ key }) => key === '' || key.endsWith('.json')));
  }

  test('lists each directory once, and reads only manifests', async () => {
    assert.deepEqual((await runFleet(env, 5, ...MAX_AGE)).rows, ROWS);
    assertOnlyRead();
  });

  test("--store copy reads the second store, and never sends it the first store's key", async () => {
    const first = { AWS_ACCESS_KEY_ID: 'FIRST', AWS_SECRET_ACCESS_KEY: 'of-the-first-store' };
    const both = { ...toCopyEnv(server.env(proxy.url)), ...first, BACKUP_COPY_STORE: STORE };
    assert.deepEqual((await runFleet(both, 5, ...MAX_AGE, '--store', 'copy')).rows, ROWS);
    assertOnlyRead();
    assert.ok(proxy.requests.every(({ headers }) => headers.authorization?.includes(ACCESS_KEY)));
  });

  test('a cluster whose listing is denied or incomplete is not fresh, and the others are shown', async () => {
    const firstPages: Fault[] = [
      { kind: 'change', body: truncate },
      { kind: 'page', body: '<html>' },
      DENIED,
    ];
    for (const fault of firstPages) {
      // The direct request and the SDK's get the first page. A request for the second page is denied.
      const responses = [fault, fault];
      proxy.fail(({ prefix }) => (prefix === 'etcd/prod/' ? (responses.shift() ?? DENIED) : undefined));
      const { rows } = await runFleet(env, 5, '--max-age', '48h');
      assert.deepEqual(rows, ['prod unreadable', 'prod-2 ok'], fault.kind);
    }
    await runFleet(env, 4);
  });

  test('a manifest that is denied makes its cluster unreadable; a broken connection is retried', async () => {
    proxy.fail(({ key }) => (key.startsWith('etcd/prod/') ? DENIED : undefined));
    const { status, warnings } = (await runFleet(env, 5, '--max-age', '48h')).find('prod');
    assert.equal(status, 'unreadable');
    assert.match(warnings.join(), /s3:GetObject/);
    proxy.reset();
    proxy.fail(({ count }) => (count === 1 ? { kind: 'cut', at: 300 } : undefined));
    const { clusters } = await runFleet(env, 0, '--max-age', '48h');
    assert.deepEqual(
      clusters.map((one) => [one.backups, one.warnings]),
      [
        [1, []],
        [2, []],
      ],
    );
  });

  test('a manifest that cannot be read at first never makes its cluster missing', async () => {
    // The direct request and the SDK's fail.
    const responses = [DENIED, DENIED];
    proxy.fail(({ key }) => (key.startsWith('etcd/prod-2/') ? responses.shift() : undefined));
    assert.deepEqual((await runFleet(env, 5, '--max-age', '48h')).rows, ['prod-2 unreadable', 'prod ok']);
  });

  test('200 clusters are fresh although the store returns 503 for 2 s', async () => {
    const files = Array.from({ length: 200 }, (_, index) =>
      toStoreFiles(fakeClusterHistory(`c${index}`, { newest: Date.now() - HOUR_MS })),
    );
    await mapConcurrently(files.flat(), 8, ([path, Body]) =>
      server.client.send(new PutObjectCommand({ Bucket: BUCKET, Key: `many/${path}`, Body })),
    );
    let endsAt: number | undefined;
    proxy.fail(() => {
      if (proxy.requests.length < 50) return undefined;
      endsAt ??= performance.now() + 2000;
      return performance.now() < endsAt
        ? { kind: 'answer', status: 503, code: 'ServiceUnavailable' }
        : undefined;
    });
    const { clusters } = await runFleet(
      { ...env, BACKUP_STORE: STORE.replace('/etcd?', '/many?') },
      0,
      ...MAX_AGE,
    );
    assert.equal(clusters.length, 200);
  });

  test('without the complete list of clusters there is no result', async () => {
    proxy.fail(() => DENIED);
    const { code, stdout } = await runInProcess(['fleet', ...MAX_AGE], env);
    assert.deepEqual([code, stdout], [4, '']);
  });

  test('a terminal shows the progress', async () => {
    assert.match((await runOnTerminal(['fleet'], env, '')).shown, /^read 0 of 3 clusters\n/);
  });

  test('Ctrl-C ends it while the store hangs, without a result', async () => {
    const hanging = Promise.withResolvers<void>();
    proxy.fail(({ key }) => {
      if (key === '') return undefined;
      hanging.resolve();
      return { kind: 'hang' };
    });
    await using job = await startJob(env, { args: ['fleet', ...MAX_AGE] });
    await hanging.promise;
    job.kill('SIGINT');
    const { code, stdout } = await job.finished;
    assert.deepEqual([code, stdout], [130, '']);
  });
});
