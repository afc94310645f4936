import assert from 'node:assert/strict';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { fakeClusterHistory, toStoreFiles } from '../../support/fleet/clusters.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  getPrintedCode,
  runCommand,
  runJson,
} from '../../support/process/run-command.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { HANG, injectAt } from '../faults.ts';
import { share } from '../fixtures.ts';
import { listOperations, startProxiedS3 } from '../s3/setup.ts';

const server = share(await startProxiedS3());
const { proxy } = server;
const cluster = share(await startCluster());
const out = share(await scratchFolder('out'));
const FETCH = ['fetch', 'latest', join(out.path, 'snapshot.db')];
await fill(cluster, { keys: 50, valueBytes: 10_000 });
beforeEach(() => proxy.reset());

const toEnv = (prefix: string, CLUSTER_NAME = ''): Record<string, string> => ({
  ...server.env,
  BACKUP_STORE: `s3://backups/${prefix}?forcePathStyle=true`,
  CLUSTER_NAME,
});
const backUp = async (env: Record<string, string>) =>
  assertRunEnded(await runJob({ ...cluster.env, ...BACKUP_ONLY, ...env }), 0, 'nothing-needed');
const listNotes = async (env: Record<string, string>) =>
  assertCommandEnded(await runCommand(['list'], env), 0).stderr;

const PROD = toEnv('alone', 'prod');
const { backup } = await backUp(PROD);

test('backups in a bucket are listed, verified and fetched, also with chunked responses', async () => {
  proxy.fail(injectAt('GetObject', { kind: 'change', headers: { 'content-length': undefined } }));
  const expected = { cluster: 'prod', backups: [{ name: backup?.name, rawBytes: backup?.rawBytes }] };
  assert.partialDeepStrictEqual(await runJson(['list'], toEnv('alone')), expected);
  assert.equal((await runJson(['verify'], toEnv('alone'))).backups[0].whole, true);
  await runJson(FETCH, toEnv('alone'));
  assert.deepEqual(await readdir(out.path), ['snapshot.db']);
  await rm(join(out.path, 'snapshot.db'));
});

test('several clusters in one bucket are named, and an empty bucket is reported', async (t) => {
  const files = ['blue', 'green'].flatMap((name) =>
    toStoreFiles(fakeClusterHistory(name, { newest: Date.now() })),
  );
  server.putMany(files.map(([path, content]) => [`shared/${path}`, content]));
  await assertCommandRefused(['list'], toEnv('shared'), 2, 'cluster-ambiguous', 'blue, green');
  assert.equal((await runJson(['list'], toEnv('shared', 'green'))).backups.length, 1);
  t.assert.snapshot([await listNotes(toEnv('shared', 'red')), await listNotes(toEnv('nothing'))]);
});

/** Hides all backups behind a next page that cannot be requested. */
const truncate = (text: string) =>
  text.replaceAll(/<Contents>.*<\/Contents>/gs, '').replace('<IsTruncated>false', '<IsTruncated>true');

test('a foreign server, a partial listing, a missing bucket or a wrong key is not an empty bucket', async () => {
  for (const args of [['list'], ['verify', 'latest'], FETCH, ['history']]) {
    proxy.fail(() => ({ kind: 'page' }));
    await assertCommandRefused(args, PROD, 4, 'store-not-found');
    proxy.fail(injectAt('ListObjectsV2', { kind: 'change', body: truncate }));
    await assertCommandRefused(args, PROD, 4, 'store-failed');
    proxy.reset();
    const BACKUP_STORE = 's3://no-such-bucket/x?forcePathStyle=true';
    await assertCommandRefused(args, { ...PROD, BACKUP_STORE }, 4, 'store-not-found', 'no-such-bucket');
  }
  await assertCommandRefused(
    ['list'],
    { ...toEnv('alone'), AWS_SECRET_ACCESS_KEY: 'wrong' },
    4,
    'store-access-denied',
  );
});

test('a long list costs a bounded number of requests', async () => {
  for (let number = 0; number < 600; number += 1) {
    const time = new Date(Date.UTC(2020, 0, 1 + number)).toISOString().replace(/[-:]|\.\d+/g, '');
    server.putMany(['db', 'db.json'].map((suffix) => [`long/prod/${time}-${number}.${suffix}`, '{}']));
  }
  assert.equal((await runJson(['list'], toEnv('long', 'prod'))).backups.length, 600);
  const lists = listOperations(server).filter((operation) => operation.startsWith('List')).length;
  assert.ok(lists <= 3, `${lists} listings`);
  assert.ok(proxy.requests.length <= lists + 400, `${proxy.requests.length} requests`);
});

test('a server that hangs does not keep a command from ending', async () => {
  proxy.fail(() => HANG);
  await using job = await startJob(PROD, { args: ['list'] });
  await waitUntil('the listing is requested', () => proxy.requests.length > 0);
  job.kill('SIGTERM');
  assert.equal(getPrintedCode(assertCommandEnded(await job.finished, 143)), 'interrupted');
});

test('a damaged download leaves no file', async () => {
  proxy.fail(({ key, operation }) =>
    operation === 'GetObject' && key.endsWith('.zst') ? { kind: 'flip', at: 2000 } : undefined,
  );
  await assertCommandRefused(FETCH, PROD, 4, 'backup-damaged');
  assert.deepEqual(await readdir(out.path), []);
});
