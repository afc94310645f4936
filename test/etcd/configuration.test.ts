import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { startTcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob, getJobScript } from '../support/process/run-job.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { assertMentions } from '../support/util/mentions.ts';

const cluster = await startCluster();
const folder = await scratchFolder('configuration');
after(async () => {
  await cluster[Symbol.asyncDispose]();
  await folder[Symbol.asyncDispose]();
});
await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 30 });
const env = {
  ...cluster.env,
  BACKUP_STORE: `file://${join(folder.path, 'store')}`,
  COMPACTION_RETENTION: '5',
  DEFRAG_MIN_DB_SIZE: '1Mi',
  DEFRAG_WAIT: '0s',
};

test('all configuration errors are reported together, without any secret', async () => {
  const secrets = ['hunter2', 'T0pS3cret', 'kaboom', 'QWERTYUIOP', 'AKIAIOSFODNN7', 'MIIEvQIBADANBg'];
  const wrong = {
    ETCDCTL_ENDPOINTS: `http://root:${secrets[0]}@127.0.0.1:1`,
    ETCDCTL_PASSWORD: secrets[1] ?? '',
    ETCDCTL_CACERT: join(folder.path, 'missing.crt'),
    ETCDCTL_CERT: `-----BEGIN PRIVATE KEY-----\n${secrets[5]}\n-----END PRIVATE KEY-----`,
    ETCDCTL_INSECURE_SKIP_TLS_VERIFY: 'true',
    ETCDCTL_AUTH_JWT_TOKEN: secrets[2] ?? '',
    BACKUP_ENABLED: 'false',
    BACKUP_STORE: `s3://${secrets[4]}:key@bucket/prefix`,
    BACKUP_AGE_RECIPIENTS: `AGE-SECRET-KEY-1${secrets[3]}`,
    BACKUP_KEEP_LAST: '-1',
    COMPACTION_RETENTION: '1e4',
    DEFRAG_MIN_FRAGMENTATION: '45',
    DEFRAG_WAIT: '10',
    QUOTA_BYTES: '2g',
    DRY_RUN: 'maybe',
    LOG_LEVEL: 'loud',
  };
  const result = await runJob(wrong);
  const report = assertRunEnded(result, 2, 'failed', 'config-invalid');
  const variables = result.lines.filter(hasMessage('configuration problem')).map(({ variable }) => variable);
  for (const name of [...Object.keys(wrong), 'ETCDCTL_KEY']) assert.ok(variables.includes(name), name);
  assert.deepEqual(
    report.configuration?.map(({ variable }) => variable),
    variables,
  );
  for (const secret of secrets)
    assert.ok(!`${result.stdout}${result.terminationMessage}`.includes(secret), `${secret} is in the output`);
  assert.equal(JSON.parse(result.terminationMessage ?? '').outcome, 'failed');
});

test('the termination message of a run has what kubectl should show', async () => {
  const result = await runInNewStore({ ...env, ...BACKUP_ONLY, CLUSTER_NAME: 'blue' });
  const { backup, summary } = assertRunEnded(result, 0, 'nothing-needed');
  assert.partialDeepStrictEqual(JSON.parse(result.terminationMessage ?? ''), {
    summary,
    outcome: 'nothing-needed',
    exitCode: 0,
    cluster: 'blue',
    backup: backup?.name,
    revision: backup?.revision,
    reclaimedBytes: 0,
    steps: { backup: 'done' },
  });
});

test('a dry run says what it would do, warns of an unknown variable, and changes nothing', async () => {
  const before = await captureState(cluster);
  const result = await runInNewStore({ ...env, DRY_RUN: 'true', DEFRAG_MIN_SIZE: '1Mi' });
  const report = assertRunEnded(result, 0, 'dry-run');
  const would = ['skipped', 'dry-run'] as const;
  assertSteps(report, { lock: would, backup: would, compact: would, defragment: would });
  assert.equal(report.compaction?.target, before.revision - 5);
  assert.deepEqual(
    [report.backup, report.reclaimedBytes, report.warningCodes],
    [undefined, 0, ['config-suspicious']],
  );
  assertMentions(report.warnings[0], 'DEFRAG_MIN_SIZE');
  await assertUntouched(cluster, before);
  assert.deepEqual(await listFiles(result.store), []);
});

test('a dry run needs neither a writable store nor a writable termination log', async () => {
  const unwritable = { BACKUP_STORE: 'file:///dev/null/store', TERMINATION_LOG: '/dev/null/log' };
  assertRunEnded(await runJob({ ...env, ...unwritable, DRY_RUN: 'true' }), 0, 'dry-run');
});

test('a dry run does not blame the store for the time that etcd takes to count', async () => {
  await using proxied = await startTcpProxiedCluster({ size: 1 });
  for (let kind = 0; kind < 10; kind += 1)
    await fill(proxied.cluster, { prefix: `/registry/kind${kind}/default/`, keys: 20, valueBytes: 1 });
  const [proxy = assert.fail()] = proxied.proxies;
  proxy.delay(60);
  const result = await runInNewStore({ ETCDCTL_ENDPOINTS: proxy.url, DRY_RUN: 'true', BACKUP_TIMEOUT: '2s' });
  assert.deepEqual(assertRunEnded(result, 0, 'dry-run').warningCodes, []);
});

test('LOG_LEVEL omits lower levels, but never the report', async () => {
  const quiet = await runJob({ ...env, DRY_RUN: 'true', LOG_LEVEL: 'warn' });
  assertRunEnded(quiet, 0, 'dry-run');
  for (const { level } of quiet.lines) assert.ok(level !== 'info' && level !== 'debug', String(level));
  const failed = await runJob({ ...env, QUOTA_BYTES: 'much', LOG_LEVEL: 'error' });
  assert.equal(assertRunEnded(failed, 2, 'failed').configuration?.length, 1);
});

test('LOG_LEVEL=silent prints nothing, and the exit code and the termination message still have the outcome', async () => {
  const result = await runJob({ ...env, QUOTA_BYTES: 'much', LOG_LEVEL: 'silent' });
  assert.equal(result.code, 2);
  assert.equal(result.stdout, '');
  assert.equal(result.stderr, '');
  assert.equal(JSON.parse(result.terminationMessage ?? '').exitCode, 2);
});

test('on a terminal the run prints plain text and ends with a table of the members', async () => {
  await mkdir(join(folder.path, 'terminal'));
  const command = `stty cols 160; "${process.execPath}" "${getJobScript()}"; echo "code $?"`;
  const text = await runProgram('script', ['-qec', command, '/dev/null'], {
    cwd: REPOSITORY,
    env: plainEnv({
      ...env,
      BACKUP_STORE: `file://${join(folder.path, 'terminal')}`,
      TERM: 'xterm',
      SHELL: '/bin/sh',
    }),
  });
  const lines = text.replaceAll('\r', '').split('\n');
  assert.ok(lines.includes('code 0'), text);
  assert.ok(!lines.some((line) => line.startsWith('{')), text);
  const head = lines.findIndex((line) => line.startsWith('MEMBER'));
  assert.match(lines[head] ?? text, /^MEMBER +ROLE +VERSION +SIZE +IN USE +SIZE AFTER +IN USE AFTER/);
  assert.match(
    lines[head + 1] ?? '',
    /^m0 +leader +3\.6\.\d+ +\d+\.\d MiB +\d+\.\d MiB +\d+\.\d MiB +\d+\.\d MiB +\d+(\.\d+)? s +yes$/,
  );
});
