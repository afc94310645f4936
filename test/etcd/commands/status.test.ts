import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdir } from 'node:fs/promises';
import { createServer } from 'node:net';
import { after, test } from 'node:test';
import { STEP_NAMES } from '../../../src/run/plan/steps.ts';
import { assertUntouched, captureState } from '../../support/etcd/cluster-state.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { runJson, runCommand } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitForStableSize } from '../../support/etcd/stable-size.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { startFullCluster } from '../../support/etcd/full-cluster.ts';
import { runOnTerminal } from '../../support/process/on-terminal.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { mask, pluck, refuse, run } from './helpers.ts';

const POLICY = {
  COMPACTION_RETENTION: '2',
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_MIN_FRAGMENTATION: '0',
  CLUSTER_NAME: 'prod',
};

const cluster = await startCluster({ size: 3, tls: true });
after(() => cluster[Symbol.asyncDispose]());
await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 5 });
await waitForStableSize(cluster);

test('status reports the members and what a run would do and why, and changes nothing', async () => {
  await using store = await scratchFolder('store');
  const traces = await captureState(cluster);
  const env = { ...cluster.env, ...POLICY, BACKUP_STORE: `file://${store.path}` };
  const status = await runJson(['status'], env);
  const leader = await cluster.leader();
  assert.deepEqual(status.cluster, { name: 'prod', id: (await leader.status()).clusterId });
  assert.equal(status.revision, traces.revision);
  assert.equal(status.compactRevision, 0);
  assert.equal(status.consistency, 'agreed');
  assert.deepEqual([status.alarms, status.problems, status.warnings], [[], [], []]);
  assert.equal(status.members.length, 3);
  for (const member of status.members) {
    assert.equal(member.role, member.id === leader.id ? 'leader' : 'follower');
    assert.match(member.version, /^3\.6\./);
    assert.ok(member.dbSize >= member.dbSizeInUse && member.dbSizeInUse > 1_000_000);
    assert.equal(member.fragmentation, 1 - member.dbSizeInUse / member.dbSize);
    assert.deepEqual(member.quota, { kind: 'known', bytes: 2 ** 31 });
    assert.equal(member.quotaUsage, member.dbSize / 2 ** 31);
    assert.equal(member.defragment, true);
    assert.match(member.reason, /DEFRAG_MIN_FRAGMENTATION/);
  }
  assert.deepEqual(Object.keys(status.steps), ['backup', 'prune', 'compact', 'defragment', 'disarm']);
  assert.deepEqual(pluck(Object.values(status.steps), 'would'), ['do', 'do', 'do', 'do', 'skip']);
  assert.deepEqual(await listFiles(store.path), []);
  await assertUntouched(cluster, traces);
});

test('status prints two tables', async (t) => {
  const { stdout, stderr } = await run(['status'], { ...cluster.env, ...POLICY });
  assert.match(stdout, /^m0 .*\nm1 .*\nm2 /m);
  t.assert.snapshot(
    mask(stderr + stdout.replace(/^(m\d +)leader/m, '$1follower').replaceAll(/\bm\d\b/g, 'MEMBER')),
  );
});

test('a dry run in a terminal shows every step, as status does', async () => {
  const { shown } = await runOnTerminal([], { ...cluster.env, ...POLICY, DRY_RUN: 'true' }, '');
  for (const step of STEP_NAMES.filter((name) => name !== 'inspect'))
    assert.match(shown, new RegExp(`${step} +skipped +\\w`));
});

test('status reflects the configuration', async () => {
  const env = { ...cluster.env, ...BACKUP_ONLY, CONSISTENCY_CHECK: 'false' };
  const off = { would: 'skip', code: 'step-disabled' };
  const expected = { consistency: 'not-checked', steps: { compact: off, defragment: off } };
  assert.partialDeepStrictEqual(await runJson(['status'], env), expected);
});

test('flags alone configure a run on etcd with TLS, and its report names them', async () => {
  await using store = await scratchFolder('store');
  const flags = ['endpoints', 'cacert', 'cert', 'key'].map(
    (flag) => `--${flag}=${cluster.env[`ETCDCTL_${flag.toUpperCase()}`]}`,
  );
  flags.push('--store', store.path, '--cluster', 'prod');
  const env = { BACKUP_STORE: 'overridden', CLUSTER_NAME: 'overridden' };

  assertRunEnded(await runCommand([...flags, '--dry-run'], { ...env, DRY_RUN: 'false' }), 0, 'dry-run');
  assertRunEnded(await runCommand(flags, { DRYRUN: 'true' }), 2, 'failed', 'config-invalid');
  const wrong = assertRunEnded(await runCommand([...flags, '--key=/missing.key']), 2, 'failed');
  assert.equal(wrong.configuration?.[0]?.variable, '--key');
  assert.deepEqual(await readdir(store.path), []);

  assertRunEnded(await runCommand([...flags, 'run'], env), 0, 'nothing-needed');
  assert.deepEqual(await readdir(store.path), ['prod']);
});

