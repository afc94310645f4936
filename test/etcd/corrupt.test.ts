import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import type { Report } from '../../src/run/report.ts';
import { changeStoredValue } from '../support/etcd/change-stored-value.ts';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { type Cluster, type Member, startCluster } from '../support/etcd/cluster.ts';
import { callGateway } from '../support/etcd/gateway.ts';
import { fill } from '../support/etcd/fill.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { listFiles, restoreBackup } from '../support/backups/stored-backup.ts';
import type { EtcdVersion } from '../support/tools/tools.ts';

const VALUE = 'the value that is the same everywhere';
const ROTTEN = 'the value that is the s_me everywhere';
const WORSE = 'the value that is the s_me everywh_re';

const settings = {
  BACKUP_KEEP_LAST: '1',
  BACKUP_COMPRESSION: 'none',
  CLUSTER_NAME: 'test',
  COMPACTION_RETENTION: '5',
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_MIN_FRAGMENTATION: '0',
  DEFRAG_WAIT: '0s',
};

/** Starts three members, and takes a backup while they are healthy. */
async function startWell(stack: AsyncDisposableStack, version: EtcdVersion = '3.6') {
  const cluster = stack.use(await startCluster({ size: 3, version }));
  const store = stack.use(await scratchFolder('store'));
  await fill(cluster, { keys: 20, valueBytes: 5000, overwrites: 20 });
  await cluster.etcdctl('put', '/registry/marker', VALUE);
  const env = { ...cluster.env, ...settings, BACKUP_STORE: `file://${store.path}` };
  const quiet = { COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false' };
  assertRunEnded(await runJob({ ...env, ...quiet }), 0, 'nothing-needed');
  const [first = ''] = await listFiles(store.path);
  return { cluster, env, root: store.path, first };
}

/** Asserts exit 5, a new backup next to the unpruned old one, and an unchanged cluster. */
async function assertBackedUpBeside(
  started: Awaited<ReturnType<typeof startWell>>,
  { locked }: { locked: boolean },
): Promise<{ report: Report; file: string }> {
  const { cluster, env, root, first } = started;
  const before = await captureState(cluster);
  const report = assertRunEnded(await runJob(env), 5, 'partial');
  assertSteps(report, { backup: 'done', prune: 'refused', compact: 'refused', defragment: 'refused' });
  assert.match(
    report.steps.prune.reason,
    /no backup is deleted, because .*an older one may be the only good one/,
  );
  const files = await listFiles(root);
  assert.equal(files.length, 4, files.join(', '));
  assert.ok(files.includes(first));
  await assertUntouched(cluster, before, { locked });
  const name = report.backup?.name ?? '';
  return { report, file: join(root, 'test', name) };
}

/** The member that the plan would choose, and must avoid once it is corrupt. */
async function favourite({ env }: { env: Record<string, string> }, cluster: Cluster): Promise<Member> {
  const result = await runJob({ ...env, DRY_RUN: 'true' });
  const plan = result.lines.find(({ msg }) => msg === 'plan');
  const told = String(plan?.backupReason);
  const name = /from (m\d)/.exec(told)?.[1];
  return cluster.members.find((member) => member.name === name) ?? assert.fail(`no member in ${told}`);
}

// Each has a cluster of its own.
describe('members with different data', { concurrency: 2 }, () => {
  for (const version of ['3.4', '3.5', '3.7'] as const) {
    test(`one member holds other data (etcd ${version}): the majority is backed up, nothing is pruned, exit 5`, async () => {
      await using stack = new AsyncDisposableStack();
      const started = await startWell(stack, version);
      const { cluster } = started;
      const odd = await favourite(started, cluster);
      await changeStoredValue(odd, VALUE, ROTTEN);
      await cluster.waitHealthy();
      const { report, file } = await assertBackedUpBeside(started, { locked: true });
      assert.equal(report.problems.length, 1);
      assert.match(
        report.problems[0] ?? '',
        new RegExp(`do not have the same data: .*\\d+ at ${odd.name} \\(${odd.id}\\)(;|\\)$)`),
      );
      await using restored = await restoreBackup({ file }, { version });
      assert.equal((await readKeys(restored)).get('/registry/marker')?.value, VALUE);
    });
  }

  test('the leader holds other data: a follower of the majority is backed up', async () => {
    await using stack = new AsyncDisposableStack();
    const started = await startWell(stack);
    const odd = await started.cluster.leader();
    await changeStoredValue(odd, VALUE, ROTTEN);
    await started.cluster.moveLeaderTo(odd);
    const { file } = await assertBackedUpBeside(started, { locked: true });
    await using restored = await restoreBackup({ file });
    assert.equal((await readKeys(restored)).get('/registry/marker')?.value, VALUE);
  });

  test('every member holds different data: still backed up, and the report says that the correct copy is unknown', async () => {
    await using stack = new AsyncDisposableStack();
    const started = await startWell(stack);
    const { cluster } = started;
    await changeStoredValue(cluster.member(1), VALUE, ROTTEN);
    await changeStoredValue(cluster.member(2), VALUE, WORSE);
    await cluster.waitHealthy();
    const { report } = await assertBackedUpBeside(started, { locked: true });
    assert.match(report.steps.backup.reason, /no majority has the same data/);
  });

  test('CONSISTENCY_CHECK=false misses different data, and the report says that it was not checked', async () => {
    await using stack = new AsyncDisposableStack();
    const started = await startWell(stack);
    await changeStoredValue(started.cluster.member(0), VALUE, ROTTEN);
    await started.cluster.waitHealthy();
    const result = await runJob({ ...started.env, CONSISTENCY_CHECK: 'false', DEFRAG_ENABLED: 'false' });
    assertRunEnded(result, 0, 'ok');
    assert.equal(result.lines.find(({ msg }) => msg === 'plan')?.consistency, 'not-checked');
  });

  for (const version of ['3.5', '3.6'] as const) {
    test(`a CORRUPT alarm names one member (etcd ${version}): another one is backed up, nothing else is done, exit 5`, async () => {
      await using stack = new AsyncDisposableStack();
      const started = await startWell(stack, version);
      const { cluster } = started;
      const accused = await favourite(started, cluster);
      await raiseCorrupt(cluster, accused);
      const { report, file } = await assertBackedUpBeside(started, { locked: false });
      assertSteps(report, { lock: 'skipped' });
      assert.deepEqual(report.problems, [`CORRUPT alarm on ${accused.name} (${accused.id})`]);
      assert.ok(
        report.warnings.some((warning) => /continues without a lock: .*corrupt cluster/.test(warning)),
      );
      assert.doesNotMatch(report.steps.backup.reason, new RegExp(accused.id));
      assert.match(await cluster.etcdctl('alarm', 'list'), /CORRUPT/, 'the alarm is a person to disarm');
      await using restored = await restoreBackup({ file }, { version });
      assert.equal((await readKeys(restored)).get('/registry/marker')?.value, VALUE);
    });
  }

  test('a CORRUPT alarm on the only member: still backed up, with a caveat in the report', async () => {
    await using cluster = await startCluster();
    await using store = await scratchFolder('store');
    await fill(cluster, { keys: 20, valueBytes: 5000, overwrites: 20 });
    await raiseCorrupt(cluster, cluster.member(0));
    const before = await captureState(cluster);
    const env = { ...cluster.env, ...settings, BACKUP_STORE: `file://${store.path}` };
    const report = assertRunEnded(await runJob(env), 5, 'partial');
    assertSteps(report, { lock: 'skipped', backup: 'done', compact: 'refused', defragment: 'refused' });
    assert.match(report.steps.backup.reason, /it has a CORRUPT alarm/);
    await assertUntouched(cluster, before);
  });
});

/** etcdctl has no command for this. Members send the same request when they find a difference. */
async function raiseCorrupt(cluster: Cluster, { clientUrl, id }: Member): Promise<void> {
  const body = { action: 'ACTIVATE', memberID: BigInt(`0x${id}`).toString(), alarm: 'CORRUPT' };
  await callGateway(clientUrl, cluster.access, 'maintenance/alarm', { body });
}
