import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { assertOnlyBackedUp, DEGRADED_SETTINGS } from '../support/etcd/degraded-cluster.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';

const cluster = await startCluster({ size: 3, tls: true });
after(() => cluster[Symbol.asyncDispose]());
await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 30 });

test('one member of three down: backed up, nothing else is done, exit 5', async () => {
  const [down] = await cluster.followers();
  assert.ok(down);
  await down.kill();
  try {
    const report = await assertOnlyBackedUp(cluster, new RegExp(`member ${down.name} .*ECONNREFUSED`));
    const told = report.members.find(({ name }) => name === down.name);
    assert.equal(told?.role, 'unknown');
    assert.match(told?.reason ?? '', /ECONNREFUSED/);
    const dry = await runJob({ ...cluster.env, ...DEGRADED_SETTINGS, DRY_RUN: 'true' });
    assert.deepEqual(assertRunEnded(dry, 0, 'dry-run').problems, report.problems);
  } finally {
    await down.start();
  }
});

test('one member that hangs does not make the run hang, exit 5', async () => {
  const [hung] = await cluster.followers();
  assert.ok(hung);
  const before = await captureState(cluster);
  await using store = await scratchFolder('store');
  await hung.pause();
  try {
    const result = await runJob({
      ...cluster.env,
      ...DEGRADED_SETTINGS,
      BACKUP_STORE: `file://${store.path}`,
    });
    const report = assertRunEnded(result, 5, 'partial');
    assertSteps(report, { backup: 'done', compact: 'refused', defragment: 'refused' });
    assert.match(report.problems.join('; '), new RegExp(`^member ${hung.name} .*no connection within 4 s$`));
    assert.ok(report.durationMs < 20_000, `${report.durationMs} ms`);
    await readSingleBackup(store.path);
  } finally {
    hung.resume();
  }
  await cluster.waitHealthy();
  await assertUntouched(cluster, before, { locked: true });
});
