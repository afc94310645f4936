import assert from 'node:assert/strict';
import { beforeEach, describe, test } from 'node:test';
import { isBackupFile } from '../../../src/backup/catalog.ts';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { listClusters } from '../../../src/storage/open.ts';
import { fakeClusterHistory, toStoreFiles } from '../../support/fleet/clusters.ts';
import { MAX_AGE, runFleet } from '../../support/fleet/command.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { runOnTerminal } from '../../support/process/on-terminal.ts';
import { startJob } from '../../support/process/run-job.ts';
import type { Fault } from '../../support/proxies/fault-proxy.ts';
import { CONTAINER, startAzure } from '../../support/stores/azure-server.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { NAME, neverAbort } from '../../support/stores/file-store.ts';
import { startGcs } from '../../support/stores/gcs-server.ts';
import { ACCESS_KEY, BUCKET } from '../../support/stores/s3-server.ts';
import { HOUR_MS } from '../../support/util/units.ts';
import { HANG, refuse, S3_DENIED } from '../faults.ts';
import { share } from '../fixtures.ts';
import { S3_STORE, startProxiedS3 } from '../s3/setup.ts';

const FILES: [path: string, content: string][] = [
  ...toStoreFiles(fakeClusterHistory('prod', { newest: Date.now() - HOUR_MS, count: 2 })),
  ...toStoreFiles(fakeClusterHistory('prod-2', { newest: Date.now() - 30 * HOUR_MS })),
  ['notes/text', 'not a cluster'],
];
const ROWS = ['prod-2 stale', 'prod ok'];

const s3 = share(await startProxiedS3());
const { proxy } = s3;
const env = { ...s3.env, BACKUP_STORE: S3_STORE };
for (const [path, content] of FILES) await s3.put(`etcd/${path}`, content);
beforeEach(() => proxy.reset());

for (const [root, start] of [
  [`gs://${BUCKET}`, startGcs],
  [`azblob://${CONTAINER}`, startAzure],
] as const) {
  test(`the clusters in ${root} are the directories that have backups, and fleet reads them`, async () => {
    await using server = await start();
    const settings = { ...server.env, BACKUP_STORE: `${root}/etcd` };
    const list = () => listClusters(loadStoreSettings(settings).store, isBackupFile, neverAbort());
    assert.deepEqual(await list(), { names: [], unreadable: [] });
    for (const [path, content] of FILES) await server.put(`etcd/${path}`, content);
    for (const path of [`deep/er/${NAME}`, 'file']) await server.put(`etcd/${path}`, 'x');
    assert.deepEqual(await list(), { names: ['prod', 'prod-2'], unreadable: [] });
    assert.deepEqual((await runFleet(settings, 5, ...MAX_AGE)).rows, ROWS);
  });
}

const truncate = (text: string) => text.replace('<IsTruncated>false', '<IsTruncated>true');

function assertOnlyRead(): void {
  assert.deepEqual(proxy.requests.map(({ operation }) => operation).toSorted(), [
    ...Array(2).fill('GetObject'),
    ...Array(4).fill('ListObjectsV2'),
  ]);
  assert.ok(proxy.requests.every(({ key }) => key === '' || key.endsWith('.json')));
}

describe('fleet on S3', () => {
  test('lists each directory once, and reads only its newest manifest', async () => {
    assert.deepEqual((await runFleet(env, 5, ...MAX_AGE)).rows, ROWS);
    assertOnlyRead();
  });

  test("--store copy reads the second store, and never sends it the first store's key", async () => {
    const first = { AWS_ACCESS_KEY_ID: 'FIRST', AWS_SECRET_ACCESS_KEY: 'of-the-first-store' };
    const both = { ...toCopyEnv(s3.env), ...first, BACKUP_COPY_STORE: S3_STORE };
    assert.deepEqual((await runFleet(both, 5, ...MAX_AGE, '--store', 'copy')).rows, ROWS);
    assertOnlyRead();
    assert.ok(proxy.requests.every(({ headers }) => headers.authorization?.includes(ACCESS_KEY)));
  });

  test('a cluster whose listing is denied or incomplete is not fresh, and the others are shown', async () => {
    const firstPages: Fault[] = [
      { kind: 'change', body: truncate },
      { kind: 'page', body: '<html>' },
      S3_DENIED,
    ];
    for (const fault of firstPages) {
      // A request for the second page is denied.
      const responses = [fault];
      proxy.fail(({ prefix }) => (prefix === 'etcd/prod/' ? (responses.shift() ?? S3_DENIED) : undefined));
      const { rows } = await runFleet(env, 5, '--max-age', '48h');
      assert.deepEqual(rows, ['prod unreadable', 'prod-2 ok'], fault.kind);
    }
    await runFleet(env, 4, '--ignore', 'prod-2');
  });

  test('a manifest that is denied makes its cluster unreadable; a broken connection is retried', async () => {
    proxy.fail(({ key }) => (key.startsWith('etcd/prod/') ? S3_DENIED : undefined));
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
    const responses = [S3_DENIED];
    proxy.fail(({ key }) => (key.startsWith('etcd/prod-2/') ? responses.shift() : undefined));
    assert.deepEqual((await runFleet(env, 5, '--max-age', '48h')).rows, ['prod-2 unreadable', 'prod ok']);
  });

  test('200 clusters are fresh although the store returns 503 for 2 s', async () => {
    const files = Array.from({ length: 200 }, (_, index) =>
      toStoreFiles(fakeClusterHistory(`c${index}`, { newest: Date.now() - HOUR_MS })),
    );
    s3.putMany(files.flat().map(([path, content]) => [`many/${path}`, content]));
    let endsAt: number | undefined;
    proxy.fail(() => {
      if (proxy.requests.length < 50) return undefined;
      endsAt ??= performance.now() + 2000;
      return performance.now() < endsAt ? refuse(503, 'ServiceUnavailable') : undefined;
    });
    const { clusters } = await runFleet(
      { ...env, BACKUP_STORE: S3_STORE.replace('/etcd?', '/many?') },
      0,
      ...MAX_AGE,
    );
    assert.equal(clusters.length, 200);
  });

  test('without the complete list of clusters there is no result', async () => {
    proxy.fail(() => S3_DENIED);
    const { code, stdout } = await runInProcess(['fleet', ...MAX_AGE], env);
    assert.deepEqual([code, stdout], [4, '']);
  });

  test('a terminal shows the progress', async () => {
    assert.match((await runOnTerminal(['fleet'], env, '')).shown, /^\D*0\D+3\b/);
  });

  test('Ctrl-C ends it while the store hangs, without a result', async () => {
    const hanging = Promise.withResolvers<void>();
    proxy.fail(({ key }) => {
      if (key === '') return undefined;
      hanging.resolve();
      return HANG;
    });
    await using job = await startJob(env, { args: ['fleet', ...MAX_AGE] });
    await hanging.promise;
    job.kill('SIGINT');
    const { code, stdout } = await job.finished;
    assert.deepEqual([code, stdout], [130, '']);
  });
});
