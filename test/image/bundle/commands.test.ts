import assert from 'node:assert/strict';
import { mkdir, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { createAgeKey } from '../../support/backups/age.ts';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { startPushgateway } from '../../support/tools/pushgateway.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { type JobResult, runJob } from '../../support/process/run-job.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { buildBundle } from './build-bundle.ts';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';

/** Each command loads its own chunks. This bundle is outside the repository, where it cannot fall back on node_modules. */

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const built = stack.use(await buildBundle());
const out = stack.use(await scratchFolder('out'));
const backedUp = stack.use(await startBackedUpCluster());
await fill(backedUp.cluster, { keys: 50, valueBytes: 1000, prefix: '/registry/secrets/' });
const older = await backedUp.backUp();
await fill(backedUp.cluster, { keys: 7, valueBytes: 10, prefix: '/registry/pods/' });
await backedUp.backUp();

const bundled = (args: string[], env: Record<string, string> = {}): Promise<JobResult> =>
  runJob({ ...backedUp.env, ...env }, { args, script: built.main });

/** Removes ages and durations, which differ from run to run. */
const normalize = ({ code, stdout, stderr }: JobResult) => ({
  code,
  stderr,
  stdout: stdout.replaceAll(/("\w*[aA]ge\w*":) *\d+|\b\d+s\b|\b\d+\.\d s\b/g, '$1'),
});

async function sameAsSources(
  args: string[],
  code: number,
  env: Record<string, string> = {},
): Promise<string> {
  const bundle = await bundled(args, env);
  const sources = await runJob({ ...backedUp.env, ...env }, { args, script: 'src/main.ts' });
  assert.deepEqual(normalize(bundle), normalize(sources));
  assert.equal(bundle.code, code, bundle.stdout + bundle.stderr);
  assert.doesNotMatch(bundle.stderr, /^ +at /m, 'a stack');
  return bundle.stdout;
}

for (const args of [
  ['--help'],
  ['list', '-o', 'json'],
  ['history', '-o', 'json'],
  ['usage', '-o', 'json'],
  ['verify', 'all'],
]) {
  test(`${args.join(' ')} prints the same from the bundle as from the sources`, async () => {
    assert.notEqual(await sameAsSources(args, 0), '');
  });
}

test('diff prints the same from the bundle as from the sources', async () => {
  assert.match(await sameAsSources(['diff', older, 'latest'], 0), /pods/);
});

test('the bundled history creates its page', async () => {
  const { code, stdout } = await bundled(['history', '-o', 'html']);
  assert.equal(code, 0);
  assert.match(stdout, /<svg/);
});

test('the bundled status reports the cluster', async () => {
  const { code, stdout, stderr } = await bundled(['status', '-o', 'json'], backedUp.cluster.env);
  assert.equal(code, 0, stdout + stderr);
  assert.equal(JSON.parse(stdout).members.length, 1);
});

test('the bundled fetch writes a snapshot, which the bundled drill finds restored', async () => {
  const file = join(out.path, 'snapshot.db');
  assertCommandEnded(await bundled(['fetch', 'latest', file]), 0);
  await using restored = await restoreSnapshot(file);
  assert.match(await sameAsSources(['drill', 'latest'], 0, restored.env), /same/);
});

test('the bundled apiserver writes its files, and kubeconfig reads them', async () => {
  const folder = join(out.path, 'apiserver');
  await mkdir(folder);
  const written = await bundled(['apiserver', folder]);
  assert.equal(written.code, 0, written.stderr);
  assert.ok((await readdir(folder)).includes('kubeconfig'));
  await sameAsSources(['kubeconfig'], 2, { KUBECONFIG: join(folder, 'kubeconfig') }); // no API server has run with them
});

test('the bundled browse reports what is missing', async () => {
  await sameAsSources(['browse', '--receipt', join(out.path, 'none.json')], 2);
});

test('the bundle writes an encrypted backup to a bucket, and its metrics to both sinks', async () => {
  await using s3 = await startS3();
  await using gateway = await startPushgateway();
  const key = await createAgeKey(out.path, 'key');
  const textfile = join(out.path, 'etcd.prom');
  const store = {
    ...s3.env(),
    BACKUP_STORE: `s3://${s3.bucket}/etcd?forcePathStyle=true`,
    CLUSTER_NAME: 'prod',
  };
  const env = {
    ...backedUp.cluster.env,
    ...store,
    ...BACKUP_ONLY,
    BACKUP_AGE_RECIPIENTS: key.recipient,
    METRICS_PUSHGATEWAY_URL: gateway.url,
    METRICS_TEXTFILE: textfile,
  };
  const report = assertRunEnded(await runJob(env, { script: built.main }), 0, 'nothing-needed');
  assert.match(report.backup?.name ?? '', /\.db\.zst\.age$/);
  for (const text of [await gateway.metrics(), await readFile(textfile, 'utf8')])
    assert.match(text, /^etcd_upkeep_last_run_exit_code\{.*\} 0$/m);
  const verified = await bundled(['verify', 'latest'], { ...store, BACKUP_AGE_IDENTITY_FILE: key.file });
  assert.equal(verified.code, 0, verified.stdout + verified.stderr);
});

test('the bundle prints a readable log', async () => {
  const { stdout } = await bundled([], { ...backedUp.cluster.env, DRY_RUN: 'true', LOG_FORMAT: 'text' });
  assert.match(stdout, /^STEP +STATUS/m);
});