test('status ends with the newest backup that it can see, and with a verdict', async () => {
  await using store = await scratchFolder('store');
  const env = { ...cluster.env, ...BACKUP_ONLY, CLUSTER_NAME: 'prod', BACKUP_STORE: store.path };
  const empty = await runJson(['status'], env);
  assert.deepEqual([Object.keys(empty.newestBackup), empty.verdict.needsAction], [['reason'], true]);

  await runCommand([], env);
  const { backup } = assertRunEnded(await runCommand([], env), 0, 'nothing-needed');
  assert.equal((await runJson(['status'], env)).newestBackup.name, backup?.name);
  assert.match((await run(['status'], env)).stdout, /\nNewest backup: .* ago.*\nNo action needed: .*\n$/);

  const time = '2027-01-03T04:00:00Z';
  const answers = [];
  for (const drill of [`${time} failed backup-damaged`, `${time} failed `, `${time} passed `, '- off', 'x']) {
    const { lastDrill, verdict } = await runJson(['status'], { ...env, ETCD_UPKEEP_LAST_DRILL: drill });
    answers.push([lastDrill, verdict.needsAction, verdict.code]);
  }
  assert.deepEqual(answers, [
    [{ result: 'failed', time, code: 'backup-damaged' }, true, 'backup-damaged'],
    [{ result: 'failed', time }, true, undefined],
    [{ result: 'passed', time }, false, undefined],
    [{ result: 'off' }, false, undefined],
    [undefined, false, undefined],
  ]);

  const { members } = empty;
  const nearlyFull = await runJson(['status'], {
    ...env,
    QUOTA_BYTES: String(Math.round(members[0].dbSize / 0.93)),
  });
  assert.equal(nearlyFull.verdict.needsAction, true);
});

test('status shows the members even if the store does not respond', async () => {
  await using silent = createServer().listen(0, '127.0.0.1');
  await once(silent, 'listening');
  silent.on('connection', (socket) => socket.resume());
  const { members, newestBackup, verdict } = await runJson(['status'], {
    ...cluster.env,
    CLUSTER_NAME: 'prod',
    BACKUP_STORE: 's3://backups',
    AWS_ENDPOINT_URL: `http://127.0.0.1:${Object(silent.address()).port}`,
    AWS_REGION: 'us-east-1',
    AWS_ACCESS_KEY_ID: 'test',
    AWS_SECRET_ACCESS_KEY: 'test-secret',
  });
  assert.deepEqual(
    [members.length, Object.keys(newestBackup), verdict.code],
    [3, ['reason'], 'store-unreachable'],
  );
});

// The last test that uses the cluster: the member stays down.
test('status exits with 5 if a member is down, and names it', async () => {
  const [member = assert.fail()] = await cluster.followers();
  await member.stop();
  const { problemCodes, steps, members, verdict } = await runJson(
    ['status'],
    { ...cluster.env, ...POLICY },
    5,
  );
  assert.deepEqual(
    [problemCodes, steps.backup.would, steps.compact.would, verdict.needsAction],
    [['member-unreachable'], 'do', 'refuse', true],
  );
  assert.equal(members.find(({ id }: { id: string }) => id === member.id).dbSize, undefined);
  const { stdout } = await run(['status'], { ...cluster.env, ...POLICY }, 5);
  assert.match(stdout, new RegExp(`^PROBLEM .*${member.name} .*\\[member-unreachable\\]$`, 'm'));
  assert.match(stdout, /^compact +refuse .*\[cluster-unhealthy\]$/m);
});

test('status exits with 5 for an alarm, even if a run would disarm it', async () => {
  await using full = await startFullCluster();
  const env = { ...full.cluster.env, ...POLICY };
  const { alarms, steps, verdict } = await runJson(['status'], env, 5);
  assert.deepEqual(
    [pluck(alarms, 'type'), steps.disarm.would, verdict.needsAction],
    [['NOSPACE'], 'do', true],
  );
  assert.match((await run(['status'], env, 5)).stdout, /^ALARM +NOSPACE .*m0 /m);

  await using store = await scratchFolder('store');
  assertRunEnded(await runCommand([], { ...env, BACKUP_STORE: store.path }), 0, 'ok');
  assert.equal((await runJson(['status'], { ...env, BACKUP_STORE: store.path })).verdict.needsAction, false);
});

test('status reports an unreachable etcd or a wrong configuration only on standard error', async () => {
  const nowhere = { ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1', ETCDCTL_DIAL_TIMEOUT: '1s' };
  await refuse(['status'], nowhere, 3, 'etcd-unreachable');
  await refuse(
    ['status'],
    { QUOTA_BYTES: 'much', DRY_RUN: 'yes' },
    2,
    'config-invalid',
    'DRY_RUN',
    'QUOTA_BYTES',
  );
});
