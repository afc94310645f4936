import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, test } from 'node:test';
import type { Code } from '../../../src/codes.ts';
import type { Report } from '../../../src/run/report.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { assertCommandEnded, runCommand, runJson } from '../../support/process/run-command.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { assertNoSecret } from '../../support/stores/etcd-and-cloud.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { freePort } from '../../support/util/free-port.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { HANG, injectAt } from '../faults.ts';
import { share } from '../fixtures.ts';
import { S3_STORE, startProxiedS3 } from '../s3/setup.ts';

// Runs with a directory as their store and a bucket for the copies.

const [cluster, large] = [share(await startCluster()), share(await startCluster())];
await cluster.etcdctl('put', 'key', 'value');
// Random values: an upload has two parts.
await fill(large, { keys: 170, valueBytes: 32_768 });
const server = share(await startProxiedS3());
const store = share(await scratchFolder('store'));
beforeEach(async () => {
  server.proxy.reset();
  await server.clear();
  await rm(join(store.path, 'prod'), { recursive: true, force: true });
});

const COPY = { BACKUP_COPY_STORE: 's3://backups/copies?forcePathStyle=true', ...toCopyEnv(server.env) };
const NO_COPY = Object.fromEntries(
  Object.keys(COPY).flatMap((name) => (name.startsWith('BACKUP_COPY_') ? [[name, '']] : [])),
);

const buildEnv = (extra: Record<string, string> = {}): Record<string, string> => ({
  ...cluster.env,
  ...BACKUP_ONLY,
  CLUSTER_NAME: 'prod',
  BACKUP_STORE: `file://${store.path}`,
  ...COPY,
  ...extra,
});

async function run(extra: Record<string, string> = {}): Promise<Report> {
  const result = await runJob(buildEnv(extra));
  assertNoSecret(result);
  return assertRunEnded(result, 0, 'nothing-needed');
}

/** The copies, as paths in the first store. */
const listCopies = async (): Promise<string[]> =>
  (await server.keys()).map((key) => key.slice('copies/'.length));

async function assertCopies(paths: string[]): Promise<void> {
  assert.deepEqual([await listCopies(), await server.uploads()], [paths, []]);
}

/** Asserts that the copy fails with this code, and that the run succeeds with a warning that has the data. */
async function assertCopyFails(extra: Record<string, string>, code: Code, ...data: string[]): Promise<void> {
  const { copy, warnings, warningCodes } = await run(extra);
  assert.deepEqual([copy?.status, copy?.code], ['failed', code], copy?.reason);
  assertMentions(warnings[warningCodes.indexOf('copy-failed')], ...data);
  assert.equal((await listFiles(store.path)).length, 2, 'the backup is in the first store');
}

test('a run succeeds if the second store is down, and the next run copies both backups', async () => {
  const down = { BACKUP_COPY_AWS_ENDPOINT_URL_S3: `http://127.0.0.1:${await freePort()}` };
  await assertCopyFails(down, 'store-unreachable', 'BACKUP_COPY_AWS_ENDPOINT_URL_S3');
  const { copy, warnings } = await run();
  assert.partialDeepStrictEqual(copy, { status: 'done', copied: 2, missing: 0, backups: 2 });
  assert.deepEqual(warnings, []);
  await assertCopies(await listFiles(store.path));
});

test('a run names the key that the second store refuses', async () => {
  const variable = 'BACKUP_COPY_AWS_SECRET_ACCESS_KEY';
  await assertCopyFails({ [variable]: 'not-this-one' }, 'store-access-denied', variable);
  await assertCopies([]);
});

test('a run gives up on a second store that hangs, and leaves nothing there', async () => {
  server.proxy.fail(injectAt('UploadPart', HANG));
  await assertCopyFails({ ...large.env, BACKUP_COPY_TIMEOUT: '3s' }, 'backup-timeout', 'BACKUP_COPY_TIMEOUT');
  await assertCopies([]);
});

test('a run succeeds if the second store is full, and leaves nothing there', async () => {
  await using scratch = await scratchFolder('full');
  await using mount = await mountTmpfs(join(scratch.path, 'copies'), 'size=2m');
  await assertCopyFails({ ...large.env, BACKUP_COPY_STORE: `file://${mount.path}` }, 'store-full');
  assert.deepEqual(await listFiles(mount.path), []);
});

