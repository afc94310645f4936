import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { RELEASED_STORE, ZSTD } from '../../support/backups/released-store.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runJson,
  runCommand,
} from '../../support/process/run-command.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { type S3Proxy, startS3Proxy } from '../../support/proxies/s3-proxy.ts';
import { type S3Server, startS3 } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

let server: S3Server;
let proxy: S3Proxy;
let cluster: Cluster;

before(async () => {
  server = await startS3();
  proxy = await startS3Proxy(server.url);
  cluster = await startCluster();
  await fill(cluster, { keys: 50, valueBytes: 10_000 });
});

after(async () => {
  await cluster[Symbol.asyncDispose]();
  await proxy[Symbol.asyncDispose]();
  await server[Symbol.asyncDispose]();
});

const envFor = (prefix: string): Record<string, string> => ({
  ...server.env(proxy.url),
  BACKUP_STORE: `s3://${server.bucket}/${prefix}?forcePathStyle=true`,
});

async function backUp(prefix: string, name: string): Promise<string> {
  const env = { ...cluster.env, ...envFor(prefix), CLUSTER_NAME: name };
  const only = { COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false' };
  return assertRunEnded(await runJob({ ...env, ...only }), 0, 'nothing-needed').backup?.name ?? '';
}

test('backups in a bucket are listed, verified and fetched as from a directory', async () => {
  const name = await backUp('alone', 'prod');
  await using out = await scratchFolder('out');
  const listed = await runJson(['list'], envFor('alone'));
  assert.equal(listed.cluster, 'prod');
  assert.equal(listed.backups[0].name, name);
  assert.ok(listed.backups[0].rawBytes > 0);
  assert.equal((await runJson(['verify'], envFor('alone'))).backups[0].whole, true);
  const file = join(out.path, 'snapshot.db');
  await runJson(['fetch', 'latest', file], envFor('alone'));
  assert.deepEqual(await readdir(out.path), ['snapshot.db']);
});

test('several clusters in one bucket are named, and an empty bucket is reported', async () => {
  await backUp('shared', 'blue');
  await backUp('shared', 'green');
  await assertCommandRefused(
    ['list'],
    envFor('shared'),
    2,
    /2 clusters: set CLUSTER_NAME to one of blue, green/,
  );
  assert.equal((await runJson(['list'], { ...envFor('shared'), CLUSTER_NAME: 'green' })).backups.length, 1);
  await assertCommandRefused(
    ['list'],
    { ...envFor('shared'), CLUSTER_NAME: 'red' },
    0,
    /no backup in .*red, but .*blue, green/,
  );
  await assertCommandRefused(['list'], envFor('nothing'), 0, /no backup of any cluster/);
});

/** The newest is behind the cut, and there is no word of how to go on. */
const cut = (text: string) =>
  text.replaceAll(/<Contents>.*<\/Contents>/gs, '').replace('<IsTruncated>false', '<IsTruncated>true');

test('a foreign server or a partial listing does not count as an empty bucket', async () => {
  await backUp('partly', 'prod');
  const env = { ...envFor('partly'), CLUSTER_NAME: 'prod' };
  const file = join(tmpdir(), 'never-written');
  const commands = [['list'], ['verify', 'latest'], ['fetch', 'latest', file], ['history']];
  proxy.fail(() => ({ kind: 'page' }));
  for (const command of commands) await assertCommandRefused(command, env, 4, /does not speak S3/);
  proxy.fail(({ operation }) => (operation === 'ListObjectsV2' ? { kind: 'change', body: cut } : undefined));
  for (const command of commands)
    await assertCommandRefused(command, env, 4, /could not list \S+ completely/);
  proxy.reset();
});

test('commands accept an S3 server that sends chunked responses', async () => {
  proxy.fail(({ operation }) =>
    operation === 'GetObject' ? { kind: 'change', headers: { 'content-length': undefined } } : undefined,
  );
  await backUp('chunked', 'prod');
  const { backups } = await runJson(['verify'], envFor('chunked'));
  assert.equal(backups[0].whole, true);
  proxy.reset();
});

test('a long list costs a bounded number of requests', async () => {
  for (let number = 0; number < 600; number += 1) {
    const time = new Date(Date.UTC(2020, 0, 1 + number)).toISOString().replace(/[-:]|\.\d+/g, '');
    for (const [suffix, Body] of [
      ['', 'x'],
      ['.json', '{}'],
    ] as const) {
      const Key = `long/prod/${time}-${number}.db${suffix}`;
      await server.client.send(new PutObjectCommand({ Bucket: server.bucket, Key, Body }));
    }
  }
  proxy.reset();
  assert.equal((await runJson(['list'], { ...envFor('long'), CLUSTER_NAME: 'prod' })).backups.length, 600);
  const lists = proxy.requests.filter(({ operation }) => operation.startsWith('List')).length;
  assert.ok(lists <= 3, `${lists} listings`);
  assert.ok(proxy.requests.length <= lists + 400, `${proxy.requests.length} requests`);
});

test('a missing or refusing bucket ends a command with 4 and a message', async () => {
  const env = {
    ...envFor('alone'),
    BACKUP_STORE: 's3://no-such-bucket/x?forcePathStyle=true',
    CLUSTER_NAME: 'prod',
  };
  for (const args of [['list'], ['verify'], ['fetch', 'latest', '/dev/shm/never.db']])
    await assertCommandRefused(args, env, 4, /no-such-bucket/);
  await assertCommandRefused(
    ['list'],
    { ...envFor('alone'), AWS_SECRET_ACCESS_KEY: 'wrong' },
    4,
    /etcd-upkeep: .+/,
  );
});

test('a server that hangs does not keep a command from ending', async () => {
  proxy.reset();
  proxy.fail(() => ({ kind: 'hang' }));
  await using job = await startJob({ ...envFor('alone'), CLUSTER_NAME: 'prod' }, { args: ['list'] });
  while (proxy.requests.every(({ operation }) => !operation.startsWith('List'))) {
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  job.kill('SIGTERM');
  const { stderr } = assertCommandEnded(await job.finished, 143);
  assert.equal(stderr, 'etcd-upkeep: ended by SIGTERM\n');
  proxy.reset();
});

test('a download that breaks off in the middle leaves no file', async () => {
  await using out = await scratchFolder('out');
  proxy.reset();
  proxy.fail(({ key, operation }) =>
    operation === 'GetObject' && key.endsWith('.zst') ? { kind: 'flip', at: 2000 } : undefined,
  );
  const result = await runCommand(['fetch', 'latest', join(out.path, 'x.db')], envFor('alone'));
  assertCommandEnded(result, 4);
  assert.match(result.stderr, /the backup .* cannot be used, so nothing was written/);
  assert.deepEqual(await readdir(out.path), []);
  proxy.reset();
});

test('backups behind a blank at the end of BACKUP_STORE, from an earlier version, are named by list and by a run', async () => {
  const put = async (file: string) => {
    const Body = await readFile(join(RELEASED_STORE, 'prod', file));
    await server.client.send(
      new PutObjectCommand({ Bucket: server.bucket, Key: `earlier /prod/${file}`, Body }),
    );
  };
  const env = {
    ...server.env(proxy.url),
    BACKUP_STORE: `s3://${server.bucket}/earlier `,
    CLUSTER_NAME: 'prod',
  };
  const words =
    /there are older backups in \\?"s3:\/\/backups\/earlier \/prod\\?".*[Mm]ove them to s3:\/\/backups\/earlier$/m;
  const nothing = assertCommandEnded(await runCommand(['list'], env), 0);
  assert.doesNotMatch(nothing.stderr, /earlier version/);
  for (const file of [ZSTD, `${ZSTD}.json`]) await put(file);
  const { stderr } = assertCommandEnded(await runCommand(['list'], env), 0);
  assert.match(stderr, words);
  const only = { COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false' };
  const report = assertRunEnded(await runJob({ ...cluster.env, ...env, ...only }), 0, 'nothing-needed');
  assert.equal(
    report.warnings.filter((warning: string) => words.test(warning)).length,
    1,
    String(report.warnings),
  );
  assert.ok((await server.keys()).some((key) => key.startsWith('earlier/prod/')));
  // Without the blank nothing is asked.
  proxy.reset();
  const { stderr: plain } = await runCommand(['list'], { ...env, BACKUP_STORE: env.BACKUP_STORE.trim() });
  assert.doesNotMatch(plain, /earlier version/);
  assert.ok(proxy.requests.every(({ prefix }) => prefix === undefined || prefix.startsWith('earlier/')));
});
