import assert from 'node:assert/strict';
import { chmod, chown, mkdir, readdir, rm, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, test } from 'node:test';
import { CLEANUP_FAILED } from '../../../src/backup/leftovers.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { assertCommandEnded, runCommand } from '../../support/process/run-command.ts';
import { getJobScript, runJob, startJob } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { hasMessage } from '../../support/run/log-lines.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { HANG, injectAt, refuse, S3_DENIED } from '../faults.ts';
import { share, startHttpServer } from '../fixtures.ts';
import { startProxiedS3 } from '../s3/setup.ts';

// A second store whose leftovers cannot be removed.

const cluster = share(await startCluster());
await cluster.etcdctl('put', 'key', 'value');
const server = share(await startProxiedS3());
const store = share(await scratchFolder('store'));
beforeEach(async () => {
  server.proxy.reset();
  await server.clear();
  await rm(join(store.path, 'prod'), { recursive: true, force: true });
});

const FIRST = { ...cluster.env, ...BACKUP_ONLY, CLUSTER_NAME: 'prod', BACKUP_STORE: `file://${store.path}` };
const BOTH = { ...FIRST, BACKUP_COPY_STORE: 's3://backups?forcePathStyle=true', ...toCopyEnv(server.env) };
const LIST_UPLOADS = 'ListMultipartUploads';

for (const [what, fault, from] of [
  ['is denied', S3_DENIED, 0],
  ['is not implemented', refuse(501, 'NotImplemented'), 0],
  ['is not found', refuse(404, 'NoSuchUpload'), 0],
  ['fails after the copy', S3_DENIED, 1],
] as const)
  test(`a run and copy report it once, and copy, if the listing of uploads ${what}`, async () => {
    server.proxy.fail(injectAt(LIST_UPLOADS, fault, from));
    const result = await runJob(BOTH);
    const { copy, warnings } = assertRunEnded(result, 0, 'nothing-needed');
    assert.deepEqual([copy?.status, copy?.code, warnings], ['done', undefined, []]);
    assert.equal(result.lines.filter(hasMessage(CLEANUP_FAILED)).length, 1);
    assert.deepEqual(await server.keys(), await listFiles(store.path));

    server.proxy.reset();
    await server.clear();
    server.proxy.fail(injectAt(LIST_UPLOADS, fault, from));
    const { stderr } = assertCommandEnded(await runCommand(['copy'], BOTH), 0);
    assert.equal(stderr.split(CLEANUP_FAILED).length - 1, 1, stderr);
    assert.deepEqual(await server.keys(), await listFiles(store.path));
  });

/** Runs a command like the chart's pod: as root without capabilities. @returns its standard output */
function runAsPod(command: string, BACKUP_COPY_STORE: string): Promise<string> {
  const args = ['--bounding-set=-all', '--inh-caps=-all', process.execPath, getJobScript(), command];
  return runProgram('setpriv', args, { cwd: REPOSITORY, env: plainEnv({ ...FIRST, BACKUP_COPY_STORE }) });
}

test("another user's temporary file stays, the job's own is removed, and the backups are copied", async () => {
  await using second = await scratchFolder('second');
  const directory = join(second.path, 'prod');
  await mkdir(directory);
  const [foreign = '', own = ''] = ['aa', 'bb'].map(
    (id) => `.20260101T000000Z-1.db.zst.etcd-upkeep-${id.repeat(8)}.part`,
  );
  for (const name of [foreign, own]) {
    await writeFile(join(directory, name), '');
    await utimes(join(directory, name), 0, 0);
  }
  for (const path of [directory, join(directory, foreign)]) await chown(path, 1000, 1000);
  await chmod(directory, 0o1777);

  await runAsPod('run', second.path);
  assertRunEnded(await runJob(FIRST), 0, 'nothing-needed');
  await runAsPod('copy', second.path);
  const originals = await readdir(join(store.path, 'prod'));
  assert.equal(originals.length, 4);
  assert.deepEqual(await readdir(directory), [foreign, ...originals]);
});

test("another user's release file fails the copy until its owner is corrected", async () => {
  await using second = await scratchFolder('second');
  const env = { ...FIRST, BACKUP_COPY_STORE: second.path };
  const { backup } = assertRunEnded(await runJob({ ...env, BACKUP_HOLD: 'upgrade' }), 0, 'nothing-needed');
  assertCommandEnded(await runCommand(['release', '--store', 'copy', String(backup?.name)], env), 0);
  const release = join(second.path, 'prod', `${backup?.name}.released.json`);
  const readCopy = async () =>
    JSON.parse(String((await runAsPod('run', second.path)).trim().split('\n').at(-1))).copy;

  await chown(release, 1000, 1000);
  const failed = await readCopy();
  assert.partialDeepStrictEqual(failed, { status: 'failed', code: 'store-access-denied' });
  assertMentions(failed.reason, release);
  await chown(release, 0, 0);
  assert.partialDeepStrictEqual(await readCopy(), { status: 'done', copied: 2 });
});

test('a store that refuses the cleanup and the write fails the copy in the report, the metrics and the chat', async () => {
  await using sinks = await startHttpServer();
  server.proxy.fail(injectAt(/^(ListMultipartUploads|CreateMultipartUpload|PutObject)$/, S3_DENIED));
  const env = { ...BOTH, NOTIFY_WEBHOOK_URL: `${sinks.url}/chat`, METRICS_PUSHGATEWAY_URL: sinks.url };
  const { copy } = assertRunEnded(await runJob(env), 0, 'nothing-needed');
  assert.deepEqual([copy?.status, copy?.code], ['failed', 'store-access-denied']);
  const readBody = (start: string) => sinks.requests.find(({ path }) => path?.startsWith(start))?.body ?? '';
  assert.deepEqual(JSON.parse(readBody('/chat')).report.warningCodes, ['copy-failed']);
  assert.match(readBody('/metrics'), /^etcd_upkeep_copy_success\S* 0$/m);
  assertCommandEnded(await runCommand(['copy'], BOTH), 4);
});

test('a store that is down fails before the cleanup, which would wait for it too', async () => {
  server.proxy.fail(injectAt(/./, refuse(500, 'InternalError')));
  const { copy } = assertRunEnded(await runJob(BOTH), 0, 'nothing-needed');
  assert.deepEqual([copy?.status, copy?.code], ['failed', 'store-unreachable']);
  assert.ok(!server.proxy.requests.some(({ operation }) => operation === LIST_UPLOADS));
});

test('BACKUP_COPY_TIMEOUT and a signal end a cleanup that hangs, and fail the copy', async () => {
  const hang = injectAt(LIST_UPLOADS, HANG);
  server.proxy.fail(hang);
  await using job = await startJob(BOTH);
  await waitUntil('the cleanup has begun', () => server.proxy.requests.some(hang));
  job.kill('SIGTERM');
  for (const [result, code] of [
    [await job.finished, 'interrupted'],
    [await runJob({ ...BOTH, BACKUP_COPY_TIMEOUT: '2s' }), 'backup-timeout'],
  ] as const) {
    const { copy } = assertRunEnded(result, 0, 'nothing-needed');
    assert.deepEqual([copy?.status, copy?.code], ['failed', code]);
    assert.ok(!result.lines.some(hasMessage(CLEANUP_FAILED)));
  }
});