/** Starts a run whose copy hangs at its second part. */
async function startHangingCopy() {
  const hang = injectAt('UploadPart', HANG, 1);
  server.proxy.fail(hang);
  const job = await startJob(buildEnv(large.env));
  await waitUntil('the second part is sent', () => server.proxy.requests.some(hang));
  return job;
}

test('a run that copies does not keep another run waiting, and a signal fails only its copy', async () => {
  await using job = await startHangingCopy();
  await run({ ...large.env, ...NO_COPY });
  job.kill('SIGTERM');
  const { copy } = assertRunEnded(await job.finished, 0, 'nothing-needed');
  assert.deepEqual([copy?.status, copy?.code], ['failed', 'interrupted']);
  await assertCopies([]);
});

test("a run completes a killed run's copy, and leaves nothing behind", async () => {
  await using job = await startHangingCopy();
  job.kill('SIGKILL');
  await job.finished;
  assert.equal((await server.uploads()).length, 1);
  server.proxy.reset();
  assert.equal((await run(large.env)).copy?.copied, 2);
  await assertCopies(await listFiles(store.path));
});

test("a run's copy is done if the command copy was faster", async () => {
  let command: Promise<{ copied: string[] }> | undefined;
  server.proxy.fail(async () => {
    // Before its backup is published, a run only reads the second store to compare it.
    if (command || globSync('*/*.json', { cwd: store.path }).length === 0) return undefined;
    command = runJson(['copy'], buildEnv());
    await command;
    return undefined;
  });
  const { backup, copy, warnings } = await run();
  assert.deepEqual(
    [(await command)?.copied, copy?.status, copy?.backups, warnings],
    [[backup?.name], 'done', 1, []],
  );
  await assertCopies(await listFiles(store.path));
});

const toPaths = (...reports: Report[]) =>
  reports.flatMap(({ backup }) => [`prod/${backup?.name}`, `prod/${backup?.name}.json`]);

test('the second store keeps what its own rules keep, held backups, and everything during a CORRUPT alarm', async () => {
  await using own = await startCluster();
  const rules = { ...own.env, BACKUP_KEEP_LAST: '2', BACKUP_COPY_KEEP_LAST: '1' };
  const held = await run({ ...rules, BACKUP_HOLD: 'before 1.37' });
  const [older, newer] = [await run(rules), await run(rules)];
  await assertCopies(toPaths(held, newer));
  assert.deepEqual(await listFiles(store.path), toPaths(held, older, newer));

  const { clientUrl, id } = own.member(0);
  const body = { action: 'ACTIVATE', memberID: BigInt(`0x${id}`).toString(), alarm: 'CORRUPT' };
  await callGateway(clientUrl, own.access, 'maintenance/alarm', { body });
  const doubtful = assertRunEnded(await runJob(buildEnv(rules)), 5, 'partial', 'members-differ');
  await assertCopies(toPaths(held, newer, doubtful));
});

test('a run deletes nothing in a second store that is the first one under another name', async () => {
  await using other = await scratchFolder('alias');
  const alias = join(other.path, 'link');
  await symlink(store.path, alias);
  await run(NO_COPY);
  const { copy } = await run({ BACKUP_COPY_STORE: `file://${alias}`, BACKUP_COPY_KEEP_LAST: '1' });
  assert.deepEqual([copy?.code, (await listFiles(store.path)).length], ['config-invalid', 4]);
});

test('a run and the copy command warn if the second store inherits the keys of another server', async () => {
  await using first = await startS3();
  const env = {
    ...NO_COPY,
    ...first.env(),
    BACKUP_STORE: S3_STORE,
    BACKUP_COPY_STORE: S3_STORE,
    BACKUP_COPY_AWS_ENDPOINT_URL: server.url,
  };
  const { copy, warnings, warningCodes } = await run(env);
  assert.deepEqual([copy?.status, warningCodes], ['done', ['config-suspicious']]);
  assertMentions(warnings[0], 'BACKUP_COPY_AWS_ACCESS_KEY_ID');
  const { stderr } = assertCommandEnded(await runCommand(['copy'], buildEnv(env)), 0);
  assertMentions(stderr, 'BACKUP_COPY_AWS_ACCESS_KEY_ID', '[config-suspicious]');
});
