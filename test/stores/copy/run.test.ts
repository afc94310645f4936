import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, beforeEach, describe, test } from 'node:test';
import type { Report } from '../../../src/run/report.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { assertNoSecret } from '../../support/stores/etcd-and-s3.ts';
import { fill } from '../../support/etcd/fill.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { runJson } from '../../support/process/run-command.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { type FaultRule, type S3Proxy, startS3Proxy } from '../../support/proxies/s3-proxy.ts';
import { buildAwsEnv, type S3Server, startS3 } from '../../support/stores/s3-server.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';

/** Runs the job with a folder as its store and a bucket for the copies. */
describe('a run with a second store', () => {
  let cluster: Cluster;
  let server: S3Server;
  let proxy: S3Proxy;
  let store: Scratch;

  before(async () => {
    cluster = await startCluster();
    // Random values: several parts of an upload.
    await fill(cluster, { keys: 500, valueBytes: 32_768 });
    server = await startS3();
    proxy = await startS3Proxy(server.url);
  });
  beforeEach(async () => {
    await server.clear();
    proxy.reset();
    store = await scratchFolder('store');
  });
  after(async () => {
    for (const one of [proxy, server, cluster]) await one[Symbol.asyncDispose]();
  });

  /** Without a second store. */
  const NO_COPY = Object.fromEntries(
    Object.keys({ ...toCopyEnv(buildAwsEnv('')), BACKUP_COPY_STORE: '' })
      .filter((name) => name.startsWith('BACKUP_COPY_'))
      .map((name) => [name, '']),
  );

  const env = (extra: Record<string, string> = {}): Record<string, string> => ({
    ...cluster.env,
    ...BACKUP_ONLY,
    CLUSTER_NAME: 'prod',
    BACKUP_STORE: `file://${store.path}`,
    BACKUP_COPY_STORE: `s3://${server.bucket}/copies?forcePathStyle=true`,
    ...toCopyEnv(server.env(proxy.url)),
    ...extra,
  });

  const run = async (extra: Record<string, string> = {}, outcome: Report['outcome'] = 'nothing-needed') => {
    const result = await runJob(env(extra));
    assertNoSecret(result);
    return assertRunEnded(result, 0, outcome);
  };
  /** The copies, as paths in the first store. */
  const copies = async (): Promise<string[]> =>
    (await server.keys()).map((key) => key.slice('copies/'.length));

  /** Fails unless the copy failed, the run did not, and the report says so. */
  async function failed(rule: FaultRule | undefined, extra: Record<string, string> = {}): Promise<string> {
    if (rule) proxy.fail(rule);
    const report = await run(extra);
    assert.equal(report.copy?.status, 'failed');
    assert.equal((await listFiles(store.path)).length, 2, 'the backup is in the first store');
    const { reason } = report.copy;
    assert.ok(
      report.warnings.some((warning) => warning.includes(reason)),
      report.warnings.join('\n'),
    );
    return reason;
  }

  test('a run with a second store copies its backup byte by byte', async () => {
    const report = await run();
    assert.equal(report.copy?.status, 'done', report.copy?.reason);
    assert.deepEqual(report.warnings, []);
    assert.deepEqual(
      { copied: report.copy.copied, missing: report.copy.missing, backups: report.copy.backups },
      { copied: 1, missing: 0, backups: 1 },
    );
    assert.deepEqual(await copies(), await listFiles(store.path));
    assert.deepEqual(await server.uploads(), []);
  });

  test('a run with a second store goes on in the next run if the second store was down', async () => {
    await server.kill();
    const down = failed(undefined);
    await Promise.allSettled([down]);
    await server.start();
    const reason = await down;
    assert.match(reason, /^could not list .* could not be reached.*BACKUP_COPY_AWS_ENDPOINT_URL_S3/);
    const { copy } = await run();
    assert.deepEqual([copy?.status, copy?.copied, copy?.missing, copy?.backups], ['done', 2, 0, 2]);
    assert.deepEqual(await copies(), await listFiles(store.path));
  });

  test('a run with a second store names the key that the second store refuses', async () => {
    const reason = await failed(undefined, { BACKUP_COPY_AWS_SECRET_ACCESS_KEY: 'not-this-one' });
    assert.match(reason, /BACKUP_COPY_AWS_SECRET_ACCESS_KEY/);
    assert.deepEqual(await server.keys(), []);
  });

  test('a run with a second store ends in time if the second store is slow, and leaves nothing there', async () => {
    const reason = await failed(
      ({ operation }) => (operation === 'UploadPart' ? { kind: 'hang' } : undefined),
      {
        BACKUP_COPY_TIMEOUT: '3s',
      },
    );
    assert.equal(reason, 'it took longer than BACKUP_COPY_TIMEOUT (3 s)');
    assert.deepEqual([await server.keys(), await server.uploads()], [[], []]);
  });

  test('a run with a second store ends well if the second store is full', async () => {
    await using scratch = await scratchFolder('full');
    await using mount = await mountTmpfs(join(scratch.path, 'copies'), 'size=4m');
    const reason = await failed(undefined, { BACKUP_COPY_STORE: `file://${mount.path}` });
    assert.match(reason, /could not write .*no space|is full|ENOSPC/i);
    assert.deepEqual(await listFiles(mount.path), []);
  });

  test('a run with a second store keeps neither the cluster nor another run waiting', async () => {
    proxy.fail(({ operation }) => (operation === 'UploadPart' ? { kind: 'hang' } : undefined));
    await using copying = await startJob(env());
    await waitUntil('it uploads', () => proxy.requests.some(({ operation }) => operation === 'UploadPart'));
    await run(NO_COPY);
    copying.kill('SIGTERM');
    const report = assertRunEnded(await copying.finished, 0, 'nothing-needed');
    assert.deepEqual([report.copy?.status, report.copy?.reason], ['failed', 'ended by SIGTERM']);
    assert.deepEqual([await server.keys(), await server.uploads()], [[], []]);
  });

  test("a run with a second store completes a killed run's copy, and leaves nothing behind", async () => {
    proxy.fail(({ operation, count }) =>
      operation === 'UploadPart' && count > 0 ? { kind: 'hang' } : undefined,
    );
    await using killed = await startJob(env());
    await waitUntil(
      'it uploads the second part',
      () => proxy.requests.filter(({ operation }) => operation === 'UploadPart').length > 1,
    );
    killed.kill('SIGKILL');
    await killed.finished;
    assert.equal((await server.uploads()).length, 1);
    proxy.reset();
    assert.equal((await run()).copy?.copied, 2);
    assert.deepEqual(await copies(), await listFiles(store.path));
    assert.deepEqual(await server.uploads(), []);
  });

  test('a run with a second store is done if the command copy was faster', async () => {
    let isCopying = false;
    proxy.fail(() => {
      // Before its backup is published, a run only reads the second store to compare it.
      if (isCopying || globSync('*/*.json', { cwd: store.path }).length === 0) return undefined;
      isCopying = true;
      return { kind: 'delay', ms: 500 };
    });
    await using job = await startJob(env());
    await waitUntil('it starts to copy', () => isCopying);
    job.kill('SIGSTOP');
    const { copied } = await runJson(['copy'], env()).finally(() => job.kill('SIGCONT'));
    const { backup, copy, warnings } = assertRunEnded(await job.finished, 0, 'nothing-needed');
    assert.deepEqual([copied, copy?.status, copy?.backups, warnings], [[backup?.name], 'done', 1, []]);
    assert.deepEqual(await copies(), await listFiles(store.path));
  });

  test('a run with a second store keeps in the second store what its own rules keep, and held backups', async () => {
    const rules = { BACKUP_KEEP_LAST: '3', BACKUP_COPY_KEEP_LAST: '1' };
    const names: string[] = [];
    for (const hold of ['before 1.37', '', '', '']) {
      const report = await run({ ...rules, BACKUP_HOLD: hold });
      names.push(report.backup?.name ?? '');
    }
    const [held = '', , , last = ''] = names;
    assert.deepEqual(
      await copies(),
      [held, last].flatMap((name) => [`prod/${name}`, `prod/${name}.json`]),
    );
    assert.equal((await listFiles(store.path)).length, 8);
  });

  test('a run with a second store deletes nothing in a second store that is the first one under another name', async () => {
    await using other = await scratchFolder('alias');
    const alias = join(other.path, 'link');
    await symlink(store.path, alias);
    await run(NO_COPY);
    const report = await run({ BACKUP_COPY_STORE: `file://${alias}`, BACKUP_COPY_KEEP_LAST: '1' });
    assert.match(report.copy?.reason ?? '', /is the same location as .* Set BACKUP_COPY_STORE/);
    assert.equal((await listFiles(store.path)).length, 4);
  });
});
